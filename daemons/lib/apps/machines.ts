/*
 * The routes of appd about machines, which `fleetctl dashboard` asks.
 *
 *   GET /v1/machines                          MachinesBody; it asks no other machine
 *   GET /v1/health                            HealthBody; it asks meshd and each member of etcd
 *   GET /v1/machines/ID                       MachineFacts, from that machine's appd within FACTS_MS_MAX
 *   GET /v1/machines/ID?brief                 the same, without the reboot window that only systemd knows
 *   GET /v1/machines/ID/journal/UNIT?lines=N  lines without end, for any unit; each `progress` is `MILLISECONDS TEXT`
 */

import type { Report } from '../fixes/report.ts'

/** The other machine's appd may have to start first. */
export const FACTS_MS_MAX = 10_000

export interface MachinesBody {
  /** Host names by the ID of each machine that is up. */
  names: Record<string, string>
  /** The IDs of the machines that hold a reboot lock, of any group. */
  lockHolders: string[]
  /** The builder's report, without its memory. Absent without a builder, and from an appd of an older release. */
  report?: Report | 'unreadable'
}

/** A list that cannot be read is absent. */
export interface HealthBody {
  /** The members of the mesh, also those that are down. */
  mesh?: { id: string; name: string; address: string; isDown: boolean }[]
  etcd?: EtcdMemberBody[]
  /** By holder of a reboot lock, for how many minutes this appd has seen it hold it. */
  lockMinutes: Record<string, number>
}

export interface EtcdMemberBody {
  id: string
  name: string
  /** The hosts of its peer URLs. */
  hosts: string[]
  state: 'healthy' | 'unhealthy' | 'unreachable'
  /** Such as `NOSPACE`. */
  alarm?: string
}

export interface Usage {
  usedBytes: number
  totalBytes: number
}

export interface Load {
  /** The kernel's load average of the last minute. */
  average: number
  processors: number
}

/** A fact that the machine cannot read is absent. */
export interface MachineFacts {
  version?: string
  load?: Load
  memory?: Usage
  /** The fullest of the file systems that hold images and data. */
  disk?: Usage & { path: string }
  /** From the update agent's status. `progress` goes from 0 to 1. */
  update?: { operation: string; newVersion: string; progress: number; reason: string; hasFailed: boolean }
  /** All checks for updates have failed since then, in milliseconds since 1970. */
  updatesFailSince?: number
  /** STATE takes no writes, or is not mounted. */
  stateFault?: { kind: 'lost' | 'read-only'; why: string }
  /** The last update did not get healthy, and the machine went back. */
  fellBack?: { version: string; reason: string; willRetry?: boolean }
  /** `REBOOT_STRATEGY`, or its default. */
  rebootStrategy?: string
  /** The next opening, in milliseconds since 1970. Absent if the machine may restart at any time, or never does. */
  rebootWindow?: { opensAt: number; lengthMs: number; everyMs: number }
  /** Its release runs jobs and hooks. */
  knowsJobs?: boolean
  /** Its release updates the images of apps. */
  knowsAutoUpdate?: boolean
  /** How long its reboot window stays open, whatever the strategy; 0 while that is closed. Absent if it has none. */
  windowLeftMs?: number
  /** The last line of locksmithd, while it runs. */
  restart?: string
}
