// The answers of a mock provider's name servers.

import { HEADER_BYTES, readQuestion } from '../../../../daemons/mesh/names/question.ts'
import { isWithin } from './records.ts'

export interface Served {
  name: string
  type: string
  value: string
  ttl: number
}

const TYPES: Record<string, number> = { A: 1, NS: 2, CNAME: 5, SOA: 6, TXT: 16, AAAA: 28 }
const [NO_ERROR, FORMAT_ERROR, NO_NAME, REFUSED] = [0, 1, 3, 5]
const [RESPONSE, AUTHORITATIVE, TRUNCATED, RECURSION_DESIRED] = [0x8000, 0x0400, 0x0200, 0x0100]
const CNAMES_MAX = 8

/** `answer` answers from `records`, in which each zone has a SOA. An answer above `bytesMax` is truncated. */
export function answer(query: Buffer, records: Served[], bytesMax: number): Buffer | undefined {
  if (query.length < HEADER_BYTES) return undefined
  const question = readQuestion(query)
  const type = Object.keys(TYPES).find(key => TYPES[key] === question?.type)
  const found = question
    ? resolve(records, question.name, type)
    : { flags: FORMAT_ERROR, answers: [], zone: [] }
  // The question goes back in its own case, which a resolver may have chosen at random.
  const head = Buffer.from(query.subarray(0, question?.end ?? HEADER_BYTES)).fill(0, 4, HEADER_BYTES)
  const body = Buffer.concat([...found.answers, ...found.zone].map(record => encode(record, question?.name)))
  const fits = head.length + body.length <= bytesMax
  const kept = query.readUInt16BE(2) & RECURSION_DESIRED
  head.writeUInt16BE(RESPONSE | kept | found.flags | (fits ? 0 : TRUNCATED), 2)
  head.writeUInt16BE(question ? 1 : 0, 4)
  if (!fits) return head
  head.writeUInt16BE(found.answers.length, 6)
  head.writeUInt16BE(found.zone.length, 8)
  return Buffer.concat([head, body])
}

function resolve(records: Served[], name: string, type: string | undefined) {
  const answers: Served[] = []
  for (let step = 0; step < CNAMES_MAX; step++) {
    const above = ancestors(name)
    const soa = above.flatMap(one =>
      records.filter(record => record.type === 'SOA' && record.name === one),
    )[0]
    if (soa === undefined) return { flags: step === 0 ? REFUSED : AUTHORITATIVE, answers, zone: [] }
    const cuts = above.slice(0, above.indexOf(soa.name))
    const referral = records.filter(record => record.type === 'NS' && cuts.includes(record.name))
    if (referral.length > 0) return { flags: step === 0 ? NO_ERROR : AUTHORITATIVE, answers, zone: referral }
    // RFC 4592: a name exists if one below it does, and only the nearest that exists lends its wildcard.
    const exists = (one: string) => records.some(record => isWithin(record.name, one))
    const source = exists(name) ? name : `*.${above.find(exists)}`
    if (!exists(source)) return { flags: AUTHORITATIVE | NO_NAME, answers, zone: [soa] }
    const here = records.filter(record => record.name === source).map(record => ({ ...record, name }))
    const wanted = here.filter(record => record.type === type)
    if (wanted.length > 0)
      return { flags: AUTHORITATIVE, answers: [...answers, ...rotated(wanted)], zone: [] }
    const alias = here.find(record => record.type === 'CNAME')
    if (alias === undefined) return { flags: AUTHORITATIVE, answers, zone: [soa] }
    answers.push(alias)
    name = alias.value
  }
  return { flags: AUTHORITATIVE, answers, zone: [] }
}

/** The name itself is first. */
function ancestors(name: string): string[] {
  return name.split('.').map((_, at, labels) => labels.slice(at).join('.'))
}

/** A client that takes the first address must meet each of them. */
function rotated(records: Served[]): Served[] {
  const at = Math.floor(Math.random() * records.length)
  return [...records.slice(at), ...records.slice(0, at)]
}

function encode({ name, type, value, ttl }: Served, asked: string | undefined): Buffer {
  const data = encodeValue(type, value)
  const fields = Buffer.alloc(10)
  fields.writeUInt16BE(TYPES[type]!, 0)
  fields.writeUInt16BE(1, 2)
  fields.writeUInt32BE(ttl, 4)
  fields.writeUInt16BE(data.length, 8)
  return Buffer.concat([name === asked ? Buffer.of(0xc0, HEADER_BYTES) : encodeName(name), fields, data])
}

function encodeValue(type: string, value: string): Buffer {
  if (type === 'A') return Buffer.from(value.split('.').map(Number))
  if (type === 'TXT') return encodeStrings(value.match(/.{1,255}/gs) ?? [''])
  if (type === 'AAAA') {
    const [left = '', right = ''] = value
      .split('::')
      .map(half => half.replaceAll(/(\w+):?/g, (_, group) => group.padStart(4, '0')))
    return Buffer.from(left + right.padStart(32 - left.length, '0'), 'hex')
  }
  if (type !== 'SOA') return encodeName(value)
  const [server, mail, ...numbers] = value.split(' ')
  const times = Buffer.from(numbers.map(one => Number(one).toString(16).padStart(8, '0')).join(''), 'hex')
  return Buffer.concat([encodeName(server!), encodeName(mail!), times])
}

function encodeName(name: string): Buffer {
  return encodeStrings([...name.split('.'), ''])
}

function encodeStrings(texts: string[]): Buffer {
  return Buffer.concat(texts.flatMap(text => [Buffer.of(text.length), Buffer.from(text, 'latin1')]))
}
