import type { MemberId } from './types.ts'

/** `IdWords` is a member's id as text and as the two halves of its 64 bits. The empty id is 0. */
export interface IdWords {
  readonly id: MemberId | ''
  readonly high: number
  readonly low: number
}

/** `RECENT_MAX` bounds the ids that are remembered. It is more than a cluster has members. */
export const RECENT_MAX = 16

/**
 * `recent` remembers conversions, because every message names two members: converting them again, and then hashing the
 * new strings, took about 4 % of a quorum read. No result depends on what it holds.
 */
const recent: IdWords[] = []

/** `wordsOfId` returns the halves of an id. */
export function wordsOfId(id: MemberId | ''): IdWords {
  for (const words of recent) if (words.id === id) return words
  const split = Math.max(0, id.length - 8)
  const high = split === 0 ? 0 : Number.parseInt(id.slice(0, split), 16)
  const low = id === '' ? 0 : Number.parseInt(id.slice(split), 16)
  return wordsOfHalves(high >>> 0, low >>> 0)
}

/** `wordsOfHalves` returns the id of two unsigned halves. */
export function wordsOfHalves(high: number, low: number): IdWords {
  for (const words of recent) if (words.low === low && words.high === high) return words
  const words = { id: spell(high, low), high, low }
  if (recent.unshift(words) > RECENT_MAX) recent.pop()
  return words
}

function spell(high: number, low: number): MemberId | '' {
  if (high === 0) return low === 0 ? '' : low.toString(16)
  return high.toString(16) + low.toString(16).padStart(8, '0')
}
