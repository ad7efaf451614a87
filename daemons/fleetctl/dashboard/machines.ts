// The rows and troubles of machines.

import type { MachineFacts, Usage } from '#lib/apps/machines.ts'
import { DRAINED_KEY } from '#lib/fleet/drain.ts'
import { helpersOf, nameOf, type Seen } from './seen.ts'
import type { MachineRow, Trouble } from './shapes.ts'
import { updateNote } from './update.ts'
import { byLevel, byName } from './words.ts'

const DISK_PERCENT_MAX = 90
const MEMORY_PERCENT_MAX = 95

/** `machinesOf` lists the machines that are up, those that were, and the homes of apps, each with its troubles. */
export function machinesOf(seen: Seen): { row: MachineRow; troubles: Trouble[] }[] {
  const apps = seen.apps?.apps ?? []
  const known = new Map<string, { primaryIP?: string; since?: number; metadata?: Record<string, string> }>([
    ...apps.flatMap(({ home, phase }) => (home && phase !== 'removed' ? [[home.id, {}] as const] : [])),
    ...[...seen.gone, ...seen.machines].map(machine => [machine.id, machine] as const),
  ])
  const helpers = helpersOf(seen)
  const states = Map.groupBy(
    seen.states.filter(({ name }) => !helpers.has(name)),
    ({ machineID }) => machineID,
  )
  return [...known]
    .map(([id, { primaryIP: address = '', since, metadata }]) => {
      const name = nameOf(seen, id)
      const isUp = seen.machines.some(machine => machine.id === id)
      const homeOf = apps.filter(({ home }) => home?.id === id).map(app => app.name)
      const hasLock = seen.listing?.lockHolders.includes(id) === true
      const { facts = {}, away } = (isUp && seen.apps && seen.facts.get(id)) || {}
      const troubles = isUp ? factTroubles(name, facts) : [absence(name, homeOf, hasLock, since)]
      if (away) troubles.push({ level: 'warn', what: `${name} does not answer`, ...away })
      const { version = '', memory, disk } = facts
      const row: MachineRow = {
        ...{ id, name, address, isUp, homeOf, version },
        level: troubles.toSorted(byLevel)[0]?.level ?? 'good',
        units: isUp ? (states.get(id)?.length ?? 0) : 0,
        ...(memory && { memory }),
        ...(disk && { disk }),
        notes: [
          !isUp ? 'away' : away ? 'does not answer' : updateNote(facts),
          isUp && metadata?.[DRAINED_KEY] !== undefined ? 'drained' : '',
          hasLock && !facts.restart?.includes('reboot lock') ? 'holds the reboot lock' : '',
        ].filter(Boolean),
      }
      return { row, troubles }
    })
    .sort((a, b) => byName(a.row, b.row))
}

function absence(name: string, homeOf: readonly string[], hasLock: boolean, since?: number): Trouble {
  const cause = hasLock
    ? 'it holds the reboot lock, so it is probably rebooting'
    : 'fleet has lost its heartbeat'
  return {
    level: hasLock && homeOf.length === 0 ? 'warn' : 'bad',
    what: `${name} is away`,
    why: homeOf.length === 0 ? cause : `${cause}. It has the data of ${homeOf.join(', ')}`,
    ...(since !== undefined && { since }),
  }
}

function factTroubles(name: string, { disk, memory, fellBack, version }: MachineFacts): Trouble[] {
  const troubles: Trouble[] = []
  const warn = (what: string, why: string) => troubles.push({ level: 'warn', what: `${name} ${what}`, why })
  if (disk && percentOf(disk) >= DISK_PERCENT_MAX)
    warn('is short of disk space', `${disk.path} is ${percentOf(disk)} % full`)
  if (memory && percentOf(memory) >= MEMORY_PERCENT_MAX)
    warn('is short of memory', `${percentOf(memory)} % is in use`)
  if (fellBack && fellBack.version !== version)
    warn(
      `fell back from version ${fellBack.version}${fellBack.willRetry ? ', and tries it again' : ''}`,
      fellBack.reason,
    )
  return troubles
}

function percentOf({ usedBytes, totalBytes }: Usage): number {
  return Math.round((100 * usedBytes) / totalBytes)
}
