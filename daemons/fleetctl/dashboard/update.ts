// How far an update of the system has come.

import type { MachineFacts } from '#lib/apps/machines.ts'
import { nameOf, type Seen } from './seen.ts'
import type { UpdateRow } from './shapes.ts'

const UNDER_WAY = ['UPDATE_AVAILABLE', 'DOWNLOADING', 'VERIFYING', 'FINALIZING', 'UPDATED_NEED_REBOOT']

/** `updateOf` describes the update that machines are taking, or returns undefined if there is none. */
export function updateOf(seen: Seen): UpdateRow | undefined {
  const holders = seen.listing?.lockHolders ?? []
  const machines = [
    ...seen.machines.map(({ id }) => ({ id, facts: seen.facts.get(id)?.facts })),
    ...seen.gone.filter(({ id }) => holders.includes(id)),
  ]
  const version = machines
    .flatMap(({ facts }) => comingTo(facts) ?? [])
    .sort(new Intl.Collator('en', { numeric: true }).compare)
    .at(-1)
  if (version === undefined) return undefined
  // One that was away before the dashboard started is known only by the lock.
  const total = new Set([...machines.map(({ id }) => id), ...holders.filter(id => /^[0-9a-f]{32}$/.test(id))])
    .size
  const done = machines.filter(({ id, facts }) => facts?.version === version && !holders.includes(id)).length
  return { version, done, total, turn: holders.map(id => nameOf(seen, id)) }
}

/** `updateNote` says what a machine does about an update; `''` for nothing. */
export function updateNote({ update, restart }: MachineFacts): string {
  const { operation = '', newVersion, progress = 0, reason, hasFailed } = update ?? {}
  if (operation === 'UPDATED_NEED_REBOOT')
    return `${newVersion} waits for a reboot${restart ? ` (${restart})` : ''}`
  if (operation === 'DOWNLOADING') return `downloads ${newVersion}, ${Math.floor(100 * progress)} %`
  if (UNDER_WAY.includes(operation)) return `installs ${newVersion}`
  return restart ?? (hasFailed ? `cannot update: ${reason}` : '')
}

function comingTo(facts: MachineFacts | undefined): string | undefined {
  return UNDER_WAY.includes(facts?.update?.operation ?? '') ? facts?.update?.newVersion : undefined
}
