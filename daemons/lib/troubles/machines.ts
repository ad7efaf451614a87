// The troubles of machines.

import type { MachineFacts, Usage } from '../apps/machines.ts'
import type { MachineBody } from '../fleet/shapes.ts'
import { isBuilder, isRemoved, isUp, nameOf, restartingOf, type Seen } from './seen.ts'
import type { Trouble } from './shapes.ts'
import { byName } from './words.ts'

const DISK_PERCENT_MAX = 90
const MEMORY_PERCENT_MAX = 95

/** `since` is the time at which fleet lost it, if that was seen. */
export type KnownMachine = MachineBody & { since?: number }

/** `knownMachines` lists by name the machines that are up, the homes of apps and the members of the mesh. */
export function knownMachines(seen: Seen): KnownMachine[] {
  const members = seen.health?.mesh
  const all: KnownMachine[] = [
    ...(seen.apps?.apps ?? []).flatMap(({ home, phase }) =>
      home && phase !== 'removed' ? { id: home.id } : [],
    ),
    ...(members ?? []).map(({ id, address }) => ({ id, primaryIP: address })),
    ...seen.gone.filter(machine => !isRemoved(seen, machine)),
    ...seen.machines,
  ]
  const named = new Map(all.map(machine => [machine.id, { machine, name: nameOf(seen, machine.id) }]))
  return [...named.values()].sort(byName).map(({ machine }) => machine)
}

/** `machineTroubles` returns what is wrong with one machine. */
export function machineTroubles(seen: Seen, machine: KnownMachine): Trouble[] {
  const { id } = machine
  if (!isUp(seen, id)) return [absence(seen, machine)]
  const name = nameOf(seen, id)
  const { facts = {}, away } = (seen.apps && seen.facts.get(id)) || {}
  const troubles = factTroubles(id, name, facts)
  if (away === undefined) return troubles
  const alert = { restartOf: restartingOf(seen).find(other => other === id), source: `machine ${id}` }
  return [
    ...troubles,
    { key: `silent ${id}`, level: 'warn', what: `${name} does not answer`, ...away, alert },
  ]
}

function absence(seen: Seen, { id, since }: KnownMachine): Trouble {
  const homeOf = (seen.apps?.apps ?? []).filter(({ home }) => home?.id === id).map(app => app.name)
  const hasLock = seen.listing?.lockHolders.includes(id) === true
  const cause = hasLock
    ? 'it holds the reboot lock, so it is probably rebooting'
    : seen.health?.mesh?.find(member => member.id === id)?.isDown === false && since === undefined
      ? 'the mesh reaches it, but fleet does not list it'
      : 'fleet has lost its heartbeat'
  const name = nameOf(seen, id)
  const roles = [
    ...(homeOf.length === 0 ? [] : [`It has the data of ${homeOf.join(', ')}`]),
    ...(isBuilder(seen, id) ? ['It is the builder, so no fixes arrive'] : []),
  ].join('. ')
  const restartOf = restartingOf(seen).find(other => other === id)
  const advice = isBuilder(seen, id)
    ? `. If it is gone for good, orlop cluster remove ${name} replaces the builder`
    : ''
  // The page must not advise a removal while the machine only restarts. An alert comes when that has lasted too long.
  const shown = restartOf === undefined ? roles + advice : roles
  return {
    key: `away ${id}`,
    level: hasLock && homeOf.length === 0 ? 'warn' : 'bad',
    what: `${name} is unreachable`,
    why: roles === '' ? cause : `${cause}. ${shown}`,
    ...(since !== undefined && { since }),
    alert: {
      why: roles + advice || (hasLock ? 'it holds the reboot lock' : cause),
      source: 'mesh',
      restartOf,
    },
  }
}

function factTroubles(id: string, name: string, facts: MachineFacts): Trouble[] {
  const { disk, memory, fellBack, version, stateFault } = facts
  const troubles: Trouble[] = []
  const add = (kind: string, level: 'bad' | 'warn', what: string, why: string): void => {
    // The lines of a unit may follow the reason of a fall-back.
    const alert = { source: `machine ${id}`, why: why.split('\n', 1)[0]! }
    troubles.push({ key: `${kind} ${id}`, level, what: `${name} ${what}`, why, alert })
  }
  if (stateFault?.kind === 'lost')
    add('state', 'bad', 'has lost STATE, and keeps changes only in memory', stateFault.why)
  else if (stateFault) add('state', 'bad', 'cannot write to STATE', stateFault.why)
  if (disk && percentOf(disk) >= DISK_PERCENT_MAX)
    add('disk', 'warn', 'is short of disk space', `${disk.path} is ${percentOf(disk)} % full`)
  if (memory && percentOf(memory) >= MEMORY_PERCENT_MAX)
    add('memory', 'warn', 'is short of memory', `${percentOf(memory)} % is in use`)
  if (fellBack && fellBack.version !== version) {
    const retry = fellBack.willRetry ? ', and tries it again' : ''
    add('fallback', 'warn', `rolled back from version ${fellBack.version}${retry}`, fellBack.reason)
  }
  return troubles
}

function percentOf({ usedBytes, totalBytes }: Usage): number {
  return Math.round((100 * usedBytes) / totalBytes)
}
