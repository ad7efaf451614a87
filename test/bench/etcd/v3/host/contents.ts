import { setTimeout as pause } from 'node:timers/promises'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { bytesOf, prefixRange } from '#lib/etcd/v3/keys.ts'
import type { ServerProgram } from '../../../../cluster/lib/programs.ts'
import type { BenchCluster } from '../../host/cluster.ts'
import { type BenchContext, withClusters } from '../../host/context.ts'
import { type Memory, memoryOf } from '../../host/memory.ts'
import { type CaseResult, resultBy } from '../../results.ts'
import { requestsOf } from '../requests.ts'
import { runCalls } from './calls.ts'
import { untilServing, withClient } from './client.ts'

interface Contents {
  fillMs: number
  full: Memory
  restartMs: number
  restarted: Memory
}

const PREFIX = '/fill/'
const VALUE = Buffer.alloc(1024, 'x')
/** The most that a transaction may hold by default. */
const TXN_PUTS = 128
const TXNS_AT_ONCE = 4
/**
 * A server keeps the entries of its log in memory until a snapshot, and the original 5,000 more. These would hold all
 * the large transactions, which says nothing of the store. So both take a snapshot after this many entries, as etcd 3.6
 * does by default, and twice as many small writes follow the transactions.
 */
const SNAPSHOT_ENTRIES = 10_000
/** The default quota of 2 GiB would be close for the original. */
const FLAGS = [`--snapshot-count=${SNAPSHOT_ENTRIES}`, `--quota-backend-bytes=${8 * 2 ** 30}`]
/** The server idles this long before its memory is read, so that it can collect garbage. */
const REST_MS = 5_000

/** `measureV3Contents` measures memory with many keys of 1 KiB, before and after a restart. */
export async function measureV3Contents(context: BenchContext, keys: number): Promise<CaseResult[]> {
  const flagged = (program: ServerProgram): ServerProgram => ({
    ...program,
    command: [...program.command, ...FLAGS],
  })
  const programs = { ours: flagged(context.programs.ours), theirs: flagged(context.programs.theirs) }
  const found = await withClusters({ ...context, programs }, 1, async ({ ours, theirs }) => ({
    ours: [await measure(ours, keys)],
    theirs: [await measure(theirs, keys)],
  }))
  const memory = resultBy('v3-memory', 'MiB', found, ({ full }) => full.rss)
  context.note(`v3-memory: ours ${memory.ours.toFixed(0)} MiB, theirs ${memory.theirs.toFixed(0)} MiB`)
  return [
    memory,
    resultBy('v3-memory-anonymous', 'MiB', found, ({ full }) => full.anonymous),
    resultBy('v3-memory-fill', 'ms', found, ({ fillMs }) => fillMs),
    resultBy('v3-memory-restart', 'ms', found, ({ restartMs }) => restartMs),
    resultBy('v3-memory-restarted', 'MiB', found, ({ restarted }) => restarted.rss),
    resultBy('v3-memory-restarted-anonymous', 'MiB', found, ({ restarted }) => restarted.anonymous),
  ]
}

async function measure(cluster: BenchCluster, keys: number): Promise<Contents> {
  const { clientUrl } = cluster.only
  await untilServing(clientUrl)
  const started = performance.now()
  await fill(clientUrl, keys)
  const fillMs = performance.now() - started
  await runCalls(
    clientUrl,
    requestsOf('put', 1),
    { connections: 1, depth: 64 },
    { count: 2 * SNAPSHOT_ENTRIES },
  )
  await pause(REST_MS)
  const full = await memoryOf(cluster.only)

  const { startedAt } = await cluster.restart()
  await untilServing(clientUrl)
  const restartMs = performance.now() - startedAt
  await pause(REST_MS)
  const restarted = await memoryOf(cluster.only)

  const { count } = await withClient(clientUrl, client =>
    client.call(KV.method.range, { ...prefixRange(PREFIX), countOnly: true }),
  )
  if (count !== BigInt(keys))
    throw new Error(`${cluster.only.program.name} has ${count} of ${keys} keys after its restart`)
  return { fillMs, full, restartMs, restarted }
}

async function fill(url: string, keys: number): Promise<void> {
  let next = 0
  const nextPut = () => {
    const key = bytesOf(PREFIX + String(next++).padStart(9, '0'))
    return { request: { case: 'requestPut', value: { key, value: VALUE } } } as const
  }
  await withClient(url, async client => {
    const work = async (): Promise<void> => {
      while (next < keys)
        await client.call(KV.method.txn, {
          success: Array.from({ length: Math.min(TXN_PUTS, keys - next) }, nextPut),
        })
    }
    await Promise.all(Array.from({ length: TXNS_AT_ONCE }, work))
  })
}
