import type { MessageInitShape } from '@bufbuild/protobuf'
import { KV, type RequestOpSchema } from '#lib/etcd/v3/generated/kv_pb.js'
import { type Event, Event_EventType } from '#lib/etcd/v3/generated/mvcc_pb.js'
import type { V3Client } from '#lib/etcd/v3/host/client.ts'
import { Watcher } from '#lib/etcd/v3/host/watch.ts'
import { bytesOf, prefixRange, ZERO } from '#lib/etcd/v3/keys.ts'
import { boolFlag, intFlag, textFlag } from '../../../command.ts'
import { badArguments, EXIT } from '../../exit.ts'
import { accessOf } from '../../settings.ts'
import type { Call, Command } from '../call.ts'

const PAGE_KEYS = 1000n
/** The puts of the first copy that are under way at once. */
const PUTS_MAX = 32
const REPORT_MS = 30_000

export const MIRROR_COMMAND: Command = {
  name: 'make-mirror',
  usage: 'copy keys to another cluster, and then each of their changes',
  operands: '<destination>',
  description: ['It prints the number of keys and changes so far every 30 seconds. Leases are not copied.'],
  flags: [
    textFlag('prefix', 'only keys that begin with this'),
    textFlag('dest-prefix', 'replaces that prefix at the destination'),
    boolFlag('no-dest-prefix', 'drop that prefix at the destination'),
    intFlag('rev', 'skip the first copy, and begin with the changes of this revision'),
    { ...intFlag('max-txn-ops', "the destination's limit for one transaction"), default: '128' },
    textFlag('dest-cacert', 'trusted CAs for the destination (PEM)'),
    textFlag('dest-cert', 'client certificate for the destination (PEM)'),
    textFlag('dest-key', 'private key of that certificate (PEM)'),
    { ...boolFlag('dest-insecure-transport', 'with =false, use TLS for the destination'), default: 'true' },
    textFlag('dest-user', 'user[:password] at the destination'),
    textFlag('dest-password', 'the password; --dest-user is then only a name'),
  ],
  run: makeMirror,
}

interface Mirror {
  source: V3Client
  destination: V3Client
  range: { key: Uint8Array; rangeEnd: Uint8Array }
  rename(key: Uint8Array): Uint8Array
  signal: AbortSignal
  count: number
}

async function makeMirror(call: Call): Promise<number> {
  const { flags } = call
  const [endpoints] = call.operands('make-mirror takes one destination argument', 1)
  if (flags.on('no-dest-prefix') && flags.text('dest-prefix') !== '')
    throw badArguments('`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one')
  const from = bytesOf(flags.text('prefix'))
  const to = bytesOf(flags.on('no-dest-prefix') ? '' : flags.text('dest-prefix') || from)
  const mirror: Mirror = {
    source: await call.client(),
    destination: await call.connect({
      endpoints: endpoints!.split(','),
      ...(await call.readAccess(accessOf(flags, 'dest-'))),
    }),
    range: prefixRange(from),
    rename: key => Buffer.concat([to, key.subarray(from.length)]),
    signal: call.io.interrupt(),
    count: 0,
  }
  const timer = setInterval(() => call.io.out(`${mirror.count}\n`), REPORT_MS)
  try {
    const startRevision = flags.number('rev') > 0 ? BigInt(flags.number('rev')) : (await copy(mirror)) + 1n
    const watcher = new Watcher(mirror.source, { ...mirror.range, startRevision }, { signal: mirror.signal })
    for await (const { events } of watcher)
      await replay(mirror, events, Math.max(1, flags.number('max-txn-ops')))
  } catch (error) {
    if (!mirror.signal.aborted) throw error
  } finally {
    clearInterval(timer)
  }
  return EXIT.killed
}

/** `copy` copies the keys in pages of one revision, which it returns. */
async function copy(mirror: Mirror): Promise<bigint> {
  const { source, destination, range, signal } = mirror
  let { key } = range
  for (let revision = 0n; ;) {
    const page = await source.call(KV.method.range, { ...range, key, revision, limit: PAGE_KEYS }, { signal })
    revision ||= page.header?.revision ?? 0n
    for (let at = 0; at < page.kvs.length; at += PUTS_MAX) {
      const puts = page.kvs
        .slice(at, at + PUTS_MAX)
        .map(({ key, value }) => ({ key: mirror.rename(key), value }))
      await Promise.all(puts.map(put => destination.call(KV.method.put, put, { signal })))
      mirror.count += puts.length
    }
    if (!page.more) return revision
    key = Buffer.concat([page.kvs.at(-1)!.key, ZERO])
  }
}

/** `replay` applies each revision as one transaction, or as several if it has too many changes. */
async function replay(mirror: Mirror, events: readonly Event[], operationsMax: number): Promise<void> {
  for (const changes of Map.groupBy(events, ({ kv }) => kv!.modRevision).values()) {
    for (let at = 0; at < changes.length; at += operationsMax) {
      const success = changes.slice(at, at + operationsMax).map(event => operationOf(mirror, event))
      await mirror.destination.call(KV.method.txn, { success }, { signal: mirror.signal })
      mirror.count += success.length
    }
  }
}

function operationOf(mirror: Mirror, { type, kv }: Event): MessageInitShape<typeof RequestOpSchema> {
  const key = mirror.rename(kv!.key)
  return type === Event_EventType.PUT
    ? { request: { case: 'requestPut', value: { key, value: kv!.value } } }
    : { request: { case: 'requestDeleteRange', value: { key } } }
}
