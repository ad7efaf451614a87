// The things that keep a service on one machine, besides its data: docs/apps-data.md, "Things of one machine".

import { mountsOf } from '../mounted.ts'
import type { Revision, Service } from '../revision.ts'
import { overlaps } from './paths.ts'
import { isAppPath, isHardware, isInVolume, isRuntimePath } from './system.ts'

export interface Tie {
  /** A path, or `address IP`. */
  thing: string
  /** The app cannot make it, so only the user knows which machine has it. */
  isGiven: boolean
}

type Request = Pick<Service, 'name' | 'container' | 'data' | 'volumes'>

interface HostConfig {
  Devices?: { PathOnHost: string }[]
  PortBindings?: Record<string, { HostIp: string }[]>
}

/** Every machine has these: all addresses, the loopback, and Docker's own bridge. */
const COMMON_ADDRESS = /^(|0\.0\.0\.0|::|::1|127\..*|172\.17\.0\.1)$/

/** `tiesOf` reads the requests to Docker, which the revisions of every release have. `all` are the app's services. */
export function tiesOf(service: Request, all: readonly Request[]): Tie[] {
  const { Devices = [], PortBindings = {} } = (service.container?.HostConfig ?? {}) as HostConfig
  const mounts = mountsOf({ services: all } as Revision).filter(({ kind }) => kind !== 'data')
  const own = mounts.filter(one => one.service === service.name)
  const given = [
    ...Devices.map(({ PathOnHost }) => PathOnHost).filter(isHardware),
    ...own.map(({ key }) => key).filter(key => isHardware(key) || isInVolume(key) || isAppPath(key)),
    ...Object.values(PortBindings)
      .flat()
      .flatMap(({ HostIp }) => (COMMON_ADDRESS.test(HostIp) ? [] : `address ${HostIp}`)),
  ]
  const ties = new Map(given.map(thing => [thing, true]))
  for (const { key, isWritable } of own.filter(one => isRuntimePath(one.key))) {
    const others = mounts.filter(
      one => one.service !== service.name && isRuntimePath(one.key) && overlaps(one.key, key),
    )
    // Services that meet in a folder need one machine, and any will do. A folder for scratch files ties nobody.
    if (others.length > 0 && (isWritable || others.some(one => one.isWritable))) ties.set(key, false)
    else if (!isWritable || /\.sock(et)?$/.test(key)) ties.set(key, true)
  }
  return [...ties].map(([thing, isGiven]) => ({ thing, isGiven }))
}
