import type { HostFacts } from '../host.ts'
import { measuredBy, paragraphs, type Target, table } from '../tables.ts'

/** `FleetCase` holds the results of one size. It is an entry of `cases` in bench-results/fleet.json. */
export interface FleetCase {
  machines: number
  units: number
  /** Engine time to place all units. */
  scheduleSeconds: number
  /** Engine time to place the units of one machine that was lost. */
  reactSeconds: number
  /** The same two through a real etcd: until every unit has its machine written there. */
  placeThroughEtcdSeconds: number
  reactThroughEtcdSeconds: number
  /** Requests to etcd of a machine that does not lead, while nothing changes, with its share of the units. */
  idleOpsPerMachinePerMinute: number
  /** The same of the machine that leads. */
  idleOpsOfLeaderPerMinute: number
  /** The most of both kinds of machines with a tenth of the units. */
  idleOpsWithTenthOfUnits: number
  /** The same of the original's heartbeats alone: machine, and three keys for each unit. */
  heartbeatsPerMachinePerMinute: number
  /** Of the process of the daemon that leads. */
  rssMiB: number
}

/** Three virtual machines with real systemd, from `fleetctl start` of all units. */
export interface FleetCluster {
  machines: number
  units: number
  submittedSeconds: number
  launchedSeconds: number
  activeSeconds: number
}

/** Requests a minute of idle machines to the original etcd, by v3. It is the text of bench-results/fleet-original.json. */
export interface FleetOnOriginal {
  machines: number
  units: number
  follower: number
  leader: number
}

/** The text of bench-results/fleet.json. */
export interface FleetResults {
  cases: FleetCase[]
  /** Absent: not measured this time. */
  cluster?: FleetCluster | undefined
  machine: HostFacts
}

export const GOALS = { scheduleSeconds: 10, idleOps: 100 }
/** A watch that is renewed once more or less in the window does not count as growth. */
const IDLE_OPS_NOISE = 1

const PLACING = [
  'machines',
  'units',
  'placing all, engine',
  'placing all, through etcd',
  'after losing a machine, engine',
  'after losing a machine, through etcd',
  "leader's memory",
]
const IDLE = [
  'machines',
  'idle etcd requests a minute: a follower',
  'the leader',
  'the busier one, with a tenth of the units',
  "the original's heartbeats alone",
]

/** `formatFleet` returns the section of docs/measurements.md. */
export function formatFleet({ cases, cluster, machine }: FleetResults): string {
  const placing = cases.map(item => [
    item.machines,
    item.units,
    milliseconds(item.scheduleSeconds),
    seconds(item.placeThroughEtcdSeconds),
    milliseconds(item.reactSeconds),
    seconds(item.reactThroughEtcdSeconds),
    `${item.rssMiB} MiB`,
  ])
  const idle = cases.map(item => [
    item.machines,
    number(item.idleOpsPerMachinePerMinute),
    number(item.idleOpsOfLeaderPerMinute),
    number(item.idleOpsWithTenthOfUnits),
    number(item.heartbeatsPerMachinePerMinute),
  ])
  const launch =
    cluster &&
    `${cluster.units} units on ${cluster.machines} virtual machines, from \`fleetctl start\`: ` +
      `submitted after ${seconds(cluster.submittedSeconds)}, launched after ${seconds(cluster.launchedSeconds)}, ` +
      `all running after ${seconds(cluster.activeSeconds)}.`
  return paragraphs(measuredBy('fleet', machine), table(PLACING, placing), table(IDLE, idle), launch ?? '')
}

/** `fleetGoals` asks for quick placing, and for idle requests that are few and do not grow with the units. */
export function fleetGoals({ cases }: FleetResults): Target[] {
  return cases.flatMap((item): Target[] => {
    const size = `${item.machines} machines`
    const most = Math.max(item.idleOpsPerMachinePerMinute, item.idleOpsOfLeaderPerMinute)
    const allowed = Math.min(item.heartbeatsPerMachinePerMinute, GOALS.idleOps)
    return [
      [`${size}, placing all, s`, item.scheduleSeconds, '≤', GOALS.scheduleSeconds],
      [`${size}, idle requests a minute`, most, '≤', allowed],
      [
        `${size}, their growth with ten times the units`,
        most - item.idleOpsWithTenthOfUnits,
        '≤',
        IDLE_OPS_NOISE,
      ],
    ]
  })
}

/** `formatOnOriginal` returns a table for the terminal. It names no host, since the counts do not depend on one. */
export function formatOnOriginal({ machines, units, follower, leader }: FleetOnOriginal): string {
  const headings = ['store', 'machines', 'units', 'idle etcd requests a minute: a follower', 'the leader']
  return table(headings, [['the original etcd, by v3', machines, units, number(follower), number(leader)]])
}

/** `goalsOnOriginal` asks for few idle requests. */
export function goalsOnOriginal({ follower, leader }: FleetOnOriginal): Target[] {
  return [['the original by v3, idle requests a minute', Math.max(follower, leader), '≤', GOALS.idleOps]]
}

function number(value: number): string {
  return (Math.round(value * 10) / 10).toString()
}

function milliseconds(seconds: number): string {
  return `${Math.round(seconds * 1000)} ms`
}

function seconds(value: number): string {
  return `${value.toFixed(1)} s`
}
