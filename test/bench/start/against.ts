import { join } from 'node:path'
import type { Progress } from '#lib/progress.ts'
import type { BuildResult } from '../../../build/host/image.ts'
import type { MachineHost } from '../../../build/vm/machine/host/machine.ts'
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
  const prepare = async (name: string, checkout: string, side: Side) => {
    const task = progress.begin(`Building ${name}`)
    const out = join(work, `out-${name}`)
    const build = (words: string[], folder: string) =>
      orlopOf<BuildResult>(checkout, words, { ORLOP_OUT: folder })
    // A newcomer boots the quick image, and `up` would prefer the other one if it lay there.
    if (sizeOf !== undefined)
      side.imageBytesZstd = await sizeOf((await build(['build'], `${out}-full`)).images.raw)
    await build(['build', '--quick'], out)
    task.end()
    return { name, checkout, side, out }
  }
  const both = [
    await prepare(commit, await layReleased(join(work, 'then'), commit), results.earlier),
    await prepare('today', ROOT, results.now),
  ]
  for (let round = 1; round <= rounds; round++)
    for (const { name, checkout, side, out } of round % 2 === 1 ? both : both.toReversed()) {
      const task = progress.begin(`Three machines of ${name}, round ${round} of ${rounds}`)
      await using cluster = await BenchCluster.open(host)
      const start = await cluster.start(checkout, out)
      side.starts.push(start)
      if (hasMemory && round === rounds) {
        side.idleMemoryMiB = await cluster.memory()
        if (side === results.now) results.containers = await cluster.containers(side.idleMemoryMiB)
      }
      task.end(`${start.cpuSeconds.toFixed(1)} s of processor time`)
    }
  return results
}
