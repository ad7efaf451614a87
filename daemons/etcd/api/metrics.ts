import { Metrics, type Sample } from '#lib/metrics/metrics.ts'
import type { MemberService, PeerStatistics } from '../member/service.ts'

/** `ProcessFacts` holds statistics of this process. A value that cannot be read is undefined. */
export interface ProcessFacts {
  cpuSeconds: number
  residentBytes: number
  virtualBytes: number | undefined
  startedAtSeconds: number
  openFiles: number | undefined
  openFilesMax: number | undefined
}

/** Histogram buckets in seconds, as in the original: they start at 1 ms and double. */
const DURATIONS = Array.from({ length: 14 }, (_, at) => 0.001 * 2 ** at)
/** The buckets of round trips start at 0.1 ms. */
const ROUND_TRIPS = Array.from({ length: 16 }, (_, at) => 0.0001 * 2 ** at)
const MS = 1000

/**
 * `memberMetrics` counts what a member does, by the original's names.
 */
export function memberMetrics(service: MemberService, version: string, facts: () => ProcessFacts): Metrics {
  const metrics = new Metrics()
  ofConsensus(metrics, service)
  ofStore(metrics, service)
  ofPeers(metrics, service)
  const fixed = (labels: Record<string, string>) => (): readonly Sample[] => [{ labels, value: 1 }]
  metrics.gauges('etcd_server_version', 'Version of the server.', fixed({ server_version: version }))
  metrics.gauges('etcd_server_id', 'ID of this member.', fixed({ server_id: service.id }))
  metrics.gauges('etcd_cluster_version', 'Version of the cluster.', () => {
    const { clusterVersion } = service
    return clusterVersion === undefined
      ? []
      : fixed({ cluster_version: clusterVersion.replace(/\.0$/, '') })()
  })
  ofProcess(metrics, facts)
  return metrics
}

function ofConsensus(metrics: Metrics, service: MemberService): void {
  const { counters } = service
  const total = (name: string, help: string, read: () => number) =>
    metrics.total(name, help, () => [{ labels: {}, value: read() }])
  const isTrue = (value: boolean) => (value ? 1 : 0)
  metrics.gauge('etcd_server_has_leader', 'Whether a leader is known.', () => isTrue(service.leader !== ''))
  metrics.gauge('etcd_server_is_leader', 'Whether this member is the leader.', () =>
    isTrue(service.role === 'leader'),
  )
  metrics.gauge('etcd_server_is_learner', 'Whether this member is a learner.', () =>
    isTrue(service.members().some(({ id, isLearner }) => id === service.id && isLearner)),
  )
  metrics.gauge(
    'etcd_server_proposals_committed_total',
    'Last committed index.',
    () => service.committedIndex,
  )
  metrics.gauge('etcd_server_proposals_applied_total', 'Last applied index.', () => service.appliedIndex)
  metrics.gauge('etcd_server_proposals_pending', 'Pending proposals.', () => counters.proposalsPending)
  total('etcd_server_leader_changes_seen_total', 'Leader changes seen.', () => counters.leaderChanges)
  total('etcd_server_proposals_failed_total', 'Proposals that failed.', () => counters.proposalsFailed)
  total(
    'etcd_server_heartbeat_send_failures_total',
    'Heartbeats not sent.',
    () => counters.heartbeatSendFailures,
  )
  total(
    'etcd_server_slow_apply_total',
    'Batches of entries that were slow to apply.',
    () => counters.slowApplies,
  )
  metrics.gauge(
    'etcd_disk_wal_write_bytes_total',
    'Bytes written to the log.',
    () => counters.walBytesWritten,
  )
  metrics.gauge(
    'etcd_disk_wait_seconds',
    'How long the oldest call to the disk has waited.',
    () => (service.diskWaitMs ?? 0) / MS,
  )
  const sync = metrics.histogram(
    'etcd_disk_wal_fsync_duration_seconds',
    'How long syncs of the log took.',
    DURATIONS,
  )
  const save = metrics.histogram(
    'etcd_snap_db_save_total_duration_seconds',
    'How long snapshots took.',
    DURATIONS,
  )
  counters.onWalSync = ms => sync.observe(ms / MS)
  counters.onSnapshotSave = ms => save.observe(ms / MS)
}

function ofStore(metrics: Metrics, { store }: MemberService): void {
  const { stats } = store
  const action = (name: string, value: number): Sample => ({ labels: { action: name }, value })
  metrics.total('etcd_debugging_store_reads_total', 'Reads of the store.', () => [
    action('get', stats.getsSuccess),
  ])
  metrics.total('etcd_debugging_store_reads_failed_total', 'Reads of missing keys.', () => [
    action('get', stats.getsFail),
  ])
  metrics.total('etcd_debugging_store_writes_total', 'Writes to the store.', () => [
    action('compareAndDelete', stats.compareAndDeleteSuccess),
    action('compareAndSwap', stats.compareAndSwapSuccess),
    action('create', stats.createSuccess),
    action('delete', stats.deleteSuccess),
    action('set', stats.setsSuccess),
    action('update', stats.updateSuccess),
  ])
  metrics.total('etcd_debugging_store_writes_failed_total', 'Failed writes to the store.', () => [
    action('compareAndDelete', stats.compareAndDeleteFail),
    action('compareAndSwap', stats.compareAndSwapFail),
    action('create', stats.createFail),
    action('delete', stats.deleteFail),
    action('set', stats.setsFail),
    action('update', stats.updateFail),
  ])
  metrics.total('etcd_debugging_store_expires_total', 'Keys that have expired.', () => [
    { labels: {}, value: stats.expireCount },
  ])
  metrics.gauge('etcd_debugging_store_watchers', 'Active watchers.', () => store.watchers.count)
}

function ofPeers(metrics: Metrics, service: MemberService): void {
  const each = (read: (peer: PeerStatistics) => number) => (): readonly Sample[] =>
    service.peers().map(peer => ({ labels: { To: peer.id }, value: read(peer) }))
  metrics.total(
    'etcd_network_peer_sent_bytes_total',
    'Bytes sent to a peer.',
    each(peer => peer.bytesSent),
  )
  metrics.total('etcd_network_peer_received_bytes_total', 'Bytes received from a peer.', () =>
    service.peers().map(({ id, bytesReceived }) => ({ labels: { From: id }, value: bytesReceived })),
  )
  metrics.total(
    'etcd_network_peer_sent_failures_total',
    'Messages that were lost.',
    each(peer => peer.sendFailures),
  )
  metrics.gauges('etcd_network_active_peers', 'Connected peers.', () =>
    service
      .peers()
      .map(({ id, isActive }) => ({ labels: { Local: service.id, Remote: id }, value: isActive ? 1 : 0 })),
  )
  const trips = metrics.histograms(
    'etcd_network_peer_round_trip_time_seconds',
    'How long pings to a peer took.',
    ROUND_TRIPS,
  )
  service.counters.onRoundTrip = (peer, ms) => trips.of({ To: peer }).observe(ms / MS)
}

function ofProcess(metrics: Metrics, facts: () => ProcessFacts): void {
  const gauge = (name: string, help: string, read: (facts: ProcessFacts) => number | undefined) =>
    metrics.gauge(name, help, () => read(facts()))
  metrics.total('process_cpu_seconds_total', 'CPU time, in seconds.', () => [
    { labels: {}, value: facts().cpuSeconds },
  ])
  gauge('process_resident_memory_bytes', 'Resident memory, in bytes.', ({ residentBytes }) => residentBytes)
  gauge('process_virtual_memory_bytes', 'Virtual memory, in bytes.', ({ virtualBytes }) => virtualBytes)
  gauge(
    'process_start_time_seconds',
    'Start time, in seconds since 1970.',
    ({ startedAtSeconds }) => startedAtSeconds,
  )
  gauge('process_open_fds', 'Open files.', ({ openFiles }) => openFiles)
  gauge('process_max_fds', 'Limit of open files.', ({ openFilesMax }) => openFilesMax)
  gauge('os_fd_used', 'Open files.', ({ openFiles }) => openFiles)
  gauge('os_fd_limit', 'Limit of open files.', ({ openFilesMax }) => openFilesMax)
}
