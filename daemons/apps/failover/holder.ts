// The home's side of a failover: docs/protocols/apps-failover.md, "Leases".

import type { Machine } from '#lib/apps/backup/records.ts'
import { type HomeLease, roleOf, type StoredLease } from '#lib/apps/failover/lease.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import type { Shared } from './ports.ts'

/** Each renewal in etcd is a write to every member's disk. One by the backup machine costs next to nothing. */
const RENEWALS_PER_MINUTE = { etcd: 6, mesh: 12 }

/** `FenceRecord` is on the home's disk for as long as a lease in etcd may name it. */
export interface FenceRecord {
  /** The machine whose grants count. It is the one that the lease in etcd names. */
  on?: Machine
}

/** `Fence` freezes an app's containers on this machine when its permit has ended, also while appd is dead. */
export interface Fence<Moment = unknown> {
  /** Without it, containers start freely. */
  readonly record: FenceRecord | undefined
  /** Returns when the record is on the disk. */
  save(record: FenceRecord): Promise<void>
  now(): Promise<Moment>
  /** Lets the containers run until a lease that was asked for at that moment, and its grace, have ended. */
  permit(askedAt: Moment): Promise<void>
  /** Rejects unless the fence runs, and knows all containers. */
  ensure(): Promise<void>
  /** Ends the permit at once. */
  close(): Promise<void>
  /** Thaws the containers, and deletes the record. */
  remove(): Promise<void>
}

/** `Wanted` is what the settings and the cluster ask of the home. `why` is absent if failover is off. */
export type Wanted =
  | ({ kind: 'fenced'; on: Machine } & Pick<HomeLease, 'isDrained' | 'memoryBytes'>)
  | { kind: 'free'; why?: string }

export interface HolderOptions extends Shared {
  boot: string
  fence: Fence
  wanted(): Promise<Wanted>
  /** Writes the head again as it is. It rejects if the head has changed. */
  touch(app: AppState): Promise<void>
  /** Asks a machine for a lease. `older` is a release that grants none. */
  ask(on: Machine): Promise<'granted' | 'refused' | 'older'>
  /** Tells whether the watched copy of the head leaves no doubt that a former home still is one. */
  isStillFormer(): boolean
}

/** `Holder` keeps the two leases of one app on its home, and gives the fence a permit for each. */
export class Holder {
  readonly #options: HolderOptions
  readonly #wakeup = new Wakeup()
  /** The machine whose grants count. It is given up before the record on the disk is. */
  #grantor: Machine | undefined
  /** The machine that is to become the grantor. */
  #candidate: Machine | undefined
  /** The last answer of either, or undefined if none has come. */
  #answer: { id: string; isOlder: boolean } | undefined
  #isFormer = false
  #trouble = ''
  /** No renewal in etcd is under way. */
  isResting = false

  constructor(options: HolderOptions) {
    this.#options = options
    this.#grantor = options.fence.record?.on
  }

  /** Asks for the next renewal in etcd now. */
  wake(): void {
    this.#wakeup.request()
  }

  /** The two leases have a loop each, because either side may hang while the other answers. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, minuteMs, log, reasonOf } = this.#options
    const inEtcd = async (): Promise<void> => {
      for (; !signal.aborted; await this.#wakeup.wait(clock, minuteMs / RENEWALS_PER_MINUTE.etcd, signal)) {
        this.isResting = false
        const trouble = await this.#renew().then(() => '', reasonOf)
        this.isResting = true
        if (trouble !== '' && this.#trouble === '' && !signal.aborted) log(`no lease in etcd: ${trouble}`)
        this.#trouble = trouble
      }
    }
    const overMesh = async (): Promise<void> => {
      for (let before = ''; !signal.aborted; await clock.sleep(minuteMs / RENEWALS_PER_MINUTE.mesh, signal)) {
        const trouble = await this.#askGrantor().then(() => '', reasonOf)
        if (trouble !== '' && before === '' && !signal.aborted)
          log(`no lease from the backup machine: ${trouble}`)
        before = trouble
      }
    }
    await Promise.all([inEtcd(), overMesh()])
  }

  async #askGrantor(): Promise<void> {
    const { fence, ask } = this.#options
    const grantor = this.#grantor
    const on = grantor ?? this.#candidate
    if (on === undefined) return
    const askedAt = await fence.now()
    const answer = await ask(on)
    const isNews = this.#answer?.id !== on.id || this.#answer.isOlder !== (answer === 'older')
    this.#answer = { id: on.id, isOlder: answer === 'older' }
    if (isNews) this.wake()
    if (answer === 'granted' && grantor !== undefined && grantor === this.#grantor)
      await fence.permit(askedAt)
  }

  async #renew(): Promise<void> {
    const { machine, fence, readLease, readApp, writeLease, touch, isStillFormer } = this.#options
    if (this.#isFormer && isStillFormer()) return
    const askedAt = await fence.now()

    // 1. The lease is read first. If a takeover has changed the head since, it has revoked this lease before.
    const before = await readLease()
    const app = await readApp()
    const role = roleOf(app?.head, machine.id)
    if (role === 'former') return await this.#stepDown()
    this.#isFormer = false

    // 2. The backup machine may be about to write the head that it read before it revoked. That write must fail.
    const isOwn = before.index !== 0 && (before.lease?.home.id ?? machine.id) === machine.id
    const isSettled = before.lease?.state === 'held' || before.lease?.state === 'released'
    if (isOwn && !isSettled && app !== undefined) await touch(app)

    // 3. An app without a home cannot fail over.
    if (role === 'none') {
      if (isOwn && (await writeLease(before, undefined)) === undefined) return
      return await this.#removeFence()
    }

    // 4. The fence stands before the lease says that it does, and until the lease says that it does not.
    const wanted = await this.#fenceFor(await this.#options.wanted(), askedAt)
    if (wanted.kind === 'free') return await this.#release(before, wanted.why)
    await this.#hold(before, wanted, askedAt)
  }

  /** `#fenceFor` sets the fence up if it is wanted, and returns what can be had. */
  async #fenceFor(wanted: Wanted, askedAt: unknown): Promise<Wanted> {
    const { fence, reasonOf } = this.#options
    this.#candidate = wanted.kind === 'fenced' ? wanted.on : undefined
    if (wanted.kind === 'free') return wanted
    // Without the backup machine's lease, the loss of the quorum alone would freeze the app.
    const answer = this.#answer?.id === wanted.on.id ? this.#answer : undefined
    if (answer?.isOlder) return { kind: 'free', why: `${wanted.on.name} runs a release without failover` }
    if (answer === undefined && fence.record === undefined)
      return { kind: 'free', why: `its backup machine ${wanted.on.name} has not answered` }
    try {
      if (fence.record === undefined) {
        // The containers have run without a lease so far, and must not freeze while the first one is written.
        await fence.permit(askedAt)
        await fence.save({})
      }
      await fence.ensure()
      return wanted
    } catch (error) {
      return { kind: 'free', why: `the fence cannot be set up: ${reasonOf(error)}` }
    }
  }

  async #hold(before: StoredLease, { kind: _, on, ...facts }: Wanted & { kind: 'fenced' }, askedAt: unknown) {
    const { machine: home, boot, fence, writeLease } = this.#options
    // The new backup machine knows nothing of the old one's grants, so those must end before it is named.
    if (fence.record?.on !== undefined && fence.record.on.id !== on.id) await this.#giveUpGrantor()
    const lease: HomeLease = { state: 'held', home, boot, on: { id: on.id, name: on.name }, ...facts }
    if ((await writeLease(before, lease)) === undefined) return this.wake()
    await fence.permit(askedAt)
    if (this.#grantor?.id === on.id && this.#grantor.ip === on.ip) return
    this.#grantor = on
    await fence.save({ on })
  }

  /** The lease is written even if there is none, so that a write which has timed out cannot arrive later. */
  async #release(before: StoredLease, why: string | undefined): Promise<void> {
    const { machine: home, boot, fence, writeLease } = this.#options
    const { state, why: told, home: holder } = before.lease ?? {}
    const isKnown =
      state === 'released' && holder?.id === home.id && told === why && fence.record === undefined
    const lease: HomeLease = { state: 'released', home, boot, ...(why !== undefined && { why }) }
    if (isKnown || (await writeLease(before, lease)) !== undefined) await this.#removeFence()
  }

  /** The record stays, so that no container starts from a stale copy of the head. */
  async #stepDown(): Promise<void> {
    const { fence, log } = this.#options
    this.#grantor = this.#candidate = undefined
    if (fence.record !== undefined) {
      await fence.close()
      if (fence.record.on !== undefined) {
        log('it has another home now, so its containers here are frozen')
        await this.#giveUpGrantor()
      }
    }
    this.#isFormer = true
  }

  async #giveUpGrantor(): Promise<void> {
    this.#grantor = undefined
    await this.#options.fence.save({})
  }

  async #removeFence(): Promise<void> {
    this.#grantor = undefined
    await this.#options.fence.remove()
  }
}
