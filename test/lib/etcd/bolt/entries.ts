// The entries of the original's buckets.
import { BinaryWriter, WireType } from '@bufbuild/protobuf/wire'
import type { Buckets, Pair } from './writer.ts'

type Value = number | bigint | string | Buffer

/** `message` encodes fields by their numbers. A list is a repeated field. */
export function message(fields: Record<number, Value | Value[]>): Buffer {
  const writer = new BinaryWriter()
  for (const [field, values] of Object.entries(fields))
    for (const value of [values].flat())
      if (typeof value === 'string' || typeof value === 'object')
        writer.tag(Number(field), WireType.LengthDelimited).bytes(Buffer.from(value))
      else writer.tag(Number(field), WireType.Varint).int64(value)
  return Buffer.from(writer.finish())
}

/** `long` is a big-endian i64. */
export function long(value: number | bigint): Buffer {
  const bytes = Buffer.alloc(8)
  bytes.writeBigInt64BE(BigInt(value))
  return bytes
}

/** `revision` is the key of a put. */
export function revision(main: number | bigint, sub = 0): Buffer {
  return Buffer.concat([long(main), Buffer.from('_'), long(sub)])
}

/** `put` is by default the first of its key. */
export function put(
  main: number,
  key: string,
  value: string,
  { sub = 0, create = main, version = 1, lease = 0n } = {},
): Pair {
  return [revision(main, sub), message({ 1: key, 2: create, 3: main, 4: version, 5: value, 6: lease })]
}

/** `tombstone` is a delete. */
export function tombstone(main: number, key: string): Pair {
  return [Buffer.concat([revision(main), Buffer.from('t')]), message({ 1: key })]
}

/** `lease` has a checkpoint unless `remaining` is 0. */
export function lease(id: bigint, ttl: number, remaining = 0): Pair {
  return [long(id), message({ 1: id, 2: ttl, 3: remaining })]
}

/** `named` is a user or a role. */
export function named(name: string | Buffer, fields: Parameters<typeof message>[0] = {}): Pair {
  return [Buffer.from(name), message({ 1: name, ...fields })]
}

/** `sample` has something of each kind, and a compaction at 5 that has only begun. */
export function sample(): Buckets {
  const fillers = Array.from({ length: 12 }, (_, sub) => put(9, `filler/${sub}`, 'x', { sub }))
  return {
    key: [
      put(3, 'a', 'superseded', { create: 2, version: 2 }),
      put(4, 'a', 'kept', { create: 2, version: 3 }),
      put(4, 'deleted', '', { sub: 1, lease: 99n }),
      tombstone(5, 'deleted'),
      put(6, 'a', 'new', { create: 2, version: 4 }),
      put(7, 'large', 'v'.repeat(2500), { lease: 7n }),
      put(8, 'negative', '', { lease: -2n }),
      ...fillers,
    ],
    meta: [
      [Buffer.from('consistent_index'), long(20)],
      [Buffer.from('finishedCompactRev'), revision(2)],
      [Buffer.from('scheduledCompactRev'), revision(5)],
      [Buffer.from('storageVersion'), Buffer.from('3.6.0')],
    ],
    lease: [lease(7n, 600, 45), lease(-2n, 30)],
    auth: [
      [Buffer.from('authEnabled'), Buffer.of(1)],
      [Buffer.from('authRevision'), long(12)],
    ],
    authUsers: [
      named('root', { 2: `$2a$04$${'h'.repeat(53)}`, 3: 'root' }),
      named('certified', { 3: ['reader', 'root'], 4: message({ 1: 1 }) }),
      named('locked', { 4: message({}) }),
    ],
    authRoles: [
      named('reader', { 2: [message({ 2: 'a', 3: 'b' }), message({ 2: 'k' }), message({ 1: 1, 2: 'k' })] }),
    ],
    alarm: [],
    members: [[Buffer.from('8e9e05c52164694d'), Buffer.from('{}')]],
  }
}
