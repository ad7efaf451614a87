import { edits, type PlantedBug } from './bug.ts'

const ETCD = 'daemons/etcd'
const MVCC = `${ETCD}/mvcc`
const MEMBER = `${ETCD}/member`

/** A bug that the simulator's subject `v3` must find. */
export interface V3Bug extends PlantedBug {
  /** One of these checkers must find it. Any other has found a mistake in the edit. */
  checkers: readonly string[]
  /** A search begins here. This seed finds the bug until the product or the traffic changes, and then a later one does. */
  seed: number
}

const KEEPS_TOMBSTONE = '!records.isPut(slot) && records.mod(slot) < target'
const TOMBSTONE_GONE = edits(`${MVCC}/compactor.ts`, [KEEPS_TOMBSTONE, '!records.isPut(slot)'])
const MISSES_EVENTS = ['watch-reliable', 'watch-resumable', 'watch-bookmarkable', 'watch-atomic']

/** `V3_BUGS` holds ten bugs that the original has had, with the numbers of its issues, and five that suit our design. */
export const V3_BUGS: readonly V3Bug[] = [
  {
    // A progress answer overtakes the events of a watch that is catching up (15220).
    name: 'progressAhead',
    checkers: ['watch-bookmarkable'],
    seed: 1,
    edits: edits(`${MVCC}/watch/stream.ts`, ['return this.#behindCount === 0', 'return true']),
  },
  {
    // After an installed snapshot, watches go on from its revision (15271).
    name: 'watchForgets',
    checkers: MISSES_EVENTS,
    seed: 1,
    edits: edits(`${MVCC}/watch/hub.ts`, [
      'stream.fallBehind(watcher, this.#delivered + 1)',
      'stream.fallBehind(watcher, this.parts.state.revision + 1)',
    ]),
  },
  {
    // A full stream drops events, and does not remember their revision (17529).
    name: 'starvedWatch',
    checkers: MISSES_EVENTS,
    seed: 1,
    edits: edits(`${MVCC}/watch/hub.ts`, ['stream.fallBehind(watcher, first)', 'continue']),
  },
  {
    // A compaction at a delete takes it from the watches that begin there (18089, 19179).
    name: 'tombstoneGone',
    checkers: MISSES_EVENTS,
    seed: 1,
    edits: TOMBSTONE_GONE,
  },
  {
    // A compaction removes the newest delete, and a restart takes the highest revision that it finds (17780).
    name: 'revisionFalls',
    checkers: ['v3-history'],
    seed: 1,
    edits: [
      ...TOMBSTONE_GONE,
      ...edits(`${MVCC}/load.ts`, [
        'state.revision = manifest.revision',
        `const living = segments.flatMap(({ slots }) => slots.filter(slot => slot !== NONE))
        state.revision = Math.max(1, ...living.map(slot => state.records.mod(slot)))`,
      ]),
    ],
  },
  {
    // A snapshot has the store of a later moment than its index, so a restart applies entries again (13766, 14685).
    name: 'appliedTwice',
    checkers: ['v3-history'],
    seed: 4,
    edits: [
      ...edits(`${MEMBER}/snapshot-io.ts`, [
        '  take(taking: Taking): void {',
        `take(taking: Taking): void {
          if (taking.frozen === undefined) return this.takeNow(taking)
          taking.frozen.sync(() => {
            const { part, frozen } = this.#needs.enter().machine.v3.capture()
            taking.frozen.release()
            taking.writer.replace(part)
            this.takeNow({ ...taking, frozen })
          })
        }
        takeNow(taking: Taking): void {`,
      ]),
      ...edits(`${MEMBER}/contents.ts`, [
        '  abandon(): void {',
        'replace(part) { this.#v3.splice(0, Infinity, ...chunksOfV3(part)) }\n  abandon(): void {',
      ]),
    ],
  },
  {
    // The only voter commits and answers before its log is synced (14370).
    name: 'earlyAnswer',
    checkers: ['durable-on-quorum'],
    seed: 1,
    edits: edits(`${ETCD}/raft/replication.ts`, [
      'core.log.append(entry)',
      'core.log.append(entry)\n  if (core.progress.size === 1 && entry.data[0] === 2) countOwn(core, entry.index)',
    ]),
  },
  {
    // A leader that has slept answers reads without asking anybody (20418).
    name: 'pausedLeader',
    checkers: ['v3-linearizability', 'v3-history'],
    seed: 5,
    edits: edits(`${MEMBER}/core.ts`, [
      'else this.#barriers.add(answer, this.moment.nowMs)',
      `else if (this.raft.role === 'leader' && this.raft.termOf(this.raft.appliedIndex) === this.raft.term) answer(undefined)
      else this.#barriers.add(answer, this.moment.nowMs)`,
    ]),
  },
  {
    // Members skip the ranges of a transaction that nobody there waits for, and so miss that one fails (18667).
    name: 'txnHalf',
    checkers: ['v3-history'],
    seed: 1,
    edits: [
      ...edits(`${MVCC}/applier.ts`, ['checkPlan(state, plan)', 'checkPlan(state, plan, this.#isAnswered)']),
      ...edits(
        `${MVCC}/plan.ts`,
        ['checkPlan(state: State, plan: Plan)', 'checkPlan(state: State, plan: Plan, isAwaited = true)'],
        [
          "firstRefusal(state, plan, 'range')",
          "(isAwaited ? firstRefusal(state, plan, 'range') : undefined)",
        ],
      ),
    ],
  },
  {
    // Permissions are checked against the newest users of the member that proposes, and not at the entry (14571).
    name: 'authSplit',
    checkers: ['auth-follows'],
    seed: 1,
    edits: [
      ...edits(`${MEMBER}/v3/state.ts`, ['this.users.permit(change, who, this.store) ??', '']),
      ...edits(`${MEMBER}/v3/writes.ts`, [
        'const refusal = this.#refusal(grows)',
        `const { v3 } = this.#whole.machine
        const refusal = this.#refusal(grows) ?? (change.type === 'users' ? undefined : v3.users.permit(change, who, v3.store))`,
      ]),
    ],
  },
  {
    // Leases count by the wall clock, and end when it is set.
    name: 'leaseByWallClock',
    checkers: ['lease-alive', 'lease-ends'],
    seed: 2,
    edits: edits(`${MEMBER}/v3/leases.ts`, [
      'return this.#needs.moment.nowMs',
      'return this.#needs.moment.wallMs',
    ]),
  },
  {
    // A restart reads a segment to the end of its file, with whatever a crash has left of the unsynced records.
    name: 'segmentTail',
    checkers: ['v3-history', 'v3-linearizability', 'equal-hash', 'needless-refusal', ...MISSES_EVENTS],
    seed: 4,
    edits: edits(
      `${MVCC}/load.ts`,
      ['const end = listed.length', 'const end = yield* call<number>(done => segment.file!.size(done))'],
      ['segment.checksum !== listed.checksum', 'false'],
    ),
  },
  {
    // A restart trusts a hint that was made of a later state of its segment.
    name: 'hintStale',
    checkers: ['needless-refusal'],
    seed: 1,
    edits: edits(`${MVCC}/files/hint.ts`, ['if (isCurrent) return', 'return']),
  },
  {
    // An entry of v3 that was proposed twice is applied twice.
    name: 'sessionSkipped',
    checkers: ['v3-history'],
    seed: 1,
    edits: edits(`${MEMBER}/machine.ts`, ['if (isRepeated) return applied', '']),
  },
  {
    // The segments of a snapshot whose connection has broken stay on the disk.
    name: 'arrivalLeaks',
    checkers: ['space'],
    seed: 6,
    edits: edits(`${MEMBER}/snapshot-io.ts`, ['arrival.abort()', '']),
  },
]
