// The lines of a plan. They name what differs and never show a value, because any value may be a secret.

import { isDeepStrictEqual } from 'node:util'
import type { Firewalls } from '../access/reach.ts'
import { scheduleText } from '../jobs/status.ts'
import type { Job, Revision, Service } from '../revision.ts'
import type { Change } from '../shapes.ts'
import { askingChanges, markText } from './auto-update.ts'
import { entranceChanges } from './ingress.ts'

type Fields = Readonly<Record<string, unknown>>

const NAMES_SHOWN_MAX = 8
/** Compose's keys for the fields of Docker's request. Any other field is written in snake case. */
const KEYS: Readonly<Record<string, string>> = {
  Binds: 'volumes',
  Cmd: 'command',
  CpusetCpus: 'cpuset',
  ExposedPorts: 'ports',
  Memory: 'mem_limit',
  MemorySwap: 'memswap_limit',
  Mounts: 'volumes',
  NanoCpus: 'cpus',
  NetworkingConfig: 'networks',
  PortBindings: 'ports',
  ReadonlyRootfs: 'read_only',
  StopTimeout: 'stop_grace_period',
}

/** `changesBetween` lists what a roll-out will do, with the services in the order of their start. */
export function changesBetween(
  old: Revision | undefined,
  next: Revision,
  touched: readonly string[],
  firewalls?: Firewalls,
): Change[] {
  const before = new Map(old?.services.map(service => [service.name, service]))
  const moved = new Set(touched)
  const changes: Change[] = []
  for (const service of inOrder(next.services)) {
    const { name } = service
    const was = before.get(name)
    before.delete(name)
    const [wasJob, job] = [old, next].map(revision => revision?.jobs?.find(one => one.name === name))
    const detail =
      was === undefined
        ? added(service, job)
        : [changed(was, service, moved.has(name), job), jobChange(wasJob, job)].filter(Boolean).join('; ')
    if (detail !== '') changes.push({ sign: was === undefined ? '+' : '~', name, detail })
  }
  for (const { name, data } of before.values())
    changes.push({ sign: '-', name, detail: data.length === 0 ? '' : `its data stays: ${listed(data)}` })
  return [...changes, ...entranceChanges(old, next, firewalls), ...askingChanges(old, next)]
}

function inOrder(services: readonly Service[]): Service[] {
  const left = new Map(services.map(service => [service.name, service]))
  const ordered: Service[] = []
  const take = (name: string): void => {
    const service = left.get(name)
    if (service === undefined) return
    left.delete(name)
    service.dependsOn.forEach(take)
    ordered.push(service)
  }
  for (const { name } of services) take(name)
  return ordered
}

function added({ image, kind, count, data, stepOf, autoUpdate }: Service, job: Job | undefined): string {
  const parts = [imageText(image)]
  if (job !== undefined) parts.push(jobChange(undefined, job))
  else if (stepOf !== undefined) parts.push(`runs before ${stepOf} starts`)
  else if (kind !== 'service') parts.push(kind === 'job' ? 'a job' : 'on every machine')
  if (count !== 1 && job === undefined) parts.push(`${count} instances`)
  if (data.length > 0 && stepOf === undefined) parts.push(`with its data: ${listed(data)}`)
  if (autoUpdate !== undefined) parts.push(markText(autoUpdate))
  return parts.join(', ')
}

function jobChange(was: Job | undefined, now: Job | undefined): string {
  if (isDeepStrictEqual(was, now)) return ''
  if (now === undefined) return 'no job any more'
  if (was === undefined) return `a job: ${scheduleText(now.schedule)}`
  return isDeepStrictEqual(was.schedule, now.schedule)
    ? 'triggers'
    : `schedule: ${scheduleText(now.schedule)}`
}

function imageText({ name, isSent }: Service['image']): string {
  return name === '' ? 'built here' : isSent ? `${name}, sent from here` : name
}

function changed(was: Service, now: Service, isTouched: boolean, job: Job | undefined): string {
  const isNew = was.since !== now.since
  const parts = isNew ? differences(was, now) : []
  parts.push(...tagChanges(was.image, now.image, isNew))
  if (was.count !== now.count && job === undefined)
    parts.push(`${now.count} ${now.count === 1 ? 'instance' : 'instances'}, not ${was.count}`)
  if (isTouched && parts.length === 0 && job === undefined)
    parts.push(now.kind === 'job' ? 'runs again' : 'is not ready')
  if (!isDeepStrictEqual(was.dependsOn, now.dependsOn)) parts.push('depends_on')
  if (was.monitorMs !== now.monitorMs) parts.push('deploy.update_config.monitor')
  if (was.parallelism !== now.parallelism) parts.push('deploy.update_config.parallelism')
  if (was.stopsEach !== now.stopsEach) parts.push('deploy.update_config.order')
  if (markText(was.autoUpdate) !== markText(now.autoUpdate)) parts.push(markText(now.autoUpdate))
  const stopsFirst = now.stopsFirst || was.stopsFirst
  if (isNew && stopsFirst !== '' && now.kind !== 'job') parts.push(`stops first: ${stopsFirst}`)
  return parts.join('; ')
}

function tagChanges(was: Service['image'], now: Service['image'], isNew: boolean): string[] {
  if (was.fileName === undefined && now.fileName === undefined) return []
  const renamed = !isNew && was.name !== now.name ? [`image: ${now.name}, which is the same`] : []
  if (was.fileName === now.fileName) return renamed
  return [...renamed, now.fileName === undefined ? 'its remembered tag ends' : 'the tag is remembered']
}

function differences(was: Service, now: Service): string[] {
  const parts: string[] = []
  if (was.image.name !== now.image.name) parts.push(`image: ${imageText(now.image)}`)
  else if (was.image.reference !== now.image.reference)
    parts.push(
      `image: ${now.image.isSent ? imageText(now.image) : `${now.since < was.since ? 'an earlier' : 'a newer'} ${now.image.name}`}`,
    )
  const named = (key: string, of: (service: Service) => Fields): void => {
    const names = differing(of(was), of(now))
    if (names.length > 0) parts.push(`${key}: ${listed(names)}`)
  }
  named('environment', variablesOf)
  named('labels', ({ container }) => (container.Labels ?? {}) as Fields)
  named('files', ({ files }) => Object.fromEntries(files.map(({ target, entries }) => [target, entries])))
  const keys = differing(fieldsOf(was), fieldsOf(now)).map(
    field => KEYS[field] ?? field.replaceAll(/(?<=[a-z])[A-Z]/g, '_$&').toLowerCase(),
  )
  const all = [...parts, ...new Set(keys)]
  if (all.length > 0) return all
  if (now.stepOf !== undefined) return ['runs again']
  return [
    stepsLine(was) !== stepsLine(now) || (stepsLine(now) && was.unit === now.unit) ? 'pre_start' : 'its unit',
  ]
}

function stepsLine({ unit }: Service): string | undefined {
  return /^PreStart=.*/m.exec(unit)?.[0]
}

/** `variablesOf` returns a service's environment. */
export function variablesOf({ container }: Pick<Service, 'container'>): Record<string, string> {
  const pairs = ((container.Env ?? []) as string[]).map(pair => /^([^=]*)=?(.*)$/s.exec(pair)!.slice(1))
  return Object.fromEntries(pairs)
}

function fieldsOf({ container, networks, postStart, preStop }: Service): Fields {
  const { Env: _env, Labels: _labels, Image: _image, HostConfig, ...fields } = container
  return { ...fields, ...(HostConfig as Fields), networks, postStart, preStop }
}

function differing(a: Fields, b: Fields): string[] {
  return Object.keys({ ...a, ...b }).filter(key => !isDeepStrictEqual(a[key], b[key]))
}

function listed(names: readonly string[]): string {
  const more = names.length - NAMES_SHOWN_MAX
  return names.slice(0, NAMES_SHOWN_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '')
}
