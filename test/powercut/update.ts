import { open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { verifyRange } from '../../update-engine/slots/host/verity.ts'
import { VERITY_BLOCK, type VerityParameters } from '../../update-engine/slots/verity.ts'
import type { LogEntry } from './blklog.ts'
import type { Tried } from './proof.ts'
import { type LoggedEntry, Replay, readEntry, type Stretch, type WriteLog } from './replay.ts'

/** An update in a log of what a machine did to its disk. */
export interface LoggedUpdate {
  /** The disk before the log. */
  base: string
  /** Size of the disk, bytes. */
  size: number
  /** The slot that was filled. */
  slot: Stretch
  verity: VerityParameters
  /** `begin` and `end` delimit the log entries during which the slot was filled. */
  begin: number
  end: number
}

const SECTOR = 512
const ENVIRONMENT = '# GRUB Environment Block'

/** Writes within a stretch of the disk. */
function writesInto(entry: LogEntry, { offset, size }: Stretch): boolean {
  const start = entry.sector * SECTOR
  return !entry.mark && entry.sectors > 0 && start < offset + size && start + entry.sectors * SECTOR > offset
}

/**
 * `slotProblems` checks that the slot holds the release, fully flushed before any cut after which the slot is booted.
 */
export async function slotProblems(
  update: LoggedUpdate,
  log: WriteLog,
  tried: readonly Tried[],
  work: string,
): Promise<string[]> {
  const last = log.entries.findLastIndex(entry => writesInto(entry, update.slot))
  if (last < 0) return ['nothing was written to slot b']
  const problems = tried
    .filter(({ cut, seen }) => seen.next === 'b' && cut.durable <= last)
    .map(({ cut }) => `${cut.name}: slot b would be booted half-written`)
  const path = join(work, 'whole.raw')
  const replay = await Replay.begin(update.base, update.size, log, path)
  const disk = await open(path)
  try {
    await replay.advance(last + 1)
    const problem = await verifyRange(disk, update.slot.offset, update.verity)
    return problem === undefined ? problems : [...problems, `slot b: ${problem}`]
  } finally {
    await disk.close()
    await replay.close()
    await rm(path)
  }
}

/** `Mistake` changes the log to what a faulty agent would have written. */
export interface Mistake {
  name: string
  plant(update: LoggedUpdate, log: WriteLog): Promise<LoggedEntry[]>
}

/** `MISTAKES` lists the mistakes that the proof must find. */
export const MISTAKES: readonly Mistake[] = [
  {
    name: 'the boot loader is told first',
    async plant({ begin, end }, log) {
      const told: number[] = []
      for (let index = begin; index < end; index++) {
        const head = await readEntry(log, index, ENVIRONMENT.length)
        if (head.toString('latin1') === ENVIRONMENT) told.push(index)
      }
      const [first, last] = [told[0], told.at(-1)]
      if (first === undefined || last === undefined || first === last)
        throw new Error('the log does not show when the boot loader was told')
      const { entries } = log
      return [
        ...entries.slice(0, first + 1),
        entries[last]!,
        ...entries.slice(first + 1).toSpliced(last - first - 1, 1),
      ]
    },
  },
  {
    name: 'the hash tree is not written',
    async plant({ slot, verity }, log) {
      const data = verity.dataBlocks * VERITY_BLOCK
      const tree = { offset: slot.offset + data, size: slot.size - data }
      return log.entries.filter(entry => !writesInto(entry, tree))
    },
  },
  {
    name: 'nothing is read back from a disk that has lost a write',
    async plant({ slot }, log) {
      const lost = log.entries.findIndex(entry => writesInto(entry, slot))
      return log.entries.toSpliced(lost, 1)
    },
  },
]
