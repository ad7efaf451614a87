import type { MachineReport } from '#lib/apps/reports.ts'
import type { Revision } from '#lib/apps/revision.ts'
import { keyOf } from '#lib/apps/revision.ts'
import { UserError } from '#lib/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { Leader } from '../../../daemons/apps/leader/leader.ts'
import { openAbsences } from '../../../daemons/apps/restart/absences.ts'
import { PlannedRestart } from '../../../daemons/apps/restart/restart.ts'
import { AppStore } from '../../../daemons/apps/store/store.ts'
import { type Site, SiteAway } from '../../../daemons/apps/world.ts'
import type { Link } from '../../fleet/lib/etcd.ts'
import { TestFleet, type TestMachine } from '../../fleet/lib/fleet.ts'
import type { Random } from '../../sim/world/random.ts'
import { flawOf } from './apps.ts'
import { NodeFleet } from './fleet.ts'
import type { Fault } from './report.ts'
import { AppSystemd, type Witness } from './systemd.ts'

/** `Host` is a machine with its `appd` and its disk. */
export interface Host {
  machine: TestMachine
  appd: { ending: AbortController; link: Link; fleet: NodeFleet; restart: PlannedRestart } | undefined
  /** The data on its disk, by `keyOf`. */
  data: Set<string>
  /** When its last fault ended; infinite while it lasts. */
  illUntil: number
}

/** `Watcher` hears what happens in a `World`. */
export interface Watcher {
  witnessOf(machineId: string): Witness
  /** A leader is about to take a step. */
  acts(host: Host, act: string): void
  makes(host: Host, key: string): void
  deletes(host: Host, key: string): void
  /** Replaces the model of systemd. */
  systemdOf?(machineId: string): AppSystemd
  /** Returns a further part of an `appd` that starts. */
  partOf?(host: Host, parts: AppdParts): { run(signal: AbortSignal): Promise<void> }
}

export interface AppdParts {
  keys: KeyStore
  store: AppStore
  fleet: NodeFleet
  leader: Leader
  signal: AbortSignal
}

const WORK_MS_MAX = 2_000

/** `World` is a fleet whose machines also run the store, the leader and the planned restart of `appd`. */
export class World {
  readonly fleet: TestFleet
  readonly hosts = new Map<string, Host>()
  readonly faults: Fault[] = []
  readonly log: (line: string) => void
  /** When the last outage of the store ended; infinite while it lasts. */
  storeIllUntil = Number.NEGATIVE_INFINITY
  /** The machines that are drained by hand, and when that last changed. */
  readonly drained = new Set<string>()
  drainsChangedAt = Number.NEGATIVE_INFINITY
  /** The first error that ended a loop of `appd`. */
  failure: unknown
  /** The machines' reports and the mesh's word reach every `appd` at once. */
  readonly #news = { containers: new Map<string, MachineReport>(), unreachable: new Set<string>() }
  readonly #random: Random
  #watcher!: Watcher

  constructor(random: Random, log: (line: string) => void) {
    this.#random = random
    this.log = log
    const noise = random.stream('noise')
    this.fleet = new TestFleet({ api: random.pick([2, 2, 3]), random: () => noise.next() })
  }

  get now(): number {
    return this.fleet.clock.now()
  }

  /** Switches the machines on. */
  open(count: number, watcher: Watcher): void {
    this.#watcher = watcher
    for (let n = 1; n <= count; n++) {
      const id = `m${n}`
      const systemd =
        watcher.systemdOf?.(id) ??
        new AppSystemd(this.fleet.clock, this.#random.stream(id), watcher.witnessOf(id))
      systemd.onReport = () => this.#tell()
      this.#news.containers.set(id, systemd.reports)
      const machine = this.fleet.add(id, { systemd })
      const host: Host = { machine, appd: undefined, data: new Set(), illUntil: Number.NEGATIVE_INFINITY }
      this.hosts.set(id, host)
      this.startAppd(host)
    }
  }

  startAppd(host: Host): void {
    const { id: machineId, clock, node } = host.machine
    if (node === undefined || host.appd !== undefined) return
    const { client, link } = this.fleet.etcd.connect(`appd ${machineId}`, clock)
    link.isCut = host.machine.link!.isCut
    const ending = new AbortController()
    const onAct = async (act: string): Promise<void> => {
      if (!ending.signal.aborted) this.#watcher.acts(host, act)
      // A machine that was just paused takes its step when it goes on.
      await clock.sleep(1)
      if (ending.signal.aborted) throw new SiteAway('appd has died')
      this.log(`${machineId} does: ${act}`)
    }
    const fleet = new NodeFleet(node, machineId, clock, onAct, this.#news)
    const parts = { keys: client.keys, clock, log: (line: string) => this.log(`${machineId}: ${line}`) }
    const store = new AppStore(parts)
    const siteOf = (id: string): Site => this.#siteOf(host, this.hosts.get(id)!, onAct)
    const absences = openAbsences(client.keys, clock, () => {})
    const proxy = { stop: async () => {}, resume: () => {} }
    const restart = new PlannedRestart({
      ...parts,
      machineId,
      boot: host.machine.boot,
      store,
      fleet,
      absences,
      proxy,
    })
    host.appd = { ending, link, fleet, restart }
    const leader = new Leader({ ...parts, store, fleet, siteOf, machineId })
    const more = this.#watcher.partOf?.(host, {
      keys: client.keys,
      store,
      fleet,
      leader,
      signal: ending.signal,
    })
    for (const part of [store, absences, restart, leader, more])
      part?.run(ending.signal).catch((error: unknown) => {
        this.failure ??= error
      })
  }

  setReachable({ machine }: Host, isReachable: boolean): void {
    this.#news.unreachable[isReachable ? 'delete' : 'add'](machine.id)
    this.#tell()
  }

  #tell(): void {
    for (const { appd } of this.hosts.values()) appd?.fleet.changed()
  }

  /** Ends an `appd` as SIGKILL does. */
  killAppd(host: Host): void {
    if (host.appd === undefined) return
    const { ending, link, fleet } = host.appd
    host.appd = undefined
    Object.assign(link, { isCut: true, isEnded: true })
    ending.abort()
    fleet.close()
  }

  async close(): Promise<void> {
    for (const host of this.hosts.values()) this.killAppd(host)
    await this.fleet.close()
  }

  #siteOf(from: Host, to: Host, onAct: (act: string) => Promise<void>): Site {
    const travel = async (): Promise<void> => {
      await from.machine.clock.sleep(this.#random.below(WORK_MS_MAX / 2))
      const isCut = from !== to && [from, to].some(({ machine }) => machine.link!.isCut)
      if (isCut || to.appd === undefined || to.machine.clock.isStopped) throw new SiteAway('no answer')
    }
    const call = async <T>(act: string, work: () => T): Promise<T> => {
      await onAct(`${act} on ${to.machine.id}`)
      await travel()
      const result = work()
      await travel()
      return result
    }
    return {
      fetchImages: (revision, names) => call('fetch images', () => fetchImages(revision, names)),
      makeData: (revision, made) =>
        call('make data', () => {
          const keys = revision.data.map(keyOf)
          for (const key of keys.filter(key => !made.includes(key) && !to.data.has(key))) {
            this.#watcher.makes(to, key)
            to.data.add(key)
          }
          return [...new Set([...made, ...keys])]
        }),
      deleteData: (_, made) =>
        call('delete data', () => {
          for (const key of made) if (to.data.delete(key)) this.#watcher.deletes(to, key)
        }),
    }
  }
}

function fetchImages({ services }: Revision, names: readonly string[]): void {
  const missing = services.find(service => names.includes(service.name) && flawOf(service) === 'missing')
  if (missing !== undefined) throw new UserError(`${missing.image.name} is not in the registry`)
}
