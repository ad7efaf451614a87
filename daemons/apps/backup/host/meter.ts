// Measures what is added off-site: docs/protocols/apps-backup.md, "The upload".

import type { Readable } from 'node:stream'
import type { UploadTally } from '#lib/apps/backup/records.ts'
import { policyOf } from '#lib/apps/backup/settings.ts'
import type { Point } from '#lib/apps/backup/shapes.ts'
import { tallied } from '#lib/apps/backup/upload.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context } from './context.ts'
import { reasonOf } from './work.ts'

/** Each costs a run of restic. It writes one for 50,000 blobs, or after ten minutes. */
const NEW_INDEXES_MAX = 200
/** The entry of a compressed blob in the header of its pack. */
const HEADER_BYTES = 41

/** `Reading` is the state of a repository when `point` was its newest. */
interface Reading {
  indexes: ReadonlySet<string>
  point: Point
}

/** `UploadMeter` reads restic's index, since `copy` does not say what it has stored. A failure costs one measurement, and no copy. */
export class UploadMeter {
  readonly #context: Context
  readonly #note: (app: string, uploads: UploadTally) => Promise<void>
  /** By app, the reading with which its measurement has begun. */
  readonly #readings = new Map<string, Reading | undefined>()

  constructor(context: Context, note: (app: string, uploads: UploadTally) => Promise<void>) {
    this.#context = context
    this.#note = note
  }

  /** @param point the newest that the repository has */
  async begin(app: string, repository: Repository, point: Point): Promise<void> {
    const ids = await this.#tried(() => repository.text(['list', '--no-lock', 'index']))
    const indexes = new Set(ids?.match(/^[0-9a-f]{64}$/gm))
    this.#readings.set(app, ids === undefined ? undefined : { indexes, point })
  }

  cancel(app: string): void {
    this.#readings.delete(app)
  }

  /** Notes what has been added since the measurement began, and begins the next. */
  async end(app: string, repository: Repository, point: Point): Promise<void> {
    const { records, minuteMs } = this.#context
    const before = this.#readings.get(app)
    await this.begin(app, repository, point)
    const after = this.#readings.get(app)
    if (before === undefined || after === undefined) return
    const bytes = await this.#tried(() => addedBetween(repository, before, after))
    const [home, kept] = [records.get(`home.${app}`), records.get(`keeper.${app}`)]
    if (bytes === undefined || home === undefined) return
    const scene = { policy: policyOf(records.get('settings'), app), home, minuteMs }
    await this.#note(app, tallied(kept?.uploads, { bytes, ms: point.at - before.point.at }, scene))
  }

  #tried<T>(work: () => Promise<T>): Promise<T | undefined> {
    const { log, signal } = this.#context
    return work().catch(error => {
      if (!signal.aborted) log(`backups: an upload is not measured: ${reasonOf(error, this.#context)}`)
      return undefined
    })
  }
}

/** `addedBetween` returns undefined if pruning or a repair has rewritten the index. */
async function addedBetween(
  repository: Repository,
  before: Reading,
  after: Reading,
): Promise<number | undefined> {
  const fresh = after.indexes.difference(before.indexes)
  if (!before.indexes.isSubsetOf(after.indexes) || fresh.size > NEW_INDEXES_MAX) return undefined
  const sizes: number[] = []
  const read = async (index: Readable): Promise<void> => void sizes.push(await bytesIn(index))
  for (const id of fresh) await repository.run(['cat', '--no-lock', 'index', id], { read })
  return sizes.reduce((sum, bytes) => sum + bytes, 0)
}

/** An index is one line of JSON with megabytes, so it is read blob by blob. */
async function bytesIn(index: Readable): Promise<number> {
  let [bytes, rest] = [0, '']
  for await (const chunk of index) {
    const blobs = `${rest}${chunk}`.split('}')
    rest = blobs.pop()!
    for (const blob of blobs) {
      const [, length] = /"length":\s*(\d+)/.exec(blob) ?? []
      if (length !== undefined) bytes += Number(length) + HEADER_BYTES
    }
  }
  return bytes
}
