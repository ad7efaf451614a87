import type { Metrics } from '#lib/metrics/metrics.ts'
import type { LeaseCounts, V3Service } from '../member/service-v3.ts'
import type { StoreStatistics } from '../mvcc/view.ts'

type Row = readonly [name: string, help: string, of: keyof StoreStatistics]

const GAUGES: readonly Row[] = [
  ['etcd_debugging_mvcc_keys_total', 'Keys in the v3 store.', 'keys'],
  ['etcd_debugging_mvcc_watch_stream_total', 'Open watch streams.', 'watchStreams'],
  ['etcd_debugging_mvcc_watcher_total', 'Watches.', 'watchers'],
  ['etcd_debugging_mvcc_slow_watcher_total', 'Watches that are catching up.', 'slowWatchers'],
]
const TOTALS: readonly Row[] = [
  ['etcd_mvcc_put_total', 'Puts applied.', 'putsTotal'],
  ['etcd_mvcc_delete_total', 'Deletes applied.', 'deletesTotal'],
  ['etcd_mvcc_range_total', 'Ranges read.', 'rangesTotal'],
  ['etcd_debugging_mvcc_range_total', 'Ranges read.', 'rangesTotal'],
  ['etcd_mvcc_txn_total', 'Transactions run.', 'txnsTotal'],
  ['etcd_debugging_mvcc_events_total', 'Events sent to watches.', 'eventsTotal'],
  ['etcd_debugging_mvcc_db_compaction_keys_total', 'Revisions removed by compactions.', 'compactedKeysTotal'],
]
const LEASES: readonly (readonly [name: string, of: keyof LeaseCounts])[] = [
  ['etcd_debugging_lease_granted_total', 'granted'],
  ['etcd_debugging_lease_renewed_total', 'renewed'],
  ['etcd_debugging_lease_revoked_total', 'revoked'],
  ['etcd_debugging_server_lease_expired_total', 'expired'],
]

/** `addV3Metrics` shows the state of the v3 store by the original's names (docs/protocols/etcd-v3.md, "Metrics"). */
export function addV3Metrics(metrics: Metrics, v3: V3Service): void {
  for (const [name, help, of] of GAUGES) metrics.gauge(name, help, () => v3.store.statistics[of])
  for (const [name, help, of] of TOTALS)
    metrics.total(name, help, () => [{ labels: {}, value: v3.store.statistics[of] }])
  for (const [name, of] of LEASES)
    metrics.total(name, `Leases ${of}.`, () => [{ labels: {}, value: v3.leaseCounts[of] }])
  metrics.gauge('etcd_mvcc_db_total_size_in_bytes', 'Size of the v3 store.', () => v3.store.sizeBytes)
  metrics.gauge(
    'etcd_mvcc_db_total_size_in_use_in_bytes',
    'Size of the v3 store after a defragmentation.',
    () => v3.store.usedBytes,
  )
  metrics.gauge(
    'etcd_server_quota_backend_bytes',
    'Quota of the v3 store; -1 for none.',
    () => v3.quotaBytes || -1,
  )
  metrics.gauge('etcd_debugging_mvcc_current_revision', 'Current revision.', () => v3.store.revision)
  metrics.gauge(
    'etcd_debugging_mvcc_compact_revision',
    'Last compacted revision.',
    () => v3.store.compactRevision,
  )
  metrics.gauge(
    'etcd_debugging_auth_revision',
    'Revision of the v3 users and roles.',
    () => v3.users.authRevision,
  )
}
