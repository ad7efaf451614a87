import { UserError } from '#lib/errors.ts'
import { prefer } from '../../slots/state.ts'
import type { Request } from '../decide.ts'
import { withLeft } from '../leaving.ts'
import type { Status } from '../status.ts'
import { type Agent, Check } from './check.ts'
import { changeState } from './install.ts'
import { judgeBoot } from './judge.ts'
import type { Machine } from './machine.ts'
import { settingsOf, warningsOf } from './read-update-conf.ts'
import { Reporter } from './reporter.ts'
import { StatusBoard } from './status-board.ts'
import type { Store } from './store.ts'

export type { Request }

/** A restart that is due waits this long for server and mirrors. */
export const CONFIRM_MS_MAX = 60_000
/** The check under way, and those that wait behind it. */
const CHECKS_MAX = 8
const BY_TIMER: Request = { isOnDemand: false }

/** `Engine` runs checks for updates one at a time, and holds their status. */
export class Engine {
  readonly #agent: Agent
  readonly #abort = new AbortController()
  /** The work that has not ended, by its request. The last entry ends last. */
  readonly #queue = new Map<string, Promise<void>>()

  constructor(options: {
    machine: Machine
    store: Store
    status: Status
    log: (line: string) => void
    changed: (status: Status) => void
  }) {
    const { machine, store, status, log, changed } = options
    const board = new StatusBoard(store, status, changed)
    this.#agent = { machine, store, log, board, signal: this.#abort.signal }
  }

  get status(): Status {
    return this.#agent.board.status
  }

  get isBusy(): boolean {
    return this.#queue.size > 0
  }

  /** `warnings` rereads update.conf, so that a status shows the effect of an edit at once. */
  warnings(): Promise<string[]> {
    return warningsOf(this.#agent.machine)
  }

  /**
   * `check` runs a check after the current work, or joins an equal one.
   *
   * @throws UserError at once, if too many different checks wait
   */
  check(request: Request): Promise<void> {
    const { isOnDemand, from, target, allowsDowngrade = false, retries = false } = request
    const key = JSON.stringify([isOnDemand, from, target, allowsDowngrade, retries])
    return this.#enqueue(key, () => new Check(this.#agent, request).run())
  }

  /**
   * `confirm` checks once more before the restart. It returns when the check has ended, when the waiting update is
   * withdrawn, or after `msMax`; the check then goes on. The file `need-reboot` has the result.
   */
  async confirm(msMax: number = CONFIRM_MS_MAX): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<void>()
    // It does not join the timer's check, which may have asked before the operator decided.
    this.#enqueue('confirm', () => new Check(this.#agent, BY_TIMER, resolve).run()).then(resolve, reject)
    const timer = setTimeout(() => {
      this.#agent.log(
        `the check before the restart has taken ${msMax / 1000} s; the restart does not wait for it`,
      )
      resolve()
    }, msMax)
    await promise.finally(() => clearTimeout(timer))
  }

  /** `reset` cancels an update that awaits a reboot, by putting the running slot first again. */
  reset(): Promise<void> {
    return this.#enqueue('reset', () => this.#reset())
  }

  /** `stop` aborts the current work. The next check resumes from the data on disk. */
  stop(): void {
    this.#abort.abort()
  }

  #enqueue(key: string, work: () => Promise<void>): Promise<void> {
    const equal = this.#queue.get(key)
    if (equal !== undefined) return equal
    if (this.#queue.size >= CHECKS_MAX)
      throw new UserError(`${CHECKS_MAX} other checks are waiting`, 'try again when they have ended')
    const before = [...this.#queue.values()].at(-1)
    // The caller of the earlier work gets its error.
    const started = before === undefined ? work() : before.then(work, work)
    const ended = started.finally(() => this.#queue.delete(key))
    this.#queue.set(key, ended)
    return ended
  }

  async #reset(): Promise<void> {
    const { machine, store, log, board } = this.#agent
    const waits = (await judgeBoot(machine, store, log)) === 'waits'
    const running = await machine.running()
    // The status is asked too, because `state.json` may have been lost.
    if (waits || board.status.operation === 'UPDATED_NEED_REBOOT') {
      await store.setNeedReboot(undefined)
      await changeState(machine, running.slot, state => prefer(state, running.slot))
    }
    await board.set({ operation: 'IDLE', newVersion: '0.0.0', newSize: 0, progress: 0, reason: '' })
    if (!waits) return
    const memory = await store.readMemory()
    const { version } = memory.installed!
    const at = new Date().toISOString()
    await store.saveMemory({ ...withLeft(memory, version, 'cancelled', at), installed: undefined })
    const why = `the update to ${version} was cancelled by hand`
    log(why)
    await store.setCancelled({ version, why })
    // Invalid settings must not fail the reset. The next check names them, and a later one reports the cancellation.
    const settings = await settingsOf(machine).catch(() => undefined)
    if (settings !== undefined)
      await new Reporter(settings, { machine, running, store, log }).cancel({ version, why })
  }
}
