import { UserError } from '#lib/errors.ts'
import { Daemon, type DaemonSettings } from '../../../daemons/locksmith/core/daemon.ts'
import type { Holding, Need, Outcome } from '../../../daemons/locksmith/core/holding.ts'
import { RebootLock } from '../../../daemons/locksmith/core/lock.ts'
import { Places } from '../../../daemons/locksmith/core/places.ts'
import type { RebootWindow } from '../../../daemons/locksmith/core/window.ts'
import type { RestartingMachine, World } from '../../../daemons/locksmith/core/world.ts'
import { runProgram } from '../../../daemons/locksmith/ctl/program.ts'
import type { Random } from '../../sim/world/random.ts'
import { SimApps } from './apps.ts'
import type { SimCluster } from './cluster.ts'
import { Life } from './life.ts'

const SECOND = 1000
/** systemd starts a daemon again that died. */
const RESTART_MS = 5 * SECOND
/** After the agent's check, the daemon only reads the lock once more. */
const CONFIRMED_MS_MAX = 60 * SECOND
const STORE = { endpoints: [], group: '', caFile: '', certFile: '', keyFile: '', username: '', password: '' }

/** A machine with its disk, its update agent, and locksmithd, which is the real one. */
export class SimMachine {
  readonly id: string
  readonly window: RebootWindow | undefined
  version = '1'
  slot = 'a'
  need: Need | undefined
  holding: Holding | undefined
  isUp = true
  /** `isGood` is true when all services that other machines rely on are back. */
  isGood = true
  logins = 0
  /** `#installed` is the update that the agent has written to the other slot. */
  #installed: Need | undefined
  #outcome: Outcome | undefined
  /** `#unsaid` holds the result of the last update until the agent reports it. */
  #unsaid: { version: string; isGood: boolean } | undefined
  #isGoingDown = false
  /** It tries a version that is bad. */
  #isFailing = false
  #boot = 0
  /** Counts restarts; one that another cuts short goes no further. */
  #restarts = 0
  #bootedAt = 0
  #confirmedAt = Number.NEGATIVE_INFINITY
  #life: Life | undefined
  /** `#lives` holds the runs of commands. */
  readonly #lives: Life[] = []
  /** Resolves when nobody changes the lock and its note. */
  #alone: Promise<void> = Promise.resolve()
  #daemon: Daemon | undefined
  #needChanged = new AbortController()
  readonly #cluster: SimCluster
  readonly #random: Random
  readonly #apps: SimApps

  constructor(id: string, cluster: SimCluster, window: RebootWindow | undefined) {
    this.id = id
    this.window = window
    this.#cluster = cluster
    this.#random = cluster.random.stream(id)
    this.#apps = new SimApps(cluster, cluster.random.stream(`${id} apps`))
  }

  /** The agent has an update ready, or takes it back. */
  setNeed(version: string | undefined): void {
    if (!this.isUp || this.#isGoingDown) return
    const slot = this.slot === 'a' ? 'b' : 'a'
    this.#installed = version === undefined ? undefined : { version, slot }
    this.need = this.#installed
    this.#needChanged.abort()
    this.#needChanged = new AbortController()
    this.#start()
  }

  /** As `systemctl restart locksmithd` does. */
  restartDaemon(): void {
    if (this.isUp) this.#daemon?.stop()
  }

  /** Somebody calls `locksmithctl reboot`, and may be cut off in the middle of it. */
  restartByHand(): void {
    if (!this.isUp) return
    const life = new Life(this.#random.between(1, 300) / 2, () => undefined)
    this.#lives.push(life)
    const world = this.#world(life)
    const say = (text: string): void => this.#cluster.log(this.id, `locksmithctl: ${text.trim()}`)
    void runProgram(['reboot'], {
      env: {},
      out: say,
      err: say,
      now: () => world.date().toISOString(),
      isRoot: () => true,
      machine: world.machine,
      draining: {
        apps: world.apps!,
        clock: { now: world.now, sleep: ms => world.pause(ms, new AbortController().signal) },
      },
      connect: async () => ({ lock: await world.lock(STORE), close: () => undefined }),
      sendNeedReboot: async () => undefined,
    })
  }

  /** The power goes, in the middle of whatever it does. */
  cutPower(): void {
    if (this.isUp) void this.#restart()
  }

  #start(): void {
    const cluster = this.#cluster
    if (!this.isUp || this.#life?.isOver === false) return
    if (this.need === undefined && this.holding === undefined) return
    const isSpared = cluster.isCalm || this.#random.chance(0.3)
    const calls = isSpared ? Number.POSITIVE_INFINITY : this.#random.between(1, 600) / 2
    const life = new Life(calls, () => void this.#startLater())
    this.#life = life
    const settings: DaemonSettings = { strategy: 'etcd-lock', store: STORE, window: this.window }
    this.#daemon = new Daemon(this.#world(life), settings, cluster.decision())
    void this.#daemon.run().then(
      () => {
        if (life.isOver) return
        life.end()
        // It was stopped to be started again.
        void this.#startLater()
      },
      (error: Error) => cluster.fail(`${this.id}: ${error.stack}`),
    )
  }

  async #startLater(): Promise<void> {
    await this.#cluster.clock.sleep(RESTART_MS)
    this.#start()
  }

  /** Down, and up again: into what was installed, or back from it when it is bad. */
  async #restart(): Promise<void> {
    const random = this.#random
    const turn = ++this.#restarts
    const pass = async (low: number, high: number): Promise<boolean> => {
      await this.#cluster.clock.sleep(random.between(low, high) * SECOND)
      return turn === this.#restarts
    }
    const installed = this.#installed
    const fails = installed !== undefined && this.#cluster.bad.has(installed.version)
    this.#down()
    this.#isFailing = fails
    for (let tries = 0; fails && tries < 3; tries++) {
      if (!(await pass(20, 60))) return
      this.#up()
      if (!(await pass(60, 240))) return
      this.#down()
    }
    this.#isFailing = false
    if (installed !== undefined) this.#unsaid = { version: installed.version, isGood: !fails }
    if (installed !== undefined && !fails) ({ version: this.version, slot: this.slot } = installed)
    this.#installed = undefined
    if (!(await pass(20, 90))) return
    this.#up()
    if (!(await pass(10, 300))) return
    this.isGood = true
    void this.#cluster.clock
      .sleep(this.#apps.start())
      .then(() => turn === this.#restarts && this.#cluster.isBack(this))
    // The agent may report late.
    if (!(await pass(0, 240)) || this.#unsaid === undefined) return
    const at = new Date(this.#cluster.clock.now()).toISOString()
    this.#outcome = { ...this.#unsaid, reason: this.#unsaid.isGood ? '' : 'it did not come up', at }
    this.#unsaid = undefined
  }

  #down(): void {
    this.#life?.end()
    for (const life of this.#lives.splice(0)) life.end()
    this.#apps.down()
    this.isUp = false
    this.isGood = false
    this.#isGoingDown = false
    this.need = undefined
  }

  #up(): void {
    this.#boot += 1
    this.#bootedAt = this.#cluster.clock.now()
    this.isUp = true
    this.#start()
  }

  #world(life: Life): World {
    const { clock } = this.#cluster
    const keys = life.store(this.#cluster.client(this.id).keys)
    return {
      machine: this.#machine(life),
      apps: this.#apps.of(life),
      now: () => clock.now(),
      date: () => new Date(clock.now()),
      pause: (ms, signal) =>
        life.pass(() => clock.sleep(ms, AbortSignal.any([signal, this.#needChanged.signal]))),
      isGoingDown: () => life.pass(() => this.#isGoingDown),
      health: () =>
        life.pass(() => ({
          trouble: this.isGood ? undefined : 'it is coming up',
          slot: this.slot,
          uptimeMs: clock.now() - this.#bootedAt,
        })),
      logins: () => life.pass(() => this.logins),
      warn: () => life.pass(() => undefined),
      confirm: () => life.pass(() => this.#confirm()),
      lock: async () => new RebootLock(keys, new Places('')),
      tell: async () => undefined,
      log: line => this.#cluster.log(this.id, line),
    }
  }

  #machine(life: Life): RestartingMachine {
    return {
      id: async () => this.id,
      boot: () => life.pass(() => `${this.#boot}`),
      need: () => life.pass(() => this.need),
      outcome: () => life.pass(() => this.#outcome),
      holding: () => life.pass(() => this.holding),
      setHolding: holding =>
        life.pass(() => {
          this.holding = holding
          this.#start()
        }),
      reboot: () =>
        life.pass(() => {
          if (life === this.#life && this.#cluster.clock.now() - this.#confirmedAt > CONFIRMED_MS_MAX)
            this.#cluster.fail(`${this.id} restarts without a fresh check of its update`)
          if (life === this.#life && !this.#isGoingDown) this.#judgeLeaving()
          this.#orderRestart()
        }),
      alone: async work => {
        const before = this.#alone
        const done = Promise.withResolvers<void>()
        this.#alone = Promise.race([done.promise, life.over]).then(() => before)
        await before
        try {
          return await work()
        } finally {
          done.resolve()
        }
      },
    }
  }

  /** The agent checks at once, withdraws the update, or does not answer. */
  #confirm(): void {
    this.#confirmedAt = this.#cluster.clock.now()
    if (this.#cluster.isCalm) return
    if (this.#random.chance(0.1)) throw new UserError('the update agent does not answer')
    if (this.#random.chance(0.1)) this.setNeed(undefined)
  }

  /** The end of a window cuts a drain short. */
  #judgeLeaving(): void {
    if (!this.#apps.hasLeft) this.#cluster.fail(`${this.id} restarts while its proxy serves`)
    if (!this.#apps.isDrained && this.window === undefined)
      this.#cluster.fail(`${this.id} restarts before its instances have moved`)
  }

  #orderRestart(): void {
    if (this.#isGoingDown) throw new UserError('there is already a shutdown in progress')
    if (this.#random.chance(0.05)) throw new UserError('somebody inhibits the restart')
    this.#isGoingDown = true
    // A machine that is trying a bad version does not restart into a new one.
    this.#cluster.isLeaving(this, this.#isFailing ? undefined : this.#installed?.version)
    const boot = this.#boot
    void this.#cluster.clock.sleep(this.#random.between(1, 20) * SECOND).then(() => {
      if (boot === this.#boot && this.isUp) void this.#restart()
    })
  }
}
