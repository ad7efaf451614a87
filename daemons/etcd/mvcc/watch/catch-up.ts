import { Budget } from '../budget.ts'
import { NONE, type Slot } from '../files/segment.ts'
import type { Cursor, State } from '../state.ts'
import type { Key, WatchEvent } from '../types.ts'
import { BATCH_REVISIONS_MAX, eventOf, eventsFrom, type Style } from './events.ts'
import type { Group } from './groups.ts'
import type { Shared, Watcher } from './stream.ts'

/** A watch of one key follows that key's own records back, unless there are more than these. */
const CHAIN_RECORDS_MAX = 4096
/** Finding the groups of a key costs about as much as looking at so many records. */
const VISITS_PER_MATCH = 2

/** A `Feed` collects the events for the watchers of one group and style, from the lowest revision that they need. */
interface Feed {
  style: Style
  from: number
  events: WatchEvent[]
}

type Feeds = Map<Group<Watcher>, Feed[]>

/**
 * `catchUp` reads one slice of history, from where the watcher that has waited longest stands. The slice serves all
 * watchers that stand within it. If each read for itself, a thousand of them would gain less than a busy store writes.
 */
export function catchUp(shared: Shared): void {
  const { parts, catchingUp } = shared
  const { state, folder } = parts
  const budget = new Budget(folder.limits, folder.env)
  for (const watcher of catchingUp) {
    if (budget.isSpent) return
    budget.visit(1)
    const { stream } = watcher
    if (watcher.next < state.compactRevision) stream.overtaken(watcher, state.compactRevision)
    else if (watcher.next > state.revision) stream.caughtUp(watcher)
    else if (stream.isFull) stream.park(watcher)
    else serve(shared, watcher, budget)
  }
}

function serve(shared: Shared, first: Watcher, budget: Budget): void {
  const { parts, catchingUp } = shared
  const { state } = parts
  const from = first.next
  const chain = first.group.isOneKey ? chainOf(state, first.group.start, from, budget) : undefined
  const candidates = chain === undefined ? catchingUp : first.group.members
  const watchers = [...candidates].filter(watcher => watcher.next >= from && catchingUp.has(watcher))
  const feeds: Feeds = new Map()
  const feedOfEach = watchers.map(watcher => join(feeds, watcher))
  const reached = fill(shared, feeds, chain ?? state.since(from), budget)
  // The watchers are counted last, or very many of them would leave no budget for the records.
  budget.visit(candidates.size)
  watchers.forEach((watcher, at) => {
    // The sink of an earlier watcher may have cancelled this one.
    if (watcher.next > reached || !catchingUp.delete(watcher)) return
    const { stream } = watcher
    const events = eventsFrom(feedOfEach[at]!.events, watcher.next)
    if (events.length > 0 && stream.isFull) {
      stream.park(watcher)
      return
    }
    watcher.next = reached + 1
    if (reached === state.revision) stream.caughtUp(watcher)
    else catchingUp.add(watcher)
    if (events.length > 0) stream.sendEvents(watcher, events, reached)
  })
}

function join(feeds: Feeds, { group, style, next }: Watcher): Feed {
  const ofGroup = feeds.get(group) ?? []
  const known = ofGroup.find(feed => feed.style === style)
  const feed = known ?? { style, from: next, events: [] }
  if (known === undefined) feeds.set(group, [...ofGroup, feed])
  feed.from = Math.min(feed.from, next)
  return feed
}

/** `fill` reads whole revisions, at least one, and returns the revision up to which the feeds are complete. */
function fill({ parts: { state }, groups }: Shared, feeds: Feeds, cursor: Cursor, budget: Budget): number {
  const { records } = state
  let revision = 0
  let lastWithEvents = 0
  let countWithEvents = 0
  for (let slot = cursor(); slot !== NONE; slot = cursor()) {
    const mod = records.mod(slot)
    const isFull = budget.isSpent || countWithEvents === BATCH_REVISIONS_MAX
    if (isFull && mod > revision && revision > 0) return mod - 1
    revision = mod
    budget.visit(VISITS_PER_MATCH)
    for (const group of groups.matching(records.key(slot)))
      for (const { style, from, events } of feeds.get(group) ?? []) {
        const event = mod < from ? undefined : eventOf(records, slot, style, state.compactRevision)
        if (event === undefined) continue
        events.push(event)
        budget.read(records.size(slot) + (event.prevKv?.value.length ?? 0))
        if (mod > lastWithEvents) countWithEvents += 1
        lastWithEvents = mod
      }
  }
  return state.revision
}

function chainOf({ index, records }: State, key: Key, from: number, budget: Budget): Cursor | undefined {
  const slots: Slot[] = []
  for (let slot = index.head(key); slot !== NONE && records.mod(slot) >= from; slot = records.previous(slot))
    if (slots.push(slot) > CHAIN_RECORDS_MAX) return undefined
  // Following a link costs a fraction of a visit.
  budget.visit(slots.length >>> 5)
  return () => slots.pop() ?? NONE
}
