// The backup machine's side of a failover: docs/protocols/apps-failover.md, "Taking over".

import { judge, type Scene } from '#lib/apps/failover/judge.ts'
import {
  type HomeLease,
  LEASE_MINUTES,
  type Readiness,
  roleOf,
  type StoredLease,
} from '#lib/apps/failover/lease.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import type { Shared } from './ports.ts'

const POLLS_PER_MINUTE = 12
/** A longer time between two answers of etcd is a break. */
const GAP_MINUTES_MAX = 0.75
/** For how long a preflight check of the restore counts: usually, after a fault, and while the home is silent. */
const PREFLIGHT_MINUTES = { sound: 30, faulty: 2, silent: 2 }
/** From this silence on the restore is tried afresh, so that an alert has its reason before the wait ends. */
const SILENT_MINUTES = 1
/** `Readiness` has a TTL, so that a machine whose appd is dead does not seem ready. */
const REPORT_MINUTES = 1

/** `Refusals` has, by the ID of each home that gets no more grants, the index of the lease that was to be revoked. */
export type Refusals = Readonly<Record<string, number>>

/**
 * `Preflight` says whether this machine could restore the app now. `begin` plans again, calls `commit`, and then writes the
 * head, unless that has changed since the check.
 */
export type Preflight =
  { kind: 'able'; begin(commit: () => Promise<void>): Promise<void> } | { kind: 'unable'; why: string }

export interface StandbyOptions extends Shared {
  /** As on the disk. */
  refusals: Refusals
  /** Returns when they are on the disk. */
  saveRefusals(refusals: Refusals): Promise<void>
  /** The watched copy. */
  knownApp(): AppState | undefined
  /** Returns the boot that fleet publishes of a machine; undefined if it is down. */
  bootOf(machineId: string): Promise<string | undefined>
  facts(
    app: AppState,
    isLate: boolean,
  ): Promise<Omit<Scene, 'head' | 'lease' | 'silentMs' | 'quorumMs' | 'minuteMs'>>
  preflight(app: AppState, lease: HomeLease): Promise<Preflight>
  report(readiness: Readiness): Promise<void>
}

/** `Standby` grants one app's home its second lease, and takes the app over when both have ended. */
export class Standby {
  readonly #options: StandbyOptions
  #refusals: Refusals
  /** Grants are not stored, so a daemon that starts assumes that it has just given one. */
  #grantedAt: number
  /** The lease's index, and since when it is known to have that. */
  #seen = { index: -1, at: 0 }
  /** The first and the last answer of etcd since its last break. */
  #quorum = { since: 0, at: Number.NEGATIVE_INFINITY }
  #tried: { preflight: Preflight; index: number; at: number } | undefined
  #isTrying = false
  #reported = { text: '', at: Number.NEGATIVE_INFINITY }

  constructor(options: StandbyOptions) {
    this.#options = options
    this.#refusals = options.refusals
    this.#grantedAt = options.clock.now()
  }

  /** Answers a home that asks for a lease. It needs no quorum. */
  grant(homeId: string): boolean {
    const { clock, knownApp } = this.#options
    if (Object.hasOwn(this.#refusals, homeId) || roleOf(knownApp()?.head, homeId) === 'former') return false
    this.#grantedAt = clock.now()
    return true
  }

  /** @param isWatching tells whether the lease needs this machine's attention now */
  async run(isWatching: () => boolean, signal: AbortSignal): Promise<void> {
    const { clock, minuteMs, log, reasonOf } = this.#options
    for (let told = ''; !signal.aborted; await clock.sleep(minuteMs / POLLS_PER_MINUTE, signal)) {
      const trouble = isWatching() ? await this.#reconcile().then(() => '', reasonOf) : ''
      if (trouble !== '' && trouble !== told && !signal.aborted) log(`no failover: ${trouble}`)
      told = trouble
    }
  }

  async #reconcile(): Promise<void> {
    const { machine, clock, minuteMs, readApp, readLease, facts } = this.#options
    // The head is read before the lease is revoked. A home that takes its lease back writes the head again first.
    const app = await readApp()
    const before = await readLease()
    const { lease } = before
    this.#note(before, lease?.home.id === app?.head.home?.id)
    if (app === undefined || lease === undefined) return
    await this.#forgive(lease, before.index)
    const isLate = clock.now() - this.#seen.at > LEASE_MINUTES * minuteMs
    if (await this.#doubt(before, lease, isLate)) return
    if (lease.on?.id !== machine.id || roleOf(app.head, lease.home.id) !== 'home') return

    const known = await facts(app, isLate)
    const quorumMs = this.#quorum.at - this.#quorum.since
    const verdict = () =>
      judge({ ...known, head: app.head, lease, silentMs: this.#silentMs(), quorumMs, minuteMs })
    const first = verdict()
    if (first.kind === 'refuse') return await this.#report(lease, first.why)
    const preflight = this.#preflightOf(app, lease)
    if (preflight?.kind === 'unable') return await this.#report(lease, preflight.why)
    if (preflight !== undefined || this.#tried?.preflight.kind === 'able')
      await this.#report(lease, undefined)
    if (first.kind === 'take' && preflight !== undefined)
      await this.#takeOver(preflight, before, lease, () => verdict().kind === 'take')
  }

  /** A time counts from the answer, since the home may have asked at any moment before that. */
  #note({ index }: StoredLease, isOfHome: boolean): void {
    const { clock, minuteMs } = this.#options
    const now = clock.now()
    if (index !== this.#seen.index || !isOfHome) this.#seen = { index, at: now }
    const hasBreak = now - this.#quorum.at > GAP_MINUTES_MAX * minuteMs
    this.#quorum = { since: hasBreak ? now : this.#quorum.since, at: now }
  }

  #silentMs(): number {
    return this.#options.clock.now() - Math.max(this.#seen.at, this.#grantedAt)
  }

  /** A home that has renewed its lease since has defeated the takeover for which it was refused. */
  async #forgive({ state, home }: HomeLease, index: number): Promise<void> {
    const { [home.id]: refusedAt = index, ...others } = this.#refusals
    if (state !== 'held' || refusedAt === index) return
    await this.#options.saveRefusals(others)
    this.#refusals = others
  }

  /** `#doubt` marks the lease of a home that has booted since. An older release would run the app without a fence. */
  async #doubt(before: StoredLease, lease: HomeLease, isLate: boolean): Promise<boolean> {
    const { bootOf, writeLease } = this.#options
    if (!isLate || (lease.state !== 'held' && lease.state !== 'revoked')) return false
    if (((await bootOf(lease.home.id)) ?? lease.boot) === lease.boot) return false
    await writeLease(before, { ...lease, state: 'doubted' })
    return true
  }

  /** `#preflightOf` returns the last result if it is of this head. A new one runs in the background, since it may pull images. */
  #preflightOf(app: AppState, lease: HomeLease): Preflight | undefined {
    const { clock, minuteMs, preflight, reasonOf } = this.#options
    const tried = this.#tried?.index === app.index ? this.#tried : undefined
    const isSilent = this.#silentMs() > SILENT_MINUTES * minuteMs
    const minutes =
      PREFLIGHT_MINUTES[tried?.preflight.kind === 'unable' ? 'faulty' : isSilent ? 'silent' : 'sound']
    const isFresh = tried !== undefined && clock.now() - tried.at < minutes * minuteMs
    if (!isFresh && !this.#isTrying) {
      this.#isTrying = true
      void preflight(app, lease)
        .catch((error): Preflight => ({ kind: 'unable', why: reasonOf(error) }))
        .then(result => {
          this.#tried = { preflight: result, index: app.index, at: clock.now() }
          this.#isTrying = false
        })
    }
    return tried?.preflight
  }

  async #takeOver(
    preflight: Preflight & { kind: 'able' },
    before: StoredLease,
    lease: HomeLease,
    isDue: () => boolean,
  ) {
    const { clock, saveRefusals, writeLease, log, reasonOf } = this.#options
    const back = new UserError(`${lease.home.name} is back`)
    const commit = async (): Promise<void> => {
      // 1. The plan has taken a while. Nothing is awaited between this test and the end of the grants.
      if (!isDue()) throw back
      this.#refusals = { ...this.#refusals, [lease.home.id]: before.index }
      // 2. The next daemon must not grant either.
      await saveRefusals(this.#refusals)
      // 3. This fails if the home has renewed its lease. Afterwards its renewals fail.
      const index = await writeLease(before, { ...lease, state: 'revoked' })
      if (index === undefined) throw back
      this.#seen = { ...this.#seen, index }
    }
    try {
      await preflight.begin(commit)
      log(`${lease.home.name} has lost its leases, so this machine takes over`)
    } catch (error) {
      if (error !== back && this.#tried !== undefined)
        this.#tried = { ...this.#tried, preflight: { kind: 'unable', why: reasonOf(error) }, at: clock.now() }
      throw error
    }
  }

  async #report({ home }: HomeLease, why: string | undefined): Promise<void> {
    const { machine, clock, minuteMs, report } = this.#options
    const text = `${home.id} ${why}`
    if (text === this.#reported.text && clock.now() - this.#reported.at < REPORT_MINUTES * minuteMs) return
    await report({ by: machine.id, home: home.id, ...(why !== undefined && { why }) })
    this.#reported = { text, at: clock.now() }
  }
}
