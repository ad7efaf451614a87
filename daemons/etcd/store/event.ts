import { type Node, viewOfDirectory } from './node.ts'

/** `Action` names the kind of an event, as it appears on the wire. */
export type Action =
  'get' | 'set' | 'create' | 'update' | 'delete' | 'compareAndSwap' | 'compareAndDelete' | 'expire'

/** An `Event` is an immutable change of the store. It serves as the result, in the history and for watchers. */
export class Event {
  readonly action: Action
  /** The node's path, with the prefix. */
  readonly path: string
  /** The store index of the change. */
  readonly index: number
  /** After the change. */
  readonly node: Node
  /** Before it; undefined when there was nothing. */
  readonly prevNode: Node | undefined
  /** Only the expiry was renewed. The event is kept in the history, but not sent to watchers. */
  readonly refresh: boolean
  /** The JSON bytes, cached on first use and shared by all watchers. Owned by render.ts. */
  bytes: Buffer | undefined
  /** `text` caches the JSON of a short event as a string. Owned by render.ts. */
  text: string | undefined

  constructor(
    action: Action,
    path: string,
    index: number,
    node: Node,
    prevNode: Node | undefined,
    refresh: boolean,
  ) {
    this.action = action
    this.path = path
    this.index = index
    this.node = node
    this.prevNode = prevNode
    this.refresh = refresh
    this.bytes = undefined
    this.text = undefined
  }
}

/** A node as an event may keep it: files as they are, directories without what is in them. */
export function viewOf(node: Node): Node {
  if (node.children === undefined) return node
  return viewOfDirectory(node.createdIndex, node.modifiedIndex, node.due)
}

/** `statusOfEvent` gives the HTTP status of a successful change (docs/protocols/etcd.md, "Requests"). */
export function statusOfEvent(event: Event): number {
  const isNew = event.action === 'create' || (event.action === 'set' && event.prevNode === undefined)
  return isNew ? 201 : 200
}
