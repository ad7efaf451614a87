import { constants, type FileHandle, mkdir, open, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { writeFully } from '#lib/host/files.ts'
import { UpdateError } from '../../release/failure.ts'
import { releaseFolder } from '../../release/places.ts'
import type { Release } from '../../release/release.ts'
import { decodeSums, type Piece, sumsBytesOf } from '../../release/sums.ts'
import type { Esp } from '../../slots/host/esp.ts'
import type { SlotName } from '../../slots/state.ts'
import { REFILL, readOptional } from '../checked.ts'
import { type ByteRange, cutRange, fromAny, joinRanges, type Source } from '../source.ts'
import { ReadAhead } from './ahead.ts'
import type { Machine } from './machine.ts'
import type { Patcher } from './patcher.ts'
import { findPieces, hashFile, holdsFile } from './pieces.ts'

/** The boot loader starts these files of a release. They have the same names on the ESP. */
export const BOOT_NAMES = ['vmlinuz', 'initrd'] as const

export type BootName = (typeof BOOT_NAMES)[number]

/** `WithPath` mounts the ESP for the time of `use`, and gives it the path of the running slot's file. */
type WithPath = <T>(use: (path: string) => Promise<T>) => Promise<T>

/** `Gaps` lists the ranges that a file still lacks, and the hashes of its pieces if the mirror has them. */
interface Gaps {
  ranges: ByteRange[]
  pieces: Piece[] | undefined
  rangeBytesMax: number
}

/**
 * `BootSupply` fetches the kernel and initrd of a release. It assembles them in its own folder, so that the ESP is
 * never mounted during a wait for the network, and so that the next attempt can reuse the fetched data.
 */
export class BootSupply {
  readonly #release: Release
  readonly #source: Source
  readonly #folder: string
  /** The running slot has these files unchanged. */
  readonly #unchanged = new Map<BootName, string>()
  readonly #missing = new Map<BootName, Gaps>()

  constructor(release: Release, source: Source, folder: string) {
    this.#release = release
    this.#source = source
    this.#folder = folder
  }

  /** `plan` finds the ranges that neither the running slot, a patch nor an earlier attempt has. @throws UpdateError */
  async plan(
    machine: Pick<Machine, 'withEsp'>,
    running: SlotName,
    rangeBytesMax: number,
    patcher?: Patcher,
  ): Promise<void> {
    const { boot } = this.#release
    const old = (esp: Esp, name: BootName): string => join(esp.folder, running, name)
    await machine.withEsp('ro', async esp => {
      for (const name of BOOT_NAMES)
        if (await holdsFile(old(esp, name), boot[name])) this.#unchanged.set(name, old(esp, name))
    })
    for (const name of BOOT_NAMES) {
      if (this.#unchanged.has(name) || (await holdsFile(this.pathOf(name), boot[name]))) continue
      const pieces = await this.#listPieces(name)
      const withPath: WithPath = use => machine.withEsp('ro', esp => use(old(esp, name)))
      const reuse = async () => pieces && (await withPath(path => this.#reuse(name, pieces, path)))
      let rest = await reuse()
      // A patch may also overwrite right pieces with wrong ones, so all are looked at again.
      if (rest && patcher && (await this.#patch(name, rest, withPath, patcher))) rest = await reuse()
      const ranges = rest ? joinRanges(rest, rangeBytesMax) : cutRange(boot[name].size, rangeBytesMax)
      this.#missing.set(name, { ranges, pieces, rangeBytesMax })
    }
  }

  /** `fetch` will ask for this many bytes. */
  get bytesAhead(): number {
    return [...this.#missing.values()]
      .flatMap(({ ranges }) => ranges)
      .reduce((sum, { length }) => sum + length, 0)
  }

  /** `fetch` completes the files, and checks each as a whole. @throws UpdateError */
  async fetch(): Promise<void> {
    for (const [name, gaps] of this.#missing) {
      if (await this.#fill(this.#source, name, gaps.ranges)) continue
      // Some mirror has wrong bytes. Each is now asked alone, so that the failure names the right one.
      await fromAny(this.#source, async mirror => {
        if (await this.#fill(mirror, name, await this.#findWrong(name, gaps))) return true
        const path = this.#remotePath(this.#release.boot[name].name)
        throw new UpdateError('chunk', `${mirror.name}/${path} does not match the release's hash`, REFILL)
      })
    }
  }

  /** `pathOf` gives the place of a file, which is whole after `fetch`. */
  pathOf(name: BootName): string {
    return this.#unchanged.get(name) ?? join(this.#folder, name)
  }

  /** `clear` removes what was fetched. */
  async clear(): Promise<void> {
    await rm(this.#folder, { recursive: true, force: true })
  }

  /** Older releases and mirrors that copy only known names lack the list. The whole file is fetched then. */
  async #listPieces(name: BootName): Promise<Piece[] | undefined> {
    const { sums, size } = this.#release.boot[name]
    if (sums === undefined) return undefined
    const file = { size: sumsBytesOf(size), sha256: sums.sha256 }
    const bytes = await readOptional(this.#source, this.#remotePath(sums.name), file)
    return bytes && decodeSums(bytes, size)
  }

  /** `#patch` returns whether a patch may have written to the file. Only the initrd has patches. */
  async #patch(name: BootName, missing: Piece[], withPath: WithPath, patcher: Patcher): Promise<boolean> {
    if (name !== 'initrd' || this.#release.patches === undefined) return false
    // An old file that cannot be read only rules out the patch.
    const sha256 = await withPath(path => hashFile(path).catch(() => ''))
    await using file = await this.#open(name)
    return await patcher.patchFile(
      { sha256, withPath },
      { file, size: this.#release.boot[name].size, missing },
    )
  }

  /** `#fill` fetches ranges into a file, and returns whether it is right then. */
  async #fill(source: Source, name: BootName, ranges: readonly ByteRange[]): Promise<boolean> {
    const wanted = this.#release.boot[name]
    const parts = new ReadAhead(source, this.#remotePath(wanted.name), ranges)
    await using file = await this.#open(name)
    for (let part = parts.first; part !== undefined; part = parts.first) {
      await writeFully(file, await part.bytes, part.offset)
      parts.drop()
    }
    // An attempt at another release may have left a longer file.
    await file.truncate(wanted.size)
    return await holdsFile(this.pathOf(name), wanted)
  }

  /** `#findWrong` returns the ranges of a fetched file that may be wrong. */
  async #findWrong(name: BootName, { ranges, pieces, rangeBytesMax }: Gaps): Promise<ByteRange[]> {
    if (pieces === undefined) return ranges
    const wrong = new Set(pieces)
    for await (const { piece } of findPieces(this.pathOf(name), pieces)) wrong.delete(piece)
    return joinRanges([...wrong], rangeBytesMax)
  }

  /** `#reuse` copies the pieces that the old file has, and gives those that are still missing. */
  async #reuse(name: BootName, pieces: readonly Piece[], old: string): Promise<Piece[]> {
    const missing = new Set(pieces)
    await using file = await this.#open(name)
    for await (const { piece } of findPieces(this.pathOf(name), pieces)) missing.delete(piece)
    for await (const { piece, bytes } of findPieces(old, [...missing])) {
      await writeFully(file, bytes, piece.offset)
      missing.delete(piece)
    }
    return [...missing]
  }

  async #open(name: BootName): Promise<FileHandle> {
    await mkdir(this.#folder, { recursive: true, mode: 0o700 })
    return await open(join(this.#folder, name), constants.O_WRONLY | constants.O_CREAT, 0o600)
  }

  #remotePath(name: string): string {
    return `${releaseFolder(this.#release.version, this.#release.arch)}/${name}`
  }
}
