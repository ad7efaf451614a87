import { hash } from 'node:crypto'
import { type FileHandle, open } from 'node:fs/promises'
import { describeFailure } from '#lib/errors.ts'
import { readUpTo } from '#lib/host/files.ts'
import { UpdateError } from '../../release/failure.ts'
import { lengthOf } from '../../release/patch.ts'
import { LIMITS, PATCH2_FORMAT } from '../../release/patch2.ts'
import type { Release, ReleasePatch } from '../../release/release.ts'
import { VERITY_BLOCK } from '../../slots/verity.ts'
import type { ByteRange, Source } from '../source.ts'
import { applyPatch2, openScratch, type PatchWork } from './apply-patch2.ts'
import type { Machine, Running } from './machine.ts'
import { takePatch } from './patching.ts'
import { missingOf, rootOf, type Wanted } from './wanted.ts'

export interface Patching {
  machine: Machine
  running: Running
  source: Source
  release: Release
  /** Download limit in bytes; 0 means unlimited. */
  downloadMax: number
  rate: number
  /** `log` gets a line for each patch that fails. */
  log?: (line: string) => void
  signal?: AbortSignal
}

/**
 * `Patcher` takes the patches of one update. A patch only saves bytes, so whatever it does not yield stays missing and
 * is fetched. It holds the patched chunks of the root until it is disposed of.
 */
export class Patcher {
  readonly #patching: Patching
  #staged: FileHandle | undefined
  /** The bytes of patches that were fetched. */
  fetched = 0

  constructor(patching: Patching) {
    this.#patching = patching
  }

  /** `patchRoot` marks the wanted chunks that a patch has made, and whose hash is right. */
  async patchRoot(own: FileHandle, wanted: readonly Wanted[]): Promise<void> {
    const { machine, running, release, downloadMax } = this.#patching
    const chunks = missingOf(wanted)
    const missing = chunks.map(({ offset, blocks }) => ({ offset, length: blocks * VERITY_BLOCK }))
    const entry = this.#find(running.rootHash, missing)
    const isTaken =
      entry !== undefined &&
      (await this.#attempt(entry.name, async () => {
        const file = await openScratch(machine.stateFolder)
        this.#staged = file
        const target = { file, size: release.root.size, missing }
        await this.#apply(entry, target, use => use(own, running.dataBlocks * VERITY_BLOCK))
        await markStaged(file, chunks)
      }))
    if (isTaken) return
    // Format 1 needs no room, and the kernel and initrd may need what the failed patch has taken.
    if (!chunks.some(({ stagedIn }) => stagedIn)) await this.#staged?.close()
    const left = downloadMax && Math.max(1, downloadMax - this.fetched)
    await this.#attempt('the patch', async () => {
      const bytes = await takePatch({ ...this.#patching, downloadMax: left }, own, wanted)
      this.fetched += bytes
    })
  }

  /**
   * `patchFile` writes what a patch makes of a boot file, unverified. It returns whether it may have written anything.
   *
   * @param old.withPath gives the old file a path for the time of `use`
   */
  async patchFile(
    old: { sha256: string; withPath: <T>(use: (path: string) => Promise<T>) => Promise<T> },
    target: PatchWork['target'],
  ): Promise<boolean> {
    const entry = this.#find(old.sha256, target.missing)
    if (entry === undefined) return false
    await this.#attempt(entry.name, () =>
      this.#apply(entry, target, use =>
        old.withPath(async path => {
          await using file = await open(path)
          return await use(file, (await file.stat()).size)
        }),
      ),
    )
    return true
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#staged?.close()
  }

  /** `#find` returns a patch of format 2 that is smaller than what it would save. */
  #find(hash: string, missing: readonly ByteRange[]): ReleasePatch | undefined {
    const { release, downloadMax } = this.#patching
    const left = downloadMax === 0 ? LIMITS.fileBytes : downloadMax - this.fetched
    const sizeMax = Math.min(lengthOf(missing), LIMITS.fileBytes, left)
    return release.patches?.find(
      ({ format, from, size }) => format === PATCH2_FORMAT && from === hash && size <= sizeMax,
    )
  }

  async #apply(entry: ReleasePatch, target: PatchWork['target'], withOld: PatchWork['withOld']) {
    const { machine, source, release, rate, signal } = this.#patching
    const counted = (bytes: number): void => {
      this.fetched += bytes
    }
    const { folder } = rootOf(release)
    await applyPatch2({ machine, source, folder, entry, rate, signal, counted, withOld, target })
  }

  /** `#attempt` survives even a bug, since the version that mends it could not be installed otherwise. */
  async #attempt(name: string, work: () => Promise<void>): Promise<boolean> {
    const { log, signal } = this.#patching
    try {
      await work()
      return true
    } catch (error) {
      if (signal?.aborted) throw new UpdateError('transfer', `${name} was cancelled`)
      log?.(`going on without ${name}: ${describeFailure(error) ?? error}`)
      return false
    }
  }
}

async function markStaged(file: FileHandle, chunks: readonly Wanted[]): Promise<void> {
  const buffer = Buffer.alloc(chunks.reduce((most, { blocks }) => Math.max(most, blocks), 0) * VERITY_BLOCK)
  for (const chunk of chunks) {
    const length = await readUpTo(file, buffer.subarray(0, chunk.blocks * VERITY_BLOCK), chunk.offset)
    if (hash('sha256', buffer.subarray(0, length), 'buffer').equals(chunk.sha256)) chunk.stagedIn = file
  }
}
