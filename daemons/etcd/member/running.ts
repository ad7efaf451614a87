import type { HostedStore } from '../mvcc/hosted.ts'
import type { Role } from '../raft/core.ts'
import type { Message } from '../raft/message.ts'
import type { MemberProgress, Raft } from '../raft/raft.ts'
import type { MemberId, SnapshotMeta } from '../raft/types.ts'
import type { Operation } from '../store/operation.ts'
import type { Store } from '../store/store.ts'
import { MemberCore } from './core.ts'
import type { Counters } from './counters.ts'
import { type End, type Moment, NO_MESSAGES, type Save } from './effects.ts'
import type { DiskError, Env } from './env.ts'
import { checkHealth } from './health.ts'
import { Journal } from './journal.ts'
import type { Member } from './member.ts'
import type { Network, SnapshotSink } from './network.ts'
import type { FullOptions } from './options.ts'
import type { WriteResult } from './proposals.ts'
import type { Recovered } from './recovery.ts'
import type { ClusterMember, Failure, PeerStatistics } from './service.ts'
import type { V3Service } from './service-v3.ts'
import { SnapshotIo } from './snapshot-io.ts'
import { type CoreHost, RunningV3 } from './v3/service.ts'
import type { WatchedDisk } from './watched-disk.ts'

/** A batch that takes longer than this to apply counts as slow. */
const SLOW_APPLY_MS = 100
/** A member that stops waits this long for its log to close. Nothing that was acknowledged depends on that. */
const CLOSE_MS_MAX = 2000

/**
 * `RunningMember` hosts a member's core: it feeds in events, and carries out the effects once per turn. Clock, timers,
 * disk and network are injected, so that the simulator runs it unchanged.
 */
export class RunningMember implements Member {
  readonly id: MemberId
  readonly clusterId: string
  readonly name: string
  readonly startedAtMs: number
  readonly v3: V3Service
  readonly #core: MemberCore
  readonly #options: FullOptions
  readonly #env: Env
  readonly #moment: Moment
  readonly #journal: Journal
  readonly #snapshots: SnapshotIo
  readonly #v3Store: HostedStore
  readonly #disk: WatchedDisk | undefined
  #network: Network | undefined
  #isWoken = false
  #heldV3 = false
  /** The exception that interrupted an input; see `#input`. */
  #broken: { error: unknown } | undefined
  #stopped: (() => void) | undefined

  /** @param disk the one that `recovered` writes to */
  constructor(options: FullOptions, env: Env, recovered: Recovered, disk?: WatchedDisk) {
    this.#disk = disk
    this.id = recovered.id
    this.clusterId = recovered.clusterId
    this.name = options.name
    this.startedAtMs = env.wallClock()
    this.#options = options
    this.#env = env
    this.#moment = { nowMs: env.now(), wallMs: this.startedAtMs, isFull: false, peers: [] }
    this.#core = new MemberCore(options, recovered, this.#moment, env.random)
    this.#v3Store = this.#core.machine.v3.store
    const { log, snapshots, meta, frozen } = recovered
    this.#journal = new Journal({
      log,
      snapshots,
      snapshotIndex: meta?.index ?? 0,
      setTimer: (delayMs, callback) => void env.setTimer(delayMs, callback),
      failed: this.#onFailed,
    })
    this.#snapshots = new SnapshotIo(
      {
        enter: () => this.enter(),
        network: () => this.#network!,
        env,
        journal: this.#journal,
        stored: snapshots,
      },
      { index: meta?.index ?? 0, frozen },
    )
    const host: CoreHost = {
      core: this.#core,
      input: give => this.#input(this.enter(), give),
      inputSeeing: give => this.#input(this.#enterSeeing(), give),
    }
    this.v3 = new RunningV3(host, options, env)
  }

  /** `begin` starts the member. */
  begin(network: Network): void {
    this.#network = network
    const compacted = (): void => this.#core.v3.compacted()
    this.#v3Store.start({ wake: () => void this.enter(), failed: this.#onFailed, compacted })
    this.enter().start()
    this.#turn()
    if (this.#options.isOffline) return
    this.enter().campaignAlone()
    this.#tickLater()
  }

  /** `enter` returns the core for one input. It updates the `Moment` and schedules a turn to run the effects. */
  enter(): MemberCore {
    const moment = this.#moment
    moment.nowMs = this.#env.now()
    moment.wallMs = this.#env.wallClock()
    moment.isFull = this.isFull
    if (!this.#isWoken) {
      this.#isWoken = true
      this.#env.setTimer(0, this.#onTurn)
    }
    return this.#core
  }

  /**
   * Gives the core an input that comes from a request. The HTTP server survives an exception, but a core that stopped
   * halfway must not: the next turn throws it again, before anything is saved or sent.
   */
  #input(core: MemberCore, give: (core: MemberCore) => void): void {
    try {
      give(core)
    } catch (error) {
      this.#broken ??= { error }
      throw error
    }
  }

  // State.

  get raft(): Raft {
    return this.#core.raft
  }

  get store(): Store {
    return this.#core.machine.store
  }

  get counters(): Counters {
    return this.#core.counters
  }

  get role(): Role {
    return this.raft.role
  }

  get term(): number {
    return this.raft.term
  }

  get vote(): MemberId | '' {
    return this.raft.vote
  }

  get leader(): MemberId | '' {
    return this.raft.leader
  }

  get leaderSinceMs(): number {
    return this.#core.leaderSinceMs
  }

  get committedIndex(): number {
    return this.raft.committedIndex
  }

  get appliedIndex(): number {
    return this.raft.appliedIndex
  }

  get isFull(): boolean {
    return this.#journal.log.isLow || this.#v3Store.isFull
  }

  get diskWaitMs(): number {
    return this.#disk?.waitMs ?? 0
  }

  get isDiskDown(): boolean {
    return this.#core.isDiskDown
  }

  get storeTimeMs(): number {
    return this.#core.clock.wallMs(this.#env.now())
  }

  get wallAheadMs(): number {
    return this.#core.clock.wallAheadMs
  }

  get clusterVersion(): string | undefined {
    return this.#core.machine.roster.version
  }

  get holdsV3(): boolean {
    return this.#core.machine.v3.isUsed
  }

  members(): readonly ClusterMember[] {
    return this.#core.machine.roster.members
  }

  wasRemoved(id: MemberId): boolean {
    return this.#core.machine.roster.removed.has(id)
  }

  progress(): readonly MemberProgress[] {
    return this.raft.members()
  }

  peers(): readonly PeerStatistics[] {
    return this.#network?.statistics() ?? []
  }

  // Requests.

  write(operation: Operation, done: (result: WriteResult) => void): void {
    this.#input(this.enter(), core => core.write(operation, done))
  }

  readBarrier(done: (failure: Failure | undefined) => void): void {
    this.#input(this.enter(), core => core.readBarrier(done))
  }

  checkHealth(timeoutMs: number, done: (isHealthy: boolean) => void): void {
    const later = (delayMs: number, callback: () => void): void => {
      this.#env.setTimer(delayMs, callback)
    }
    const { stalls, proposer } = this.#core
    const isStalled = (): boolean => stalls.isStalled || proposer.isLate
    const readBarrier: Member['readBarrier'] = done => this.readBarrier(done)
    checkHealth({ leader: this.leader, readBarrier, later, isStalled }, timeoutMs, done)
  }

  readonly addMember: Member['addMember'] = (peerUrls, done) =>
    this.#input(this.#enterSeeing(), core => core.addMember(peerUrls, done))

  readonly removeMember: Member['removeMember'] = (id, done) =>
    this.#input(this.#enterSeeing(), core => core.removeMember(id, done))

  readonly updateMember: Member['updateMember'] = (id, urls, done) =>
    this.#input(this.enter(), core => core.updateMember(id, urls, done))

  transferLeadership(to: MemberId, done: (failure: Failure | undefined) => void): void {
    this.enter().transferLeadership(to, done)
  }

  /** Takes a snapshot now, if there is something new. */
  takeSnapshot(): void {
    this.enter().snapshots.take()
  }

  whenPublished(done: () => void): void {
    this.enter().whenPublished(done)
  }

  stop(done: () => void): void {
    const core = this.#enterSeeing()
    if (core.isStopping) {
      core.effects.answers.push(done)
      return
    }
    this.#stopped = done
    core.stop()
  }

  // Network events.

  received(message: Message): void {
    // A vote may make this member the leader, which then needs the clock of a voter that has only just connected.
    const core = message.type === 'voteAnswer' ? this.#enterSeeing() : this.enter()
    this.#input(core, core => core.received(message))
  }

  unreachable(id: MemberId): void {
    this.enter().unreachable(id)
  }

  snapshotOffered(message: Message, meta: SnapshotMeta): SnapshotSink | undefined {
    return this.#snapshots.offered(message, meta)
  }

  removed(): void {
    this.enter().leave('other members report that this member was removed from the cluster')
  }

  // The loop.

  readonly #onTurn = (): void => {
    this.#isWoken = false
    this.#turn()
  }

  readonly #onFailed = ({ code, message }: DiskError): void =>
    this.enter().exit(code === 'ECORRUPT' ? 'corrupt' : 'disk', message)

  #turn(): void {
    if (this.#broken !== undefined) throw this.#broken.error
    const core = this.#core
    core.beginTurn()
    while (core.step()) {
      this.#sendAndSave()
      if (core.hasCommitted) this.#applyTimed()
      else core.apply()
    }
    if (!core.isOver) this.#v3Store.turn()
    if (core.endTurn()) this.enter()
    this.#sendAndSave()
    this.#answer()
    const { end } = core.effects
    core.effects.end = undefined
    if (end !== undefined) this.#end(end)
  }

  /** `#applyTimed` counts slow batches. Steps without entries skip it, because a quorum read is made of such steps. */
  #applyTimed(): void {
    const startedMs = this.#env.now()
    this.#core.apply()
    if (this.#env.now() - startedMs > SLOW_APPLY_MS) this.#core.counters.slowApplies += 1
  }

  /** Messages are sent first, so that a leader's appends travel while its own disk writes. */
  #sendAndSave(): void {
    const { effects } = this.#core
    const { messages, asks, deliveries, saves, remembered, takings, peers } = effects
    for (let at = 0; at < messages.length; at++)
      if (messages[at]!.type !== 'snapshot') this.#network!.send(messages[at]!)
    effects.messages = NO_MESSAGES
    if (asks.length > 0) {
      effects.asks = []
      for (const message of asks) this.#network!.send(message)
    }
    if (deliveries.length > 0) {
      effects.deliveries = []
      for (const message of deliveries) this.#snapshots.deliver(message)
    }
    if (saves.length > 0) {
      effects.saves = []
      for (const save of saves) this.#save(save)
    }
    if (remembered !== undefined) this.#journal.remember(remembered)
    effects.remembered = undefined
    if (takings.length > 0) {
      effects.takings = []
      for (const taking of takings) this.#snapshots.take(taking)
    }
    if (peers !== undefined) this.#network?.setPeers(peers)
    effects.peers = undefined
  }

  #answer(): void {
    const { effects } = this.#core
    const { lines, warnings, answers } = effects
    if (effects.wantsRoom) {
      effects.wantsRoom = false
      if (this.#journal.log.isLow) this.#v3Store.needRoom()
      this.#journal.log.retrySpace()
      this.#journal.retry()
    }
    if (lines.length > 0) {
      effects.lines = []
      for (const line of lines) this.#options.log(line)
    }
    if (warnings.length > 0) {
      const { log, warn = log } = this.#options
      effects.warnings = []
      for (const line of warnings) warn(line)
    }
    if (answers.length === 0) return
    // The list is replaced first, because a callback may make a new request at once.
    effects.answers = []
    for (let at = 0; at < answers.length; at++) answers[at]!()
  }

  #save(save: Save): void {
    const { hardState, entries, snapshot, write } = save
    const done = (): void => {
      if (write === 0) return
      const core = this.enter()
      core.saved(save)
      core.counters.walBytesWritten = this.#journal.bytesWritten
    }
    if (snapshot === undefined) this.#journal.append(hardState, entries, done)
    else this.#snapshots.install(save, done)
  }

  /** `#enterSeeing` is like `enter`, but also refreshes the transport's peer statistics. */
  #enterSeeing(): MemberCore {
    this.#moment.peers = this.peers()
    return this.enter()
  }

  #tickLater(): void {
    this.#env.setTimer(this.#options.tickMs, () => {
      if (this.#core.isOver) return
      this.#tickLater()
      this.#enterSeeing().tick(this.#disk?.tick())
      if (this.#heldV3 || !this.holdsV3) return
      this.#heldV3 = true
      this.#options.onHoldsV3?.()
    })
  }

  #end(end: End): void {
    this.#journal.end()
    const stopped = this.#stopped ?? (() => undefined)
    if (end.reason === 'stopped') {
      this.#close(stopped)
      return
    }
    this.#v3Store.close(() => {})
    stopped()
    this.#options.onExit(end.reason, end.message)
  }

  #close(done: () => void): void {
    let isLate = false
    const cancel = this.#env.setTimer(CLOSE_MS_MAX, () => {
      const { log, warn = log, walFolder } = this.#options
      isLate = true
      warn(`slow disk: stopping without closing the log in ${walFolder}, after ${CLOSE_MS_MAX / 1000} s`)
      done()
    })
    this.#v3Store.close(() =>
      this.#journal.log.close(() => {
        cancel()
        if (!isLate) done()
      }),
    )
  }
}
