import { UserError } from '#lib/errors.ts'

/**
 * The kinds of entries that a prune may remove, with what they hold. Any other folder is left alone: refreshed locks
 * are small and cannot be made again, and `ORLOP_CACHE` may name a folder that holds other things too.
 */
export const KINDS: Readonly<Record<string, string>> = {
  debs: 'downloaded packages',
  'debs-partial': 'unfinished downloads',
  node: 'downloaded releases of Node',
  indexes: 'package indexes',
  unpacked: 'unpacked packages',
  tools: 'QEMU and other tools',
  binary: 'packed daemons',
  'kernel-index': 'indexes of kernel modules',
  'kernel-modules': 'chosen kernel modules',
  initrd: 'initial RAM disks',
  'root-base': 'root file systems without the daemons',
  'root-image': 'root file systems',
  registry: 'the busybox container',
}

/** Downloads may have left the mirrors, so they are removed last. Everything else is built from them. */
export const DOWNLOADS = 'debs'

/** The default of `ORLOP_CACHE_MAX`. It holds about ten versions of an image. */
export const CACHE_BYTES_MAX = 5e9

export interface Entry {
  kind: string
  key: string
  /** When it was last used, in milliseconds since the epoch. */
  usedMs: number
  /** The bytes on disk of each of its files, by inode. Entries share files. */
  files: ReadonlyMap<number, number>
}

/** The bytes on disk of these entries together. */
export function bytesOf(entries: readonly Entry[]): number {
  const files = new Map(entries.flatMap(entry => [...entry.files]))
  return files.values().reduce((sum, bytes) => sum + bytes, 0)
}

/** The entries and bytes of each kind, the largest first. A shared file counts once, for the kind that comes first. */
export function sizesByKind(entries: readonly Entry[]): { kind: string; entries: number; bytes: number }[] {
  const counted: Entry[] = []
  const sizes = [...Map.groupBy(entries, ({ kind }) => kind)].map(([kind, own]) => {
    const before = bytesOf(counted)
    counted.push(...own)
    return { kind, entries: own.length, bytes: bytesOf(counted) - before }
  })
  return sizes.sort((a, b) => b.bytes - a.bytes)
}

/**
 * Chooses the entries to remove so that all fit into `bytesMax`: the least recently used first, downloads last.
 *
 * @param isKept tells the entries that must stay even if the bound is missed
 */
export function chooseVictims(
  entries: readonly Entry[],
  bytesMax: number,
  isKept: (entry: Entry) => boolean,
): Entry[] {
  const owners = new Map<number, number>()
  for (const { files } of entries)
    for (const inode of files.keys()) owners.set(inode, (owners.get(inode) ?? 0) + 1)
  const rank = (entry: Entry) => Number(entry.kind === DOWNLOADS)
  const victims: Entry[] = []
  let total = bytesOf(entries)
  for (const entry of entries.toSorted((a, b) => rank(a) - rank(b) || a.usedMs - b.usedMs)) {
    if (total <= bytesMax) break
    if (isKept(entry)) continue
    victims.push(entry)
    for (const [inode, bytes] of entry.files) {
      owners.set(inode, owners.get(inode)! - 1)
      if (owners.get(inode) === 0) total -= bytes
    }
  }
  return victims
}

/**
 * Reads a size such as `5G`, `500MB` or `1.5GiB`. Only 0 may lack the unit: `5` is more likely gigabytes than bytes.
 *
 * @throws UserError
 */
export function parseSize(text: string, where: string): number {
  if (text.trim() === '0') return 0
  const [, amount, unit, binary] = /^\s*(\d+(?:\.\d+)?) ?([kmgt])(i)?b?\s*$/i.exec(text) ?? []
  if (unit === undefined) throw new UserError(`${where} must be a size such as 5G or 500M, not '${text}'`)
  return Math.round(Number(amount) * (binary ? 1024 : 1000) ** ('kmgt'.indexOf(unit.toLowerCase()) + 1))
}

/** The bound that the value of `ORLOP_CACHE_MAX` sets; infinite for `off`. @throws UserError */
export function parseBound(text: string | undefined): number {
  if (!text) return CACHE_BYTES_MAX
  return text === 'off' ? Number.POSITIVE_INFINITY : parseSize(text, 'ORLOP_CACHE_MAX')
}
