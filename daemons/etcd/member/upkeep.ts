import type { Raft } from '../raft/raft.ts'
import type { MemberId } from '../raft/types.ts'
import { encodeCommand } from '../store/codec.ts'
import type { Store } from '../store/store.ts'
import type { Changes } from './changes.ts'
import { clocksOf, type MemberClock } from './clock.ts'
import type { Counters } from './counters.ts'
import type { Moment } from './effects.ts'
import type { FullOptions } from './options.ts'
import type { Proposer } from './proposer.ts'
import { type Roster, selfRecord, versionRecord } from './roster.ts'
import { rosterLines } from './roster-lines.ts'
import type { ClusterMember } from './service.ts'
import type { Stalls } from './stalls.ts'
import type { Transfers } from './transfers.ts'
import { versionToAgree } from './versions.ts'

/**
 * A leader proposes a sync at most this often, and only while a key is due (docs/protocols/etcd.md, "Times to live").
 * The original proposes one as long as any key has a time to live, and so each member of an idle cluster writes to its
 * disk twice a second.
 */
const SYNC_MS = 500
/** The delay between tries to make room for the log. */
const SPACE_MS = 3000
/** The delay after a handover that failed. A leader takes no writes during a handover, so it needs time for them. */
const HAND_OVER_PAUSE_MS = 2000
/** A member that expects another cluster version waits for it this long before it serves clients. */
const VERSION_WAIT_MS = 2000

export interface UpkeepNeeds {
  id: MemberId
  options: Pick<FullOptions, 'name' | 'clientUrls' | 'clusterVersion' | 'tickMs'>
  raft: Pick<Raft, 'leader' | 'role' | 'term' | 'propose'>
  moment: Moment
  clock: Pick<MemberClock, 'adjust' | 'wallMs'>
  stalls?: Pick<Stalls, 'shouldHandOver'>
  roster: Roster
  store: Pick<Store, 'dueMs'>
  proposer: Pick<Proposer, 'propose'>
  changes: Pick<Changes, 'finishRemovals'>
  transfers: Pick<Transfers, 'stepAside'>
  /** Makes the log check for free space again. */
  seekRoom: () => void
  holdsV3?: () => boolean
  /** `isChecked` tells whether the data may be served. */
  isChecked?: () => boolean
  log: (line: string) => void
  counters: Pick<Counters, 'heartbeatSendFailures'>
}

/** `Upkeep` runs a member's periodic tasks: it publishes its record, expires keys and sets the cluster version. */
export class Upkeep {
  readonly #needs: UpkeepNeeds
  /** The leader's sync is on its way. */
  #isSyncing = false
  #syncTerm = 0
  #syncedMs = Number.NEGATIVE_INFINITY
  #tickedMs = Number.POSITIVE_INFINITY
  #spaceMs = Number.NEGATIVE_INFINITY
  /** A leadership transfer was already tried since the disk filled up. */
  #hasSteppedAside = false
  #isHandingOver = false
  #handOverAtMs = Number.NEGATIVE_INFINITY
  #isPublishing = false
  #isVersioning = false
  #versionAwaitedMs: number | undefined
  /** Its own record and the version were agreed on, as far as applied here. */
  isPublished = false
  #waiting: (() => void)[] = []
  /** The members as the log last had them. It starts at publication, so that a replay repeats no history. */
  #reported: readonly ClusterMember[] | undefined

  constructor(needs: UpkeepNeeds) {
    this.#needs = needs
  }

  whenPublished(done: () => void): void {
    if (this.isPublished) done()
    else this.#waiting.push(done)
  }

  /** `checkPublished` runs when the cluster's records or the leader have changed. */
  checkPublished(): void {
    const { raft, roster } = this.#needs
    this.#reportMembers()
    if (this.isPublished || raft.leader === '' || roster.version === undefined || !this.#isKnown()) return
    if (this.#needs.isChecked?.() === false || this.#awaitsVersion()) return
    this.isPublished = true
    this.#reported = roster.members
    const waiting = this.#waiting
    this.#waiting = []
    for (const done of waiting) done()
  }

  #reportMembers(): void {
    const { roster, log } = this.#needs
    if (this.#reported === undefined || this.#reported === roster.members) return
    for (const line of rosterLines(this.#reported, roster.members)) log(line)
    this.#reported = roster.members
  }

  /** `onClock` logs a late tick on a leader, because it may lose its followers and they cannot know why. */
  onClock(): void {
    const { moment, options, raft, counters, log } = this.#needs
    const { nowMs } = moment
    const lateMs = nowMs - this.#tickedMs - options.tickMs
    this.#tickedMs = nowMs
    if (lateMs > options.tickMs && raft.role === 'leader') {
      counters.heartbeatSendFailures += 1
      const late = `exceeded the ${options.tickMs}ms timeout for ${Math.round(lateMs)}ms`
      log(`failed to send out heartbeat on time (${late}): the machine or its disk is overloaded`)
    }
    this.tick()
  }

  tick(): void {
    const { moment, clock, raft, roster, changes } = this.#needs
    const { nowMs, wallMs, isFull, peers } = moment
    clock.adjust(nowMs, wallMs, clocksOf(peers))
    if (isFull) this.#tickFull(nowMs)
    else this.#hasSteppedAside = false
    if (raft.leader === '') return
    this.checkPublished()
    if (!this.#isPublishing && this.#isMember() && !this.#isKnown()) this.#publish()
    if (raft.role !== 'leader') return
    if (!this.#isVersioning && roster.members.length > 0) this.#agreeOnVersion()
    changes.finishRemovals()
    this.#sync(nowMs)
    this.#handOver(nowMs)
  }

  /** A leader whose disk hangs applies nothing, so it neither answers nor expires keys. */
  #handOver(nowMs: number): void {
    const { stalls, transfers, log } = this.#needs
    if (this.#isHandingOver || nowMs < this.#handOverAtMs || stalls?.shouldHandOver !== true) return
    // Without a successor, `stepAside` answers at once, and the next tick looks again.
    this.#isHandingOver = transfers.stepAside(() => {
      if (this.#isHandingOver) this.#handOverAtMs = this.#needs.moment.nowMs + HAND_OVER_PAUSE_MS
      this.#isHandingOver = false
    })
    if (this.#isHandingOver)
      log("handing over leadership: this member's disk hangs or is much slower than the others")
  }

  /** A leader with a full disk blocks all writes, so it steps aside. It does so once, as others may be full too. */
  #tickFull(nowMs: number): void {
    const { raft, seekRoom, transfers } = this.#needs
    if (nowMs - this.#spaceMs >= SPACE_MS) {
      this.#spaceMs = nowMs
      seekRoom()
    }
    if (raft.role !== 'leader' || this.#hasSteppedAside) return
    this.#hasSteppedAside = transfers.stepAside(() => {})
  }

  #isMember(): boolean {
    return this.#needs.roster.find(this.#needs.id) !== undefined
  }

  #isKnown(): boolean {
    const { roster, options, id } = this.#needs
    const self = roster.find(id)
    const { name, clientUrls } = options
    if (self === undefined || self.name !== name || self.clientUrls.length !== clientUrls.length) return false
    return self.clientUrls.every((url, at) => url === clientUrls[at])
  }

  #publish(): void {
    const { id, options, proposer } = this.#needs
    this.#isPublishing = true
    proposer.propose(selfRecord(id, options.name, options.clientUrls), () => {
      this.#isPublishing = false
    })
  }

  /** @param agreed the version that an unheard member is taken to have */
  #versionToAgree(agreed: string | undefined): string {
    const { id, options, roster, moment, holdsV3 } = this.#needs
    const { members } = roster
    const own = options.clusterVersion
    return versionToAgree({ id, own, agreed, members, peers: moment.peers, holdsV3: holdsV3?.() === true })
  }

  /**
   * The last member of an update serves only when the version has risen, so that its first client can use v3. It may
   * know the leader before all members have greeted it, so it expects the unheard ones to be updated too.
   */
  #awaitsVersion(): boolean {
    const { options, roster, moment } = this.#needs
    if (this.#versionToAgree(options.clusterVersion) === roster.version) return false
    this.#versionAwaitedMs ??= moment.nowMs
    return moment.nowMs - this.#versionAwaitedMs < VERSION_WAIT_MS
  }

  #agreeOnVersion(): void {
    const { roster, proposer, log } = this.#needs
    const version = this.#versionToAgree(roster.version)
    if (version === roster.version) return
    if (roster.version !== undefined) log(`updating the cluster version from ${roster.version} to ${version}`)
    this.#isVersioning = true
    proposer.propose(versionRecord(version), () => {
      this.#isVersioning = false
    })
  }

  /** The leader's sync was applied. */
  synced(): void {
    this.#isSyncing = false
  }

  #sync(nowMs: number): void {
    const { raft, clock, store } = this.#needs
    const { dueMs } = store
    const wallMs = clock.wallMs(nowMs)
    if (dueMs === undefined || dueMs > wallMs) return
    if (this.#isSyncing && this.#syncTerm === raft.term) return
    if (nowMs - this.#syncedMs < SYNC_MS) return
    const data = encodeCommand(0, 0, { type: 'sync', nowMs: wallMs })
    if (raft.propose(data) !== 'appended') return
    this.#isSyncing = true
    this.#syncTerm = raft.term
    this.#syncedMs = nowMs
  }
}
