import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { describeFailure } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'
import { Turns } from '#lib/turns.ts'
import type { AppStore } from '../../store/store.ts'
import {
  type Claim,
  claimsAfter,
  decodeClaims,
  encodeClaims,
  firstClaims,
  judge,
  namedBy,
  type Seen,
} from '../claims.ts'

export type WatchedApps = Pick<AppStore, 'apps' | 'unreadable'> & Partial<Pick<AppStore, 'wasUndeployed'>>

interface RecordFile {
  path: string
  log(line: string): void
}

/** `ImageRecords` holds the claims on this machine's pulled and sent images, by their `normalName`. */
export class ImageRecords {
  #claims = new Map<string, Claim[]>()
  /** As of the last read of etcd. */
  #named: Seen['named'] = new Map()
  /** Without one, the records are in memory only. */
  #file: RecordFile | undefined
  #savedText = encodeClaims(this.#claims)
  readonly #saves = new Turns()
  #hasFailed = false

  /** A file that cannot be read must not keep containers from starting. Images without a record are kept longer. */
  static async open(file: RecordFile): Promise<ImageRecords> {
    const records = new ImageRecords()
    records.#file = file
    const text = await readIfThere(file.path).catch(() => '')
    const claims = text === undefined ? new Map() : decodeClaims(`${text}`)
    if (claims === undefined) file.log(`${file.path} is unreadable; starting a new record of images`)
    else records.#claims = claims
    records.#savedText = encodeClaims(records.#claims)
    return records
  }

  has(reference: string): boolean {
    return this.#claims.has(reference)
  }

  /** Tells whether an image is kept for a plan, and so may have to be removed later. */
  hasPlans(): boolean {
    return this.#claims.values().some(claims => claims.some(({ until = 0 }) => until > Date.now()))
  }

  /** Records an image. With `plan` it is kept for that app's next revision, for at most `ms`. */
  add(reference: string, plan?: { app: string; ms: number }): Promise<void> {
    const claims = this.#claims.get(reference) ?? this.#named.get(reference) ?? []
    const others = claims.filter(({ app, until }) => app !== plan?.app || until === undefined)
    this.#claims.set(reference, plan ? [...others, { app: plan.app, until: Date.now() + plan.ms }] : others)
    return this.save()
  }

  /** It must be called at each change of the apps: a revision may come and go between two sweeps. */
  note(store: WatchedApps): Seen | undefined {
    const apps = store.apps()
    if (apps === undefined) return undefined
    const wasUndeployed = (app: string): boolean => store.wasUndeployed?.(app) === true
    const seen = {
      apps,
      named: namedBy(apps),
      unreadable: store.unreadable(),
      wasUndeployed,
      now: Date.now(),
    }
    this.#named = seen.named
    for (const [reference, claims] of this.#claims)
      this.#claims.set(reference, claimsAfter(reference, claims, seen))
    void this.save()
    return seen
  }

  /** Decides about an image that the machine has. The caller removes it without waiting for anything else. */
  isRemovable(reference: string, store: WatchedApps): boolean {
    const seen = this.note(store)
    if (seen === undefined) return false
    const claims = this.#claims.get(reference) ?? firstClaims(reference, seen)
    if (claims !== undefined) this.#claims.set(reference, claims)
    return judge(reference, claims, seen).kind === 'remove'
  }

  /** Forgets the images that the machine no longer has. One with a claim may be on its way. */
  forget(isGone: (reference: string) => boolean): Promise<void> {
    for (const [reference, claims] of this.#claims)
      if (claims.length === 0 && isGone(reference)) this.#claims.delete(reference)
    return this.save()
  }

  /** It never rejects: on a full disk, removing images matters more than their record. The next change tries again. */
  save(): Promise<void> {
    return this.#saves.take(async () => {
      const text = encodeClaims(this.#claims)
      if (this.#file === undefined || text === this.#savedText) return
      const { path, log } = this.#file
      try {
        await mkdir(dirname(path), { recursive: true })
        await replaceFile(path, text)
        this.#savedText = text
        this.#hasFailed = false
      } catch (error) {
        if (!this.#hasFailed) log(`cannot save the record of images: ${describeFailure(error) ?? error}`)
        this.#hasFailed = true
      }
    })
  }
}
