// The container of a restore test: docs/backups.md, "Tests".

import { isWithin, placeOf } from '#lib/apps/archive/manifest.ts'
import type { HealthCheck } from '#lib/apps/images/image.ts'
import { mountsOf } from '#lib/apps/mounted.ts'
import { filesFolder } from '#lib/apps/names.ts'
import type { Revision, Service } from '#lib/apps/revision.ts'
import { requestOf } from '#lib/apps/translate/request.ts'

/** The label of the containers of restore tests. Its value is the app. */
export const TRIAL_LABEL = 'orlop.restore-test'
/** With one of these a container could reach the machine, which is not the app's home. */
const PRIVILEGES = [
  'Privileged',
  'Devices',
  'DeviceRequests',
  'CapAdd',
  'PidMode',
  'UsernsMode',
  'UTSMode',
  'CgroupnsMode',
]
const CLOCK_FILES = ['/etc/localtime', '/etc/timezone']

interface Mount {
  Type: string
  Source?: string
  Target: string
  ReadOnly?: boolean
  VolumeOptions?: { Subpath?: string }
}

/** `isTriable` tells whether a restore test can start a service: alone, without a network, on the data of a backup. */
export function isTriable(service: Service, data: readonly string[]): boolean {
  const host = service.container.HostConfig as Record<string, unknown>
  const isSet = (value: unknown): boolean => (Array.isArray(value) ? value.length > 0 : Boolean(value))
  const isUnconfined = ((host.SecurityOpt ?? []) as string[]).some(
    option => !option.startsWith('no-new-privileges'),
  )
  const mounts = mountsOf({ services: [service] } as Revision)
  return (
    service.kind === 'service' &&
    service.data.some(key => data.some(top => isWithin(key, top))) &&
    service.dependsOn.length === 0 &&
    !(PRIVILEGES.some(name => isSet(host[name])) || isUnconfined || host.IpcMode === 'host') &&
    mounts.every(({ kind, key, isWritable }) => kind === 'data' || (CLOCK_FILES.includes(key) && !isWritable))
  )
}

/**
 * `trialOf` returns Docker's request for the container of a restore test. It has no network, and none of the labels that give names.
 *
 * @param folder has the backup's data at its places, and the sent files at their usual paths below it
 */
export function trialOf(
  app: string,
  service: Service,
  { folder, data }: { folder: string; data: readonly string[] },
  imageCheck?: HealthCheck | null,
) {
  const {
    NetworkingConfig: _,
    ExposedPorts: _ports,
    HostConfig,
    ...request
  } = requestOf({ app } as Revision, service, 1, imageCheck)
  const {
    PortBindings: _bindings,
    Dns: _dns,
    Binds = [],
    Mounts,
    ...host
  } = HostConfig as Record<string, unknown>
  const files = filesFolder({ app, service: service.name, since: service.since })
  const redirect = (mount: Mount): Mount[] => {
    const { Type, Source = '', Target, ReadOnly = false, VolumeOptions } = mount
    const key = Type === 'volume' ? `volume ${Source}` : Source
    if (Source === '' || CLOCK_FILES.includes(Source)) return Source === '' ? [mount] : []
    if (isWithin(Source, files)) return [{ Type, Source: folder + Source, Target, ReadOnly }]
    // Data that the backup lacks starts empty, as after a restore on another machine.
    if (!data.some(top => isWithin(key, top))) return [{ Type: 'volume', Target }]
    const below = VolumeOptions?.Subpath ? `/${VolumeOptions.Subpath}` : ''
    return [{ Type: 'bind', Source: `${folder}/${placeOf(key)}${below}`, Target, ReadOnly }]
  }
  // Data below /etc is among these.
  const binds = (Binds as string[]).map((text): Mount => {
    const [Source = '', Target = '', options = ''] = text.split(':')
    return { Type: 'bind', Source, Target, ReadOnly: options.split(',').includes('ro') }
  })
  const mounts = [...(Mounts as Mount[]), ...binds].flatMap(redirect)
  const alone = {
    NetworkMode: 'none',
    LogConfig: { Type: 'none' },
    OomScoreAdj: 500,
    CpuShares: 128,
    Mounts: mounts,
  }
  return { ...request, Labels: { [TRIAL_LABEL]: app }, HostConfig: { ...host, ...alone } }
}
