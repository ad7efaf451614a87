// The keys below /_orlop/jobs: docs/protocols/apps-rollout.md, "Timed jobs".

import { decodeRecord, encodeRecord, type JobRecord, NO_RECORD } from '#lib/apps/jobs/record.ts'
import { UserError } from '#lib/errors.ts'
import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { Clock } from '#lib/time/clock.ts'
import { within } from '#lib/time/within.ts'
import { isOvertaken } from '../store/changes.ts'
import { KeyFolder } from '../store/folder.ts'
import { askEtcd, StoreAway } from '../store/store.ts'

const JOBS_KEY = '/_orlop/jobs'
/** The leader, a machine and a person may write at one moment. */
const TRIES_MAX = 20
const LISTING_MS_MAX = 20_000
const POLL_MS = 100

/** `Stored` is a record with its index. Without a key there is no record, and the index is 0. */
export interface Stored {
  record: JobRecord | undefined
  index: number
}

interface JobStoreOptions {
  keys: KeyStore
  clock: Clock
  /** Ends the watch. */
  signal: AbortSignal
}

/** `JobStore` reads and writes the records of jobs. It keeps a watched copy once `follow` has been called. */
export class JobStore {
  readonly #options: JobStoreOptions
  readonly #folder: KeyFolder<JobRecord>
  readonly #listeners = new Set<() => void>()
  #isFollowing = false
  #isListed = false

  constructor(options: JobStoreOptions) {
    this.#options = options
    const onChange = (): void => {
      this.#isListed = true
      for (const listener of [...this.#listeners]) listener()
    }
    this.#folder = new KeyFolder(JOBS_KEY, { ...options, isDeep: true, decode: decodeRecord, onChange })
  }

  /** Begins the watch, which a cluster without jobs does not pay for. */
  follow(): void {
    if (!this.#isFollowing) void this.#folder.run(this.#options.signal)
    this.#isFollowing = true
  }

  /** Returns when there is a copy. Without one, a job that has failed would look well. @throws StoreAway */
  async listed(): Promise<void> {
    this.follow()
    const { clock } = this.#options
    await within(clock, LISTING_MS_MAX, async late => {
      while (!this.#isListed && !late.aborted) await clock.sleep(POLL_MS, late)
    }).catch(() => {})
    if (!this.#isListed) throw new StoreAway('etcd does not answer')
  }

  get isFresh(): boolean {
    return this.#folder.isFresh
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Names the records of the copy, each as `APP/JOB`. */
  names(): string[] {
    return [...this.#folder.indexes.keys()]
  }

  recordOf(app: string, job: string): JobRecord | 'unreadable' | undefined {
    const name = `${app}/${job}`
    return this.#folder.values.get(name) ?? (this.#folder.indexes.has(name) ? 'unreadable' : undefined)
  }

  /** Reads through etcd's leader. @throws UserError */
  async read(app: string, job: string): Promise<Stored> {
    const key = keyOf(app, job)
    const found = await this.#ask((keys, late) =>
      keys.get(key, { quorum: true }, late).catch(error => {
        if (!hasCode(error, ErrorCode.keyNotFound)) throw error
      }),
    )
    if (found === undefined) return { record: undefined, index: 0 }
    const record = decodeRecord(found.node.value)
    if (record === undefined)
      throw new UserError(
        `${key} in etcd is damaged, or of a newer release`,
        'update the machines, or delete it',
      )
    return { record, index: found.node.modifiedIndex }
  }

  /** Returns undefined if somebody else has written since `index`. @throws StoreAway */
  async write(app: string, job: string, record: JobRecord, index: number): Promise<Stored | undefined> {
    const condition = index === 0 ? { prevExist: false } : { prevIndex: index }
    const written = await this.#ask((keys, late) =>
      keys.set(keyOf(app, job), encodeRecord(record), condition, late).catch(unlessOvertaken),
    )
    return written && { record, index: written.node.modifiedIndex }
  }

  /** Writes what `changed` returns for the present record; for the same record it writes nothing. @throws UserError */
  async change(app: string, job: string, changed: (record: JobRecord) => JobRecord): Promise<void> {
    for (let tries = 0; tries < TRIES_MAX; tries++) {
      const { record = NO_RECORD, index } = await this.read(app, job)
      const next = changed(record)
      if (next === record || (await this.write(app, job, next, index))) return
    }
    throw new StoreAway(`the record of ${job} keeps changing`)
  }

  /** Deletes a record, unless it has changed since `index`. @throws StoreAway */
  async remove(app: string, job: string, prevIndex: number): Promise<void> {
    await this.#ask((keys, late) => keys.delete(keyOf(app, job), { prevIndex }, late).catch(unlessOvertaken))
    // With API 2 the empty directory remains. One with other jobs refuses to go.
    await this.#ask((keys, late) => keys.delete(`${JOBS_KEY}/${app}`, { dir: true }, late)).catch(() => {})
  }

  #ask<T>(request: (keys: KeyStore, late: AbortSignal) => Promise<T>): Promise<T> {
    const { keys, clock } = this.#options
    return askEtcd(clock, late => request(keys, late))
  }
}

function keyOf(app: string, job: string): string {
  return `${JOBS_KEY}/${app}/${job}`
}

function unlessOvertaken(error: unknown): undefined {
  if (!isOvertaken(error)) throw error
  return undefined
}
