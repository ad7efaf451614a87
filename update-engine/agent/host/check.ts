import { describeFailure } from '#lib/errors.ts'
import type { Release } from '../../release/release.ts'
import { compareVersions } from '../../release/version.ts'
import { chooseSlot } from '../../slots/choice.ts'
import { beginInstall, otherSlot } from '../../slots/state.ts'
import { decide, type Facts, type Request, type Step, type Trouble, wishOf } from '../decide.ts'
import type { Installed } from '../judgement.ts'
import type { Offer } from '../offer.ts'
import { withRevoked } from '../revoked.ts'
import type { Operation } from '../status.ts'
import { troubleOf } from '../trouble.ts'
import { awaitsTurn } from '../turn.ts'
import type { Settings } from '../update-conf.ts'
import { changeState, install } from './install.ts'
import { judgeBoot, readSlots } from './judge.ts'
import type { Machine, Running } from './machine.ts'
import { settingsOf, warningsOf } from './read-update-conf.ts'
import { Reporter } from './reporter.ts'
import type { StatusBoard } from './status-board.ts'
import type { Store } from './store.ts'
import { Supplier } from './supplier.ts'

/** `Agent` holds what all checks of one process share. */
export interface Agent {
  machine: Machine
  store: Store
  log: (line: string) => void
  board: StatusBoard
  signal: AbortSignal
}

/** The parts of a check that depend on the settings. */
interface CheckContext {
  running: Running
  settings: Settings
  reporter: Reporter
  supplier: Supplier
  facts: Facts
}

type StepOf<Name extends Step['do']> = Extract<Step, { do: Name }>

/** `decide` returns each kind of step at most once in a check. */
const STEPS_MAX = 7
const NO_UPDATE = { newVersion: '0.0.0', newSize: 0, progress: 0 }

/** `Check` runs one check for updates: it gathers the facts, and carries out the steps that `decide` returns. */
export class Check {
  readonly #agent: Agent
  readonly #request: Request
  readonly #withdrawn: () => void
  /** The update that boots next, as far as is known. */
  #waiting: Installed | undefined
  /** Undefined if the server has no part in this check. */
  #reporter: Reporter | undefined
  #release: Release | undefined
  /** Says which update this check has withdrawn, and why. */
  #withdrawal = ''
  /** The server's answer, and the code of the last trouble. */
  #answer: Offer | undefined
  #troubleCode: number | undefined

  /** @param withdrawn is called when the waiting update can no longer boot */
  constructor(agent: Agent, request: Request, withdrawn: () => void = () => {}) {
    this.#agent = agent
    this.#request = request
    this.#withdrawn = withdrawn
  }

  async run(): Promise<void> {
    const { board } = this.#agent
    // Programs that watch the status must not take the timer's check for the end of the waiting update.
    const isQuiet = board.status.operation === 'UPDATED_NEED_REBOOT' && !this.#request.isOnDemand
    const begun = { lastCheckedTime: Math.floor(Date.now() / 1000), reason: '', hasFailed: false }
    await board.set(isQuiet ? begun : { ...begun, operation: 'CHECKING_FOR_UPDATE', progress: 0 })
    let context: CheckContext | undefined
    try {
      context = await this.#gather()
      if (context === undefined) await this.#end('this boot has not been found healthy yet')
      else await this.#follow(context)
    } catch (error) {
      await this.#fail(this.#troubleOf(error))
    } finally {
      context?.supplier.close()
    }
    const { hasServer = true, isDisabled = false } = context?.facts.settings ?? {}
    const awaits = hasServer && !isDisabled ? awaitsTurn(this.#answer, this.#troubleCode) : false
    if (awaits !== undefined) await this.#agent.store.setAwaitsTurn(awaits)
  }

  /** `#gather` returns undefined until this boot is found healthy. */
  async #gather(): Promise<CheckContext | undefined> {
    const { machine, store, log } = this.#agent
    const request = this.#request
    const running = await machine.running()
    let verdict: Awaited<ReturnType<typeof judgeBoot>>
    let settings: Settings
    let reporter: Reporter
    try {
      const { installed } = await store.readMemory()
      // This stands if the boot partition cannot be read.
      if (await store.needsReboot()) this.#waiting = installed
      verdict = await judgeBoot(machine, store, log)
      this.#waiting = verdict === 'waits' ? installed : undefined
    } finally {
      // Even if a full disk keeps the verdict from being stored, the server has to hear of this machine.
      for (const warning of await warningsOf(machine)) log(warning)
      settings = await settingsOf(machine)
      reporter = new Reporter(settings, { machine, running, store, log })
      if (wishOf(request) !== 'version') this.#reporter = reporter
    }
    if (verdict === 'being-judged' || (!running.isComplete && !running.isLastResort)) return undefined
    const next = chooseSlot((await readSlots(machine, running.slot)).state).slot
    const supplier = await Supplier.open(this.#agent, settings, request.from)
    const { isDisabled, server, mirrors, target } = settings
    const facts: Facts = {
      request,
      running: running.version,
      machineId: ((await machine.read('etc/machine-id')) ?? '').trim(),
      now: supplier.now,
      settings: { isDisabled, hasServer: server !== undefined, hasMirror: mirrors.length > 0, target },
      memory: await store.readMemory(),
      revoked: await store.readRevoked(),
      waiting: this.#waiting,
      chosenSlot: next !== running.slot && this.#waiting === undefined ? next : undefined,
    }
    return { running, settings, reporter, supplier, facts }
  }

  async #follow(context: CheckContext): Promise<void> {
    const { facts, reporter } = context
    const failed = (error: unknown): Trouble => this.#troubleOf(error)
    for (let count = 0; count < STEPS_MAX; count++) {
      const step = decide(facts)
      switch (step.do) {
        case 'ask':
          facts.answer = await reporter.ask(facts.request.isOnDemand, facts.waiting?.version).catch(failed)
          if (!('trouble' in facts.answer)) this.#answer = facts.answer
          // A withdrawal wakes locksmithd, which would end if it did not know this yet.
          if (this.#answer?.isSoon) await this.#agent.store.setAwaitsTurn(true)
          break
        case 'look':
          facts.channel = await this.#readChannel(context).catch(failed)
          break
        case 'prepare':
          facts.prepared = await this.#prepare(context, step).catch(failed)
          break
        case 'withdraw':
          await this.#withdraw(context, step)
          break
        case 'install':
          return await this.#install(context, step)
        case 'keep':
          return await this.#keep(step)
        case 'rest':
          return await this.#rest(step)
      }
    }
    throw new Error(`a check has not ended after ${STEPS_MAX} steps`)
  }

  async #readChannel({ facts, supplier }: CheckContext): ReturnType<Supplier['channel']> {
    const { store, log } = this.#agent
    const base = facts.answer !== undefined && 'base' in facts.answer ? facts.answer.base : undefined
    const channel = await supplier.channel(base, async ({ revoked }) => {
      // The list is read again, since new channel keys have emptied it.
      const known = await store.readRevoked()
      const all = withRevoked(known, revoked)
      // The revocation counts in this check even if a full disk keeps it from being stored.
      facts.revoked = [...all, ...revoked]
      if (all !== known) await store.saveRevoked(all)
    })
    // The index is saved so that no other channel can take this machine below it.
    if (channel.minRollbackIndex > facts.memory.rollbackIndex) {
      facts.memory = { ...(await store.readMemory()), rollbackIndex: channel.minRollbackIndex }
      await store.saveMemory(facts.memory)
    }
    if (facts.revoked.includes(facts.running)) log(`the running version ${facts.running} is revoked`)
    return channel
  }

  async #prepare({ supplier, running }: CheckContext, { offered }: StepOf<'prepare'>): Promise<'ready'> {
    this.#release = await supplier.prepare(offered, running.version)
    return 'ready'
  }

  /** The order matters: the restart is called off first, and what needs room on STATE comes last. */
  async #withdraw(
    { facts, running, supplier }: CheckContext,
    { why, tells }: StepOf<'withdraw'>,
  ): Promise<void> {
    const { machine, store, log, board } = this.#agent
    const { version, slot } = facts.waiting!
    await store.setNeedReboot(undefined)
    await changeState(machine, running.slot, state => beginInstall(state, slot))
    this.#waiting = facts.waiting = undefined
    this.#withdrawal = `the update to ${version} is withdrawn: ${why}`
    log(this.#withdrawal)
    await board.set({ operation: 'CHECKING_FOR_UPDATE', ...NO_UPDATE })
    this.#withdrawn()
    await store.saveMemory({ ...(await store.readMemory()), installed: undefined })
    await supplier.dropExtensions(running.version).catch(error => this.#troubleOf(error))
    if (!tells) return
    const cancellation = { version, why: this.#withdrawal }
    await store.setCancelled(cancellation)
    await this.#reporter?.cancel(cancellation)
  }

  async #keep({ wish, why, hasFailed }: StepOf<'keep'>): Promise<void> {
    const { store } = this.#agent
    const waiting = this.#waiting!
    if (wish !== undefined && wish !== waiting.wish)
      await store.saveMemory({ ...(await store.readMemory()), installed: { ...waiting, wish } })
    await this.#end(why, hasFailed)
  }

  async #rest({ why, hasFailed, code }: StepOf<'rest'>): Promise<void> {
    if (code !== undefined) await this.#reporter?.tell('failed', { errorCode: code, reason: why })
    await this.#end(why, hasFailed)
  }

  #troubleOf(error: unknown): Trouble {
    const found = troubleOf(error)
    this.#troubleCode = found.code
    this.#agent.log(`${found.trouble} (${found.code})`)
    return found
  }

  async #fail({ trouble, code }: Trouble): Promise<void> {
    // Trouble does not touch an update that waits, so the server must not take that update for interrupted.
    if (this.#waiting !== undefined) await this.#reporter?.ping()
    else await this.#reporter?.tell('failed', { errorCode: code, reason: trouble })
    await this.#end(trouble, true)
  }

  /** `#end` sets the final status, and asks for the restart if an update waits. */
  async #end(why: string, hasFailed = false): Promise<void> {
    const { board, store, log } = this.#agent
    const isSaid = why === '' || this.#withdrawal.endsWith(why)
    if (!isSaid && !hasFailed) log(why)
    const reason = [this.#withdrawal, isSaid ? '' : why].filter(Boolean).join('; ')
    const failingSince = hasFailed ? (board.status.failingSince ?? board.status.lastCheckedTime) : undefined
    if (this.#waiting !== undefined) {
      const { version, slot } = this.#waiting
      await store.setNeedReboot({ version, slot })
      return await board.set({
        operation: 'UPDATED_NEED_REBOOT',
        progress: 1,
        newVersion: version,
        reason,
        hasFailed,
        failingSince,
      })
    }
    if (hasFailed) await board.set({ operation: 'REPORTING_ERROR_EVENT', reason, hasFailed })
    await board.set({ operation: 'IDLE', progress: 0, reason, failingSince })
  }

  async #install({ running, settings, supplier }: CheckContext, step: StepOf<'install'>): Promise<void> {
    const { machine, store, log, board, signal } = this.#agent
    const [release, { source }] = [this.#release!, supplier]
    const { version } = release
    const begun = performance.now()
    log(`installing version ${version} into slot ${otherSlot(running.slot)}`)
    await store.setNeedReboot(undefined)
    await board.set({
      operation: 'UPDATE_AVAILABLE',
      newVersion: version,
      newSize: release.root.size,
      fetched: 0,
    })
    let installed: Installed | undefined
    await install({
      machine,
      running,
      source,
      release,
      downloadMax: this.#request.from === undefined ? settings.downloadMax : 0,
      rate: settings.rate,
      log,
      signal,
      planned: toFetch => {
        log(`version ${version} needs ${toFetch} bytes from ${source.name}`)
        board.note({ operation: 'DOWNLOADING', toFetch })
        void this.#reporter?.tell('downloading')
      },
      progress: (phase, progress) => {
        const operation = phase.toUpperCase() as Operation
        if (operation === 'VERIFYING' && board.status.operation === 'DOWNLOADING')
          void this.#reporter?.tell('downloaded')
        board.note({ operation, progress, fetched: source.fetched })
      },
      remember: async slot => {
        await machine
          .noteWorking()
          .catch(error =>
            log(`the next start gets only the basic checks: ${describeFailure(error) ?? error}`),
          )
        installed = await this.#remember(running, step, slot)
      },
    })
    this.#waiting = installed
    const seconds = Math.round((performance.now() - begun) / 1000)
    log(
      `version ${version} is installed in ${seconds} s and boots next; ${source.fetched} bytes were fetched`,
    )
    // Notes the running version as left now, because the lower version's agent may not know how to.
    if (compareVersions(version, running.version) < 0) await judgeBoot(machine, store, log)
    await board.set({ fetched: source.fetched })
    // The server hears it before the restart can cut the report off.
    await this.#reporter?.tell('installed')
    await this.#end('')
  }

  async #remember(
    running: Running,
    { offered, wish, isBack }: StepOf<'install'>,
    slot: Installed['slot'],
  ): Promise<Installed> {
    const { store } = this.#agent
    const { version, rollbackIndex, root } = this.#release!
    const memory = await store.readMemory()
    const installed: Installed = {
      version,
      slot,
      rootHash: root.verity.rootHash,
      rollbackIndex,
      at: new Date().toISOString(),
      previous: running.version,
      sha256: offered.sha256,
      wish,
      doubts: memory.failed.find(one => one.version === version)?.doubts,
    }
    const failed = memory.failed.filter(one => one.version !== version)
    await store.saveMemory({ ...memory, failed, installed, takenBack: isBack ? running.version : undefined })
    return installed
  }
}
