import type { Event } from './event.ts'
import type { Node } from './node.ts'
import type { StoreState } from './store.ts'

/**
 * `Digest` hashes strings and numbers into two 32-bit words: FNV-1a with two primes and a final mix. It is only good
 * enough to tell the states of a simulation apart.
 */
class Digest {
  #low = 0x811c9dc5
  #high = 0x9747b28c

  text(value: string): this {
    this.number(value.length)
    for (let at = 0; at < value.length; at++) this.#unit(value.charCodeAt(at))
    return this
  }

  number(value: number): this {
    this.#unit(value >>> 0)
    this.#unit(Math.floor(value / 2 ** 32) >>> 0)
    return this
  }

  /** `node` hashes a node's fields. The caller hashes its path first. */
  node(node: Node): this {
    this.number(node.children === undefined ? 0 : 1).number(node.value === undefined ? 0 : 1)
    this.text(node.value ?? '')
      .number(node.createdIndex)
      .number(node.modifiedIndex)
    return this.number(node.due?.atMs ?? 0).number(node.due?.index ?? 0)
  }

  event(event: Event): this {
    this.number(event.index)
      .text(event.action)
      .text(event.path)
      .number(event.refresh ? 1 : 0)
    this.node(event.node).number(event.prevNode === undefined ? 0 : 1)
    return event.prevNode === undefined ? this : this.node(event.prevNode)
  }

  get low(): number {
    return stir(this.#low)
  }

  get high(): number {
    return stir(this.#high)
  }

  #unit(value: number): void {
    this.#low = Math.imul(this.#low ^ value, 0x01000193)
    this.#high = Math.imul(this.#high ^ value, 0x5bd1e995) ^ (this.#high >>> 15)
  }
}

/**
 * `hashState` hashes index, nodes and history into 16 hex digits, on which members at the same index must agree.
 * Insertion order does not matter. It walks the whole store, so it is meant for simulators and checks.
 */
export function hashState(state: StoreState): string {
  let low = 0
  let high = 0
  const left: [string, Node][] = [['', state.tree.root]]
  for (let item = left.pop(); item !== undefined; item = left.pop()) {
    const [path, node] = item
    const digest = new Digest().text(path).node(node)
    low = (low + digest.low) >>> 0
    high = (high + digest.high) >>> 0
    if (node.children === undefined) continue
    for (const [name, child] of node.children) left.push([`${path}/${name}`, child])
  }
  const all = new Digest().number(state.index).number(low).number(high)
  for (const event of state.history.list()) all.event(event)
  return hex(all.high) + hex(all.low)
}

function stir(value: number): number {
  let mixed = value ^ (value >>> 16)
  mixed = Math.imul(mixed, 0x85ebca6b)
  mixed ^= mixed >>> 13
  mixed = Math.imul(mixed, 0xc2b2ae35)
  return (mixed ^ (mixed >>> 16)) >>> 0
}

function hex(value: number): string {
  return value.toString(16).padStart(8, '0')
}
