import { Failure, type MemberService } from '../../../daemons/etcd/member/service.ts'
import { Violation } from '../check/violation.ts'
import type { Cluster, Node } from '../cluster.ts'
import type { Random } from '../world/random.ts'
import { type Schedule, US_PER_MS } from '../world/schedule.ts'
import type { MemberHost } from './host.ts'

const TTLS_MS = [1000, 3000, 10_000, 40_000]
const WRITE_MS_MEAN = 2000
/** Now and then no key is written for this long, so that the store also runs out of keys with a TTL. */
const REST_MS = 50_000
const REST_PROBABILITY = 0.03
const LOOK_MS = 250
/** A key may be off by this much: a step below the member's threshold at a restart, and the drift of clocks. */
const TOLERANCE_MS = 1000

/** A key that was acknowledged. Its true expiry lies between `fromMs` and `toMs`, by the world's time. */
interface Lease {
  path: string
  index: number
  fromMs: number
  toMs: number
}

/** `LeasesParts` holds the dependencies of `Leases`. */
export interface LeasesParts {
  schedule: Schedule
  random: Random
  cluster: Cluster
  /** Without checks, the keys still show that the members expire them alike. */
  isChecked: boolean
}

/** `serviceOf` returns the member of a node that runs and has read its disk. */
export function serviceOf(node: Node): MemberService | undefined {
  return node.machine.paused ? undefined : (node.member as MemberHost | undefined)?.service
}

/** `Leases` writes keys with a TTL, and checks that they live that long in the world's time. */
export class Leases {
  readonly #parts: LeasesParts
  #leases: Lease[] = []
  #count = 0
  #isOn = true

  constructor(parts: LeasesParts) {
    this.#parts = parts
    this.#writeLater()
    if (parts.isChecked) this.#look()
  }

  /** `stop` ends writes and checks. */
  stop(): void {
    this.#isOn = false
  }

  /** `checkRemaining` is for a cluster that is well: each member must know each key's remaining time. */
  checkRemaining(): void {
    const nowMs = this.#nowMs
    for (const node of this.#parts.cluster.nodes.values()) {
      const service = serviceOf(node)
      for (const { path, fromMs, toMs } of this.#leases) {
        const due = service?.store.state.tree.find(path)?.due
        if (due === undefined) continue
        const leftMs = due.atMs - service!.storeTimeMs!
        if (nowMs > toMs + TOLERANCE_MS)
          throw new Violation(
            'lifetime',
            `${node.id} has ${path} ${Math.round(nowMs - toMs)} ms after its end`,
          )
        if (nowMs + leftMs < fromMs - TOLERANCE_MS || nowMs + leftMs > toMs + TOLERANCE_MS)
          throw new Violation(
            'lifetime',
            `${node.id} gives ${path} ${leftMs} ms, not ${Math.round(toMs - nowMs)}`,
          )
      }
    }
    this.#leases = this.#leases.filter(({ toMs }) => nowMs <= toMs + TOLERANCE_MS)
  }

  get #nowMs(): number {
    return this.#parts.schedule.nowUs / US_PER_MS
  }

  #writeLater(): void {
    const { schedule, random, cluster } = this.#parts
    const delayMs = random.chance(REST_PROBABILITY) ? REST_MS : random.exponential(WRITE_MS_MEAN)
    schedule.after(delayMs * US_PER_MS, undefined, 'lease', () => {
      if (!this.#isOn) return
      const ready = cluster.standing('running').filter(node => serviceOf(node) !== undefined)
      if (ready.length > 0) this.#write(random.pick(ready), random.pick(TTLS_MS))
      this.#writeLater()
    })
  }

  #write(node: Node, ttlMs: number): void {
    const path = `/1/lease/${++this.#count}`
    const fromMs = this.#nowMs + ttlMs
    const expiresAtMs = node.machine.clock.wallMs() + ttlMs
    serviceOf(node)!.write(
      { type: 'set', path, dir: false, value: '', expiresAtMs, refresh: false },
      result => {
        if (result === undefined || result instanceof Failure || !this.#parts.isChecked) return
        this.#leases.push({ path, index: result.index, fromMs, toMs: this.#nowMs + ttlMs })
      },
    )
  }

  /** No key may go early, whatever happens. */
  #look(): void {
    if (!this.#isOn) return
    const { cluster, schedule } = this.#parts
    for (const node of cluster.nodes.values()) {
      const store = serviceOf(node)?.store
      for (const { path, index, fromMs } of this.#leases) {
        const earlyMs = Math.round(fromMs - this.#nowMs)
        if (store === undefined || store.index < index || earlyMs <= TOLERANCE_MS) continue
        if (store.state.tree.find(path) === undefined)
          throw new Violation('lifetime', `${node.id} has expired ${path} ${earlyMs} ms early`)
      }
    }
    schedule.after(LOOK_MS * US_PER_MS, undefined, 'lease', () => this.#look())
  }
}
