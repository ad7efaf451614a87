import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { runTool } from '#lib/host/run.ts'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../../../../build/cache/host/cache.ts'
import { findMirrors } from '../../../../../build/deb/host/apt.ts'
import { readLock } from '../../../../../build/deb/host/repository.ts'
import { Tools } from '../../../../../build/tools/host/tools.ts'
import type { ServerProgram } from '../../../../cluster/lib/programs.ts'
import { layReleased } from '../../../../lib/released.ts'
import { ROOT } from '../../../output.ts'
import { BenchCluster } from '../../host/cluster.ts'
import type { BenchContext } from '../../host/context.ts'
import { put } from '../../host/keys.ts'
import { type Memory, memoryOf } from '../../host/memory.ts'
import { type CaseResult, type Pair, resultBy, type Side, turnsOf } from '../../results.ts'
import { BEFORE_V3 } from '../cases.ts'

type Builder = typeof import('../../../../../build/bundle/host/binary.ts')

/** V8 gives back the memory of a start about eight seconds after it. */
const REST_MS = 15_000
const WRITE_TIMEOUT_MS = 20_000

/**
 * `measureIdle` compares members that have had one v2 write with those of the last commit without v3. Both run from the
 * binary of their image: from sources, Node would also hold its compiler of TypeScript.
 */
export async function measureIdle(context: BenchContext): Promise<CaseResult[]> {
  const before = await layReleased(join(context.folder, 'before-v3'), BEFORE_V3).catch(
    (error: Error) => error,
  )
  if (before instanceof Error) {
    context.note(
      `v3-idle is skipped, as it needs commit ${BEFORE_V3}: ${before.message.trim().split('\n').at(-1)}`,
    )
    return []
  }
  const programs = {
    ours: await pack(ROOT, join(context.folder, 'orlop-now')),
    theirs: await pack(before, join(context.folder, 'orlop-before')),
  }
  const started: [Side, BenchCluster][] = []
  const found: Pair<Memory[]> = { ours: [], theirs: [] }
  try {
    for (const { side, round } of turnsOf(context.rounds)) {
      const cluster = await BenchCluster.start(
        programs[side],
        1,
        join(context.folder, `idle-${side}-${round}`),
      )
      started.push([side, cluster])
      await put(cluster.only.clientUrl, 'idle', 'x', WRITE_TIMEOUT_MS)
    }
    await pause(REST_MS)
    for (const [side, cluster] of started) found[side].push(await memoryOf(cluster.only))
  } finally {
    await Promise.all(started.map(([, cluster]) => cluster.close()))
  }
  const rss = resultBy('v3-idle', 'MiB', found, memory => memory.rss)
  context.note(`v3-idle: ${rss.ours.toFixed(1)} MiB, ${rss.theirs.toFixed(1)} MiB at ${BEFORE_V3}`)
  return [rss, resultBy('v3-idle-anonymous', 'MiB', found, memory => memory.anonymous)]
}

/**
 * Each tree is packed by its own builder, which has a say in the memory too. Both run from a copy that is not in the
 * page cache, because the kernel maps up to 30 MiB more or less of one file, by how it came into that cache.
 */
async function pack(root: string, copy: string): Promise<ServerProgram> {
  const { buildBinary } = (await import(join(root, 'build/bundle/host/binary.ts'))) as Builder
  const cache = await Cache.open()
  const tools = await Tools.open(await readLock(ROOT), { cache, mirrors: findMirrors, progress: silent })
  const { path } = await buildBinary({ root, cache, tools, progress: silent })
  await copyFile(path, copy)
  await runTool('dd', [`of=${copy}`, 'oflag=nocache', 'conv=notrunc,fdatasync', 'count=0'])
  return { name: path, command: [copy, 'etcd'], env: {}, isOurs: true }
}
