import type { Due } from './expiry.ts'

/** No expiry, where a time in milliseconds is expected. */
export const PERMANENT = 0
/** Children of a directory as events show it: never any. */
const NO_CHILDREN: Map<string, Node> = new Map()

/** These values cache whether a node's value needs escaping in JSON. It is `UNKNOWN` until first rendered. */
export const UNKNOWN = 0
export const PLAIN = 1
export const SPECIAL = 2

/**
 * A `Node` is a file or a directory, in the tree or in an event. All share one hidden class.
 *
 * Invariants:
 * 1. A file never changes: a write puts a new Node in its place, with a higher modifiedIndex. Events, history and
 *    snapshots may therefore hold it without copying.
 * 2. In a directory, only `children` and `due` change, never an index.
 * 3. `due` of a node in the tree is in the queue of expiries. A replaced node keeps its old `due`, outside the queue.
 */
export class Node {
  /** A file's value; undefined for directories, and in events for removed nodes. */
  readonly value: string | undefined
  /** A directory's children by name; undefined for files. */
  readonly children: Map<string, Node> | undefined
  readonly createdIndex: number
  readonly modifiedIndex: number
  /** `due` holds the node's expiry; undefined for a permanent node. */
  due: Due | undefined
  /** UNKNOWN, PLAIN or SPECIAL. */
  spelling: number
  /** The number of the last snapshot that has it. */
  savedBy: number

  constructor(
    value: string | undefined,
    children: Map<string, Node> | undefined,
    createdIndex: number,
    modifiedIndex: number,
    due: Due | undefined,
  ) {
    this.value = value
    this.children = children
    this.createdIndex = createdIndex
    this.modifiedIndex = modifiedIndex
    this.due = due
    this.spelling = UNKNOWN
    this.savedBy = 0
  }
}

/** A new file. */
export function newFile(value: string, created: number, modified: number, due: Due | undefined): Node {
  return new Node(value, undefined, created, modified, due)
}

/** A new directory without children. */
export function newDirectory(created: number, modified: number, due: Due | undefined): Node {
  return new Node(undefined, new Map(), created, modified, due)
}

/** `viewOfDirectory` builds a directory for an event. It has no children; its index may differ from the tree's. */
export function viewOfDirectory(created: number, modified: number, due: Due | undefined): Node {
  return new Node(undefined, NO_CHILDREN, created, modified, due)
}

/** `viewOfGone` builds a removed node for an event, without value or expiry. */
export function viewOfGone(node: Node, index: number): Node {
  return new Node(undefined, node.children && NO_CHILDREN, node.createdIndex, index, undefined)
}
