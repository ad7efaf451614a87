import { edits, type PlantedBug } from './bug.ts'

const RAFT = 'daemons/etcd/raft'
const WAL = 'daemons/etcd/wal'
const MEMBER = 'daemons/etcd/member'

/** `RAFT_BUGS` are those of the core. */
export const RAFT_BUGS: readonly PlantedBug[] = [
  {
    // A second candidate gets a vote in the same term.
    name: 'voteTwice',
    edits: edits(`${RAFT}/election.ts`, [
      "core.vote === message.from || (core.vote === '' && core.leader === '')",
      'true',
    ]),
  },
  {
    // The vote is answered before it is durable, and never saved.
    name: 'voteUnsaved',
    edits: [
      ...edits(
        `${RAFT}/election.ts`,
        [
          "core.outbox.promise(core.message('voteAnswer', core.id))",
          "handleVoteAnswer(core, core.message('voteAnswer', core.id))",
        ],
        ['core.outbox.promise(message)', 'core.outbox.send(message)'],
        ['core.outbox.promise(answer)', 'core.outbox.send(answer)'],
      ),
      ...edits(`${RAFT}/ready.ts`, ['return given.hardState.vote !== core.vote', 'return false']),
      ...edits(`${RAFT}/core.ts`, ['vote: this.vote, commit', "vote: '', commit"]),
    ],
  },
  {
    // A candidate gets votes however old its log is (paper, 5.4.1).
    name: 'voteLogUnchecked',
    edits: edits(`${RAFT}/election.ts`, ['core.log.isUpToDate(message.index, message.logTerm)', 'true']),
  },
  {
    // An entry of an older term is committed by counting its copies (paper, figure 8).
    name: 'commitOldTerm',
    edits: edits(`${RAFT}/replication.ts`, ['if (log.termOf(index) !== core.term) return', '']),
  },
  {
    // A follower commits as far as the leader, beyond what it has compared with the leader's log.
    name: 'commitUnchecked',
    edits: edits(
      `${RAFT}/replication.ts`,
      ['Math.min(message.commit, agreed)', 'Math.min(message.commit, log.last)'],
      ['Math.min(progress.match, core.log.committed)', 'core.log.committed'],
      ['core.log.commit(message.commit)', 'core.log.commit(Math.min(message.commit, core.log.last))'],
    ),
  },
  {
    // Entries that contradict the leader's stay in the follower's log.
    name: 'conflictKept',
    edits: edits(`${RAFT}/log.ts`, ['if (this.termOf(entry.index) === entry.term) continue', 'continue']),
  },
  {
    // A follower acknowledges entries before they are durable.
    name: 'ackUnsaved',
    edits: edits(`${RAFT}/replication.ts`, [
      'answer.index = agreed\n  core.outbox.promise(answer)',
      'answer.index = agreed\n  core.outbox.send(answer)',
    ]),
  },
  {
    // The leader counts its own copy before it is durable.
    name: 'ownUnsaved',
    edits: edits(`${RAFT}/replication.ts`, [
      'core.log.append(entry)',
      'core.log.append(entry)\n  countOwn(core, entry.index)',
    ]),
  },
  {
    // A change of members is accepted while another one is not applied yet.
    name: 'changesTogether',
    edits: [
      ...edits(`${RAFT}/election.ts`, [
        'return log.lastChange(log.applied, log.committed) === 0',
        'return true',
      ]),
      ...edits(`${RAFT}/proposal.ts`, [
        'return core.changeIndex <= core.log.applied && core.hasCommittedInTerm',
        'return true',
      ]),
    ],
  },
  {
    // The leader serves a read without asking a majority whether it still leads.
    name: 'readUnconfirmed',
    edits: edits(`${RAFT}/read.ts`, [
      'if (core.hasCommittedInTerm) reads.addFresh(from, context, log.committed)',
      'if (true) answer(core, from, context, log.committed)',
    ]),
  },
  {
    // The leader serves a read before it has committed an entry of its own term.
    name: 'readEarly',
    edits: edits(`${RAFT}/read.ts`, ['if (core.hasCommittedInTerm) reads', 'if (true) reads']),
  },
  {
    // Entries behind an installed snapshot stay, though they contradict it.
    name: 'snapshotKeepsTail',
    edits: [
      ...edits(`${RAFT}/snapshot.ts`, ['if (log.matches(meta.index, meta.term))', 'if (false)']),
      ...edits(`${RAFT}/log.ts`, [
        'this.#entries = []\n    this.#offset = index',
        'this.#entries = this.#entries.slice(index - this.#offset)\n    this.#offset = index',
      ]),
    ],
  },
  {
    // Without a leader, no member learns that a membership change is committed. A member that has not applied it waits
    // for votes that cannot come.
    name: 'voteTellsNothing',
    edits: edits(`${RAFT}/election.ts`, ['message.commit = core.log.committed', 'return']),
  },
]

/** `LOG_BUGS` are those of log and snapshots. */
export const LOG_BUGS: readonly PlantedBug[] = [
  {
    // An append is answered when it is written, before it is durable.
    name: 'answerBeforeSync',
    edits: edits(`${WAL}/log.ts`, [
      'this.#file.sync(this.#onSynced)',
      'const early = this.#flyingDone\n    this.#flyingDone = []\n    answerAll(early, undefined)\n    this.#file.sync(this.#onSynced)',
    ]),
  },
  {
    // Nothing is synced at all.
    name: 'skipSync',
    edits: edits(`${WAL}/log.ts`, ['this.#file.sync(this.#onSynced)', 'this.#onSynced(undefined)']),
  },
  {
    // The names of new segments and snapshots are not made durable.
    name: 'skipFolderSync',
    edits: [
      ...edits(`${WAL}/log.ts`, [
        "failpoint('wal.cut.beforeFolderSync')",
        "failpoint('wal.cut.beforeFolderSync')\n    return then()",
      ]),
      // An answer must still come later.
      ...edits('daemons/etcd/snap/store.ts', [
        "failpoint('snap.beforeFolderSync')\n    this.#disk.syncFolder(this.#folder, done)",
        'this.#disk.list(this.#folder, () => done(undefined))',
      ]),
    ],
  },
  {
    // The log takes the remains of a torn frame for records.
    name: 'acceptTorn',
    edits: edits(`${WAL}/scan.ts`, [
      'contents = this.#history.contents()',
      `try {
        if (tail.length > 0) readBody(tail, Math.min(32, tail.length), tail.length, this.#history)
      } catch {}
      contents = this.#history.contents()`,
    ]),
  },
  {
    // Checksums are not looked at when the log is read.
    name: 'skipCheck',
    edits: edits(`${WAL}/segment-reader.ts`, ['if (!isBodyWhole(this.#window, at, header))', 'if (false)']),
  },
  {
    // A damaged frame is taken for a torn one and cut off with everything behind it.
    name: 'cutCorrupt',
    edits: edits(`${WAL}/scan.ts`, ['if (why !== undefined) return this.#refuse(end.offset, why)', '']),
  },
  {
    // A torn tail is not overwritten.
    name: 'skipRepair',
    edits: edits(`${WAL}/open.ts`, ['scan.tornBytes > 0', 'false']),
  },
  {
    // A snapshot gets its name before its bytes are durable.
    name: 'renameUnsynced',
    edits: edits('daemons/etcd/snap/store.ts', ['this.#file.sync(this.#done)', 'this.#done(undefined)']),
  },
]

/** `MEMBER_BUGS` are those of what the server builds on Raft. */
export const MEMBER_BUGS: readonly PlantedBug[] = [
  {
    // A command that was proposed twice is applied twice.
    name: 'countTwice',
    edits: edits(`${MEMBER}/machine.ts`, [
      'if (session !== 0 && !this.#sessions.count(session, sequence, entry.index)) return applied\n    applied.session = session\n    applied.result',
      'this.#sessions.count(session, sequence, entry.index)\n    applied.session = session\n    applied.result',
    ]),
  },
  {
    // A snapshot does not say which commands were applied.
    name: 'sessionsUnsaved',
    edits: edits(`${MEMBER}/machine.ts`, [
      'new ContentsWriter(this.#sessions,',
      'new ContentsWriter(new Sessions(),',
    ]),
  },
  {
    // Reads are not confirmed by anybody.
    name: 'barrierFree',
    edits: edits(`${MEMBER}/core.ts`, ['this.#barriers.add(answer, this.moment.nowMs)', 'answer(undefined)']),
  },
  {
    // A voter is removed in one step, and gone when others may still need its vote.
    name: 'removeAtOnce',
    edits: [
      ...edits(`${MEMBER}/changes.ts`, ['roster.find(id)?.isLearner === true', 'true']),
      ...edits(`${MEMBER}/core.ts`, ['demoteFirst: true', 'demoteFirst: false']),
    ],
  },
  {
    // The roster is refreshed when an entry is applied, but not after a snapshot alone.
    name: 'rosterUnread',
    edits: edits(`${MEMBER}/core.ts`, [
      '    this.machine.refreshRoster(this.raft.configuration)\n    this.#setPeers()',
      '    this.#setPeers()',
    ]),
  },
]

/** `TIME_BUGS` concern disks that hang and clocks that step. The simulator's episodes find them. */
export const TIME_BUGS: readonly PlantedBug[] = [
  {
    // A leader whose disk hangs stays leader.
    name: 'leaderClings',
    edits: edits(`${MEMBER}/upkeep.ts`, ['    this.#handOver(nowMs)\n', '']),
  },
  {
    // A leader hands over whenever its disk is slow, though the others are just as slow.
    name: 'leaderFlaps',
    edits: edits(`${MEMBER}/stalls.ts`, [
      '    const timeout = this.#electionTicks\n',
      '    const timeout = this.#electionTicks\n    if (this.hangs) return true\n',
    ]),
  },
  {
    // Health is a read, which needs no disk.
    name: 'healthReadsOnly',
    edits: edits(`${MEMBER}/running.ts`, ['stalls.isStalled || proposer.isLate', 'false']),
  },
  {
    // The store's time follows every step of the agreed wall clock.
    name: 'timeSteps',
    edits: edits(`${MEMBER}/store-clock.ts`, [' && this.#mayJump()', '']),
  },
  {
    // A step is forgotten when all members restart.
    name: 'stepUnread',
    edits: edits(`${MEMBER}/store-clock.ts`, ['wallMs - recordedMs(record, timed.term)', 'wallMs']),
  },
  {
    // Followers and new leaders go by the wall clocks and the record alone.
    name: 'timeUnheard',
    edits: edits(`${MEMBER}/core.ts`, ['    this.clock.hear(message)\n', '']),
  },
  {
    // A new leader does not renew the record, which then looks like one that an older version has outdated.
    name: 'stepUnrenewed',
    edits: edits(`${MEMBER}/store-clock.ts`, [' && (aheadMs === 0 || term === before.term)', '']),
  },
]

/** `ETCD_BUGS` are all of them. */
export const ETCD_BUGS: readonly PlantedBug[] = [...RAFT_BUGS, ...LOG_BUGS, ...MEMBER_BUGS, ...TIME_BUGS]
