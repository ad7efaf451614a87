import type { Event } from './event.ts'
import { type Node, PLAIN, SPECIAL, UNKNOWN } from './node.ts'
import { compareBytes, isHiddenName, strip } from './path.ts'
import { escaped, isPlain, quote } from './quote.ts'

/**
 * `renderEvent` writes an event as JSON, byte for byte as Go does: the order of fields, what is left out, what is
 * escaped (docs/protocols/etcd.md, "Store"). It does so by hand, because this is most of what a request costs. It
 * counts times to live from `nowMs`, the store's time, and shows expirations by a wall clock that is `aheadMs` ahead.
 */
export function renderEvent(event: Event, nowMs: number, aheadMs = 0): string {
  const key = quotedKey(event.path)
  const node = renderNode(event.node, key, nowMs, aheadMs)
  const { prevNode } = event
  if (prevNode === undefined) return `{"action":"${event.action}","node":${node}}\n`
  return `{"action":"${event.action}","node":${node},"prevNode":${renderNode(prevNode, key, nowMs, aheadMs)}}\n`
}

/** `bytesOfEvent` renders an event once for all watchers, so its time to live is that of the first rendering. */
export function bytesOfEvent(event: Event, nowMs: number, aheadMs = 0): Buffer {
  event.bytes ??= Buffer.from(renderEvent(event, nowMs, aheadMs))
  return event.bytes
}

/** The longest event that each watcher gets as text. Longer ones share their bytes, so that slow clients hold no copy. */
const SHORT_EVENT_BYTES_MAX = 1024

/**
 * `pieceOfEvent` is `bytesOfEvent` in the form that is cheapest to send. Text joins its framing in one write, while
 * bytes need a buffer on either side.
 */
export function pieceOfEvent(event: Event, nowMs: number, aheadMs = 0): string | Buffer {
  const bytes = bytesOfEvent(event, nowMs, aheadMs)
  if (bytes.length > SHORT_EVENT_BYTES_MAX) return bytes
  event.text ??= bytes.toString()
  return event.text
}

/** The answer to a change whose client asked for `noValueOnSuccess`. */
export function renderAction(event: Event): string {
  return `{"action":"${event.action}"}\n`
}

/** `Listing` says how a read lists directories. */
export interface Listing {
  /** All levels, not one. */
  recursive: boolean
  /** By the bytes of the keys, ascending. */
  sorted: boolean
}

/**
 * The most characters in an answer. Keys are written in full, so nested directories cost their depth squared, and small
 * requests could reach the engine's string limit (about 2^29).
 */
export const LISTING_CHARS_MAX = 256 * 1024 * 1024

/** The answer to a read of the node at `path`; undefined when it would be longer than LISTING_CHARS_MAX. */
export function renderGet(
  path: string,
  node: Node,
  listing: Listing,
  nowMs: number,
  aheadMs = 0,
): string | undefined {
  const text =
    node.children === undefined
      ? renderNode(node, quotedKey(path), nowMs, aheadMs)
      : renderDirectory(path, node, listing, nowMs, aheadMs)
  return text === undefined ? undefined : `{"action":"get","node":${text}}\n`
}

/** A path as the user knows it, in quotation marks; empty for the root, which shows no key. */
function quotedKey(path: string): string {
  const key = strip(path)
  return key === '' ? '' : quote(key)
}

/** A node without children. */
function renderNode(node: Node, key: string, nowMs: number, aheadMs: number): string {
  return `${head(node, key, nowMs, aheadMs)}${tail(node)}`
}

/** `head` renders the fields before `nodes`. Only the root has no key; it is a directory that never expires. */
function head(node: Node, key: string, nowMs: number, aheadMs: number): string {
  if (key === '') return '{"dir":true'
  let out = `{"key":${key}`
  if (node.value !== undefined) out += `,"value":"${spell(node)}"`
  if (node.children !== undefined) out += ',"dir":true'
  if (node.due !== undefined) out += renderDue(node.due.atMs, nowMs, aheadMs)
  return out
}

/** `tail` renders the fields after `nodes`. The root has no indexes. */
function tail(node: Node): string {
  if (node.modifiedIndex === 0) return '}'
  return `,"modifiedIndex":${node.modifiedIndex},"createdIndex":${node.createdIndex}}`
}

/** The value between its quotation marks. Whether it needs escaping is found out once for each node. */
function spell(node: Node): string {
  const value = node.value!
  if (node.spelling === UNKNOWN) node.spelling = isPlain(value) ? PLAIN : SPECIAL
  return node.spelling === PLAIN ? value : escaped(value)
}

function renderDue(atMs: number, nowMs: number, aheadMs: number): string {
  const ttl = Math.ceil((atMs - nowMs) / 1000)
  const time = `,"expiration":"${renderTime(atMs + aheadMs)}"`
  return ttl === 0 ? time : `${time},"ttl":${ttl}`
}

/** RFC 3339 in UTC, the fraction without trailing zeros. */
export function renderTime(ms: number): string {
  const text = new Date(ms).toISOString()
  let end = text.length - 1
  while (text[end - 1] === '0' && end > 20) end -= 1
  if (text[end - 1] === '.') end -= 1
  return `${text.slice(0, end)}Z`
}

/** A directory whose children are being written. */
interface Open {
  node: Node
  /** The escaped prefix of its children's keys. */
  prefix: string
  children: Iterator<[string, Node]>
  isFirst: boolean
}

/** `renderDirectory` uses an explicit stack, because users choose how deep keys go. */
function renderDirectory(
  path: string,
  directory: Node,
  listing: Listing,
  nowMs: number,
  aheadMs: number,
): string | undefined {
  const parts: string[] = []
  let length = 0
  const stack: Open[] = []
  const open = (node: Node, key: string): void => {
    const text = head(node, key === '' ? '' : `"${key}"`, nowMs, aheadMs)
    length += text.length
    parts.push(text)
    stack.push({ node, prefix: `${key}/`, children: childrenOf(node, listing.sorted), isFirst: true })
  }
  open(directory, escaped(strip(path)))
  for (let top = stack.at(-1); top !== undefined; top = stack.at(-1)) {
    const { done, value } = top.children.next()
    if (done === true) {
      stack.pop()
      parts.push(top.isFirst ? '' : ']', tail(top.node))
      continue
    }
    parts.push(top.isFirst ? ',"nodes":[' : ',')
    top.isFirst = false
    const [name, node] = value
    const key = top.prefix + (isPlain(name) ? name : escaped(name))
    if (node.children !== undefined && listing.recursive) open(node, key)
    else {
      const text = head(node, `"${key}"`, nowMs, aheadMs) + tail(node)
      length += text.length
      parts.push(text)
    }
    // Half of the limit is reserved for uncounted text: brackets, commas and the indexes of directories.
    if (length > LISTING_CHARS_MAX / 2) return undefined
  }
  return parts.join('')
}

/** Children that are not hidden. */
function* childrenOf(node: Node, sorted: boolean): Generator<[string, Node], void> {
  const entries = sorted
    ? [...node.children!].sort(([a], [b]) => compareBytes(a, b))
    : node.children!.entries()
  for (const entry of entries) if (!isHiddenName(entry[0])) yield entry
}
