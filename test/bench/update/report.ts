import type { HostFacts } from '../host.ts'
import type { Taken } from './trial.ts'

/** Cost of one update, beside that of other ways. */
export interface UpdateCase extends Taken {
  id: string
  what: string
  goal: string
  /** `chunkBytes` counts the bytes that a machine fetches without a patch. */
  chunkBytes: number
  /** `casyncBytes` counts the bytes that casync would fetch for the root. It is undefined for an empty slot. */
  casyncBytes: number | undefined
  /** Of root, kernel and initrd as they are in the release. */
  fullBytes: number
  /** Seconds that the root took to be compressed. */
  compressSeconds: number
}

/** The text of bench-results/update.json. */
export interface UpdateResults {
  cases: UpdateCase[]
  /** Seconds that a root took to be compressed of which nothing was there. */
  compressSeconds: number
  /** Bytes of an update that was killed at its half, and of the one that went on, beside those of a whole one. */
  resumed: { bytes: number; wholeBytes: number } | undefined
  /** The agent's memory with a root of twice the size. */
  twice: { rootBytes: number; memoryMiB: number } | undefined
  machine: HostFacts
}

const mega = (bytes: number | undefined): string => (bytes === undefined ? '' : (bytes / 1e6).toFixed(2))
const whole = (value: number): string => value.toFixed(0)

/** The tables for docs/numbers.md. */
export function formatUpdates({ cases, compressSeconds, resumed, twice, machine }: UpdateResults): string {
  const lines = [
    `Measured on ${machine.cores} cores of ${machine.cpu}, Node ${machine.node}; load before the measurement ${machine.loadBefore}.`,
    '',
    '| change | fetched, MB | without a patch, MB | casync, MB | all files, MB | goal | to "needs reboot", s | `sha256sum` of both slots, s | memory, MiB | compressing the root, s |',
    '|---|---:|---:|---:|---:|---|---:|---:|---:|---:|',
    ...cases.map(one => {
      const sizes = [one.bytes, one.chunkBytes, one.casyncBytes, one.fullBytes].map(mega)
      const costs = [one.seconds, one.hashSeconds, one.memoryMiB, one.compressSeconds].map(whole)
      return `| ${[one.what, ...sizes, one.goal, ...costs].join(' | ')} |`
    }),
    '',
    '| what | measured | goal |',
    '|---|---:|---|',
    `| compressing the whole root | ${whole(compressSeconds)} s | three times that of one line in a daemon |`,
  ]
  if (resumed !== undefined)
    lines.push(
      `| an update killed at its half, and the one that went on | ${(resumed.bytes / resumed.wholeBytes).toFixed(3)} of a whole one | ≤ 1.05 |`,
    )
  if (twice !== undefined)
    lines.push(
      `| the agent's memory with a root of ${mega(twice.rootBytes)} MB | ${whole(twice.memoryMiB)} MiB | ≤ 64 MiB |`,
    )
  return lines.join('\n')
}
