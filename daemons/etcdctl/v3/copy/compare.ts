import { type Entry, isDirectory, type Life } from './entry.ts'
import type { Plan } from './plan.ts'

/** A `Pair` holds the entries of one name. At least one is there. */
export interface Pair {
  source: Entry | undefined
  copy: Entry | undefined
}

/** `inPairs` joins two sequences that are in the order of their names. */
export async function* inPairs(
  sources: AsyncIterator<Entry>,
  copies: AsyncIterator<Entry>,
): AsyncGenerator<Pair> {
  const next = async (side: AsyncIterator<Entry>): Promise<Entry | undefined> => (await side.next()).value
  let source = await next(sources)
  let copy = await next(copies)
  while (source !== undefined || copy !== undefined) {
    const order = !copy || (source && source.name < copy.name) ? -1 : source?.name === copy.name ? 0 : 1
    yield { source: order <= 0 ? source : undefined, copy: order >= 0 ? copy : undefined }
    if (order <= 0) source = await next(sources)
    if (order >= 0) copy = await next(copies)
  }
}

/** `History` is the copy's knowledge of its own run. */
export interface History {
  /** The source's revision or index at the start. */
  start: number
  /** The end that each life had when it was first written. */
  ends: ReadonlyMap<Life['id'], number>
  isOwn(copy: Entry): boolean
}

/**
 * `expired`: the key has run out at the source, and its copy is about to. `lacking`: the source has not changed, but
 * the key must be written (again).
 */
export type Finding = 'same' | 'implied' | 'expired' | 'lacking' | 'sourceChanged' | 'destinationChanged'

/** TTLs are whole seconds, a lease has at least two, and the servers look for expired ones now and then. */
const EXPIRY_SLACK_MS = 4_000

/** `isRenewed` tells whether a key will outlive its copy, which has the time that was left when it was written. */
export function isRenewed({ source, copy }: Pair): boolean {
  if (source?.life === undefined || copy?.life === undefined) return false
  return source.life.endMs > copy.life.endMs + EXPIRY_SLACK_MS
}

/** `judge` compares the two sides of a name. The length of a TTL does not count, since a renewal is not a change. */
export function judge({ from, to }: Plan, { source, copy }: Pair, history: History, nowMs: number): Finding {
  const isDue = (endMs = Infinity): boolean => endMs <= nowMs + EXPIRY_SLACK_MS
  if (copy === undefined) {
    const { life, stamp } = source!
    // It was renewed at the source only.
    if (life !== undefined && isDue(history.ends.get(life.id))) return 'lacking'
    if (stamp > history.start) return 'sourceChanged'
    // The directory has become empty. If its keys did not expire, their own pairs show that.
    return from === 2 && to === 3 && isDirectory(source!) ? 'lacking' : 'destinationChanged'
  }
  if (source === undefined) {
    const isParent = from === 3 && to === 2 && isDirectory(copy)
    if (isParent) return 'implied'
    if (history.isOwn(copy) && isDue(copy.life?.endMs)) return 'expired'
  } else if (Buffer.compare(source.value, copy.value) === 0) {
    const keepsIds = from === 3 && to === 3
    if (keepsIds ? source.life?.id === copy.life?.id : !source.life === !copy.life) return 'same'
  }
  return history.isOwn(copy) ? 'sourceChanged' : 'destinationChanged'
}
