import { printable } from '#lib/printable.ts'
import { barOf, ExpiryWatch, listChannels } from '../channels.ts'
import { rowOf } from '../list.ts'
import { isRetired } from '../retired.ts'
import { Fleet, type FleetEvent } from '../rollout/fleet.ts'
import { isChanged, type Machine } from '../rollout/model.ts'
import { countFleet, viewGroup, viewHappening } from '../views.ts'
import { type Catalog, emptyCatalog } from './catalog.ts'
import { Hook } from './hook.ts'
import { Numbers } from './numbers.ts'
import { Store } from './store.ts'
import { Streams } from './stream.ts'
import { TokenGate } from './tokens.ts'
import type { Writing } from './writing.ts'

const SAMPLE_MS = 5 * 60_000
/** The kinds of event that are sent to a web hook. */
const FOR_HOOK: ReadonlySet<string> = new Set([
  'began',
  'stage',
  'halted',
  'done',
  'paused',
  'resumed',
  'stalled',
  'moving',
])

export interface StateSettings {
  /** Folder of its database. */
  data: string
  /** The URL that receives roll-out events. */
  hook?: string | undefined
  log: (line: string) => void
  /** Replaces the writer thread in tests. */
  write?: () => Writing
}

/** `State` holds the fleet in memory and passes its changes to the disk, open pages, metrics and the web hook. */
export class State {
  readonly store: Store
  readonly fleet: Fleet
  readonly gate: TokenGate
  readonly streams = new Streams(() => this.gate.marks())
  readonly numbers: Numbers
  readonly #hook: Hook | undefined
  readonly #log: (line: string) => void
  readonly #now: () => number
  /** Groups whose counts have changed since they were last shown. */
  readonly #changed = new Set<string>()
  readonly #expiries = new ExpiryWatch()
  #catalog = emptyCatalog([])
  /** The channels as open pages know them. */
  #shownChannels = ''
  #sampledAt = Number.NEGATIVE_INFINITY

  constructor({ data, hook, log, write }: StateSettings, now: () => number) {
    this.#now = now
    this.#log = log
    this.store = new Store(data, log, write)
    this.gate = new TokenGate(this.store.database)
    this.#hook = hook === undefined ? undefined : new Hook(hook, log)
    this.fleet = new Fleet({
      machine: (machine, before, isDurable) => this.#tellMachine(machine, before, isDurable),
      group: group => {
        this.store.putGroup(group)
        this.#changed.add(group.id)
      },
      news: news => this.#tellNews(news),
      removed: ({ id, group }) => {
        this.store.removeMachine(id)
        this.#changed.add(group)
      },
      removedGroup: ({ id }) => this.store.removeGroup(id),
    })
    this.numbers = new Numbers(this.fleet, () => listChannels(this.#catalog, now()))
    this.fleet.load(this.store.groups(), this.store.machines(), now())
  }

  /** Applies a fresh scan of the release folders. */
  setCatalog(catalog: Catalog): void {
    this.#catalog = catalog
    this.fleet.setFloors(catalog.floors)
    this.fleet.setObstacles((group, version) => barOf(catalog, group, version))
    const now = this.#now()
    const channels = listChannels(catalog, now)
    for (const event of this.#expiries.look(channels)) {
      const happening = viewHappening(this.store.happened(event, now), this.fleet.machines)
      this.streams.send('happening', happening)
      this.#hook?.tell(happening)
    }
    const shown = JSON.stringify(channels)
    if (shown === this.#shownChannels) return
    this.#shownChannels = shown
    this.streams.send('channels', channels)
    for (const id of this.fleet.groups.keys()) this.#changed.add(id)
  }

  /** To be called each second. */
  tick(): void {
    const now = this.#now()
    this.streams.endRevoked()
    this.fleet.tick(now)
    void this.store.settled()
    for (const id of this.#changed) {
      const group = this.fleet.groups.get(id)
      if (group !== undefined && !this.streams.isEmpty)
        this.streams.send('group', viewGroup(this.fleet, group, now, this.#catalog))
    }
    this.#changed.clear()
    if (now - this.#sampledAt >= SAMPLE_MS || now < this.#sampledAt) this.#sample(now)
  }

  async close(): Promise<void> {
    this.#hook?.close()
    await this.store.close()
  }

  #sample(now: number): void {
    if (this.fleet.machines.size === 0) return
    this.#sampledAt = now
    this.store.addSample({ at: now, ...countFleet(this.fleet) })
  }

  #tellMachine(machine: Machine, before: Machine | undefined, isDurable: boolean): void {
    const isSeen = before !== undefined && !isChanged(machine, before)
    this.store.putMachine(machine, { isDurable, isSeen })
    if (isSeen) return
    this.#changed.add(machine.group)
    if (before !== undefined) this.#changed.add(before.group)
    if (!this.streams.isEmpty) this.streams.send('machine', rowOf(machine, isRetired(this.fleet, machine)))
  }

  #tellNews(news: FleetEvent): void {
    const happening = viewHappening(this.store.happened(news, this.#now()), this.fleet.machines)
    this.numbers.happened(news)
    this.streams.send('happening', happening)
    if (!FOR_HOOK.has(news.kind)) return
    this.#sampledAt = Number.NEGATIVE_INFINITY // This change deserves its own sample.
    this.#log(`group ${JSON.stringify(news.group)}: ${printable(news.text)}`)
    this.#hook?.tell(happening)
  }
}
