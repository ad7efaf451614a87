import type { EtcdNode, KeysResponse } from '../../types.ts'
import { type Event, Event_EventType, type KeyValue } from '../generated/mvcc_pb.js'
import { prefixRange, textOf, ZERO } from '../keys.ts'

const SLASH = 0x2f

/** `bareNode` returns a node without value or children. */
export function bareNode(key: string, dir: boolean, createdIndex: number, modifiedIndex: number): EtcdNode {
  return { key, dir, value: '', nodes: null, createdIndex, modifiedIndex, expiration: undefined, ttl: 0 }
}

/** `nodeOf` returns the file that a key stands for, or the directory for a marker. */
export function nodeOf({ key, value, createRevision, modRevision, lease }: KeyValue): EtcdNode {
  const dir = key.at(-1) === SLASH
  const path = textOf(dir ? key.subarray(0, -1) : key)
  const node = bareNode(path, dir, Number(createRevision), Number(modRevision))
  if (!dir) node.value = textOf(value)
  if (lease !== 0n) node.expiration = ''
  return node
}

/** `eventOf` translates an event. v3 records neither the conditions of a write nor the reason for a delete. */
export function eventOf({ type, kv, prevKv }: Event): KeysResponse {
  const node = nodeOf(kv!)
  const prevNode = prevKv === undefined ? null : nodeOf(prevKv)
  const index = node.modifiedIndex
  if (type === Event_EventType.PUT)
    return { action: kv!.version === 1n ? 'create' : 'set', node, prevNode, index }
  return { action: 'delete', node: { ...node, createdIndex: prevNode?.createdIndex ?? 0 }, prevNode, index }
}

/** A `Listing` builds the tree of a directory from the keys below it. */
export class Listing {
  readonly #path: string
  readonly #recursive: boolean
  readonly #directories = new Map<string, EtcdNode>()

  constructor(path: string, recursive: boolean) {
    this.#path = path
    this.#recursive = recursive
  }

  /** `add` takes a key below the directory. A directory has the indexes of its marker, or 0 without one. */
  add(kv: KeyValue): void {
    let parent = this.#directory(this.#path, undefined)
    const names = this.#namesOf(kv.key)
    for (const [depth, name] of names.entries()) {
      const isMarker = name === '' && depth === names.length - 1
      if (!isMarker && this.#omits(name, depth)) return
      if (depth < names.length - 1) parent = this.#directory(`${parent.key}/${name}`, parent)
      else if (!isMarker) adopt(parent, nodeOf(kv))
      else Object.assign(parent, nodeOf(kv), { nodes: parent.nodes })
    }
  }

  /** `after` returns the first key after `key` that can add to the tree. It skips directories that are not shown. */
  after(key: Uint8Array): Uint8Array {
    const names = this.#namesOf(key)
    const depth = names.findIndex((name, depth) => this.#omits(name, depth))
    const skipped = this.#recursive || depth === 0 ? depth + 1 : depth
    if (depth < 0 || skipped >= names.length) return Buffer.concat([key, ZERO])
    // Count slashes in the bytes, since a foreign key need not be UTF-8.
    let end = Buffer.byteLength(this.#path)
    for (let count = 0; count < skipped; count++) end = key.indexOf(SLASH, end + 1)
    return prefixRange(key.subarray(0, end + 1)).rangeEnd
  }

  /** `finish` returns the tree, sorted by name, or undefined if there is no such directory. */
  finish(): EtcdNode | undefined {
    // Keys sort `a.b` before `a/c`, but names sort `a` before `a.b`.
    for (const { nodes } of this.#directories.values()) nodes?.sort((a, b) => (a.key < b.key ? -1 : 1))
    return this.#directories.get(this.#path) ?? (this.#path === '' ? bareNode('', true, 0, 0) : undefined)
  }

  #namesOf(key: Uint8Array): string[] {
    return textOf(key)
      .slice(this.#path.length + 1)
      .split('/')
  }

  #omits(name: string, depth: number): boolean {
    return name.startsWith('_') || (depth > 0 && !this.#recursive)
  }

  #directory(path: string, parent: EtcdNode | undefined): EtcdNode {
    let node = this.#directories.get(path)
    if (node === undefined) {
      node = bareNode(path, true, 0, 0)
      this.#directories.set(path, node)
      if (parent !== undefined) adopt(parent, node)
    }
    return node
  }
}

function adopt(parent: EtcdNode, child: EtcdNode): void {
  parent.nodes ??= []
  parent.nodes.push(child)
}
