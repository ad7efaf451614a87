import type { Climate } from '../climate.ts'

/** These runs restart often, and lose no member. */
const RESTARTING = { crashMsMean: 1000, killMsMean: 1000, downMsMean: 100, flipMsMean: 0, diskLossMsMean: 0 }
const DIVIDED: NonNullable<Climate['network']> = {
  partitions: ['isolate'],
  wholeMsMin: 1000,
  wholeMsMean: 1000,
  dividedMsMin: 300,
  dividedMsMean: 500,
}
const WATCHED = { watchers: 3, informers: 2, controllers: 1 }
const UNWATCHED = { watchers: 0, informers: 0, sessions: 0 }

/** `V3_CLIMATES` brings in the clients and faults that each planted bug of v3 needs. */
export const V3_CLIMATES: Record<string, Climate> = {
  progressAhead: { v3: WATCHED },
  watchForgets: {
    run: { founders: 3 },
    network: DIVIDED,
    subject: { snapshotEntries: 5, keptEntries: 0 },
    v3: { ...WATCHED, compactMsMean: 5000 },
  },
  starvedWatch: { v3: WATCHED },
  tombstoneGone: { v3: { ...WATCHED, compactMsMean: 200, thinkMsMean: 200, writers: 4 } },
  // The newest change is a delete, and a snapshot follows its compaction before the next change comes.
  revisionFalls: {
    run: { ...RESTARTING, founders: 1, crashMsMean: 500, killMsMean: 500, compactMsMean: 100 },
    v3: { ...UNWATCHED, guests: 0, controllers: 0, writers: 1, thinkMsMean: 200, compactMsMean: 400 },
  },
  appliedTwice: { run: RESTARTING, subject: { snapshotEntries: 20 } },
  earlyAnswer: { run: { founders: 1 } },
  pausedLeader: {
    run: { founders: 3, pauseMsMean: 1500, pausedMsMean: 1500 },
    network: DIVIDED,
    subject: { electionTicks: 4, checkQuorum: false },
    v3: { ...UNWATCHED, writers: 16, thinkMsMean: 200 },
  },
  txnHalf: { run: { founders: 3 }, v3: { writers: 4, compactMsMean: 200 } },
  authSplit: { v3: { guests: 2, quotaBytes: 0 } },
  leaseByWallClock: { run: { wallJumpMsMean: 2000 }, v3: { sessions: 3 } },
  segmentTail: { run: RESTARTING, subject: { snapshotEntries: 20 }, v3: { segmentBytes: 4096 } },
  // A segment of large values is sealed after a snapshot has named its beginning.
  hintStale: {
    run: RESTARTING,
    subject: { snapshotEntries: 100 },
    v3: { segmentBytes: 4096, paddedShare: 1, valueBytesMax: 1000, compactMsMean: 5000, quotaBytes: 0 },
  },
  // No restart may clear the folder.
  arrivalLeaks: {
    run: { founders: 3, killMsMean: 0, crashMsMean: 0, blackoutMsMean: 0, strikeProbability: 0 },
    network: DIVIDED,
    subject: { snapshotEntries: 5, keptEntries: 0 },
    v3: { stopMsMean: 0, beginMsMean: 0, segmentBytes: 512 },
  },
  sessionSkipped: { run: { founders: 3 }, network: { duplicateProbability: 0.1 } },
}
