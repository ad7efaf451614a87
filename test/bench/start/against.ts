import { join } from 'node:path'
import type { Progress } from '#lib/progress.ts'
import type { BuildResult } from '../../../build/host/image.ts'
import type { MachineHost } from '../../../build/vm/machine/host/machine.ts'
import { shareDownloads } from '../../cli/lib/checkout.ts'
import { layReleased } from '../../lib/released.ts'
import { ROOT } from '../output.ts'
import { BenchCluster, orlopOf } from './cluster.ts'
import type { Side, StartResults } from './report.ts'

export interface Comparison {
  commit: string
  rounds: number
  hasMemory: boolean
  /** Compresses a raw image. Without it no image is built with full compression. */
  sizeOf: ((raw: string) => Promise<number>) | undefined
  work: string
  host: MachineHost
  progress: Progress
}

/** `measureAgainst` starts the clusters of a commit and of this checkout in turns, because the host's speed drifts. */
export async function measureAgainst(comparison: Comparison): Promise<Omit<StartResults, 'machine'>> {
  const { commit, rounds, hasMemory, sizeOf, work, host, progress } = comparison
  const results: Omit<StartResults, 'machine'> = { commit, earlier: { starts: [] }, now: { starts: [] } }
  // A newcomer boots the quick image. `up` prefers the fully compressed one wherever the cache has it, and that one
  // is slower to read. So the machines get a cache in which neither commit has one.
  const cache = join(work, 'cache')
  await shareDownloads(host.cacheFolder, cache)
  const prepare = async (name: string, checkout: string, side: Side) => {
    const task = progress.begin(`Building ${name}`)
    const env = { ORLOP_OUT: join(work, `out-${name}`), ORLOP_CACHE: cache }
    if (sizeOf !== undefined) {
      const { images } = await orlopOf<BuildResult>(checkout, ['build'], { ORLOP_OUT: join(work, 'full') })
      side.imageBytesZstd = await sizeOf(images.raw)
    }
    await orlopOf(checkout, ['build', '--quick'], env)
    task.end()
    return { name, checkout, side, env }
  }
  const both = [
    await prepare(commit, await layReleased(join(work, 'then'), commit), results.earlier),
    await prepare('today', ROOT, results.now),
  ]
  for (let round = 1; round <= rounds; round++)
    for (const { name, checkout, side, env } of round % 2 === 1 ? both : both.toReversed()) {
      const task = progress.begin(`Three machines of ${name}, round ${round} of ${rounds}`)
      await using cluster = await BenchCluster.open(host)
      const start = await cluster.start(checkout, env)
      side.starts.push(start)
      if (hasMemory && round === rounds) {
        side.idleMemoryMiB = await cluster.memory()
        if (side === results.now) results.containers = await cluster.containers(side.idleMemoryMiB)
      }
      task.end(`${start.cpuSeconds.toFixed(1)} s of processor time`)
    }
  return results
}
