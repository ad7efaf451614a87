import {
  type Counter,
  type Histogram,
  type HistogramFamily,
  labelText,
  Metrics,
  type Sample,
} from '#lib/metrics/metrics.ts'
import type { ChannelList } from '../api.ts'
import { countGroup, isRetired } from '../retired.ts'
import type { Fleet, FleetEvent } from '../rollout/fleet.ts'

const SECONDS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.02, 0.05, 0.1, 0.5, 1]
/** Machines supply the versions and codes. This limit keeps false reports from flooding a monitoring server. */
const SERIES_MAX = 300

/** `Numbers` collects the update server's metrics for `/metrics`. */
export class Numbers {
  readonly metrics = new Metrics()
  readonly #checks: Counter
  readonly #failures: Counter
  readonly #failureLabels = new Set<string>()
  readonly #times: HistogramFamily
  /** Histograms by request kind, cached because every request needs one. */
  readonly #known = new Map<string, Histogram>()
  readonly #answers = new Map<string, string>()

  constructor(fleet: Fleet, channels?: () => ChannelList) {
    const { metrics } = this
    this.#checks = metrics.counter('update_checks_total', 'Update checks, by response.')
    this.#failures = metrics.counter('update_failures_total', 'Failed updates, by version and error code.')
    this.#times = metrics.histograms(
      'update_request_duration_seconds',
      'Time until a request was answered.',
      SECONDS,
    )
    metrics.gauges('update_machines', 'Machines that are not retired, by group, version and state.', () =>
      countMachines(fleet),
    )
    metrics.gauges('update_rollout_halted', 'Whether the roll-out of a group was halted.', () =>
      [...fleet.groups.values()].map(({ id, rollout }) => ({
        labels: { group: id },
        value: rollout?.state === 'halted' ? 1 : 0,
      })),
    )
    metrics.gauges('update_rollout_stalled', 'Whether the roll-out of a group runs and cannot advance.', () =>
      [...fleet.groups.values()].map(({ id, rollout }) => ({
        labels: { group: id },
        value: rollout?.stall === undefined ? 0 : 1,
      })),
    )
    metrics.gauges('update_machines_retired', 'Machines that have not been seen for a day.', () =>
      [...fleet.groups.keys()].map(group => ({ labels: { group }, value: countGroup(fleet, group).retired })),
    )
    if (channels !== undefined) addChannels(metrics, channels)
  }

  checked(answer: string): void {
    let labels = this.#answers.get(answer)
    if (labels === undefined) {
      labels = labelText({ answer })
      this.#answers.set(answer, labels)
    }
    this.#checks.add(1, labels)
  }

  happened({ kind, version = '', code = 0 }: FleetEvent): void {
    if (kind !== 'failed' && kind !== 'silent') return
    const known = labelText({ version, code: kind === 'silent' ? 'silent' : String(code) })
    if (this.#failureLabels.size < SERIES_MAX) this.#failureLabels.add(known)
    this.#failures.add(
      1,
      this.#failureLabels.has(known) ? known : labelText({ version: 'other', code: 'other' }),
    )
  }

  took(what: string, seconds: number): void {
    let histogram = this.#known.get(what)
    if (histogram === undefined) {
      histogram = this.#times.of({ what })
      this.#known.set(what, histogram)
    }
    histogram.observe(seconds)
  }
}

function countMachines(fleet: Fleet): Sample[] {
  const counts = new Map<string, Sample>()
  for (const machine of fleet.machines.values()) {
    if (isRetired(fleet, machine)) continue
    const { group, version, state } = machine
    const isKnown = counts.size < SERIES_MAX || counts.has(`${group}\n${version}\n${state}`)
    const shown = isKnown ? version : 'other'
    const key = `${group}\n${shown}\n${state}`
    const sample = counts.get(key)
    if (sample === undefined) counts.set(key, { labels: { group, version: shown, state }, value: 1 })
    else sample.value += 1
  }
  return [...counts.values()]
}

function addChannels(metrics: Metrics, read: () => ChannelList): void {
  const seconds = ({ expires }: { expires: string }): number => Date.parse(expires) / 1000
  metrics.gauges('update_channel_expires_timestamp_seconds', 'When a channel expires.', () =>
    read().channels.map(channel => ({ labels: { channel: channel.name }, value: seconds(channel) })),
  )
  metrics.gauges('update_channel_releases', 'Releases that a channel offers.', () =>
    read().channels.map(({ name, releases }) => ({ labels: { channel: name }, value: releases.length })),
  )
  metrics.gauges('update_channel_revoked', 'Versions that a channel has revoked.', () =>
    read().channels.map(({ name, revoked }) => ({ labels: { channel: name }, value: revoked.length })),
  )
  metrics.gauges('update_root_expires_timestamp_seconds', 'When the newest root document expires.', () => {
    const { root } = read()
    return root === undefined ? [] : [{ labels: {}, value: seconds(root) }]
  })
  metrics.gauges('update_folder_problems', 'Folders and documents that are missing or invalid.', () => [
    { labels: {}, value: read().problems.length },
  ])
}
