import { join } from 'node:path'
import type { ServerProgram } from '../../../cluster/lib/programs.ts'
import type { Pair, Side } from '../results.ts'
import { BenchCluster } from './cluster.ts'

export interface BenchContext {
  programs: Pair<ServerProgram>
  wrk: string
  /** On a real disk; each cluster has a folder in it. */
  folder: string
  rounds: number
  /** The length of a turn of load. */
  seconds: number
  /** Restarts of each server. Elections begin at random moments, so a single one says little. */
  restarts: number
  /** Leaders to kill in each cluster. */
  kills: number
  /** Counts the turns that were repeated. */
  repeated: Pair<number>
  /** Reports progress. */
  note(line: string): void
}

/** `withClusters` runs a cluster of each server while `use` runs. */
export async function withClusters<T>(
  context: BenchContext,
  size: number,
  use: (clusters: Pair<BenchCluster>) => Promise<T>,
): Promise<T> {
  const started: BenchCluster[] = []
  const start = async (side: Side) => {
    const folder = join(context.folder, `${side}-${size}`)
    const cluster = await BenchCluster.start(context.programs[side], size, folder)
    started.push(cluster)
    return cluster
  }
  try {
    const ours = await start('ours')
    const theirs = await start('theirs')
    return await use({ ours, theirs })
  } finally {
    await Promise.all(started.map(cluster => cluster.close()))
  }
}
