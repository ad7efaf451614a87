// A machine of fleet.ts. It carries out the steps that the real agent and the real locksmithd decide. Only the times
// are made up, and those of the timer are the ones of update-engine.timer.

import * as locksmith from '../../daemons/locksmith/core/decide.ts'
import type { Failure } from '../../daemons/locksmith/core/failure.ts'
import type { Holding, Outcome } from '../../daemons/locksmith/core/holding.ts'
import type { StoreSettings } from '../../daemons/locksmith/core/locksmith-flags.ts'
import { lookAtWindow, type RebootWindow } from '../../daemons/locksmith/core/window.ts'
import * as agent from '../../update-engine/agent/decide.ts'
import { type Memory, NO_MEMORY, withFailed } from '../../update-engine/agent/memory.ts'
import type { Offer } from '../../update-engine/agent/offer.ts'
import { awaitsTurn } from '../../update-engine/agent/turn.ts'
import { eventOf, type OmahaEvent } from '../../update-engine/omaha/events.ts'
import type { Channel } from '../../update-engine/release/channel.ts'
import { CODES } from '../../update-engine/release/failure.ts'
import { compareVersions } from '../../update-engine/release/version.ts'
import type { Fleet } from '../../update-engine/server/rollout/fleet.ts'
import { isTurnSoon } from '../../update-engine/server/rollout/passed.ts'

export const MINUTE_MS = 60_000
const INSTALL_MS = 3 * MINUTE_MS
/** From the start of the drain until the apps serve again. */
const RESTART_MS = 5 * MINUTE_MS
/** A bad release boots, fails its checks, and the former one boots. */
const ROLLBACK_MS = 12 * MINUTE_MS
const STEPS_MAX = 20
const NEVER = Number.POSITIVE_INFINITY
const STORE = {} as StoreSettings
const NO_ANSWER = { trouble: 'the server does not answer', code: CODES.request }

export interface Boot {
  machine: string
  version: string
  /** When the machine was healthy again, with this release or after its rollback. */
  at: number
  isGood: boolean
}

/** `Site` is what the machines of a cluster share. */
export interface Site {
  now: number
  random(): number
  window: RebootWindow | undefined
  /** Undefined while its machine restarts. It serves the releases too. */
  server: Fleet | undefined
  channel: Channel
  /** The reboot lock, and the versions that are recorded beside it. */
  holder: string | undefined
  failures: Map<string, Failure>
  boots: Boot[]
  isBad(version: string, machine: string): boolean
  isOld(version: string): boolean
}

interface Download {
  version: string
  endsAt: number
  answer: Offer
}

/** `SimulatedMachine` has a few fields in place of its disk and slots. */
export class SimulatedMachine {
  readonly name: string
  running: string
  isUp = true
  /** How often it has asked the update server. */
  checks = 0
  readonly #id: string
  readonly #site: Site
  #boot = 0
  #upAt = 0
  #timerAt: number
  #memory: Memory = NO_MEMORY
  #untold: OmahaEvent[] = []
  #download: Download | undefined
  #awaitsTurn = false
  #checkedAtMs: number | undefined
  #outcome: Outcome | undefined
  #holding: Holding | undefined
  /** When locksmithd next looks. */
  #wakesAt = NEVER

  constructor(name: string, id: string, version: string, site: Site) {
    this.name = name
    this.running = version
    this.#id = id
    this.#site = site
    this.#timerAt = site.now + site.random() * 45 * MINUTE_MS
  }

  /** The release that is installed, and boots next. */
  get waiting(): string | undefined {
    return this.#memory.installed?.version
  }

  step(): void {
    const { now, random } = this.#site
    if (!this.isUp) {
      if (now >= this.#upAt) this.#comeUp()
      return
    }
    if (this.#download !== undefined) this.#fetch(this.#download)
    if (now >= this.#timerAt) {
      this.#timerAt = now + (40 + 10 * random()) * MINUTE_MS
      this.#check()
    }
    if (now >= this.#wakesAt) this.#manageRestart()
  }

  #check(): void {
    if (this.#download !== undefined) return
    const { now, channel, server } = this.#site
    const facts: agent.Facts = {
      request: { isOnDemand: false },
      running: this.running,
      machineId: this.#id,
      now,
      settings: { isDisabled: false, hasServer: true, hasMirror: false, target: undefined },
      memory: this.#memory,
      revoked: [],
      waiting: this.#memory.installed,
    }
    for (let count = 0; count < STEPS_MAX; count++) {
      const step = agent.decide(facts)
      const answer = facts.answer && 'trouble' in facts.answer ? undefined : facts.answer
      if (step.do === 'ask') facts.answer = this.#ask()
      else if (step.do === 'look') facts.channel = server === undefined ? NO_ANSWER : channel
      else if (step.do === 'prepare') facts.prepared = 'ready'
      else if (step.do === 'withdraw') {
        const said = { errorCode: CODES.transfer, isCancelled: true, nextVersion: this.waiting! }
        facts.waiting = undefined
        this.#memory = { ...this.#memory, installed: undefined }
        if (step.tells) this.#send([eventOf('failed', said)])
      } else if (step.do === 'install') {
        this.#download = { version: step.offered.version, endsAt: now + INSTALL_MS, answer: answer! }
        this.#send([eventOf('downloading')])
        return
      } else {
        if (step.do === 'rest' && step.code !== undefined)
          this.#send([eventOf('failed', { errorCode: step.code, reason: step.why })])
        this.#endCheck(awaitsTurn(answer))
        return
      }
    }
    throw new Error(`a check of ${this.name} does not end`)
  }

  #endCheck(awaits = this.#awaitsTurn): void {
    if (this.#site.isOld(this.running)) return
    if (awaits && !this.#awaitsTurn) this.#wakesAt = this.#site.now
    this.#awaitsTurn = awaits
  }

  #ask(): Offer | agent.Trouble {
    this.checks += 1
    const decision = this.#send(this.#untold, true)
    if (decision === undefined || decision === 'heard') return NO_ANSWER
    this.#untold = []
    const { groups, machines } = this.#site.server!
    const isSoon = isTurnSoon(decision, groups.get('stable')!, machines.size)
    if ('reason' in decision) return { reason: decision.reason.text, isSoon }
    return { version: decision.offer, base: undefined, isBack: decision.isBack === true, isSoon }
  }

  #send(events: OmahaEvent[], isCheck = false): ReturnType<Fleet['ask']> {
    const { server, now } = this.#site
    return server?.ask(
      {
        machineId: this.#id,
        alias: this.name,
        group: 'stable',
        version: this.running,
        bootId: `${this.#id}-${this.#boot}`,
        isCheck,
        isOnDemand: false,
        events,
        waiting: isCheck ? this.waiting : undefined,
      },
      now,
    )
  }

  /** A download breaks when the server's machine restarts. */
  #fetch({ version, endsAt, answer }: Download): void {
    const { server, now } = this.#site
    if (now >= endsAt) {
      const rest = { rootHash: '', rollbackIndex: 0, at: '', previous: this.running }
      this.#memory = { ...this.#memory, installed: { version, slot: 'b', ...rest } }
      this.#download = undefined
      this.#send([eventOf('installed')])
      this.#endCheck(awaitsTurn(answer))
      this.#wakesAt = now
    } else if (server === undefined) {
      this.#download = undefined
      this.#untold.push(eventOf('failed', { errorCode: CODES.transfer }))
      this.#endCheck(awaitsTurn(answer, CODES.transfer))
    }
  }

  #manageRestart(): void {
    const site = this.#site
    const { now } = site
    const window = site.window && lookAtWindow(site.window, new Date(now))
    let [isNoted, isUnconfirmed] = [false, true]
    for (let count = 0; count < STEPS_MAX; count++) {
      const need = this.waiting === undefined ? undefined : { version: this.waiting, slot: 'b' }
      const boot = String(this.#boot)
      const step = locksmith.decide({
        ...{ nowMs: now, wallMs: now, strategy: 'etcd-lock', store: STORE, boot, need, window },
        ...{ logins: 0, warnedAtMs: undefined, refusedUntilMs: undefined, isNoted, isUnconfirmed },
        holding: this.#holding,
        awaitsTurn: this.#awaitsTurn,
        checkedAtMs: this.#checkedAtMs,
        lock: {
          available: Number(site.holder === undefined),
          isHolder: site.holder === this.name,
          failure: need && site.failures.get(need.version),
        },
        health: { trouble: undefined, slot: 'b', uptimeMs: 0, outcome: this.#outcome },
      })
      if (step.do === 'claim') {
        site.holder = this.name
        const outcomeBefore = this.#outcome?.at ?? ''
        this.#holding = { boot, at: '', isByHand: false, need, outcomeBefore, store: undefined }
      } else if (step.do === 'free') site.holder = this.#holding = undefined
      else if (step.do === 'note') {
        site.failures.set(step.version, { version: step.version, machine: this.name, at: '', reason: '' })
        isNoted = true
      } else if (step.do === 'confirm') {
        this.#check()
        isUnconfirmed = false
      } else if (step.do === 'check') {
        this.#checkedAtMs = now
        this.#check()
      } else if (step.do === 'reboot') {
        this.isUp = false
        this.#upAt = now + (site.isBad(step.need.version, this.name) ? ROLLBACK_MS : RESTART_MS) - MINUTE_MS
        return
      } else if (step.do === 'wait') {
        // While the window is closed, each further look would only wait again.
        this.#wakesAt =
          now + (window !== undefined && window.leftMs === undefined ? window.opensInMs : step.ms)
        return
      } else if (step.do === 'end') {
        this.#wakesAt = NEVER
        return
      } else throw new Error(`the step ${step.do} is not simulated`)
    }
    throw new Error(`locksmithd of ${this.name} does not come to rest`)
  }

  /** The machine is up a minute before its apps serve and locksmithd frees the lock. */
  #comeUp(): void {
    const { now, random, boots, isBad } = this.#site
    const [version, previous] = [this.waiting!, this.running]
    const isGood = !isBad(version, this.name)
    const at = new Date(now).toISOString()
    boots.push({ machine: this.name, version, at: now + MINUTE_MS, isGood })
    this.#outcome = { isGood, version, reason: '', at }
    if (isGood) {
      const isHigher = compareVersions(version, previous) > 0
      this.#memory = { ...this.#memory, installed: undefined, previous: isHigher ? previous : undefined }
      this.#untold = [eventOf('good', { previousVersion: previous })]
      this.running = version
    } else {
      this.#memory = withFailed(this.#memory, { version, at, reason: 'it is bad' })
      this.#untold = [eventOf('failed', { errorCode: CODES.fellBack, nextVersion: version })]
    }
    this.isUp = true
    this.#boot += 1
    this.#awaitsTurn = !this.#site.isOld(this.running)
    this.#checkedAtMs = undefined
    this.#timerAt = now + (7 + 10 * random()) * MINUTE_MS
    this.#wakesAt = now + MINUTE_MS
  }
}
