// The machines of a simulated mesh, and what they share: time, chance and the story so far.

import type { Report, Saved, Settings, View } from '../../../daemons/mesh/core/types.ts'
import type { Lease } from '../../../daemons/mesh/network/lease.ts'
import { FaultCounts } from '../../sim/world/faults.ts'
import { Random } from '../../sim/world/random.ts'
import { type Owner, Schedule, US_PER_MS } from '../../sim/world/schedule.ts'
import type { Daemon } from './daemon.ts'

/** Each is counted when it takes effect. The last ones are not acts, but rare paths that a campaign must reach. */
export const MESH_FAULTS = [
  'packet-lost',
  'split',
  'nat-blocked',
  'daemon-killed',
  'daemon-paused',
  'power-cut',
  'disk-lost',
  'state-lost',
  'state-restored',
  'address-changed',
  'clock-jumped',
  'leases-lost',
  'secret-changed',
  'machine-removed',
  'guest-added',
  'network-allowed',
  'cluster-closed',
  'wrong-secret',
  'handshake-refused',
  'address-taken',
  'serial-stale',
  'removed-refused',
  'change-lost',
  'epoch-renewed',
  'locked-out',
] as const
export type MeshFault = (typeof MESH_FAULTS)[number]

const STORY_LINES = 60

/** `Link` is a peer in WireGuard. */
export interface Link {
  readonly key: string
  address: string
  endpoint: string | null
  /** Where its last packet came from. It replaces the endpoint, and leads through NAT. */
  roamed: { readonly machine: Machine; readonly kernel: Kernel } | undefined
  /** The peer's wall clock at its last handshake. WireGuard accepts only later ones. */
  timestamp: number
  /** Both ends hold the same object while packets can pass. */
  session: { readonly sinceMs: number } | undefined
  triedMs: number
  unansweredMs: number | undefined
}

/** `Kernel` lasts until the power goes, and outlives daemons. */
export interface Kernel {
  readonly key: string
  readonly links: Map<string, Link>
  readonly routes: Map<string, Link>
  /** The keys that have ever made a handshake with it. */
  readonly greeted: Set<string>
  view: View | undefined
}

export interface Container {
  readonly state: 'healthy' | 'starting' | 'unhealthy' | 'drained'
}

export interface Machine {
  readonly name: string
  address: string
  /** Behind NAT it is reached only at the router's address, if that forwards the port. */
  readonly nat: { readonly forward: string | undefined } | undefined
  /** Only machines on the same side of a split reach one another. */
  side: number
  clockOffsetMs: number
  settings: Settings
  /** Every secret that it has ever had. An intruder would keep them over a lost disk. */
  readonly secrets: Set<string>
  readonly seeds: readonly string[]
  key: string
  /** state.json. */
  disk: Saved | undefined
  kernel: Kernel | undefined
  daemon: Daemon | undefined
  /** The block that Docker runs with. */
  block: string | undefined
  containers: readonly Container[]
  report: Report
  /** `removed` from the moment of the command. A stranger has a wrong secret. */
  role: 'member' | 'removed' | 'stranger'
}

/** `World` is one run. Its first machine is the hub: all can reach it, and have its name as a seed. */
export class World {
  readonly schedule = new Schedule()
  readonly faults = new FaultCounts<MeshFault>(MESH_FAULTS)
  readonly random: Random
  readonly machines: Machine[] = []
  /** The machine that each key was made on. */
  readonly owners = new Map<string, Machine>()
  readonly story: string[] = []
  readonly #verbose: ((line: string) => void) | undefined
  /** The leases in etcd. */
  leases: Lease[] = []
  lossRate = 0
  /** False once the faults have ended. */
  isRough = true
  /** Counts reports, so that a later one has a higher `version`. */
  version = 0

  constructor(seed: number, verbose: ((line: string) => void) | undefined) {
    this.random = new Random(seed)
    this.#verbose = verbose
    for (const fault of MESH_FAULTS) this.faults.enable(fault)
  }

  get nowMs(): number {
    return this.schedule.nowUs / US_PER_MS
  }

  /** The machines that must form one cluster in the end. */
  get members(): Machine[] {
    return this.machines.filter(machine => machine.role === 'member')
  }

  after(delayMs: number, owner: Owner | undefined, run: () => void): void {
    this.schedule.after(delayMs * US_PER_MS, owner, 'mesh', run)
  }

  pass(ms: number): void {
    this.schedule.runUntil(this.schedule.nowUs + ms * US_PER_MS)
  }

  /** Lets time pass until the condition holds, and says whether it came to that. */
  passUntil(condition: () => boolean, msMax: number): boolean {
    const endMs = this.nowMs + msMax
    while (!condition()) {
      if (this.nowMs >= endMs) return false
      this.pass(1000)
    }
    return true
  }

  say(machine: Machine | undefined, text: string): void {
    const line = `${(this.nowMs / 1000).toFixed(3)} ${machine?.name ?? 'world'}: ${text}`
    this.#verbose?.(line)
    if (this.story.push(line) > STORY_LINES) this.story.shift()
  }

  /** 32 random bytes. */
  hex(): string {
    return Array.from({ length: 8 }, () => this.random.bits().toString(16).padStart(8, '0')).join('')
  }

  newKey(): string {
    return Buffer.from(this.hex(), 'hex').toString('base64')
  }
}
