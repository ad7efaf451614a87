import { eventOf, type OmahaEvent } from '../../../update-engine/omaha/events.ts'
import type { Policy } from '../../../update-engine/server/api.ts'
import type { Asked, FleetEvent } from '../../../update-engine/server/rollout/fleet.ts'
import { DEFAULT_POLICY, type Machine } from '../../../update-engine/server/rollout/model.ts'
import { StormServer } from './storm-server.ts'

const MINUTE = 60_000
const STEP_MINUTES = 5
const CHECK_MINUTES = 45

/** `Scene` is a server's core with a few machines, `m0` and on, whose every word a test dictates. */
export class Scene {
  readonly news: FleetEvent[] = []
  readonly server: StormServer
  /** What each machine says in a check. One that is deleted here asks no more. */
  readonly says = new Map<string, Partial<Asked>>()
  /** The failure with which a machine answers each offer. */
  readonly trouble = new Map<string, OmahaEvent>()
  obstacle: string | undefined
  now = Date.parse('2026-12-21T00:00:00Z')
  #minutes = 0

  constructor(count: number, policy: Partial<Policy> = {}) {
    this.server = new StormServer(
      () => this.now,
      news => this.news.push(news),
      () => this.obstacle,
    )
    const { fleet } = this.server
    fleet.setPolicy(fleet.prepare('stable', 'anna'), { ...DEFAULT_POLICY, ...policy }, 'anna')
    for (let number = 0; number < count; number++) this.check(`m${number}`, {})
  }

  /** Begins a roll-out, and returns the machine that is first in line. */
  target(version = '1.1.0'): string {
    this.server.command({ action: 'target', version })
    return this.tally.first!
  }

  get tally() {
    const { fleet, now } = this.server
    return fleet.outlook(fleet.groups.get('stable')!, now)!.tally
  }

  machine(id: string): Machine {
    return this.server.fleet.machines.get(id)!
  }

  /** The texts of the events of one kind. */
  told(kind: FleetEvent['kind']): string[] {
    return this.news.filter(one => one.kind === kind).map(({ text }) => text)
  }

  /** A machine checks, and says `change` from now on. Returns the version on offer, or the code of the reason. */
  check(id: string, change: Partial<Asked> = {}, events: OmahaEvent[] = []): string {
    this.says.set(id, { ...this.says.get(id), ...change })
    const decision = this.#send(id, { events })
    if (decision === 'heard') return decision
    if ('reason' in decision) return decision.reason.code
    if (this.trouble.has(id)) this.tell(id, this.trouble.get(id)!)
    return decision.offer
  }

  tell(id: string, event: OmahaEvent): void {
    this.#send(id, { isCheck: false, events: [event] })
  }

  /** A machine takes what it is offered, and says from then on that it waits. */
  install(id: string): void {
    const waiting = this.check(id)
    this.tell(id, eventOf('installed'))
    this.check(id, { waiting })
  }

  /** A machine restarts, by default into the version that waits, and checks. */
  restart(id: string, version = this.says.get(id)!.waiting!, events: OmahaEvent[] = []): string {
    const bootId = `${this.says.get(id)!.bootId}+`
    return this.check(id, { version, bootId, waiting: undefined, isCheck: true }, events)
  }

  /** Time passes, and each machine checks every 45 minutes. */
  pass(minutes: number): void {
    for (let left = minutes; left > 0; left -= STEP_MINUTES) {
      this.now += STEP_MINUTES * MINUTE
      this.#minutes += STEP_MINUTES
      if (this.#minutes % CHECK_MINUTES === 0) for (const id of this.says.keys()) this.check(id)
      this.server.fleet.tick(this.server.now)
    }
  }

  #send(id: string, more: Partial<Asked>) {
    const usual = { machineId: id, alias: '', group: 'stable', version: '1.0.0', bootId: 'first' }
    const asked = { ...usual, isCheck: true, isOnDemand: false, events: [], ...this.says.get(id), ...more }
    return this.server.fleet.ask(asked, this.server.now)!
  }
}
