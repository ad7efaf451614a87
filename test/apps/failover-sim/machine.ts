// One machine: the real `Holder` and `Standby`, with a model of its disk, its fence and its container.

import { GRACE_MINUTES, LEASE_MINUTES } from '#lib/apps/failover/lease.ts'
import { Holder } from '../../../daemons/apps/failover/holder.ts'
import { Standby } from '../../../daemons/apps/failover/standby.ts'
import { Hardware, MINUTE, Process } from './time.ts'
import type { World } from './world.ts'

const PERMIT_MS = (LEASE_MINUTES + GRACE_MINUTES) * MINUTE
const SOUND = { everyMs: 1, overdueAt: Number.POSITIVE_INFINITY, problems: {} }

/** `Machine` keeps its disk through a power cut, and its memory through a kill of appd. */
export class Machine {
  readonly id: string
  readonly name: string
  readonly ip: string
  readonly hardware: Hardware
  isOn = false
  /** It runs a release without failover. */
  isOlder = false
  isDiskFull = false
  boot = 0
  disk = { record: undefined, refusals: {} }
  /** What a boot loses. */
  memory
  system: Process | undefined
  appd: Process | undefined
  standby: Standby | undefined
  readonly #world: World

  constructor(world: World, name: string, rate: number) {
    this.#world = world
    this.id = this.name = this.ip = name
    this.hardware = new Hardware(world.time, rate)
  }

  get isAwake(): boolean {
    return this.isOn && !this.hardware.isPaused
  }

  get isPermitted(): boolean {
    const { permit } = this.memory
    return permit !== undefined && this.hardware.uptime < permit.uptime && this.hardware.rtc < permit.rtc
  }

  /** Its database can write. */
  get runs(): boolean {
    return this.isAwake && this.memory.hasContainer && (!this.memory.isFenced || this.isPermitted)
  }

  powerOn(isOlder = false): void {
    if (this.isOn) return
    Object.assign(this, { isOn: true, isOlder, boot: this.boot + 1, memory: {} })
    this.system = new Process(this.hardware)
    void this.#fleet(this.system)
    this.startAppd()
  }

  powerOff(): void {
    if (!this.isOn) return
    this.killAppd()
    this.hardware.resume()
    this.system!.isDead = true
    this.isOn = false
  }

  killAppd(): void {
    if (this.appd !== undefined) this.appd.isDead = true
    this.appd = this.standby = undefined
  }

  startAppd(): void {
    if (!this.isOn || this.appd !== undefined) return
    const appd = new Process(this.hardware)
    this.appd = appd
    if (this.isOlder) return
    // The daemon's watched copy, which is as old as its last contact with etcd.
    const known = { app: undefined }
    const [world, machine] = [this.#world, { id: this.id, name: this.name }]
    const inEtcd = (step: string, work) => world.inEtcd(this, appd, step, work)
    const shared = {
      ...{ machine, clock: appd.clock, minuteMs: MINUTE },
      async readApp() {
        Object.assign(known, await inEtcd('read head', () => ({ app: world.app, ...world.settings })))
        return known.app
      },
      readLease: () => inEtcd('read lease', () => world.lease),
      writeLease: (before, lease) => inEtcd(`write ${lease?.state}`, () => world.writeLease(before, lease)),
      reasonOf: error =>
        error instanceof TypeError || error instanceof ReferenceError
          ? world.fail('bug', error.stack)
          : error.message,
      log: (line: string) => world.note(`${this.name}: ${line}`),
    }
    const { signal } = new AbortController()
    void this.#holder(appd, shared, known).run(signal)
    this.standby = this.#standby(appd, shared, known)
    void this.standby.run(() => world.lease.lease?.home.id !== this.id, signal)
  }

  #holder(appd: Process, shared, known): Holder {
    const [world, { memory, disk, hardware }] = [this.#world, this]
    const local = (step: string, work) => world.step(this, appd, step, work)
    const fence = {
      get record() {
        return disk.record
      },
      save: record => local('save record', () => this.#write({ record })),
      now: async () => ({ uptime: hardware.uptime, rtc: hardware.rtc }),
      permit: ({ uptime, rtc }) =>
        local('permit', () => {
          if (uptime + PERMIT_MS > (memory.permit?.uptime ?? 0))
            memory.permit = { uptime: uptime + PERMIT_MS, rtc: rtc + PERMIT_MS }
        }),
      ensure: () => local('ensure', () => (memory.isFenced = true)),
      close: () => local('close', () => (memory.permit = undefined)),
      async remove() {
        await local('remove record', () => (disk.record = undefined))
        await local('remove fence', () => Object.assign(memory, { isFenced: false, permit: undefined }))
      },
    }
    return new Holder({
      ...{ ...shared, fence, boot: `${this.boot}` },
      async wanted() {
        const { id, name, ip } = world.machineOf(known.on)
        return known.waitMs > 0 && id !== shared.machine.id
          ? { kind: 'fenced', on: { id, name, ip } }
          : { kind: 'free' }
      },
      touch: app => world.inEtcd(this, appd, 'touch', () => world.writeHead(app.index, app.head)),
      ask: on => world.ask(this, appd, world.machineOf(on.id)),
      isStillFormer: () => false,
    })
  }

  #standby(appd: Process, shared, known): Standby {
    const world = this.#world
    const begin = (app, lease) => async commit => {
      await world.step(this, appd, 'plan', () => {})
      await appd.sleep(world.planMs)
      await commit()
      const generation = (app.head.generation ?? 0) + 1
      const failover = { at: world.calendar, from: lease.home, to: shared.machine, generation }
      const head = {
        ...app.head,
        phase: 'preparing',
        transfer: {},
        newHome: shared.machine,
        generation,
        failover,
      }
      await world.inEtcd(this, appd, 'write head', () => world.writeHead(app.index, head))
    }
    return new Standby({
      ...shared,
      refusals: this.disk.refusals,
      saveRefusals: refusals => world.step(this, appd, 'save refusals', () => this.#write({ refusals })),
      knownApp: () => (world.hasEtcd(this) ? known.app : undefined),
      bootOf: id => world.inEtcd(this, appd, 'read boot', () => world.bootOf(id)),
      facts: async ({ head }) => ({
        waitMs: known.waitMs,
        isRestarting: world.isLocked,
        isStopped: false,
        isPointCurrent: true,
        freeBytes: undefined,
        backup: { ...SOUND, on: { id: known.on }, last: { generation: head.generation ?? 0, revision: 1 } },
        now: world.calendar,
      }),
      preflight: async (app, lease) => ({ kind: 'able', begin: begin(app, lease) }),
      report: async () => {},
    })
  }

  #write(changes: object): void {
    if (this.isDiskFull) throw new Error('the disk is full')
    Object.assign(this.disk, changes)
  }

  /** fleet and systemd start and stop the container by what they have last heard, which may be long ago. */
  async #fleet(system: Process): Promise<void> {
    const [world, { memory }] = [this.#world, this]
    for (; ; await system.sleep(4_000 + world.random() * 4_000)) {
      if (world.hasEtcd(this)) {
        world.announce(this)
        memory.hasUnit = world.app.head.home.id === this.id && !world.areUnitsGone
        if (!memory.hasUnit)
          await system.sleep(world.random() * 20_000).then(() => (memory.hasContainer = false))
      }
      if (!memory.hasUnit || memory.hasContainer || this.appd === undefined) continue
      // As `Units` asks the fence. An older release knows nothing of the record.
      const isGated = !this.isOlder && this.disk.record !== undefined
      if (isGated && !this.isPermitted) continue
      memory.isFenced ||= isGated
      memory.hasContainer = true
      world.note(`${this.name}: the container starts`)
    }
  }
}
