import type { Config } from '../config/config.ts'
import { v3Of } from '../config/v3.ts'
import { type MemberOptions, SNAPSHOT_CATCH_UP } from '../member/options.ts'

/** `settingsOf` returns the options of a member that come from its flags. */
export function settingsOf(config: Config) {
  const v3 = v3Of(config)
  return {
    name: config.name,
    clientUrls: config.advertiseClientUrls,
    tickMs: config.heartbeatMs,
    electionTicks: Math.round(config.electionMs / config.heartbeatMs),
    heartbeatTicks: 1,
    snapshotCount: config.snapshotCount,
    snapshotCatchUp: config.snapshotCatchUp ?? SNAPSHOT_CATCH_UP,
    snapshotsRetained: config.maxSnapshots,
    forceNewCluster: config.forceNewCluster,
    strictReconfig: config.strictReconfig,
    quotaBytes: v3.quotaBytes,
    requestBytesMax: v3.requestBytesMax,
    autoCompaction: v3.autoCompaction,
    learnersMax: v3.learnersMax,
    corruptCheckMs: v3.corruptCheckMs,
    initialCorruptCheck: v3.initialCorruptCheck,
  } satisfies Partial<MemberOptions>
}
