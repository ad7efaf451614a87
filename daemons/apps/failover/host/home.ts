import type { Machine } from '#lib/apps/backup/records.ts'
import { policyOf } from '#lib/apps/backup/settings.ts'
import { roleOf } from '#lib/apps/failover/lease.ts'
import { isDrained } from '#lib/fleet/drain.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { call } from '../../api/host/call.ts'
import { Refusal } from '../../api/refusal.ts'
import { FAILOVER_MACHINES_MIN, FAILOVER_PATH } from '../../backup/host/failover-needs.ts'
import { Inside } from '../../units/host/kernel.ts'
import { Holder, type Wanted } from '../holder.ts'
import type { Shared } from '../ports.ts'
import type { FailoverContext } from './context.ts'
import type { SystemFence } from './fence.ts'

const GRANT_MS_MAX = 20_000
const POLLS_PER_MINUTE = 60
/** A container that waits for a lease says so after this many polls, and at each further minute. */
const QUIET_POLLS = 5

/** `FencedHome` is this machine as the home of one app that fails over, or as its former home. */
export class FencedHome {
  readonly fence: SystemFence
  readonly #app: string
  readonly #context: FailoverContext
  readonly #shared: Shared
  readonly #holder: Holder
  #memoryBytes: number | undefined

  constructor(app: string, fence: SystemFence, shared: Shared, context: FailoverContext) {
    const { store, boot } = context
    this.fence = fence
    this.#app = app
    this.#context = context
    this.#shared = shared
    this.#holder = new Holder({
      ...{ ...shared, boot, fence },
      wanted: () => this.#wanted(),
      touch: async state => void (await store.write(app, state, state.head)),
      ask: on => this.#ask(on),
      isStillFormer: () => store.apps() === undefined || this.#isFormer(),
    })
  }

  /** Tells whether this machine could end its part without leaving a fence behind. */
  get isIdle(): boolean {
    return this.fence.record === undefined && this.#holder.isResting
  }

  async run(signal: AbortSignal): Promise<void> {
    const { minuteMs, store } = this.#context
    let wasFormer = this.#isFormer()
    const unsubscribe = store.onChange(() => {
      if (wasFormer !== this.#isFormer()) this.#holder.wake()
      wasFormer = this.#isFormer()
    })
    const keepReconciling = async (): Promise<void> => {
      for (let before = ''; !signal.aborted; await clock.sleep(minuteMs, signal)) {
        const trouble = await this.#reconcile().then(() => '', this.#shared.reasonOf)
        if (trouble !== '' && before === '' && !signal.aborted)
          this.#shared.log(`its containers cannot be read, so their last list and memory count: ${trouble}`)
        before = trouble
      }
    }
    await Promise.all([this.#holder.run(signal), keepReconciling()]).finally(unsubscribe)
  }

  /** Returns when a container may start. Only the stop of its unit ends the wait, as it does that for an image. */
  async untilPermitted(progress: (line: string) => void, signal: AbortSignal): Promise<void> {
    const { minuteMs } = this.#context
    for (let polls = 0; this.fence.record !== undefined && !(await this.fence.isPermitted()); polls++) {
      if (polls === 0) this.#holder.wake()
      if (polls % POLLS_PER_MINUTE === QUIET_POLLS)
        progress(
          `waiting for a lease, since ${this.#app} may have failed over. If it has not, sudo appctl unfence ${this.#app} starts it`,
        )
      await clock.sleep(minuteMs / POLLS_PER_MINUTE, signal)
      signal.throwIfAborted()
    }
  }

  #isFormer(): boolean {
    const { store, machine } = this.#context
    return roleOf(store.apps()?.get(this.#app)?.head, machine.id) === 'former'
  }

  async #wanted(): Promise<Wanted> {
    const { records, fleet, machine, members } = this.#context
    if (!policyOf(records.get('settings'), this.#app).failoverMs) return { kind: 'free' }
    const { home, on, isDirect } = records.get(`home.${this.#app}`) ?? {}
    if (home?.id !== machine.id || on === undefined || on.id === machine.id || isDirect)
      return { kind: 'free', why: 'no other machine has its backups' }
    const view = fleet.view()
    // The mesh also counts the machines that are down. A fence that can lead to no failover could only do harm.
    const isFew =
      (view?.machines.size ?? 0) < FAILOVER_MACHINES_MIN &&
      ((await members()) || FAILOVER_MACHINES_MIN) < FAILOVER_MACHINES_MIN
    if (isFew) return { kind: 'free', why: `the cluster has fewer than ${FAILOVER_MACHINES_MIN} machines` }
    const self = view?.machines.get(machine.id)
    return {
      kind: 'fenced',
      on,
      ...(self !== undefined && isDrained(self) && { isDrained: true }),
      ...(this.#memoryBytes !== undefined && { memoryBytes: this.#memoryBytes }),
    }
  }

  async #ask({ name, ip }: Machine): Promise<'granted' | 'refused' | 'older'> {
    const { addressOf, machine } = this.#context
    const peer = { name, ...addressOf(ip), signal: AbortSignal.timeout(GRANT_MS_MAX) }
    try {
      const path = `${FAILOVER_PATH}/${this.#app}/lease`
      const { isGranted, by } = await call<{ isGranted: boolean; by: string }>(peer, path, {
        home: machine.id,
      })
      // Another machine may have got the address, and its grant would hold nobody back.
      return isGranted && by === this.fence.record?.on?.id ? 'granted' : 'refused'
    } catch (error) {
      if (error instanceof Refusal && error.status === 404) return 'older'
      throw error
    }
  }

  async #reconcile(): Promise<void> {
    const { root, docker } = this.#context
    if (this.fence.record === undefined) return
    if (this.#isFormer()) return await this.fence.rest()
    const sizes: number[] = []
    for (const id of await this.fence.list()) {
      const details = await docker.inspectContainer(id)
      if (details !== undefined) sizes.push(await new Inside(root, details).heldBytes())
    }
    this.#memoryBytes = sizes.reduce((sum, bytes) => sum + bytes, 0)
  }
}
