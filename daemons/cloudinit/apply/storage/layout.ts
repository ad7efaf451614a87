import { UserError } from '#lib/errors.ts'
import { isRootEntry, SYSTEM_LABELS } from '../../plan/devices.ts'
import type { PartitionEntry } from '../../plan/plan.ts'
import { describePartition, MIB, type Partition, type Table } from './table.ts'

export interface Request {
  device: string
  /** `wipe` is set only where it has not acted yet. */
  partitions: readonly PartitionEntry[]
  wipe: boolean
  isBootDisk: boolean
}

export interface Layout {
  /** All partitions afterwards. One that does not change is the object of the table. */
  after: Partition[]
  /** The partitions that are deleted, and whose data no new one holds. */
  lost: Partition[]
  /** The partitions whose entry wipes, or whose table does. An array may overwrite what they hold. */
  givenUp: Partition[]
}

/** `Verdict` says what becomes of an existing partition that an entry names. */
type Verdict = { action: 'keep' } | { action: 'delete' } | { action: 'refuse'; why: string }

interface Gap {
  start: number
  end: number
}

/** A partition that takes the rest of the boot disk leaves STATE this much, unless an entry `root` has a size. */
const STATE_MIB = 8192

/** `layOut` decides on the partitions of a disk: docs/disks.md, "Partitions". @throws UserError */
export function layOut(table: Table, request: Request): Layout {
  const { wipe, isBootDisk } = request
  // On the boot disk, an entry `root` only says how much room STATE keeps.
  const entries = request.partitions.filter(entry => !(isBootDisk && isRootEntry(entry)))

  // 1. All deletions come first, so that any new partition can have their room and their numbers.
  const { kept, found } = matchEntries(entries, wipe ? [] : table.partitions, request.device)
  const numbers = numbersOf(
    entries.filter(entry => !found.has(entry)),
    kept,
  )

  // 2. Missing partitions are created, and those with `resize` grow.
  const after = new Set(kept)
  const givenUp: Partition[] = []
  // Numbered entries come first, as in Ignition. The boot disk is filled from its end, so there the rest is taken last.
  const rank = ({ number, sizeMiB }: PartitionEntry) => ((isBootDisk ? sizeMiB : number) ? 0 : 1)
  for (const entry of entries.filter(one => one.present).sort((a, b) => rank(a) - rank(b))) {
    const old = found.get(entry)
    if (old !== undefined && !entry.resize) continue
    // A partition that grows counts its own room as free.
    if (old !== undefined) after.delete(old)
    const place = placeOf(entry, old, gapsOf(table, after), table, request)
    const { label = '', guid, typeGuid } = entry
    const made = { ...(old ?? { number: numbers.get(entry)!, label, guid, typeGuid }), ...place }
    // One that would come out the same is left as it is, even after a wipe, and so keeps its GUID.
    const partition = table.partitions.find(one => isAlike(one, made, entry)) ?? withTail(made, table, entry)
    after.add(partition)
    // Only a wipe is consent to overwrite whatever a new partition turns out to hold.
    if (old === undefined && (wipe || entry.wipe)) givenUp.push(partition)
  }

  // 3. Data survives in any partition that has the same start and is no smaller, whatever its number or label.
  const all = [...after].sort((a, b) => a.start - b.start)
  const lost = table.partitions.filter(
    old => !all.some(one => one.start === old.start && one.size >= old.size),
  )
  return { after: all, lost, givenUp }
}

/** `matchEntries` finds the partition of each entry. One that no entry names is kept. @throws UserError */
function matchEntries(
  entries: readonly PartitionEntry[],
  existing: readonly Partition[],
  device: string,
): { kept: ReadonlySet<Partition>; found: ReadonlyMap<PartitionEntry, Partition> } {
  const numbered = new Set(entries.map(({ number }) => number))
  const kept = new Set(existing)
  const found = new Map<PartitionEntry, Partition>()
  for (const entry of entries) {
    // An entry without a number goes by its label, but cannot take a partition that another names by number.
    const old = [...kept].find(({ number, label }) =>
      entry.number === 0 ? label === entry.label && !numbered.has(number) : number === entry.number,
    )
    if (old === undefined) continue
    const verdict = judge(entry, old)
    if (verdict.action === 'refuse')
      throw new UserError(
        `${describePartition(old)} of ${device} ${verdict.why}`,
        'correct the entry, or set wipePartitionEntry, which destroys the partition and acts once',
      )
    if (verdict.action === 'keep') found.set(entry, old)
    else kept.delete(old)
  }
  return { kept, found }
}

/** A difference may be a typing error, so it deletes the partition only if the entry asks for a wipe. */
function judge(entry: PartitionEntry, old: Partition): Verdict {
  const why = differenceOf(entry, old)
  if (why === undefined) return { action: 'keep' }
  return entry.wipe ? { action: 'delete' } : { action: 'refuse', why }
}

function differenceOf(entry: PartitionEntry, old: Partition): string | undefined {
  if (!entry.present) return 'should not exist'
  for (const key of ['label', 'guid', 'typeGuid'] as const)
    if ((entry[key] ?? old[key]) !== old[key]) return `does not have the ${key} ${entry[key]}`
  if (entry.startMiB && entry.startMiB * MIB !== old.start) return `does not start at ${entry.startMiB} MiB`
  if (!entry.sizeMiB || entry.sizeMiB * MIB === old.size) return undefined
  // The file system would lose its end.
  if (entry.sizeMiB * MIB < old.size) return `cannot shrink to ${entry.sizeMiB} MiB`
  return entry.resize ? undefined : `does not have ${entry.sizeMiB} MiB, and resize is not set`
}

function numbersOf(
  entries: readonly PartitionEntry[],
  kept: Iterable<Partition>,
): Map<PartitionEntry, number> {
  const taken = new Set([...entries, ...kept].map(({ number }) => number))
  let last = 0
  const next = (): number => (taken.has(++last) ? next() : last)
  return new Map(entries.map(entry => [entry, entry.number || next()]))
}

function gapsOf({ first, end }: Table, partitions: Iterable<Partition>): Gap[] {
  const gaps: Gap[] = []
  let start = first
  for (const one of [...partitions].sort((a, b) => a.start - b.start)) {
    gaps.push({ start, end: one.start })
    start = one.start + one.size
  }
  return [...gaps, { start, end }]
}

function placeOf(
  entry: PartitionEntry,
  old: Partition | undefined,
  gaps: readonly Gap[],
  table: Table,
  { device, isBootDisk, partitions }: Request,
): { start: number; size: number } {
  const given = old?.start ?? (entry.startMiB ? entry.startMiB * MIB : undefined)
  const gap =
    given === undefined
      ? gaps.reduce((best, one) => (one.end - one.start > best.end - best.start ? one : best))
      : (gaps.find(({ start, end }) => start <= given && given < end) ?? { start: given, end: given })
  const up = (bytes: number) => Math.ceil(bytes / MIB) * MIB
  const end = Math.floor(gap.end / MIB) * MIB
  const wanted = entry.sizeMiB === undefined ? (old?.size ?? 0) : entry.sizeMiB * MIB
  let start = given ?? up(gap.start)
  if (isBootDisk && given === undefined) {
    const state = table.partitions.find(({ number }) => number === SYSTEM_LABELS.length)?.start ?? 0
    const stateMiB = partitions.find(isRootEntry)?.sizeMiB || STATE_MIB
    start = Math.max(start, wanted > 0 ? end - wanted : up(state + stateMiB * MIB))
  }
  const size = wanted || Math.max(end - start, old?.size ?? MIB)
  if (start + size <= gap.end || size === old?.size) return { start, size }
  const free = Math.max(0, Math.floor((gap.end - start) / MIB))
  throw new UserError(
    `partition ${entry.label ?? entry.number} does not fit on ${device}: ${free} MiB are free there`,
    isBootDisk
      ? 'STATE takes the rest of the boot disk at the first boot, so enlarge the disk or use another'
      : 'correct its size or start',
  )
}

/** `isAlike` tells whether making a partition again would change nothing that was asked for. */
function isAlike(old: Partition, made: Partition, entry: PartitionEntry): boolean {
  const hasSize = old.size === made.size || hasTail(old, made, entry)
  const hasName = old.number === made.number && old.label === made.label
  return hasName && old.start === made.start && hasSize && differenceOf(entry, old) === undefined
}

/** Other programs end the last partition at the last sector, not at a whole MiB. Its file system needs that tail. */
function hasTail(old: Partition, made: Partition, { sizeMiB }: PartitionEntry): boolean {
  return (
    !sizeMiB &&
    old.start === made.start &&
    old.isLast === true &&
    Math.floor(old.size / MIB) * MIB === made.size
  )
}

function withTail(made: Partition, table: Table, entry: PartitionEntry): Partition {
  return { ...made, size: table.partitions.find(old => hasTail(old, made, entry))?.size ?? made.size }
}
