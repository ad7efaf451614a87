import type { Key } from '../types.ts'

/** An `Interval` is the keys of [start, end). */
export interface Interval {
  readonly start: Key
  readonly end: Key
}

interface Node<T> {
  item: T
  priority: number
  /** The highest end in this subtree. */
  reach: Key
  left: Node<T> | undefined
  right: Node<T> | undefined
}

/** `Intervals` finds the intervals that contain a key. It is a treap, ordered by start and then by end. */
export class Intervals<T extends Interval> {
  #root: Node<T> | undefined
  #seed = 1

  find(wanted: Interval): T | undefined {
    let node = this.#root
    while (node !== undefined && order(wanted, node.item) !== 0)
      node = order(wanted, node.item) < 0 ? node.left : node.right
    return node?.item
  }

  /** `add` takes an interval that is not there yet. */
  add(item: T): void {
    // The priorities need only look random, so a xorshift generator keeps the tree pure.
    this.#seed ^= this.#seed << 13
    this.#seed ^= this.#seed >>> 17
    this.#seed ^= this.#seed << 5
    const node = { item, priority: this.#seed, reach: item.end, left: undefined, right: undefined }
    const [below, above] = split(this.#root, item)
    this.#root = join(join(below, node), above)
  }

  remove(item: T): void {
    this.#root = without(this.#root, item)
  }

  /** `collect` appends the intervals that contain `key` to `found`. */
  collect(key: Key, found: T[]): void {
    collect(this.#root, key, found)
  }
}

function order(a: Interval, b: Interval): number {
  if (a.start !== b.start) return a.start < b.start ? -1 : 1
  return Number(a.end > b.end) - Number(a.end < b.end)
}

function collect<T extends Interval>(root: Node<T> | undefined, key: Key, found: T[]): void {
  for (let node = root; node !== undefined && key < node.reach; node = node.right) {
    collect(node.left, key, found)
    if (key < node.item.start) return
    if (key < node.item.end) found.push(node.item)
  }
}

function linked<T extends Interval>(
  node: Node<T>,
  left: Node<T> | undefined,
  right: Node<T> | undefined,
): Node<T> {
  node.left = left
  node.right = right
  node.reach = node.item.end
  if (left !== undefined && left.reach > node.reach) node.reach = left.reach
  if (right !== undefined && right.reach > node.reach) node.reach = right.reach
  return node
}

function split<T extends Interval>(
  node: Node<T> | undefined,
  at: Interval,
): [Node<T> | undefined, Node<T> | undefined] {
  if (node === undefined) return [undefined, undefined]
  if (order(node.item, at) < 0) {
    const [below, above] = split(node.right, at)
    return [linked(node, node.left, below), above]
  }
  const [below, above] = split(node.left, at)
  return [below, linked(node, above, node.right)]
}

function join<T extends Interval>(
  below: Node<T> | undefined,
  above: Node<T> | undefined,
): Node<T> | undefined {
  if (below === undefined || above === undefined) return below ?? above
  if (below.priority > above.priority) return linked(below, below.left, join(below.right, above))
  return linked(above, join(below, above.left), above.right)
}

function without<T extends Interval>(node: Node<T> | undefined, item: T): Node<T> | undefined {
  if (node === undefined) return undefined
  if (node.item === item) return join(node.left, node.right)
  if (order(item, node.item) < 0) return linked(node, without(node.left, item), node.right)
  return linked(node, node.left, without(node.right, item))
}
