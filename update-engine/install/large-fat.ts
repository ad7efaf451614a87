import { UserError } from '#lib/errors.ts'
import { LARGE_SECTOR, type Patch } from './large-table.ts'
import type { Extent } from './pieces.ts'

/** Returns bytes of the image in any number of parts, so that nothing has to be copied. */
export type Slices = (at: number, size: number) => Buffer[]

// Sizes and offsets are those of Microsoft's FAT specification 1.03.
const ENTRY_BYTES = 32
const ROOT_ENTRIES = 512
const FATS = 2
/** The number of clusters alone makes a file system FAT16. */
const CLUSTERS = { min: 4085, max: 65524 }
const SECTORS_PER_CLUSTER = [1, 2, 4, 8]
const FIRST_CLUSTER = 2
const LAST_IN_CHAIN = { fat16: 0xffff, fat32: 0x0ffffff8 }
const MEDIA = 0xf8
const DELETED = 0xe5
const ATTRIBUTE = { label: 0x08, directory: 0x10 }

/**
 * Rebuilds the ESP of an image for large sectors, with the same files, names and times. It becomes FAT16, because
 * FAT32 with such sectors needs more than 256 MiB.
 *
 * @param slices of an image whose pieces are verified
 * @returns all that is not zeros
 * @throws UserError when the partition's size does not suit FAT16, or the files do not fit
 */
export function convertFat(slices: Slices, esp: Extent): Patch[] {
  const source = new Fat32(slices, esp.offset)
  const target = new Fat16(esp)
  const copyDirectory = (entries: Buffer, own: number, parent: number): void => {
    for (let at = 0; at < entries.length; at += ENTRY_BYTES) {
      const entry = entries.subarray(at, at + ENTRY_BYTES)
      // The entries of long names have the attribute of a label too.
      if (entry[0] === DELETED || entry[11]! & ATTRIBUTE.label) continue
      const from = entry.readUInt16LE(20) * 0x10000 + entry.readUInt16LE(26)
      const name = entry.toString('latin1', 0, 11).trimEnd()
      let to = 0
      if (name === '.') to = own
      else if (name === '..') to = parent
      else if (entry[11]! & ATTRIBUTE.directory) {
        const below = source.directory(from)
        to = target.add([below])
        copyDirectory(below, to, own)
      } else to = target.add(source.file(from, entry.readUInt32LE(28)))
      entry.writeUInt16LE(0, 20)
      entry.writeUInt16LE(to, 26)
    }
  }
  const root = source.directory(source.boot.readUInt32LE(44))
  copyDirectory(root, 0, 0)
  return target.finish(source.boot, root)
}

/** Reads the file system of an image. */
class Fat32 {
  readonly boot: Buffer
  readonly #slices: Slices
  readonly #fat: Buffer
  readonly #clusterBytes: number
  readonly #data: number

  constructor(slices: Slices, offset: number) {
    this.#slices = slices
    this.boot = Buffer.concat(slices(offset, 90))
    if (this.boot.toString('latin1', 82) !== 'FAT32   ') throw new Error('the ESP of the image is not FAT32')
    const sector = this.boot.readUInt16LE(11)
    const [fatAt, fatBytes] = [
      offset + this.boot.readUInt16LE(14) * sector,
      this.boot.readUInt32LE(36) * sector,
    ]
    this.#fat = Buffer.concat(slices(fatAt, fatBytes))
    this.#clusterBytes = this.boot[13]! * sector
    this.#data = fatAt + this.boot[16]! * fatBytes
  }

  /** The bytes of a file, or with an infinite size those of the whole chain. */
  file(first: number, size: number): Buffer[] {
    const runs: Extent[] = []
    let left = size
    for (let cluster = first; left > 0 && cluster < LAST_IN_CHAIN.fat32;) {
      const offset = this.#data + (cluster - FIRST_CLUSTER) * this.#clusterBytes
      const bytes = Math.min(left, this.#clusterBytes)
      const run = runs.at(-1)
      if (run !== undefined && run.offset + run.size === offset) run.size += bytes
      else runs.push({ offset, size: bytes })
      left -= bytes
      cluster = this.#fat.readUInt32LE(cluster * 4) & 0x0fffffff
    }
    return runs.flatMap(run => this.#slices(run.offset, run.size))
  }

  /** A copy of the entries that are in use. */
  directory(first: number): Buffer {
    const all = Buffer.concat(this.file(first, Number.POSITIVE_INFINITY))
    let end = 0
    while (end < all.length && all[end] !== 0) end += ENTRY_BYTES
    return all.subarray(0, end)
  }
}

/** Lays out a new file system, each file in one run of clusters. */
class Fat16 {
  readonly #esp: Extent
  readonly #patches: Patch[] = []
  readonly #fat: Buffer
  readonly #perCluster: number
  readonly #clusters: number
  readonly #rootAt: number
  #next = FIRST_CLUSTER

  constructor(esp: Extent) {
    this.#esp = esp
    const sectors = esp.size / LARGE_SECTOR
    const plans = SECTORS_PER_CLUSTER.map(perCluster => {
      const fatSectors = Math.ceil(((sectors / perCluster + FIRST_CLUSTER) * 2) / LARGE_SECTOR)
      const before = 1 + FATS * fatSectors + (ROOT_ENTRIES * ENTRY_BYTES) / LARGE_SECTOR
      return { perCluster, fatSectors, clusters: Math.floor((sectors - before) / perCluster) }
    })
    const plan = plans.find(({ clusters }) => clusters >= CLUSTERS.min && clusters <= CLUSTERS.max)
    if (plan === undefined) throw this.#unfit()
    this.#perCluster = plan.perCluster
    this.#clusters = plan.clusters
    this.#fat = Buffer.alloc(plan.fatSectors * LARGE_SECTOR)
    this.#fat.set([MEDIA, 0xff, 0xff, 0xff])
    this.#rootAt = esp.offset + LARGE_SECTOR + FATS * this.#fat.length
  }

  /** Gives the bytes their clusters. They may still be changed. @returns the first cluster, 0 for an empty file */
  add(parts: readonly Buffer[]): number {
    const first = this.#next
    const clusterBytes = this.#perCluster * LARGE_SECTOR
    const start = this.#rootAt + ROOT_ENTRIES * ENTRY_BYTES + (first - FIRST_CLUSTER) * clusterBytes
    let size = 0
    for (const bytes of parts) {
      this.#patches.push({ at: start + size, bytes })
      size += bytes.length
    }
    this.#next += Math.ceil(size / clusterBytes)
    if (this.#next - FIRST_CLUSTER > this.#clusters) throw this.#unfit()
    for (let cluster = first; cluster < this.#next; cluster++)
      this.#fat.writeUInt16LE(cluster + 1 < this.#next ? cluster + 1 : LAST_IN_CHAIN.fat16, cluster * 2)
    return size === 0 ? 0 : first
  }

  /** @param old the boot sector of FAT32, whose serial number and label are kept */
  finish(old: Buffer, root: Buffer): Patch[] {
    const { offset, size } = this.#esp
    const sectors = size / LARGE_SECTOR
    if (root.length > ROOT_ENTRIES * ENTRY_BYTES) throw this.#unfit()
    const boot = Buffer.alloc(LARGE_SECTOR)
    boot.set([0xeb, 0x3c, 0x90])
    old.copy(boot, 3, 3, 11)
    boot.writeUInt16LE(LARGE_SECTOR, 11)
    boot.set([this.#perCluster, 1, 0, FATS], 13)
    boot.writeUInt16LE(ROOT_ENTRIES, 17)
    if (sectors <= 0xffff) boot.writeUInt16LE(sectors, 19)
    else boot.writeUInt32LE(sectors, 32)
    boot[21] = MEDIA
    boot.writeUInt16LE(this.#fat.length / LARGE_SECTOR, 22)
    old.copy(boot, 24, 24, 28)
    boot.writeUInt32LE(offset / LARGE_SECTOR, 28)
    old.copy(boot, 36, 64, 82)
    boot.write('FAT16   ', 54, 'latin1')
    boot.set([0xcd, 0x18], 62) // int 0x18: nothing to start here
    boot.writeUInt16LE(0xaa55, 510)
    const fats = Array.from({ length: FATS }, (_, index) => ({
      at: offset + LARGE_SECTOR + index * this.#fat.length,
      bytes: this.#fat,
    }))
    return [{ at: offset, bytes: boot }, ...fats, { at: this.#rootAt, bytes: root }, ...this.#patches]
  }

  #unfit(): UserError {
    return new UserError(
      `the ESP of this image, ${this.#esp.size / 2 ** 20} MiB, cannot be made with sectors of ${LARGE_SECTOR} bytes`,
      'build it with "sizes.esp" between 64 and 2000 MiB in image/recipe.json',
    )
  }
}
