// A cluster in simulated time, in steps of a minute. The update server's `Fleet` is real, and runs on the first machine:
// it is away while that one restarts, and then reads what it has stored.

import { seeded } from '#lib/seeded.ts'
import type { GroupStatus as Known } from '../../build/cluster/nightly/decide.ts'
import { windowOf } from '../../build/cluster/settings.ts'
import { soakOf, stagesOf } from '../../build/cluster/window.ts'
import { parseWindow } from '../../daemons/locksmith/core/window.ts'
import type { Channel } from '../../update-engine/release/channel.ts'
import { compareVersions } from '../../update-engine/release/version.ts'
import type { BackCommand, RolloutCommand } from '../../update-engine/server/api.ts'
import { command } from '../../update-engine/server/rollout/command.ts'
import { Fleet } from '../../update-engine/server/rollout/fleet.ts'
import { DEFAULT_POLICY } from '../../update-engine/server/rollout/model.ts'
import { readGroup, readMachine } from '../../update-engine/server/saved.ts'
import { viewGroup } from '../../update-engine/server/views.ts'
import { type Boot, MINUTE_MS, SimulatedMachine, type Site } from './machine.ts'

// locksmithd reads its window in local time, and a cluster's machines have UTC.
process.env.TZ = 'UTC'

export interface FleetOptions {
  /** As in cluster.yml. */
  window: string
  machines: number
  seed: number
  /** The time at which the simulation begins, and the release that all machines run then. */
  now: number
  version: string
  /** A machine that boots such a release rolls back. */
  isBad?: (version: string, machine: string) => boolean
  /** The agent and locksmithd of such a release ask only by their timer. */
  isOld?: (version: string) => boolean
}

const GROUP = 'stable'
/** The server takes more than five minutes without a tick for an interruption. */
const IDLE_TICK_MS = 5 * MINUTE_MS

/** `SimulatedFleet` is what a builder and an operator can do with a cluster, and what they can see of it. */
export class SimulatedFleet {
  /** Every restart into a release, in order. */
  readonly boots: Boot[] = []
  readonly machines: SimulatedMachine[]
  readonly #site: Site
  #server = newServer()
  #tickedAt = 0

  constructor({ window, machines, seed, now, version, isBad, isOld }: FleetOptions) {
    const times = windowOf(window)
    this.#site = {
      now: now - (now % MINUTE_MS),
      random: seeded(seed),
      window: times && parseWindow(times.start, `${times.minutes}m`),
      server: this.#server,
      channel: channelOf([version]),
      holder: undefined,
      failures: new Map(),
      boots: this.boots,
      isBad: isBad ?? (() => false),
      isOld: isOld ?? (() => false),
    }
    const stages = stagesOf(soakOf(window, machines))
    this.#server.setPolicy(this.#server.group(GROUP)!, { ...DEFAULT_POLICY, stages }, 'cluster')
    this.#obstruct()
    this.machines = Array.from(
      { length: machines },
      (_, at) => new SimulatedMachine(`core-${at}`, `${seed}-${at}`, version, this.#site),
    )
  }

  get now(): number {
    return this.#site.now
  }

  /** `known` is what the update server tells the builder. */
  get known(): Known {
    const running = [...this.#server.machines.values()].map(({ version }) => version)
    return { rollout: viewGroup(this.#server, this.#server.group(GROUP)!, this.now).rollout, running }
  }

  /** `offer` sets the releases of the channel. Without it, the channel has each release that was a target. */
  offer(versions: readonly string[]): void {
    this.#site.channel = channelOf(versions)
  }

  target(version: string): void {
    const offered = this.#site.channel.releases.map(one => one.version)
    if (!offered.includes(version)) this.offer([...offered, version])
    this.command({ action: 'target', version })
  }

  /** `back` is `orlop cluster update --back`. */
  back(version?: string): void {
    this.command({ action: 'back', ...(version !== undefined && { version }) })
  }

  command(wanted: RolloutCommand | BackCommand): void {
    command(this.#server, this.#server.group(GROUP)!, wanted, undefined, { who: 'test', now: this.now })
  }

  /** `reachedAt` returns when all machines first ran this release or a later one, if they have. */
  reachedAt(version: string): number | undefined {
    const good = this.boots.filter(boot => boot.isGood && compareVersions(boot.version, version) >= 0)
    const times = this.machines.map(({ name }) => good.find(({ machine }) => machine === name)?.at)
    return times.includes(undefined) ? undefined : Math.max(...(times as number[]))
  }

  runUntil(endMs: number): void {
    const site = this.#site
    for (; site.now < endMs; site.now += MINUTE_MS) {
      // No machine is always the first to find the lock free.
      const first = Math.floor(site.random() * this.machines.length)
      for (let at = 0; at < this.machines.length; at++) {
        const machine = this.machines[(first + at) % this.machines.length]!
        machine.step()
        if (machine === this.machines[0]) this.#followHost(machine)
      }
      // Only a soak ends at a minute that matters, and it follows a restart.
      const isHot = site.now - (this.boots.at(-1)?.at ?? 0) < 60 * MINUTE_MS
      if (!isHot && site.now - this.#tickedAt < IDLE_TICK_MS) continue
      this.#tickedAt = site.now
      site.server?.tick(site.now)
    }
  }

  #followHost({ isUp }: SimulatedMachine): void {
    if (!isUp) this.#site.server = undefined
    else if (this.#site.server === undefined) this.#restartServer()
  }

  #restartServer(): void {
    const refuse = (problem: Error): never => {
      throw problem
    }
    const stored = (rows: Map<string, unknown>): unknown[] => JSON.parse(JSON.stringify([...rows.values()]))
    const groups = stored(this.#server.groups).map(row => readGroup(row, 'group', refuse))
    const machines = stored(this.#server.machines).map(row => readMachine(row, 'machine', refuse))
    this.#site.server = this.#server = newServer()
    this.#obstruct()
    this.#server.load(groups, machines, this.now)
  }

  #obstruct(): void {
    this.#server.setObstacles((_, version) =>
      this.#site.channel.releases.some(one => one.version === version)
        ? undefined
        : `the channel lacks ${version}`,
    )
  }
}

function newServer(): Fleet {
  return new Fleet({ machine() {}, group() {}, news() {} })
}

function channelOf(versions: readonly string[]): Channel {
  const releases = versions.map(version => ({ version, sha256: version, rollbackIndex: 0 }))
  const dates = { created: '2026-01-01T00:00:00Z', expires: '2099-01-01T00:00:00Z' }
  const head = { type: 'channel', version: 1, channel: GROUP, arch: 'x86_64' } as const
  return { ...head, ...dates, minRollbackIndex: 0, releases, revoked: [] }
}
