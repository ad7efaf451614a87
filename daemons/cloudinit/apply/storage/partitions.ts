import { UserError } from '#lib/errors.ts'
import { declaredPartitions, whyNotOnBootDisk } from '../../plan/devices.ts'
import type { PartitionEntry, PartitionsStep } from '../../plan/plan.ts'
import { describeHeld, type Held } from '../wipes.ts'
import { type Layout, layOut, type Request } from './layout.ts'
import { describePartition, MIB, type Partition, type Table } from './table.ts'

export interface DiskFacts {
  held: Held
  /** `none` also stands for a table of any other kind. */
  scheme: 'gpt' | 'mbr' | 'none'
  /** The disk's partitions, within the bounds that a GPT has there. */
  table: Table
  isBootDisk: boolean
  /** Why `wipeTable` must not act, by the record of wipes. */
  spared: string | undefined
  /** The same for `wipePartitionEntry`. */
  isSpared(entry: PartitionEntry): boolean
  /** Whether the configuration keeps the file system that it finds in a partition. */
  isReused(partition: Partition): boolean
}

export interface TableChange extends Layout {
  /** `edit` changes a GPT, `create` writes one on a blank disk or over an MBR, and `erase` removes all signatures first. */
  action: 'keep' | 'edit' | 'create' | 'erase'
  /** Partitions that leave the table. One that is not lost comes back under another entry. */
  deleted: Partition[]
  /** New and grown partitions. */
  written: Partition[]
}

type TableVerdict = TableChange | { action: 'refuse'; error: UserError }

/** `judgeTable` decides what happens to a disk: docs/disks.md, "Partitions". */
export function judgeTable(step: PartitionsStep, facts: DiskFacts): TableVerdict {
  const { held, scheme, table, isBootDisk } = facts
  const { device } = step
  const refusal = isBootDisk ? whyNotOnBootDisk(step) : undefined
  if (refusal !== undefined) return refuse(refusal)
  const spared = step.wipe ? facts.spared : 'wipeTable is not set'
  const wipe = spared === undefined
  const isUsed = held.type !== undefined
  if (isUsed && scheme !== 'gpt' && !wipe)
    return step.partitions.some(one => one.present)
      ? refuse(
          `${device} holds ${describeHeld(held)} and no GPT, and ${spared}`,
          'check the name of the device, or erase it with wipefs --all',
        )
      : { action: 'keep', after: table.partitions, lost: [], givenUp: [], deleted: [], written: [] }

  const partitions = step.partitions.map(one => ({ ...one, wipe: one.wipe && !facts.isSpared(one) }))
  const layout = chooseLayout(table, { device, partitions, wipe, isBootDisk }, step)
  if (layout instanceof UserError) return { action: 'refuse', error: layout }
  const { after, lost } = layout
  // An MBR lets a partition reach the last sector, where a GPT has its backup.
  const last = after.find(one => one.start + one.size > table.end - MIB && facts.isReused(one))
  const cut = lost.find(old => old.start === last?.start && old.start + old.size > table.end)
  if (cut !== undefined)
    return refuse(
      `${describePartition(cut)} of ${device} reaches the end of the disk, which a GPT would overwrite`,
      'enlarge the disk by 1 MiB to keep its data, or set wipeFilesystem',
    )

  const replaced = { ...layout, deleted: table.partitions, written: after }
  if (wipe && isUsed && (scheme === 'none' || after.length === 0)) return { action: 'erase', ...replaced }
  if (scheme !== 'gpt') return { action: after.length > 0 ? 'create' : 'keep', ...replaced }
  const deleted = table.partitions.filter(old => !after.some(one => isSameEntry(old, one)))
  const written = after.filter(one => !table.partitions.includes(one))
  return { action: deleted.length + written.length > 0 ? 'edit' : 'keep', ...layout, deleted, written }
}

/** `chooseLayout` gives the unused partition for /var its place in a new table, so that its neighbours keep theirs. */
function chooseLayout(table: Table, request: Request, step: PartitionsStep): Layout | UserError {
  const without = tryLayOut(table, request)
  const isNewTable = request.wipe || table.partitions.length === 0
  if (step.forVar === undefined || !isNewTable) return without
  const partitions = declaredPartitions({ ...step, partitions: [...request.partitions] })
  const whole = tryLayOut(table, { ...request, partitions })
  if (without instanceof UserError) return whole
  // An earlier release left the entry out. A disk that it has laid out stays as it is, also at a reinstallation.
  const inPlace = ({ after, lost }: Layout) =>
    table.partitions.filter(
      old => !lost.includes(old) && after.some(one => one.start === old.start && isSameName(old, one)),
    ).length
  if (whole instanceof UserError) return inPlace(without) === table.partitions.length ? without : whole
  return inPlace(without) > inPlace(whole) ? without : whole
}

function tryLayOut(table: Table, request: Request): Layout | UserError {
  try {
    return layOut(table, request)
  } catch (error) {
    if (error instanceof UserError) return error
    throw error
  }
}

function refuse(why: string, advice?: string): TableVerdict {
  return { action: 'refuse', error: new UserError(why, advice) }
}

function isSameName(old: Partition, other: Partition): boolean {
  return old.label === other.label && (old.label !== '' || old.number === other.number)
}

function isSameEntry(old: Partition, other: Partition): boolean {
  return (
    old.number === other.number &&
    old.guid === other.guid &&
    old.start === other.start &&
    old.size <= other.size
  )
}
