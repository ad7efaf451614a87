import { randomBytes } from 'node:crypto'
import { setMaxListeners } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { FlagSpec } from '#lib/cli/flags.ts'
import { quote } from '#lib/cli/quote.ts'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import type { V3Client } from '#lib/etcd/v3/host/client.ts'
import { bytesOf, prefixRange } from '#lib/etcd/v3/keys.ts'
import { boolFlag, textFlag } from '../../../command.ts'
import { badArguments, describe, EXIT, fail } from '../../exit.ts'
import { errorLines, judge, type Measured } from '../../verdict.ts'
import type { Call, Command } from '../call.ts'
import { fetchPage } from '../page.ts'

/** The original's loads: clients, the writes a second of `perf`, and the keys of `datascale`. */
const LOADS = [
  { names: ['s', 'small'], clients: 50, rate: 150, keys: 10_000 },
  { names: ['m', 'medium'], clients: 200, rate: 1_000, keys: 100_000 },
  { names: ['l', 'large'], clients: 500, rate: 8_000, keys: 1_000_000 },
  { names: ['xl', 'xLarge'], clients: 1_000, rate: 15_000, keys: 3_000_000 },
]
/** Deleting a million keys, compacting and defragmenting take far longer than a request. */
const CLEAN_UP_MS = 300_000

const flagsOf = (name: string): FlagSpec[] => [
  { ...textFlag('load', 's, m, l or xl'), default: 's' },
  {
    ...textFlag('prefix', 'where the keys are written, and deleted afterwards'),
    default: `/etcdctl-check-${name}/`,
  },
  boolFlag('auto-compact', "compact the whole store's history afterwards"),
  boolFlag('auto-defrag', 'defragment each endpoint afterwards'),
]

export const CHECK_COMMANDS: Command = {
  name: 'check',
  usage: 'measure a cluster under load',
  commands: [
    {
      name: 'perf',
      usage: 'write at a steady rate, and judge throughput and latency',
      flags: [
        ...flagsOf('perf'),
        { names: ['duration'], type: 'duration', default: '60s', usage: 'how long to write' },
      ],
      run: perf,
    },
    {
      name: 'datascale',
      usage: 'measure the memory that many keys take at the first endpoint',
      flags: flagsOf('datascale'),
      run: datascale,
    },
  ],
}

interface Work {
  endpoints: readonly string[]
  clients: number
  keyBytes: number
  valueBytes: number
  writes: number
  /** Infinity is as fast as the cluster takes them. */
  rate: number
  limitMs: number
}

async function perf(call: Call): Promise<number> {
  const { clients, rate } = loadOf(call)
  const limitMs = call.flags.number('duration')
  if (limitMs <= 0) throw badArguments('--duration must be positive')
  const { endpoints } = await call.options()
  const work = {
    endpoints,
    clients,
    keyBytes: 256,
    valueBytes: 1024,
    writes: (rate * limitMs) / 1000,
    rate,
    limitMs,
  }
  const lines = judge(await withPrefix(call, signal => write(call, work, signal)), rate)
  await call.say(lines.join('\n'))
  return lines.at(-1) === 'PASS' ? EXIT.success : EXIT.error
}

async function datascale(call: Call): Promise<number> {
  const { clients, keys } = loadOf(call)
  const options = await call.options()
  const endpoints = options.endpoints.slice(0, 1)
  const work = {
    endpoints,
    clients,
    keyBytes: 512,
    valueBytes: 512,
    writes: keys,
    rate: Infinity,
    limitMs: Infinity,
  }
  const memory = async (): Promise<number> => {
    const page = await fetchPage({ ...options, endpoints }, '/metrics')
    const bytes = /^process_resident_memory_bytes (\S+)$/m.exec(page ?? '')?.[1]
    if (bytes === undefined)
      throw fail(EXIT.error, `${endpoints[0]}/metrics has no process_resident_memory_bytes`)
    return Number(bytes)
  }
  const { errors, grown } = await withPrefix(call, async signal => {
    const before = await memory()
    const load = `${keys} key-value pairs, 1024 bytes per key-value, ${clients} concurrent clients`
    await call.say(`Start data scale check for work load [${load}].`)
    return { errors: errorLines(await write(call, work, signal)), grown: (await memory()) - before }
  })
  await call.say(
    errors.join('\n') || `PASS: Approximate system memory used : ${(grown / 2 ** 20).toFixed(2)} MB.`,
  )
  return errors.length === 0 ? EXIT.success : EXIT.error
}

function loadOf({ flags }: Call): (typeof LOADS)[number] {
  const load = LOADS.find(({ names }) => names.includes(flags.text('load')))
  if (load === undefined) throw fail(EXIT.badFeature, `unknown load option ${flags.text('load')}`)
  return load
}

/** `withPrefix` refuses a prefix that has keys, and deletes those of the load afterwards, also after Ctrl-C. */
async function withPrefix<T>(call: Call, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const prefix = call.flags.text('prefix')
  if (prefix === '') throw badArguments('--prefix must not be empty, since all keys below it are deleted')
  if ((await call.ask(KV.method.range, { ...prefixRange(prefix), countOnly: true })).count > 0n)
    throw fail(
      EXIT.invalidInput,
      `prefix ${quote(prefix)} has keys. Delete with 'etcdctl del --prefix ${prefix}' first`,
    )
  const signal = call.io.termination()
  setMaxListeners(0, signal)
  const result = await work(signal).finally(() => cleanUp(call, prefix))
  if (signal.aborted) throw fail(EXIT.interrupted, 'interrupted; the keys of the check are deleted')
  return result
}

async function cleanUp(call: Call, prefix: string): Promise<void> {
  const client = await call.client()
  const slow = { timeoutMs: CLEAN_UP_MS }
  const revision =
    (await client.call(KV.method.deleteRange, prefixRange(prefix), slow)).header?.revision ?? 0n
  if (call.flags.on('auto-compact')) {
    await call.say(`Compacting with revision ${revision}`)
    await client.call(KV.method.compact, { revision, physical: true }, slow)
    await call.say(`Compacted with revision ${revision}`)
  }
  for (const endpoint of call.flags.on('auto-defrag') ? (await call.options()).endpoints : []) {
    await call.say(`Defragmenting ${quote(endpoint)}`)
    await (await call.connect({ endpoints: [endpoint] })).call(Maintenance.method.defragment, {}, slow)
    await call.say(`Defragmented ${quote(endpoint)}`)
  }
}

async function write(call: Call, work: Work, signal: AbortSignal): Promise<Measured> {
  const prefix = bytesOf(call.flags.text('prefix'))
  const value = new Uint8Array(work.valueBytes)
  const clients: V3Client[] = []
  // Connecting and logging in are not measured.
  while (clients.length < work.clients && !signal.aborted) {
    const client = await call.connect({
      endpoints: [work.endpoints[clients.length % work.endpoints.length]!],
    })
    await client.call(KV.method.range, { key: prefix, serializable: true })
    clients.push(client)
  }
  const measured: Measured = { seconds: [], elapsedSeconds: 0, errors: new Map() }
  const start = performance.now()
  let next = 0
  const run = async (client: V3Client): Promise<void> => {
    while (next < work.writes && performance.now() - start < work.limitMs) {
      const waitMs = start + (++next * 1000) / work.rate - performance.now()
      if (waitMs > 0) await sleep(waitMs, undefined, { signal }).catch(() => undefined)
      if (signal.aborted) return
      const key = Buffer.concat([prefix, randomBytes(8)], prefix.length + work.keyBytes)
      const sent = performance.now()
      // A put that was given up could land after the clean-up, so it gets no signal.
      await client.call(KV.method.put, { key, value }).then(
        () => measured.seconds.push((performance.now() - sent) / 1000),
        error => measured.errors.set(describe(error), (measured.errors.get(describe(error)) ?? 0) + 1),
      )
    }
  }
  await Promise.all(clients.map(run))
  return { ...measured, elapsedSeconds: (performance.now() - start) / 1000 }
}
