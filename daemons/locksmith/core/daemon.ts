import { describeFailure } from '#lib/errors.ts'
import { storeSentence } from '#lib/etcd/errors.ts'
import { attempt, DRAIN_LOOK_MS, Drain, isEmpty, notServing, readServed, WorkWatch } from './apps.ts'
import {
  backoff,
  decide,
  type Facts,
  GRACE_MS,
  type Health,
  type LockLook,
  RETRY_MS_MAX,
  type Step,
  type Strategy,
  type Wait,
} from './decide.ts'
import type { Holding, Need } from './holding.ts'
import type { StoreSettings } from './locksmith-flags.ts'
import { isHolder, LockError } from './semaphore.ts'
import { lookAtWindow, type RebootWindow } from './window.ts'
import type { CoordinatorState, World } from './world.ts'

export interface DaemonSettings {
  strategy: Strategy
  store: StoreSettings
  /** Undefined when the machine may restart at any time. */
  window: RebootWindow | undefined
}

/** The time that systemd gets to stop everything. If the machine still runs then, the restart has failed. */
const REBOOT_MS_MAX = 10 * 60_000
/** All must have served for this long, so that load balancers use this machine again before the next one goes. */
const STEADY_MS = 20_000
/** These steps lead to a restart. Any other ends the drain. */
const ONWARD: readonly Step['do'][] = ['look', 'claim', 'drain', 'confirm', 'reboot']

/** `Daemon` carries out the steps that `decide` returns, one at a time. */
export class Daemon {
  readonly #world: World
  readonly #settings: DaemonSettings
  readonly #decide: typeof decide
  readonly #work: WorkWatch | undefined
  #lock: LockLook | undefined
  /** The `Holding` record as last read. */
  #seen: Holding | undefined
  #warnedAtMs: number | undefined
  #refusedUntilMs: number | undefined
  #checkedAtMs: number | undefined
  #refusals = 0
  #isNoted = false
  /** The update agent has checked the restart, and the daemon has not waited since. */
  #isConfirmed = false
  /** Set from the first call that appd may have heard, until the restart is called off. */
  #drain: Drain | undefined
  #isDrained = false
  /** Since when all that served before the restart serves again. */
  #servesSinceMs: number | undefined
  /** The last line logged, the subject of the last wait, and how often that wait was repeated. */
  #said = ''
  #subject = ''
  #tries = 0
  /** The state written to coordinator.conf. */
  #state: CoordinatorState = 'starting'
  #isRestarting = false
  readonly #stopping = new AbortController()

  /** @param decision in place of the real one, for tests */
  constructor(world: World, settings: DaemonSettings, decision = decide) {
    this.#world = world
    this.#settings = settings
    this.#decide = decision
    this.#work = world.apps && new WorkWatch(world.apps, () => world.now())
  }

  /** Runs until there is nothing to wait for, or it is stopped. */
  async run(): Promise<void> {
    while (!this.#stopping.signal.aborted) {
      try {
        const facts = await this.#gatherFacts()
        await this.#announce(facts)
        const step = this.#decide(facts)
        if (!ONWARD.includes(step.do)) await this.#undrain()
        if (step.do === 'end') return this.#say(`${step.why}: nothing to do`)
        await this.#act(step)
      } catch (error) {
        const line = storeSentence(error) ?? describeFailure(error)
        if (line === undefined) throw error
        // Compare only the text before the colon: the rest may name a different member for the same problem.
        await this.#wait({ do: 'wait', ms: RETRY_MS_MAX, isTrying: true, why: line }, line.split(':')[0])
      }
    }
    await this.#letGo()
  }

  /** Makes `run` return soon. */
  stop(): void {
    this.#stopping.abort()
  }

  /** Releases the lock when the daemon is stopped and so no longer waits, unless the whole machine is going down. */
  async #letGo(): Promise<void> {
    const { machine } = this.#world
    const holding = await machine.holding()
    const isOwn = holding !== undefined && !holding.isByHand && holding.boot === (await machine.boot())
    if (!isOwn && this.#drain === undefined) return
    if (this.#isRestarting || (await this.#world.isGoingDown())) return
    await this.#undrain()
    if (!isOwn) return
    try {
      this.#seen = holding
      await this.#alone(() => this.#free(holding))
      this.#say('the reboot lock is free: locksmithd is stopped')
    } catch (error) {
      const line = storeSentence(error) ?? describeFailure(error)
      if (line === undefined) throw error
      this.#say(`the reboot lock is kept until locksmithd is started again: ${line}`)
    }
  }

  async #gatherFacts(): Promise<Facts> {
    const { machine } = this.#world
    const { strategy, store, window } = this.#settings
    const [boot, need, holding] = [await machine.boot(), await machine.need(), await machine.holding()]
    this.#seen = holding
    const hasApps = need !== undefined && (await this.#world.apps?.areDeployed()) === true
    const work = hasApps ? await this.#work!.look() : []
    // The work may take hours. After it the window counts again, and so does the users' time.
    if (work.length > 0) this.#warnedAtMs = undefined
    const date = this.#world.date()
    const isFromBefore = holding !== undefined && holding.boot !== boot
    return {
      nowMs: this.#world.now(),
      wallMs: date.getTime(),
      strategy,
      store,
      boot,
      need,
      holding,
      window: window && lookAtWindow(window, date),
      logins: need === undefined ? 0 : await this.#world.logins(),
      warnedAtMs: this.#warnedAtMs,
      refusedUntilMs: this.#refusedUntilMs,
      lock: this.#lock,
      health: isFromBefore ? await this.#health(holding) : undefined,
      isNoted: this.#isNoted,
      isUnconfirmed: this.#world.confirm !== undefined && !this.#isConfirmed,
      isUndrained: hasApps && !this.#isDrained,
      work,
      awaitsTurn: (await machine.awaitsTurn?.()) === true,
      checkedAtMs: this.#checkedAtMs,
    }
  }

  async #health({ store = this.#settings.store, served }: Holding): Promise<Health> {
    const { machine, apps } = this.#world
    const health = { ...(await this.#world.health(store)), outcome: await machine.outcome() }
    if (apps === undefined || health.trouble !== undefined || (served !== undefined && isEmpty(served)))
      return health
    let missed: string[] = []
    const silence = await attempt(async () => {
      const serving = await apps.serving()
      if (serving !== undefined) missed = notServing(served, serving)
      // Where nothing serves, nothing has to be steady.
      if (Object.keys(serving?.services ?? {}).length === 0) this.#servesSinceMs = Number.NEGATIVE_INFINITY
    })
    const now = this.#world.now()
    const what = silence === undefined ? missed.join(', ') : `the apps (${silence})`
    this.#servesSinceMs = what === '' ? (this.#servesSinceMs ?? now) : undefined
    if (what !== '') return { ...health, missed: what }
    return now - this.#servesSinceMs! < STEADY_MS
      ? { ...health, missed: 'the apps to serve steadily' }
      : health
  }

  async #announce({ need, strategy }: Facts): Promise<void> {
    const state = strategy === 'off' ? 'disabled' : need === undefined ? 'running' : 'reboot-planned'
    if (this.#state !== state) await this.#world.tell(state)
    this.#state = state
  }

  async #act(step: Exclude<Step, { do: 'end' }>): Promise<void> {
    switch (step.do) {
      case 'wait':
        return await this.#wait(step)
      case 'look':
        this.#lock = await this.#readLock(step.need)
        return
      case 'claim':
        this.#lock = undefined
        return await this.#alone(() => this.#claim(step.need))
      case 'free':
        this.#lock = undefined
        this.#warnedAtMs = undefined
        return await this.#alone(async () => {
          await this.#free(step.holding)
          this.#say(`the reboot lock is free: ${step.why}`)
        })
      case 'note':
        await this.#note(step)
        this.#isNoted = true
        return
      case 'warn':
        await this.#world.warn(`System reboot in ${GRACE_MS / 60_000} minutes!`)
        this.#warnedAtMs = this.#world.now()
        return
      case 'drain':
        this.#lock = undefined
        return await this.#drainSome()
      case 'confirm':
        this.#lock = undefined
        return await this.#confirm()
      case 'check':
        // The time is noted first, so that an agent that fails is not called more often.
        this.#checkedAtMs = this.#world.now()
        return await this.#world.check?.()
      case 'reboot':
        this.#isConfirmed = false
        return await this.#reboot(step.need)
    }
  }

  async #drainSome(): Promise<void> {
    this.#drain ??= new Drain(this.#world.apps!, () => this.#world.now())
    const { isOver, line } = await this.#drain.look()
    this.#say(line)
    this.#isDrained = isOver
    this.#isConfirmed = false
    if (!isOver) await this.#world.pause(DRAIN_LOOK_MS, this.#stopping.signal)
  }

  /** If appd does not hear this, it ends the drain by itself after a while. */
  async #undrain(): Promise<void> {
    if (this.#drain === undefined) return
    this.#drain = undefined
    this.#isDrained = false
    await attempt(() => this.#world.apps!.stay())
  }

  /** An agent that does not answer must not hold up the restart, which may be what mends it. */
  async #confirm(): Promise<void> {
    try {
      await this.#world.confirm?.()
    } catch (error) {
      const line = describeFailure(error)
      if (line === undefined) throw error
      this.#say(`${line}; the restart does not wait for it`)
    }
    this.#isConfirmed = true
  }

  /** Waits, and logs the reason only once for repeated waits on the same subject. */
  async #wait({ ms, isTrying, why }: Wait, subject = why): Promise<void> {
    this.#tries = this.#subject === subject ? this.#tries + 1 : 0
    if (this.#subject !== subject) this.#say(why)
    this.#subject = subject
    this.#isConfirmed = false
    this.#isDrained = false
    await this.#world.pause(isTrying ? backoff(this.#tries, ms) : ms, this.#stopping.signal)
    this.#lock = undefined
  }

  #say(line: string): void {
    if (this.#said !== line) this.#world.log(line)
    this.#said = line
  }

  async #readLock({ version }: Need): Promise<LockLook> {
    const lock = await this.#world.lock(this.#settings.store)
    const state = await lock.read()
    const [id, failure] = [await this.#world.machine.id(), await lock.failure(version)]
    return {
      available: state.semaphore,
      isHolder: isHolder(state, id),
      failure: failure?.willRetry && failure.machine === id ? undefined : failure,
    }
  }

  /** Runs `work`, unless `locksmithctl` has changed the `Holding` record. Then the daemon must decide again. */
  async #alone(work: () => Promise<void>): Promise<void> {
    const { machine } = this.#world
    await machine.alone(async () => {
      const now = await machine.holding()
      if (JSON.stringify(now) === JSON.stringify(this.#seen)) await work()
    })
  }

  async #claim(need: Need): Promise<void> {
    const { machine } = this.#world
    const { store } = this.#settings
    const id = await this.#world.machine.id()
    const at = this.#world.date().toISOString()
    const outcomeBefore = (await machine.outcome())?.at ?? ''
    const served = await readServed(this.#world.apps)
    await machine.setHolding({
      boot: await machine.boot(),
      at,
      isByHand: false,
      need,
      outcomeBefore,
      store,
      served,
    })
    const lock = await this.#world.lock(store)
    try {
      await lock.lock(id, at)
    } catch (error) {
      if (!(error instanceof LockError)) throw error
      // Another machine was faster, or we already hold the lock. The error says that only if places are left.
      if (!isHolder(await lock.read(), id)) await machine.setHolding(undefined)
    }
  }

  async #free({ store, need }: Holding): Promise<void> {
    const lock = await this.#world.lock(store ?? this.#settings.store)
    const outcome = await this.#world.machine.outcome()
    // A version that has come up at a further try is good for the others too.
    const isGood = outcome?.isGood === true && outcome.version === need?.version
    if (isGood && (await lock.failure(outcome.version))?.willRetry) await lock.retry(outcome.version)
    try {
      await lock.unlock(await this.#world.machine.id())
    } catch (error) {
      if (!(error instanceof LockError)) throw error
    }
    await this.#world.machine.setHolding(undefined)
  }

  async #note({ holding, version, reason, willRetry }: Extract<Step, { do: 'note' }>): Promise<void> {
    const lock = await this.#world.lock(holding.store ?? this.#settings.store)
    const at = this.#world.date().toISOString()
    await lock.fail(version, {
      machine: await this.#world.machine.id(),
      at,
      reason,
      ...(willRetry && { willRetry }),
    })
    const fate = willRetry ? 'is tried here again before any other machine' : 'is not tried elsewhere'
    this.#say(`version ${version} was rolled back here and ${fate}: ${reason}`)
  }

  async #reboot({ version }: Need): Promise<void> {
    const { apps } = this.#world
    if (await apps?.areDeployed()) {
      this.#drain ??= new Drain(apps!, () => this.#world.now())
      this.#say('stopping the proxy')
      const failure = await attempt(() => apps!.leave())
      if (failure !== undefined) this.#say(`${failure}; the restart does not wait for it`)
      // A job may have begun while the proxy finished its requests. The next decision calls the restart off.
      if ((await this.#work!.look()).length > 0) return
      // A daemon that was stopped meanwhile has been told not to restart the machine.
      if (this.#stopping.signal.aborted) return
    }
    this.#say(`restarting into version ${version}`)
    await this.#world.tell('rebooting')
    this.#state = 'rebooting'
    try {
      await this.#world.machine.reboot()
    } catch (error) {
      const line = describeFailure(error)
      if (line === undefined) throw error
      // logind may also refuse because a restart is under way, requested by someone else or an earlier daemon.
      if (!(await this.#world.isGoingDown())) return this.#refused(line)
    }
    this.#isRestarting = true
    const endMs = this.#world.now() + REBOOT_MS_MAX
    for (let now = this.#world.now(); now < endMs; now = this.#world.now()) {
      await this.#world.pause(endMs - now, this.#stopping.signal)
      if (this.#stopping.signal.aborted) return
    }
    this.#refused('the requested restart did not happen')
  }

  /** Backs off after a refused restart, so that other machines go first. */
  #refused(why: string): void {
    this.#say(why)
    this.#isRestarting = false
    this.#refusedUntilMs = this.#world.now() + backoff(this.#refusals)
    this.#refusals += 1
  }
}
