// One round of the lease's holder: from the zones as they were read to the next state, and the changes to make.

import { wildcardOver } from '#lib/apps/ingress/hosts.ts'
import { allRoutes } from '#lib/apps/ingress/rules.ts'
import { inUse } from '#lib/apps/ingress/wants.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import type { Zone } from '#lib/dns/provider.ts'
import { zoneOf } from '#lib/dns/zones.ts'
import { type Claim, claimOf, OUTSIDE, type ZoneCopy } from './claim.ts'
import type { Verdict } from './health.ts'
import type { NameState, State } from './records.ts'
import { deletionOf, isEmpty, type Steps, stepsFor } from './steps.ts'
import { SERVED_MINUTES } from './withdrawal.ts'

/** Resolvers keep "no such name" for up to an hour, so a route that comes back soon must find its records. */
export const UNROUTED_MINUTES = 60
/** It keeps the state below etcd's limit for a value. */
export const NAMES_MAX = 1000

export interface Scene {
  /** The hosts of the routes, and the names of `--name`. */
  wanted: ReadonlySet<string>
  /** The names of `--name`. */
  named: readonly string[]
  /** False if an app cannot be read, or etcd has none, not even a removed one: a missing route may not have gone. */
  seesAllRoutes: boolean
  zones: readonly Zone[]
  /** By the zone's name. A name whose zone is missing here stays as it is. */
  copies: ReadonlyMap<string, ZoneCopy>
  /** Of every machine's address. */
  verdicts: ReadonlyMap<string, Verdict>
  now: number
  minuteMs: number
}

export interface Change {
  name: string
  zone: Zone
  steps: Steps
  /** The name's A records. */
  beside: Steps['add']
  /** None of its addresses serves, and it has more than this one. In a full zone, this makes room for one that does. */
  spare: Steps['add'][0] | undefined
}

/** `isDnsName` tells whether a route's host could be in a zone. */
export function isDnsName(host: string): boolean {
  return host.includes('.') && !/\.\d+$/.test(host)
}

/** `wantedOf` returns the names that should lead to the cluster. A stopped or failed app keeps its own. */
export function wantedOf(apps: Iterable<AppState>, names: readonly string[]): Set<string> {
  const hosts = inUse(apps).revisions.flatMap(revision => allRoutes(revision).map(({ host }) => host))
  return withParents(new Set([...names, ...hosts.filter(isDnsName).sort()]))
}

/** Beside `api.eu.example.com`, the wildcard `*.example.com` does not answer for `eu.example.com`, so that needs records. */
function withParents(wanted: Set<string>): Set<string> {
  for (const name of [...wanted])
    for (let above = name; above.includes('.');) {
      above = above.slice(above.indexOf('.') + 1)
      if (wanted.has(wildcardOver(above) ?? '')) wanted.add(above)
    }
  return wanted
}

/** `namesOf` returns the names that a round covers. Those that have records come first, so that no limit drops one. */
export function namesOf({ names }: Pick<State, 'names'>, wanted: ReadonlySet<string>): string[] {
  const followed = Object.keys(names).filter(name => names[name]!.kind === 'followed')
  return [...new Set([...followed, ...wanted])].slice(0, NAMES_MAX)
}

/**
 * `decide` returns the changes, and the state that must be in etcd before the first of them is made. `hidden` has the
 * names that were followed, and whose zone the token no longer sees.
 */
export function decide(state: State, scene: Scene): { state: State; changes: Change[]; hidden: string[] } {
  const { wanted, zones, copies, verdicts, now, minuteMs } = scene
  const known = { addresses: new Set(verdicts.keys()), wanted, names: state.names }
  const [names, changes, hidden]: [[string, NameState][], Change[], string[]] = [[], [], []]
  for (const name of namesOf(state, wanted)) {
    const [old, zone] = [state.names[name], zoneOf(name, zones)]
    const copy = zone && copies.get(zone.name)
    const claim = zone === undefined ? OUTSIDE : copy && claimOf(name, copy, known)
    if (claim?.kind === 'followed') {
      const isRouted = wanted.has(name) ? !scene.named.includes(name) : old?.isRouted
      const isKept = wanted.has(name) || (isRouted && !scene.seesAllRoutes)
      const unroutedAt = isKept ? undefined : (old?.unroutedAt ?? now)
      const isOver = unroutedAt !== undefined && now - unroutedAt >= UNROUTED_MINUTES * minuteMs
      const steps = isOver ? deletionOf(claim, old!) : stepsFor(name, claim, verdicts)
      if (!isEmpty(steps))
        changes.push({
          name,
          zone: zone!,
          steps,
          beside: [...claim.own, ...claim.foreign],
          spare: spareOf(steps, old),
        })
      else if (isOver) continue
      const route = { ...(isRouted && { isRouted }), ...(unroutedAt !== undefined && { unroutedAt }) }
      names.push([name, { ...entryOf(claim, steps, old, scene), ...route }])
    } else if (claim === undefined) {
      if (old !== undefined) names.push([name, old])
    } else if (zone === undefined && old?.kind === 'followed' && wanted.has(name)) {
      // The zone still has the records, which must not look foreign when the token sees it again.
      names.push([name, old])
      hidden.push(name)
    } else if (wanted.has(name))
      names.push([name, { kind: claim.kind, addresses: [], notes: [...claim.notes] }])
  }
  const next = { ...state, names: Object.fromEntries(names.sort(([a], [b]) => (a < b ? -1 : 1))) }
  return { state: { ...next, leftAt: leftAtOf(state, next, scene) }, changes, hidden }
}

/** `publishedOf` returns the addresses that any name may have. */
function publishedOf({ names }: Pick<State, 'names'>): Set<string> {
  return new Set(Object.values(names).flatMap(({ addresses }) => addresses))
}

/** An address that `--take` has given up still serves the old site, and stays until it has a successor. */
function spareOf({ needsAdded, remove }: Steps, old: NameState | undefined): Change['spare'] {
  return needsAdded && remove.length > 1
    ? remove.find(({ value }) => !old?.taken?.includes(value))
    : undefined
}

function entryOf(
  { own, isProxied, notes }: Extract<Claim, { kind: 'followed' }>,
  steps: Steps,
  old: NameState | undefined,
  { verdicts, now }: Scene,
): NameState {
  const present = own.map(({ value }) => value)
  const taken = present.filter(value => old?.taken?.includes(value) && !verdicts.has(value))
  const added = steps.add.map(({ value }) => value)
  const addresses = [...new Set([...present, ...added])].filter(value => !taken.includes(value)).sort()
  const isChanging = steps.add.length + steps.remove.length > 0
  const changedAt = old?.isChanging && !isChanging ? now : old?.changedAt
  return {
    ...{ kind: 'followed', addresses, notes },
    ...(taken.length > 0 && { taken }),
    ...(isProxied && { isProxied }),
    ...(isChanging && { isChanging }),
    ...(added.length > 0 && { adding: added }),
    ...(changedAt !== undefined && { changedAt }),
  }
}

function leftAtOf(before: State, after: State, { now, minuteMs }: Scene): State['leftAt'] {
  const published = publishedOf(after)
  const times = [
    ...Object.entries(before.leftAt),
    ...[...publishedOf(before)].map(one => [one, now] as const),
  ]
  return Object.fromEntries(
    times.filter(
      ([address, at]) => !published.has(address) && Math.abs(now - at) < SERVED_MINUTES * minuteMs,
    ),
  )
}
