import {
  type BrokenJob,
  hashOfJob,
  isBroken,
  type Job,
  type ParsedText,
  parseText,
  readJob,
} from '#lib/fleet/registry/job.ts'
import type { Keys } from '#lib/fleet/registry/keys.ts'
import { Texts } from '#lib/fleet/registry/texts.ts'
import { Turns } from '#lib/turns.ts'
import { Mirror, type MirrorOptions, type OnChange } from './mirror.ts'

/** The keys of a job that only report results. */
const REPORTS: ReadonlySet<string> = new Set(['job-state', 'problem'])

/**
 * All units of the registry, from a mirror of `job/` and the texts behind it. Texts are addressed by their content,
 * so each is read and parsed once.
 */
export class Jobs {
  readonly mirror: Mirror
  readonly #texts: Texts
  readonly #log: MirrorOptions['log']
  readonly #jobs = new Map<string, Job>()
  readonly #broken = new Map<string, BrokenJob>()
  readonly #parsed = new Map<string, ParsedText>()
  #names: readonly string[] | undefined
  readonly #listeners = new Set<OnChange>()
  readonly #deciders = new Set<OnChange>()
  // Groups that changed since the last refresh; undefined means all.
  #dirty: Set<string> | undefined = undefined
  readonly #turns = new Turns()
  #isWiped = false

  constructor(keys: Keys, options: Omit<MirrorOptions, 'directory'>) {
    this.#texts = new Texts(keys, options.store)
    this.#log = options.log
    this.mirror = new Mirror({ ...options, directory: keys.jobs })
    this.mirror.onChange((groups, file) => {
      if (options.store.api === 3) this.#isWiped = !this.mirror.isMade && !this.#hasAny()
      else this.#noteWiped(groups === undefined)
      if (groups === undefined) this.#dirty = undefined
      else if (this.#dirty !== undefined) for (const group of groups) this.#dirty.add(group)
      for (const listener of this.#listeners) listener(groups)
      if (file === undefined || !REPORTS.has(file)) for (const listener of this.#deciders) listener(groups)
    })
  }

  /** Calls the listener when `refresh` would find something new. */
  onChange(listener: OnChange): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Like `onChange`, but only for changes that may require action. */
  onDecision(listener: OnChange): () => void {
    this.#deciders.add(listener)
    return () => void this.#deciders.delete(listener)
  }

  /** `isFresh` says whether the copy is current. */
  get isFresh(): boolean {
    return this.mirror.isFresh
  }

  /**
   * Whether the store seems to have been wiped. That is so if a listing found no directory of units, or found in it
   * only the daemons' reports on missing units or their directories, and no unit was created since. A registry whose
   * last unit was destroyed keeps the empty directory. On v3 reports make no directory, so there it is enough that
   * both the directory and all units are missing.
   */
  get isWiped(): boolean {
    return this.#isWiped
  }

  /** `has` tells whether a unit is in the registry now. */
  has(name: string): boolean {
    return this.mirror.tree.group(name).has('object')
  }

  /** `isPlacedOn` tells whether the registry has a unit now, and has it on this machine. */
  isPlacedOn(name: string, machineId: string): boolean {
    return this.has(name) && this.mirror.tree.group(name).get('target') === machineId
  }

  /** Returns the units whose heartbeat currently names this machine. */
  heartbeatsOf(machineId: string): string[] {
    const { tree } = this.mirror
    return [...tree.groups()].filter(name => tree.group(name).get('job-state') === machineId)
  }

  /** Units that can be read, as of the last refresh. */
  get all(): ReadonlyMap<string, Job> {
    return this.#jobs
  }

  /** The sorted names of all units, readable or broken. */
  get names(): readonly string[] {
    this.#names ??= [...this.#jobs.keys(), ...this.#broken.keys()].sort()
    return this.#names
  }

  /** Units that cannot be read. */
  get broken(): ReadonlyMap<string, BrokenJob> {
    return this.#broken
  }

  /**
   * Brings the units up to the mirror, reading texts that are not known yet.
   *
   * @throws what the store throws; nothing is lost then
   */
  refresh(signal?: AbortSignal): Promise<void> {
    // Engine, agent and API call this at any time. Calls run in turn, so that none misses changes that another took.
    return this.#turns.take(() => this.#refresh(signal))
  }

  async #refresh(signal: AbortSignal | undefined): Promise<void> {
    const dirty = this.#dirty
    if (dirty?.size === 0) return
    const names = dirty ?? new Set(this.mirror.tree.groups())
    this.#dirty = new Set()
    try {
      await this.#readTexts(names, signal)
    } catch (error) {
      const since: Set<string> | undefined = this.#dirty
      this.#dirty = dirty === undefined || since === undefined ? undefined : new Set([...dirty, ...since])
      throw error
    }
    if (dirty === undefined) {
      this.#jobs.clear()
      this.#broken.clear()
    }
    for (const name of names) this.#decode(name)
    this.#names = undefined
  }

  #hasAny(): boolean {
    for (const name of this.mirror.tree.groups()) if (this.has(name)) return true
    return false
  }

  #noteWiped(isListed: boolean): void {
    if (!isListed && !this.#isWiped) return
    const { isBare, tree } = this.mirror
    if (this.#hasAny()) this.#isWiped = false
    else if (!isBare || tree.size > 0) this.#isWiped = true
  }

  async #readTexts(names: ReadonlySet<string>, signal: AbortSignal | undefined): Promise<void> {
    const hashes = [...names].map(name => hashOfJob(this.mirror.tree.group(name)))
    await this.#texts.learn(
      hashes.filter(hash => hash !== undefined),
      signal,
    )
  }

  #decode(name: string): void {
    this.#jobs.delete(name)
    this.#broken.delete(name)
    const job = readJob(name, this.mirror.tree.group(name), hash => this.#parse(name, hash))
    if (job === undefined) this.#parsed.delete(name)
    else if (isBroken(job)) {
      this.#log.warn(`unit ${name} cannot be read: ${job.reason}`)
      this.#broken.set(name, job)
    } else this.#jobs.set(name, job)
  }

  #parse(name: string, hash: string): ParsedText | string {
    const known = this.#parsed.get(name)
    if (known?.hash === hash) return known
    const parsed = parseText(name, hash, this.#texts.get(hash))
    if (typeof parsed !== 'string') this.#parsed.set(name, parsed)
    return parsed
  }
}
