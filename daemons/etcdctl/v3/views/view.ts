import { type DescField, type DescMessage, type MessageShape, toBinary } from '@bufbuild/protobuf'
import { goJson } from '#lib/cli/quote.ts'
import type { ResponseHeader } from '#lib/etcd/v3/generated/header_pb.js'
import { type Bytes, bytesOf } from '#lib/etcd/v3/keys.ts'
import { hexOf, quoteBytes } from '../text.ts'

export const FORMATS = ['simple', 'json', 'fields', 'table', 'protobuf'] as const
export type Format = (typeof FORMATS)[number]

/** `Style` holds the flags that shape the output. */
export interface Style {
  format: Format
  isHex: boolean
  isValueOnly?: boolean
}

/** A `View` is an answer in each format that the original has for it. */
export interface View {
  simple(style: Style): Bytes[]
  json(style: Style): unknown
  fields?: (() => string[]) | undefined
  /** The first row has the headings. */
  table?: () => string[][]
  protobuf?: () => Uint8Array
}

const LINE_END = Buffer.from('\n')

/** `render` returns the output, or undefined if the view lacks the format. */
export function render(view: View, style: Style): Uint8Array | undefined {
  if (style.format === 'protobuf') return view.protobuf?.()
  const lines = {
    simple: () => view.simple(style),
    json: () => [goJson(view.json(style))],
    fields: () => view.fields?.(),
    table: () => view.table && frame(view.table()),
  }[style.format]()
  return lines && Buffer.concat(lines.flatMap(line => [bytesOf(line), LINE_END]))
}

/** `messageView` makes a view whose JSON and protobuf are those of a message. */
export function messageView<D extends DescMessage>(
  schema: D,
  message: MessageShape<D>,
  rest: Pick<View, 'simple'> & Partial<View>,
): View {
  return { json: () => jsonOf(schema, message), protobuf: () => toBinary(schema, message), ...rest }
}

/** Fields of later versions, which etcdctl 3.5 does not show. */
const LATER = new Set(['storageVersion', 'dbSizeQuota', 'downgradeInfo', 'hash_revision'])

/** `jsonOf` prepares a message as Go's encoder writes it: numbers as numbers, bytes in base64, and no defaults. */
export function jsonOf(schema: DescMessage, message: object | undefined): Record<string, unknown> {
  const values = (message ?? {}) as Record<string, unknown>
  const json: Record<string, unknown> = {}
  for (const member of schema.members) {
    const value = values[member.localName]
    if (member.kind === 'oneof') {
      const chosen = value as { case?: string; value?: unknown }
      const field = member.fields.find(({ localName }) => localName === chosen.case)
      const name = member.name[0]!.toUpperCase() + member.name.slice(1)
      json[name] = field === undefined ? null : { [field.name]: fieldJson(field, chosen.value) }
    } else if (value && (value as unknown[]).length !== 0 && !LATER.has(member.name))
      json[member.name] = Array.isArray(value)
        ? value.map(item => fieldJson(member, item))
        : fieldJson(member, value)
  }
  return json
}

function fieldJson(field: DescField, value: unknown): unknown {
  if (field.message !== undefined) return jsonOf(field.message, value as object)
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64')
  return typeof value === 'bigint' ? exact(value) : value
}

/** `exact` makes a JSON number that keeps all 64 bits. */
export function exact(value: bigint): unknown {
  return (JSON as unknown as { rawJSON(text: string): unknown }).rawJSON(String(value))
}

/** `field` makes a line of the format `fields`. Text and bytes are quoted. */
export function field(name: string, value: Bytes | bigint | number | boolean): string {
  const isText = typeof value === 'string' || value instanceof Uint8Array
  return `"${name}" : ${isText ? quoteBytes(bytesOf(value)) : value}`
}

/** `headerFields` makes the lines with which most answers begin in the format `fields`. */
export function headerFields({ header }: { header?: ResponseHeader | undefined }): string[] {
  return [
    field('ClusterID', header?.clusterId ?? 0),
    field('MemberID', header?.memberId ?? 0),
    field('Revision', header?.revision ?? 0),
    field('RaftTerm', header?.raftTerm ?? 0),
  ]
}

/** `shown` applies `--hex` to a key or value. */
export function shown(bytes: Uint8Array, { isHex }: Style): Bytes {
  return isHex ? hexOf(bytes) : bytes
}

/** `joined` makes one line of text and bytes. */
export function joined(...parts: Bytes[]): Uint8Array {
  return Buffer.concat(parts.map(bytesOf))
}

/** `rowsView` gives the formats `simple` and `table` of a list. */
export function rowsView(headings: string[], rows: string[][]): Required<Pick<View, 'simple' | 'table'>> {
  return { simple: () => rows.map(row => row.join(', ')), table: () => [headings, ...rows] }
}

function frame([headings = [], ...rows]: string[][]): string[] {
  const widths = headings.map((heading, at) => Math.max(heading.length, ...rows.map(row => row[at]!.length)))
  const rule = `+${widths.map(width => '-'.repeat(width + 2)).join('+')}+`
  const line = (cells: string[]): string =>
    `| ${cells.map((cell, at) => cell.padStart(widths[at]!)).join(' | ')} |`
  const centred = headings.map((heading, at) =>
    heading.toUpperCase().padEnd(Math.ceil((widths[at]! + heading.length) / 2)),
  )
  return [rule, line(centred), rule, ...rows.map(line), rule]
}
