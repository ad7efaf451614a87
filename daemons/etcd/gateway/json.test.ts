import {
  type DescField,
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonValue,
  ScalarType,
  toBinary,
  toJsonString,
} from '@bufbuild/protobuf'
import t from 'tap'
import { RangeResponseSchema, TxnRequestSchema } from '#lib/etcd/v3/generated/kv_pb.js'
import { LeaseGrantRequestSchema } from '#lib/etcd/v3/generated/lease_pb.js'
import type { Status } from '#lib/grpc/status.ts'
import { seededBelow } from '#lib/seeded.ts'
import { readRequests, VALUES_MAX } from './read-json.ts'
import { ROUTES } from './routes.ts'
import { jsonPieces } from './write-json.ts'

const below = seededBelow(3)
const pick = <T>(items: readonly T[]): T => items[below(items.length)]!

function anyValue(field: DescField, depth: number): JsonValue {
  if (field.message !== undefined) return anyMessage(field.message, depth - 1)
  if (field.enum !== undefined) return pick([0, 1, 9])
  if (field.scalar === ScalarType.BOOL) return pick([true, false])
  if (field.scalar === ScalarType.STRING) return pick(['', 'a"}\\', 'é\n😀'])
  if (field.scalar === ScalarType.BYTES) return pick(['', '/+8=', 'YWJj'])
  if (field.scalar === ScalarType.UINT32) return pick([0, 2 ** 32 - 1])
  return pick(['0', field.scalar === ScalarType.INT64 ? '-9223372036854775808' : '18446744073709551615'])
}

function anyMessage(schema: DescMessage, depth: number): JsonValue {
  const fields = schema.members.map(member => (member.kind === 'oneof' ? pick(member.fields) : member))
  const some = (field: DescField) => Array.from({ length: below(3) }, () => anyValue(field, depth))
  return Object.fromEntries(
    fields
      .filter(() => depth > 0 && below(4) > 0)
      .map(field => [field.name, field.fieldKind === 'list' ? some(field) : anyValue(field, depth)]),
  )
}

function read(schema: DescMessage, body: string, isStream = false): string[] | string {
  try {
    const requests = readRequests(schema, Buffer.from(body), isStream)
    return requests.map(bytes => toJsonString(schema, fromBinary(schema, bytes), { useProtoFieldName: true }))
  } catch (error) {
    return `${(error as Status).code} ${(error as Status).message}`
  }
}

t.test('random requests and responses of all methods are read and written as by the library', async t => {
  const wrong: string[] = []
  const textOf = (schema: DescMessage, json: JsonValue) =>
    toJsonString(schema, fromJson(schema, json), { useProtoFieldName: true })
  for (const { input, output } of ROUTES.values())
    for (let round = 0; round < 20; round++) {
      const request = textOf(input, anyMessage(input, 5))
      if (read(input, request)[0] !== request) wrong.push(request)
      const response = anyMessage(output, 5)
      const written = [...jsonPieces(output, toBinary(output, fromJson(output, response)))].join('')
      if (written !== textOf(output, response)) wrong.push(written)
    }
  t.strictSame(wrong, [])
})

t.test('a response is decoded only as far as it is read', async t => {
  const [key, cutOff] = [
    [0x12, 3, 0x0a, 1, 0x61],
    [0x12, 100],
  ]
  const pieces = jsonPieces(RangeResponseSchema, Uint8Array.from([...key, ...cutOff]))
  t.equal(pieces.take(2).toArray().join(''), '{"kvs":[{"key":"YQ=="}')
})

t.test('numbers keep all their 64 bits', async t => {
  t.strictSame(read(LeaseGrantRequestSchema, '{"TTL":1e2,"ID": -7587869753155676421}'), [
    '{"TTL":"100","ID":"-7587869753155676421"}',
  ])
  t.match(read(LeaseGrantRequestSchema, '{"ID":9223372036854775808}'), /^3 cannot decode/)
})

t.test('a body is cut into its objects', async t => {
  const body = ' {"TTL":1,"x":"}\\"{"}\n{"TTL":2}'
  t.strictSame(read(LeaseGrantRequestSchema, body, true), ['{"TTL":"1"}', '{"TTL":"2"}'])
  t.strictSame(read(LeaseGrantRequestSchema, `${body} x`), ['{"TTL":"1"}'])
  t.strictSame([read(LeaseGrantRequestSchema, ' '), read(LeaseGrantRequestSchema, ' ', true)], [['{}'], []])
})

t.test('bad and huge bodies are refused in few words', async t => {
  const refusal = (body: string) => read(TxnRequestSchema, body, true)
  t.equal(refusal('{"a":"\\'), '3 unexpected EOF')
  t.equal(refusal('{} []'), "3 invalid character '[' looking for beginning of value")
  t.equal(refusal(`{"a":${'['.repeat(100_000)}`), '3 the JSON is nested deeper than 512')
  t.match(refusal(`{"success":[${'{},'.repeat(VALUES_MAX)}{}]}`), /^3 the JSON has more than 250000 values/)
  t.match(refusal(`{"compare":[{"version":"${'x'.repeat(100_000)}"}]}`), /^3 cannot decode.{1,300}$/)
})
