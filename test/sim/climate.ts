import { TIME_BUGS } from '../lib/planted/etcd.ts'
import type { RunOptions } from './options.ts'
import type { SubjectOptions } from './subject.ts'
import { V3_CLIMATES } from './v3/climates.ts'
import type { V3Options } from './v3/options.ts'
import type { NetworkOptions } from './world/network.ts'

/** A `Climate` holds the options that differ from those of the seed. */
export interface Climate {
  run?: Partial<RunOptions>
  network?: Partial<NetworkOptions>
  syncMsMean?: number
  subject?: Partial<SubjectOptions>
  v3?: Partial<V3Options>
}

const QUICK: Partial<SubjectOptions> = { preVote: false, checkQuorum: false, electionTicks: 2 }
/** In `STEADY` runs, no member joins, leaves or pauses. */
const STEADY: Partial<RunOptions> = {
  founders: 3,
  membershipMsMean: 0,
  diskLossMsMean: 0,
  pauseMsMean: 0,
  fullMsMean: 0,
  blackoutMsMean: 0,
}
const RESTLESS: Partial<NetworkOptions> = {
  partitions: ['isolate', 'split'],
  wholeMsMin: 100,
  wholeMsMean: 500,
  dividedMsMin: 100,
  dividedMsMean: 500,
}

/**
 * `CLIMATES` makes the rare conditions that some planted bugs need frequent: options that one seed in a hundred would
 * enable are on in every run. The bug must still show by chance.
 */
const CLIMATES: Record<string, Climate> = {
  // Figure 8 needs leaders that crash before their first entry is everywhere, and one entry a message.
  commitOldTerm: {
    run: {
      ...STEADY,
      strikeProbability: 0.9,
      strikeMsMean: 30,
      downMsMean: 100,
      thinkMsMean: 20,
      clients: 8,
    },
    network: { delayMsMin: 1, delayMsMean: 15, lossProbability: 0.1, partitions: [], clogProbability: 0 },
    syncMsMean: 2,
    subject: { ...QUICK, appendBytesMax: 1, inflightMessagesMax: 1, snapshotEntries: 1000 },
  },
  // A snapshot that the log holds already, a tail behind it that contradicts, and a commit that comes before entries.
  commitUnchecked: {
    run: {
      ...STEADY,
      clients: 16,
      thinkMsMean: 5,
      strikeProbability: 0.5,
      strikeMsMean: 200,
      downMsMean: 300,
    },
    network: { ...RESTLESS, delayMsMin: 1, delayMsMean: 30, lossProbability: 0.15 },
    syncMsMean: 1,
    subject: { ...QUICK, snapshotEntries: 5, keptEntries: 0, appendBytesMax: 1 },
  },
  // Members of one configuration on one side, of another one on the other.
  changesTogether: {
    run: { founders: 3, membersMax: 7, membershipMsMean: 60, diskLossMsMean: 0, thinkMsMean: 50 },
    network: { ...RESTLESS, delayMsMin: 1, delayMsMean: 5, lossProbability: 0.05 },
    syncMsMean: 1,
    subject: { ...QUICK, snapshotEntries: 20 },
  },
  // This bug needs few members, which join, leave and crash.
  voteTellsNothing: {
    run: {
      founders: 2,
      membersMax: 2,
      diskLossMsMean: 0,
      membershipMsMean: 400,
      crashMsMean: 800,
      thinkMsMean: 5,
    },
    network: { delayMsMin: 5, delayMsMean: 50, lossProbability: 0.05, partitions: [], clogProbability: 0 },
    subject: { snapshotEntries: 1000 },
  },
  // The remaining member crashes at that moment, and stays down until the other is gone.
  removeAtOnce: {
    run: {
      founders: 2,
      membersMax: 2,
      diskLossMsMean: 0,
      membershipMsMean: 400,
      crashMsMean: 1500,
      downMsMean: 5000,
      strikeProbability: 0,
    },
    network: { delayMsMin: 20, delayMsMean: 100, lossProbability: 0.05, partitions: [], clogProbability: 0 },
    subject: { snapshotEntries: 1000 },
  },
  // A leader that is cut off does not step down, and still has clients when the others have gone on.
  readUnconfirmed: {
    run: { ...STEADY, clients: 16, thinkMsMean: 200 },
    network: { ...RESTLESS, dividedMsMin: 1000, dividedMsMean: 2000 },
    subject: { ...QUICK },
  },
  // A leader crashes after it answers and before it announces the commit. The next leader has a slow disk.
  readEarly: {
    run: {
      ...STEADY,
      clients: 16,
      thinkMsMean: 5,
      strikeProbability: 0.9,
      strikeMsMean: 500,
      downMsMean: 500,
    },
    network: { delayMsMin: 1, delayMsMean: 5, lossProbability: 0.2, partitions: [], clogProbability: 0 },
    syncMsMean: 30,
    subject: { ...QUICK, snapshotEntries: 1000 },
  },
  // An isolated leader keeps writing, while the others compact their logs early.
  snapshotKeepsTail: {
    run: { ...STEADY, clients: 24, thinkMsMean: 5 },
    network: { ...RESTLESS, delayMsMin: 1, delayMsMean: 5, lossProbability: 0 },
    syncMsMean: 1,
    subject: { ...QUICK, snapshotEntries: 3, keptEntries: 0 },
  },
  // Two candidates run in one term, and a voter crashes between their requests.
  voteUnsaved: {
    run: { ...STEADY, founders: 3, crashMsMean: 300, downMsMean: 20, thinkMsMean: 200 },
    network: { delayMsMin: 1, delayMsMean: 80, partitions: [], clogProbability: 0 },
    syncMsMean: 5,
    subject: { ...QUICK },
  },
  // Bits that flip soon, in logs that are long.
  skipCheck: { run: { flipMsMean: 300, thinkMsMean: 20 }, subject: { snapshotEntries: 1000 } },
  cutCorrupt: { run: { flipMsMean: 300, thinkMsMean: 20 }, subject: { snapshotEntries: 1000 } },
  // Tails that are torn again and again.
  skipRepair: {
    run: { ...STEADY, crashMsMean: 200, downMsMean: 50, thinkMsMean: 5, clients: 16 },
    syncMsMean: 20,
  },
}

/** The options of a run that looks for a planted bug. */
export function inClimate(name: string, options: RunOptions): RunOptions {
  const climate = CLIMATES[name] ?? V3_CLIMATES[name]
  // Only the bugs about time need disks that hang, and episodes have their own. For other bugs they waste events.
  const timing = { hasEpisodes: TIME_BUGS.some(bug => bug.name === name), hangMsMean: 0 }
  if (climate === undefined) return { ...options, ...timing }
  const { syncMsMean = options.disk.syncMsMean } = climate
  return {
    ...options,
    ...climate.run,
    ...timing,
    network: { ...options.network, ...climate.network },
    disk: { ...options.disk, syncMsMean },
    subject: { ...options.subject, ...climate.subject, v3: { ...options.subject.v3, ...climate.v3 } },
  }
}
