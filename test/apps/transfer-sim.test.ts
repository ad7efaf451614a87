// Restores and moves under faults. The leader's decisions, the plans and the stored head are real; machines are models.

import t from 'tap'
import { planMove, planRestore } from '#lib/apps/backup/plan.ts'
import type { Head } from '#lib/apps/head.ts'
import { instanceOf } from '#lib/apps/names.ts'
import { headForRollback } from '#lib/apps/rollout/begin.ts'
import { next } from '#lib/apps/rollout/next.ts'
import { Timers } from '#lib/apps/rollout/timers.ts'
import { parseUnit } from '#lib/fleet/unit/file.ts'
import { decodeHead, encodeHead } from '../../daemons/apps/store/codec.ts'
import { revisionOf, volume } from '../lib/apps/revisions.ts'
import { Random } from '../lib/random.ts'

const SEEDS = 300
const [STORMY_TICKS, CALM_TICKS, TICK_MS] = [120, 400, 10_000]
const MADE = ['volume shop_db']
const REVISION = revisionOf({ db: { volumes: [volume('db', '/data')] }, web: {} })
const RUNNING = {
  phase: 'running',
  target: 1,
  good: 1,
  before: 0,
  last: 1,
  touched: [],
  jobsDone: [],
  dataPaths: [],
}

/** A database is the number of its rows. `promised` is how many the one that runs must have. */
class World {
  view = { units: new Map(), states: new Map(), machines: new Map() }
  disks = new Map([
    ['a', { rows: 0 }],
    ['b', {}],
    ['c', {}],
  ])
  app = {
    name: 'shop',
    index: 1,
    revisions: new Map([[1, REVISION]]),
    head: { ...RUNNING, home: { id: 'a', name: 'a' }, made: MADE },
  }
  points = new Map([['1g0', 0]])
  promised = 0
  seen = new Set()
  now = 0
  /** By unit, the machine on which its container runs. It may outlive the unit by a moment. */
  containers = new Map()

  constructor(random) {
    this.random = random
    for (const id of this.disks.keys()) this.view.machines.set(id, { id, name: id, ip: id, metadata: {} })
  }

  write(head) {
    const text = encodeHead(head, []).text
    // A leader of an older release reads only format 1, and would make the new home's data empty.
    if (head.newHome !== undefined && JSON.parse(text).format === 1)
      throw new Error('an older leader could take over')
    const before = this.app.head
    if (before.transfer?.kind === 'restore' && head.transferredIn === before.generation)
      this.promised = this.points.get(before.transfer.point)
    if (head.transferredIn !== before.transferredIn) this.seen.add(`${before.transfer.kind} done`)
    this.app = { ...this.app, head: decodeHead(text).head }
  }

  /** fleet and systemd: `db` runs where the home unit is, and writes. */
  run() {
    const { units, states, machines } = this.view
    const homeId = units.get('shop.home.service')?.options.find(({ name }) => name === 'MachineID')?.value
    for (const [unit, id] of this.containers)
      if (!machines.has(id) || (!units.has(unit) && this.random.chance(0.4)))
        [this.containers, states].map(map => map.delete(unit))
    for (const unit of units.values()) {
      const id = instanceOf(unit.name)?.service === 'db' ? homeId : [...machines.keys()][0]
      if (!machines.has(id) || this.containers.has(unit.name) || !instanceOf(unit.name)) continue
      if (unit.name.includes('.db.') && !this.#mayStart(id)) continue
      unit.machineID = id
      this.containers.set(unit.name, id)
      states.set(unit.name, [
        { name: unit.name, machineID: id, systemdActiveState: 'active', systemdSubState: 'running' },
      ])
    }
    for (const [unit, id] of this.containers)
      if (unit.includes('.db.')) this.promised = ++this.disks.get(id).rows
  }

  #mayStart(id) {
    const { rows, isSwapping } = this.disks.get(id)
    if (isSwapping || this.app.head.home.id !== id) return false
    if (rows !== this.promised)
      throw new Error(`db starts on ${id} with ${rows} rows, and not ${this.promised}`)
    return true
  }

  lead(faults) {
    if (this.timers?.key !== Timers.keyOf(this.app)) this.timers = new Timers(this.app, this.now)
    this.timers.observe(this.app, this.view, this.now)
    const { head, steps, task } = next(this.app, this.view, this.timers)
    if (head !== undefined) return this.write(head)
    for (const { kind, unit, text } of steps)
      if (kind === 'destroy') this.view.units.delete(unit)
      else this.view.units.set(unit, { name: unit, options: parseUnit(text), desiredState: 'launched' })
    if (task === undefined || this.timers.task !== undefined) return
    const fate = faults && this.random.chance(0.25) ? this.random.pick(['fails', 'dies', 'unheard']) : 'done'
    const result = task.kind === 'transfer' ? this.#work(task.home.id, fate) : { made: MADE }
    this.seen.add(`${this.app.head.transfer?.step} ${fate}`)
    this.timers.task = fate === 'done' ? result : fate === 'fails' ? { error: 'it has failed' } : undefined
  }

  #work(id, fate) {
    const [{ transfer, generation }, disk] = [this.app.head, this.disks.get(id)]
    const isWhole = fate === 'done' || fate === 'unheard'
    const point = `${this.points.size + 1}g${generation}`
    if (transfer.step === 'swap' && disk.swappedIn !== generation) {
      if ([...this.containers].some(([unit, on]) => unit.includes('.db.') && on === id))
        throw new Error('a swap under a container')
      Object.assign(
        disk,
        { isSwapping: !isWhole },
        isWhole && { rows: this.points.get(transfer.point), swappedIn: generation },
      )
    }
    if (isWhole && ['copy', 'save'].includes(transfer.step)) this.points.set(point, disk.rows)
    return { made: MADE, point }
  }

  command(verb) {
    const { app, view, random } = this
    const { id, name } = random.pick([...view.machines.values()])
    const scene = { app, apps: [app], view, home: { id, name }, generation: 0, now: 0 }
    const [number, generation] = random
      .pick([...this.points.keys()])
      .split('g')
      .map(Number)
    const manifest = { app: 'shop', head: RUNNING, revision: REVISION, data: MADE }
    let head: Head | undefined
    try {
      if (verb === 'rollback') head = app.head.transfer && headForRollback(app, undefined, view)
      else
        head = (
          verb === 'move'
            ? planMove(scene)
            : planRestore(scene, { number, generation, at: 0 }, manifest, false)
        ).head
    } catch (error) {
      if (error.name !== 'UserError') throw error
    }
    if (head !== undefined) this.write(head)
  }

  tick(faults) {
    const { random, view } = this
    this.now += TICK_MS
    if (faults && random.chance(0.15))
      this.command(random.pick(['move', 'move', 'restore', 'restore', 'rollback']))
    if (faults && random.chance(0.05)) this.timers = undefined
    const id = random.pick([...this.disks.keys()])
    if (faults && view.machines.size > 1 && random.chance(0.02)) view.machines.delete(id)
    else if (random.chance(0.1)) view.machines.set(id, { id, name: id, ip: id, metadata: {} })
    this.lead(faults)
    this.run()
  }
}

t.test(
  'no database starts on other data than was promised, and a restore mends whatever is left',
  async t => {
    const seen = new Set()
    for (let seed = 1; seed <= SEEDS; seed++) {
      const world = new World(new Random(seed))
      try {
        for (let tick = 0; tick < STORMY_TICKS + CALM_TICKS; tick++) {
          world.tick(tick < STORMY_TICKS)
          const { phase, failure } = world.app.head
          if (tick > STORMY_TICKS && phase === 'failed') world.command('restore')
          if (tick > STORMY_TICKS && phase === 'running' && world.containers.size === 2) break
          if (tick === STORMY_TICKS + CALM_TICKS - 1) throw new Error(`it stays ${phase}: ${failure?.reason}`)
        }
      } catch (error) {
        return t.fail(`seed ${seed}: ${error.message}`)
      }
      for (const word of world.seen) seen.add(word)
    }
    const faults = ['copy', 'unpack', 'save', 'swap'].flatMap(step =>
      ['fails', 'dies', 'unheard'].map(fate => `${step} ${fate}`),
    )
    t.strictSame(
      [...faults, 'move done', 'restore done'].filter(word => !seen.has(word)),
      [],
      'each fault has hit each step',
    )
  },
)
