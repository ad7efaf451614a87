// The notes on how containers behave otherwise than under Compose: docs/apps-compose.md, "Differences".

import type { HealthCheck } from '../images/image.ts'
import { mountsOf } from '../mounted.ts'
import { NETWORKS_LABEL } from '../network-labels.ts'
import type { Revision, Service } from '../revision.ts'
import { isReplaceable } from '../rollout/healing.ts'
import { hidesVisitors } from '../translate/ports.ts'
import { requestOf, START_INTERVAL } from '../translate/request.ts'
import { DROPPED_NET_RAW } from '../translate/separation.ts'
import { isPrivate } from '../translate/source.ts'

const NAMES_SHOWN = 8

type Applies = (service: Service, revision: Revision) => boolean

const DIFFERENCES: readonly (readonly [string, Applies])[] = [
  [
    'a container that fails is started again, however often, and after a restart of its machine',
    ({ unit }) => /^Restart=on-failure$/m.test(unit),
  ],
  [
    'an instance that stays unhealthy is replaced',
    (service, revision) => hasCheck(service) && isReplaceable(revision, service),
  ],
  [
    'a health check is first tried after 5 s, and not after its interval',
    service =>
      service.kind !== 'job' &&
      hasCheck(service) &&
      !isCheckedEarly(service.container.Healthcheck as HealthCheck | undefined),
  ],
  [
    "the host name is the service's name",
    (service, revision) =>
      !service.stepOf && !service.container.Hostname && 'Hostname' in requestOf(revision, service, 1),
  ],
  [
    "the container's user gets new folders of data, and sent files that only their owner can read",
    (service, revision) =>
      !/^(0|root|)(:|$)/.test(String(service.container.User ?? '')) &&
      (writesToPath(service, revision) ||
        service.files.some(({ entries }) => entries.some(({ mode }) => isPrivate(mode)))),
  ],
  [
    "a step of pre_start inherits the service's user and working_dir, which Compose 5.5 documents but does not do",
    ({ stepOf, container }, { services }) => {
      const { User, WorkingDir } = services.find(({ name }) => name === stepOf)?.container ?? {}
      return Boolean((User && User === container.User) || (WorkingDir && WorkingDir === container.WorkingDir))
    },
  ],
  [
    'pre_stop also runs when a deploy replaces the container, and its failure does not keep the container from stopping',
    ({ preStop }) => preStop !== undefined,
  ],
  [
    "a published port shows a machine's address in place of the visitor's, unless it has mode: host",
    // Those that `hidesVisitors` have a note of their own, in every plan.
    ({ name }, { ports }) =>
      ports.some(port => port.service === name && port.address === '' && !hidesVisitors(port)),
  ],
  [
    "sent files that all can read are root's, and secrets have the mode 0444",
    ({ files }) => files.some(({ source }) => source !== ''),
  ],
  [
    'the firewall takes NET_RAW away, which tcpdump and some builds of ping need; cap_add gives it back',
    ({ container }) =>
      (container.HostConfig as { CapDrop?: string[] }).CapDrop?.includes(DROPPED_NET_RAW) === true,
  ],
  [
    'networks are kept apart by the firewall, which passes no multicast or broadcast',
    ({ container }) => Object.hasOwn(container.Labels as object, NETWORKS_LABEL),
  ],
]

/** `differenceNotes` tells each difference once for a service: in the plan after which it first applies. */
export function differenceNotes(running: Revision | undefined, target: Revision): string[] {
  return DIFFERENCES.flatMap(([text, applies]) => {
    const namesIn = (revision: Revision | undefined): string[] =>
      revision?.services.filter(service => applies(service, revision)).map(({ name }) => name) ?? []
    const told = new Set(namesIn(running))
    const names = namesIn(target).filter(name => !told.has(name))
    const shown = names.length > NAMES_SHOWN ? [...names.slice(0, NAMES_SHOWN), '…'] : names
    return names.length === 0 ? [] : `unlike in Compose, ${text} (${shown.join(', ')})`
  })
}

function hasCheck({ container, image }: Service): boolean {
  const [kind] = (container.Healthcheck as { Test?: string[] } | undefined)?.Test ?? []
  return kind === undefined ? image.facts?.hasHealthCheck === true : kind !== 'NONE'
}

function isCheckedEarly({ Interval, StartInterval }: HealthCheck = {}): boolean {
  return Boolean(StartInterval) || (Interval || Number.POSITIVE_INFINITY) <= START_INTERVAL
}

function writesToPath(service: Service, revision: Revision): boolean {
  return mountsOf({ ...revision, services: [service] }).some(
    ({ key, kind, isWritable }) => kind === 'data' && isWritable && key.startsWith('/'),
  )
}
