import { describeFailure } from '#lib/errors.ts'
import { OEM_EXTENSIONS, OemExtensions } from '../../extensions/host/oem.ts'
import { EXTENSIONS, EXTENSIONS_LOCK, ExtensionStore } from '../../extensions/host/store.ts'
import type { Step } from '../../omaha/events.ts'
import { ARCH } from '../../release/channel.ts'
import { type Choice, chooseRelease, isTarget } from '../../release/choice.ts'
import { CODES, UpdateError } from '../../release/failure.ts'
import type { Release } from '../../release/release.ts'
import { withLock } from '../../slots/host/lock.ts'
import { prefer } from '../../slots/state.ts'
import { checkVariant, followRoots, type Look, readChannel, readRelease } from '../lookup.ts'
import type { Memory } from '../memory.ts'
import { describeObstacle } from '../obstacle.ts'
import { codeOf, type Offer } from '../offer.ts'
import type { Source } from '../source.ts'
import type { Operation, Status } from '../status.ts'
import type { Settings } from '../update-conf.ts'
import { bringExtensions } from './extensions.ts'
import { FolderSource } from './folder.ts'
import { changeState, install } from './install.ts'
import { judgeBoot } from './judge.ts'
import type { Machine, Running } from './machine.ts'
import { mirrorsOf, settingsOf, warningsOf } from './read-update-conf.ts'
import { Reporter } from './reporter.ts'
import type { Store } from './store.ts'
import { WebSource } from './web.ts'

/** `Request` holds the options of an update check. */
export interface Request {
  /** A user requested the check, so it ignores waves and `SERVER=disabled`. */
  isOnDemand: boolean
  /** A folder with releases, in place of the mirrors. */
  from?: string
  target?: string
  allowsDowngrade?: boolean
  /** A version that failed here before may be tried again. */
  retries?: boolean
}

const SAVE_STATUS_MS = 1000

/** `Engine` checks for updates, installs them one at a time, and reports its progress. */
export class Engine {
  readonly #machine: Machine
  readonly #store: Store
  readonly #log: (line: string) => void
  readonly #changed: (status: Status) => void
  readonly #abort = new AbortController()
  #status: Status
  #savedAt = 0
  #work: Promise<void> | undefined
  /** `#offered` reports to the server that offered the current update. */
  #offered: Reporter | undefined
  #telling: Promise<void> = Promise.resolve()

  constructor(options: {
    machine: Machine
    store: Store
    status: Status
    log: (line: string) => void
    changed: (status: Status) => void
  }) {
    this.#machine = options.machine
    this.#store = options.store
    this.#status = options.status
    this.#log = options.log
    this.#changed = options.changed
  }

  get status(): Status {
    return this.#status
  }

  get isBusy(): boolean {
    return this.#work !== undefined
  }

  /** `warnings` reads update.conf anew, so that a status shows the effect of an edit at once. */
  warnings(): Promise<string[]> {
    return warningsOf(this.#machine)
  }

  /** `check` runs a check, or joins the one under way. While an update awaits its reboot, the timer only sends a ping. */
  check(request: Request): Promise<void> {
    this.#work ??= this.#check(request).finally(() => {
      this.#work = undefined
    })
    return this.#work
  }

  /** `reset` cancels an update that awaits a reboot, by putting the running slot first again. */
  async reset(): Promise<void> {
    // The disk is asked too: a check that fails leaves the status idle, and the installed slot first.
    const waits =
      this.#status.operation === 'UPDATED_NEED_REBOOT' ||
      (!this.isBusy && (await judgeBoot(this.#machine, this.#store, this.#log)) === 'waits')
    if (waits) {
      const { slot } = await this.#machine.running()
      await changeState(this.#machine, slot, state => prefer(state, slot))
      const memory = await this.#store.readMemory()
      await this.#store.saveMemory({ ...memory, installed: undefined })
      await this.#store.setNeedReboot(undefined)
    }
    await this.#set({ operation: 'IDLE', newVersion: '0.0.0', newSize: 0, progress: 0, reason: '' })
  }

  /** `stop` aborts the current work. The next check resumes from the data on disk. */
  stop(): void {
    this.#abort.abort()
  }

  async #check(request: Request): Promise<void> {
    const now = Math.floor(Date.now() / 1000)
    if (this.#status.operation === 'UPDATED_NEED_REBOOT' && !request.isOnDemand) {
      await (await this.#reporter()).ping()
      return
    }
    await this.#set({
      operation: 'CHECKING_FOR_UPDATE',
      lastCheckedTime: now,
      reason: '',
      hasFailed: false,
      progress: 0,
    })
    try {
      const waits = await this.#update(request)
      if (!waits) await this.#set({ operation: 'IDLE', progress: 0 })
    } catch (error) {
      const line = describeFailure(error)
      if (line === undefined) throw error
      const code = error instanceof UpdateError ? error.number : CODES.write
      this.#log(`${line} (${code})`)
      await this.#offered?.tell('failed', { errorCode: code, reason: line })
      await this.#set({ operation: 'REPORTING_ERROR_EVENT', reason: line, hasFailed: true })
      await this.#set({ operation: 'IDLE', progress: 0 })
    } finally {
      this.#offered = undefined
    }
  }

  /** `#update` returns whether an update now awaits a reboot. */
  async #update(request: Request): Promise<boolean> {
    const running = await this.#machine.running()
    const verdict = await judgeBoot(this.#machine, this.#store, this.#log)
    if (verdict === 'being-judged' || (!running.isComplete && !running.isLastResort))
      return await this.#idle('this boot has not been found healthy yet')
    for (const warning of await this.warnings()) this.#log(warning)
    const settings = await settingsOf(this.#machine)
    if (settings.isDisabled && !request.isOnDemand)
      return await this.#idle('updates are off (SERVER=disabled)')
    const asked = await this.#ask(settings, request)
    if (asked !== undefined && 'reason' in asked) return await this.#idle(asked.reason, verdict === 'waits')
    const mirrors = mirrorsOf(settings, asked?.base)
    if (request.from === undefined && mirrors.length === 0)
      return await this.#idle('no MIRROR is set in /etc/coreos/update.conf')
    const web =
      request.from === undefined ? new WebSource({ ...settings, mirrors }, this.#abort.signal) : undefined
    try {
      const source = web ?? new FolderSource(request.from!)
      const memory = await this.#store.readMemory()
      const found = await this.#look(source, settings, request, running, memory, asked?.version)
      if (typeof found === 'string') return await this.#idle(found, verdict === 'waits')
      checkVariant(found, settings.variant)
      if (verdict === 'waits' && memory.installed?.rootHash === found.root.verity.rootHash)
        return await this.#waits(found, running)
      await this.#bringExtensions(found, source, settings, running)
      await this.#install(found, source, settings, running, request)
      return true
    } finally {
      web?.close()
    }
  }

  /**
   * `#ask` returns the update server's answer. It skips the request when no server is set, or when a user overrides the
   * server by choosing a version or retrying a failed one.
   */
  async #ask(settings: Settings, request: Request): Promise<Offer | undefined> {
    const isForced = request.from !== undefined || request.target !== undefined || request.retries === true
    if (settings.server === undefined || isForced) return undefined
    const reporter = await this.#reporter()
    const offer = await reporter.ask(request.isOnDemand)
    if ('reason' in offer) return offer
    const { target } = settings
    if (target !== undefined && !isTarget(offer.version, target))
      return { reason: `the update server offers ${offer.version}, and TARGET wants ${target}` }
    this.#offered = reporter
    return offer
  }

  async #reporter(): Promise<Reporter> {
    const [machine, store, log] = [this.#machine, this.#store, this.#log]
    const running = await machine.running()
    return new Reporter(await settingsOf(machine), { machine, running, store, log })
  }

  /** `#look` returns the release to install, or the reason why there is none. */
  async #look(
    source: Source,
    settings: Settings,
    request: Request,
    running: Running,
    memory: Memory,
    offered: string | undefined,
  ): Promise<Release | string> {
    const build = Date.parse((await this.#machine.osRelease()).get('BUILD_TIME') ?? '') || 0
    const look: Look = {
      source,
      trust: this.#store,
      group: settings.group,
      now: Math.max(Date.now(), build),
      takesExpired: request.from !== undefined,
      warn: this.#log,
    }
    const root = await followRoots(look)
    const channel = await readChannel(look, root)
    const { minRollbackIndex } = channel
    // The index is saved so that no other channel can take this machine below it.
    if (minRollbackIndex > memory.rollbackIndex)
      await this.#store.saveMemory({ ...memory, rollbackIndex: minRollbackIndex })
    const target = offered ?? request.target ?? settings.target
    const choice: Choice = chooseRelease(channel, {
      running: running.version,
      machineId: ((await this.#machine.read('etc/machine-id')) ?? '').trim(),
      now: look.now,
      rollbackIndex: memory.rollbackIndex,
      failed: new Set(request.retries ? [] : memory.failed.map(({ version }) => version)),
      // An offer skips the waves, because the server has already decided that it is this machine's turn.
      isOnDemand: request.isOnDemand || offered !== undefined,
      allowsDowngrade: request.allowsDowngrade ?? false,
      ...(target === undefined ? {} : { target }),
    })
    if ('offered' in choice) return await readRelease(source, root, choice.offered, ARCH)
    const obstacle = describeObstacle(choice, memory)
    if (offered === undefined) return obstacle
    const refused = `the update server offers ${offered}, which is not taken: ${obstacle}`
    await this.#offered?.tell('failed', { errorCode: codeOf(choice), reason: refused })
    return refused
  }

  /** `#bringExtensions` fetches this machine's extensions. The update waits if one is missing. @throws UpdateError */
  async #bringExtensions(
    release: Release,
    source: Source,
    { rate }: Settings,
    { version }: Running,
  ): Promise<void> {
    const store = new ExtensionStore(this.#machine.path(EXTENSIONS))
    if ((await store.read()).systems.size === 0) return
    // Nobody chose the extensions that came with the disk image, so they must not hold back an update.
    const oem = new OemExtensions(this.#machine.path(OEM_EXTENSIONS), line => this.#log(line))
    const optional = (await oem.all()).map(({ name }) => name)
    const brought = await withLock(this.#machine.path(EXTENSIONS_LOCK), () =>
      bringExtensions(store, version, { source, release, rate }, optional),
    )
    for (const name of optional.filter(name => !brought.some(one => one.name === name)))
      this.#log(`version ${release.version} has no extension ${name}, and will run without it`)
    for (const { name } of brought) this.#log(`extension ${name} is here for version ${release.version}`)
  }

  async #install(
    release: Release,
    source: Source,
    settings: Settings,
    running: Running,
    request: Request,
  ): Promise<void> {
    const { version } = release
    const begun = performance.now()
    this.#log(`installing version ${version} into the slot beside ${running.slot}`)
    await this.#store.setNeedReboot(undefined)
    await this.#set({
      operation: 'UPDATE_AVAILABLE',
      newVersion: version,
      newSize: release.root.size,
      fetched: 0,
    })
    await install({
      machine: this.#machine,
      running,
      source,
      release,
      downloadMax: request.from === undefined ? settings.downloadMax : 0,
      rate: settings.rate,
      planned: toFetch => {
        this.#log(`version ${version} needs ${toFetch} bytes from ${source.name}`)
        this.#note({ operation: 'DOWNLOADING', toFetch })
        this.#tell('downloading')
      },
      progress: (phase, progress) => {
        const operation = phase.toUpperCase() as Operation
        if (operation === 'VERIFYING' && this.#status.operation === 'DOWNLOADING') this.#tell('downloaded')
        this.#note({ operation, progress, fetched: source.fetched })
      },
      remember: async slot => {
        const { rootHash } = release.root.verity
        const { rollbackIndex } = release
        const memory = await this.#store.readMemory()
        const at = new Date().toISOString()
        const failed = memory.failed.filter(one => one.version !== version)
        await this.#store.saveMemory({
          ...memory,
          failed,
          installed: { version, slot, rootHash, rollbackIndex, at, previous: running.version },
        })
      },
    })
    const seconds = Math.round((performance.now() - begun) / 1000)
    this.#log(
      `version ${version} is installed in ${seconds} s and boots next; ${source.fetched} bytes were fetched`,
    )
    await this.#set({ fetched: source.fetched })
    await this.#waits(release, running)
    this.#tell('installed')
    await this.#telling
  }

  /** `#tell` reports steps to the offering server in order, without blocking the update. */
  #tell(step: Step): void {
    const reporter = this.#offered
    if (reporter !== undefined) this.#telling = this.#telling.then(() => reporter.tell(step))
  }

  async #waits(release: Release, running: Running): Promise<true> {
    const slot = running.slot === 'a' ? 'b' : 'a'
    await this.#set({
      operation: 'UPDATED_NEED_REBOOT',
      progress: 1,
      newVersion: release.version,
      newSize: release.root.size,
    })
    await this.#store.setNeedReboot({ version: release.version, slot })
    return true
  }

  async #idle(reason: string, waits = false): Promise<boolean> {
    this.#log(reason)
    await this.#set({ reason, ...(waits ? { operation: 'UPDATED_NEED_REBOOT', progress: 1 } : {}) })
    return waits
  }

  async #set(change: Partial<Status>): Promise<void> {
    this.#status = { ...this.#status, ...change }
    this.#changed(this.#status)
    await this.#store.saveStatus(this.#status)
  }

  /** `#note` works like `#set` for frequent changes: it notifies at each per cent, and saves only periodically. */
  #note(change: Partial<Status>): void {
    const before = this.#status
    this.#status = { ...before, ...change }
    const hasMoved = Math.floor(before.progress * 100) !== Math.floor(this.#status.progress * 100)
    if (before.operation !== this.#status.operation || hasMoved) this.#changed(this.#status)
    if (performance.now() - this.#savedAt < SAVE_STATUS_MS) return
    this.#savedAt = performance.now()
    void this.#store.saveStatus(this.#status).catch(() => {}) // The next write may succeed.
  }
}
