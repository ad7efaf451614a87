import type { Budget, Sliced } from './budget.ts'

/** Runs of this length are sorted in one step. */
const RUN_ITEMS = 512
/** Sorting an item within its run costs about as much as looking at so many records. */
const VISITS_PER_ITEM = 8

type Order<T> = (a: T, b: T) => number

/** `smallest` returns the first `count` items in an order. It is a merge sort, so equal items keep their places. */
export function* smallest<T>(
  items: readonly T[],
  count: number,
  order: Order<T>,
  budget: Budget,
): Sliced<T[]> {
  function* sort(start: number, end: number): Sliced<T[]> {
    if (end - start > RUN_ITEMS) {
      const middle = (start + end) >>> 1
      return yield* merge(yield* sort(start, middle), yield* sort(middle, end), count, order, budget)
    }
    if (budget.isSpent) yield
    budget.visit(VISITS_PER_ITEM * (end - start))
    return items.slice(start, end).sort(order).slice(0, count)
  }
  return yield* sort(0, items.length)
}

function* merge<T>(left: T[], right: T[], count: number, order: Order<T>, budget: Budget): Sliced<T[]> {
  const merged: T[] = []
  const length = Math.min(count, left.length + right.length)
  for (let l = 0, r = 0; merged.length < length;) {
    if (budget.isSpent) yield
    budget.visit(1)
    const isLeft = r === right.length || (l < left.length && order(left[l]!, right[r]!) <= 0)
    merged.push(isLeft ? left[l++]! : right[r++]!)
  }
  return merged
}
