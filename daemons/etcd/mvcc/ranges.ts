import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import type { Budget, Sliced } from './budget.ts'
import { NONE, type Slot } from './files/segment.ts'
import { endOf } from './keys.ts'
import { NO_VALUE, type Records } from './records.ts'
import { smallest } from './sort.ts'
import type { State } from './state.ts'
import type { Key, KeyValue, RangeRequest, RangeResult } from './types.ts'

/** `checkRevision` refuses a revision that cannot be read. 0 and below mean the current one. */
export function checkRevision(state: State, revision: number): Status | undefined {
  if (revision > state.revision) return ERRORS.futureRevision
  return revision > 0 && revision < state.compactRevision ? ERRORS.compacted : undefined
}

/** `readKey` answers a range of one key. `now` is the store's revision when the read began. */
export function readKey(state: State, request: RangeRequest, now: number): RangeResult {
  const { records } = state
  const slot = state.visible(state.index.head(request.key), request.revision > 0 ? request.revision : now)
  const isWanted = slot !== NONE && !request.countOnly && passes(records, slot, request)
  const kvs = isWanted ? [records.keyValue(slot, !request.keysOnly)] : []
  return { type: 'range', revision: now, kvs, more: false, count: slot === NONE ? 0 : 1 }
}

/**
 * `readRange` answers any range, or returns undefined if the answer would be too large. Between its slices no
 * compaction may pass the revision that it reads.
 *
 * @param knownCount spares the keys beyond the limit a visit
 */
export function* readRange(
  state: State,
  request: RangeRequest,
  now: number,
  budget: Budget,
  knownCount?: number,
): Sliced<RangeResult | undefined> {
  const { records } = state
  const { limit, sortTarget, keysOnly } = request
  const revision = request.revision > 0 ? request.revision : now
  const { slots, count } = yield* find(state, request, revision, budget, knownCount)
  const more = limit > 0 && slots.length > limit
  const kept = more ? limit : slots.length
  const sign = request.sortOrder === 'descend' ? -1 : 1
  let kvs: KeyValue[] | undefined
  if (sortTarget === 'value') {
    const all = yield* load(records, slots, true, budget)
    kvs = all && (yield* smallest(all, kept, (a, b) => sign * Buffer.compare(a.value, b.value), budget))
    if (keysOnly) for (const kv of kvs ?? []) kv.value = NO_VALUE
  } else if (sortTarget === 'key') {
    if (sign < 0) slots.reverse()
    slots.length = kept
    kvs = yield* load(records, slots, !keysOnly, budget)
  } else {
    const order = (a: Slot, b: Slot): number => sign * (records[sortTarget](a) - records[sortTarget](b))
    kvs = yield* load(records, yield* smallest(slots, kept, order, budget), !keysOnly, budget)
  }
  return kvs && { type: 'range', revision: now, kvs, more, count }
}

/** `isPage` tells whether a request asks for the first keys of its range, leaving none out. */
export function isPage(request: RangeRequest): boolean {
  return request.limit > 0 && !request.countOnly && isByKey(request) && !hasFilter(request)
}

/** `find` counts the keys of the range, and collects in their order those that the answer may need. */
function* find(
  state: State,
  request: RangeRequest,
  revision: number,
  budget: Budget,
  knownCount: number | undefined,
): Sliced<{ slots: Slot[]; count: number }> {
  const { index, records } = state
  const end = endOf(request)
  const wanted = wantedBy(request)
  const slots: Slot[] = []
  let count = 0
  for (let from: Key | undefined = request.key; from !== undefined;) {
    if (slots.length >= wanted && knownCount !== undefined) return { slots, count: knownCount }
    if (budget.isSpent) yield
    const { leaf, start, stop, next } = index.span(from, end)
    from = next
    const isCounted =
      stop - start === leaf.keys.length && leaf.changedAt <= revision && state.isIndexed(revision)
    if (slots.length >= wanted && isCounted) {
      count += leaf.liveCount
      budget.visit(1)
      continue
    }
    for (let at = start; at < stop; at++) {
      const slot = state.visible(leaf.heads[at]!, revision)
      if (slot === NONE) continue
      count += 1
      if (slots.length < wanted && passes(records, slot, request)) slots.push(slot)
    }
    budget.visit(1 + stop - start)
  }
  return { slots, count }
}

/** One key beyond the limit shows that there are more. Without an order or a filter, the original sorts only these. */
function wantedBy(request: RangeRequest): number {
  const { limit, sortOrder } = request
  if (request.countOnly) return 0
  const isCutFirst = isByKey(request) || (sortOrder === 'none' && !hasFilter(request))
  return limit > 0 && isCutFirst ? limit + 1 : Number.POSITIVE_INFINITY
}

function isByKey({ sortTarget, sortOrder }: RangeRequest): boolean {
  return sortTarget === 'key' && sortOrder !== 'descend'
}

function hasFilter({
  minModRevision,
  maxModRevision,
  minCreateRevision,
  maxCreateRevision,
}: RangeRequest): boolean {
  return minModRevision !== 0 || maxModRevision !== 0 || minCreateRevision !== 0 || maxCreateRevision !== 0
}

function passes(records: Records, slot: Slot, request: RangeRequest): boolean {
  return (
    isWithin(records.mod(slot), request.minModRevision, request.maxModRevision) &&
    isWithin(records.create(slot), request.minCreateRevision, request.maxCreateRevision)
  )
}

function isWithin(revision: number, min: number, max: number): boolean {
  return revision >= min && (max === 0 || revision <= max)
}

function* load(
  records: Records,
  slots: readonly Slot[],
  hasValues: boolean,
  budget: Budget,
): Sliced<KeyValue[] | undefined> {
  if (!budget.claim(records.bytesOf(slots, hasValues))) return undefined
  const kvs: KeyValue[] = []
  for (const slot of slots) {
    if (budget.isSpent) yield
    kvs.push(records.keyValue(slot, hasValues))
    if (hasValues) budget.read(records.size(slot))
    else budget.copy()
  }
  return kvs
}
