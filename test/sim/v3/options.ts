import type { Random } from '../world/random.ts'

/** The members keep their default tick. */
export const TICK_MS = 100

/** `V3Options` holds all that a seed decides about the v3 store and its clients. */
export interface V3Options {
  /** These sizes are tiny, so that a few writes seal, rewrite and slice. */
  segmentBytes: number
  sliceRecords: number
  sliceBytes: number
  /** The store applies nothing while so many segments are unwritten. */
  behindSegments: number
  /** 0 for none. */
  quotaBytes: number
  checkpointMs: number
  /** This share of the values is padded. Only segments of large values get hints. */
  paddedShare: number
  valueBytesMax: number
  thinkMsMean: number
  compactMsMean: number
  /** These count the clients of each kind. */
  controllers: number
  informers: number
  writers: number
  watchers: number
  sessions: number
  guests: number
  hasBackups: boolean
  /** Each client begins about so late, so that members also install and restart from snapshots without v3. */
  beginMsMean: number
  /** The rest is off at 0. The leader compacts what is older than `retentionMs`, and compares hashes. */
  retentionMs: number
  corruptCheckMs: number
  /** The operator stops a member in good order, and starts it again. */
  stopMsMean: number
}

/** `chooseV3Options` leaves out some kinds of clients in each run, so that the others get far. */
export function chooseV3Options(random: Random): V3Options {
  return {
    segmentBytes: random.pick([512, 1024, 4096, 16_384]),
    sliceRecords: random.pick([1, 4, 16, 512]),
    sliceBytes: random.pick([100, 1000, 1_000_000]),
    behindSegments: random.pick([0.5, 1000]),
    quotaBytes: random.pick([0, 0, 0, 20_000]),
    checkpointMs: random.pick([1000, 300_000]),
    paddedShare: random.pick([0.3, 1]),
    valueBytesMax: random.pick([10, 300, 1000]),
    thinkMsMean: random.pick([10, 50, 200]),
    compactMsMean: random.pick([200, 1000, 5000]),
    controllers: random.pick([0, 1, 3]),
    informers: random.pick([0, 1, 2]),
    writers: random.pick([1, 2, 4]),
    watchers: random.pick([0, 1, 3]),
    sessions: random.pick([0, 2, 3]),
    guests: random.pick([0, 0, 2]),
    hasBackups: random.chance(0.5),
    beginMsMean: random.pick([0, 0, 0, 8000]),
    retentionMs: random.pick([0, 0, 1500]),
    corruptCheckMs: random.pick([0, 0, 500]),
    stopMsMean: random.pick([0, 0, 3000]),
  }
}
