// These cases take too long for test/apps/jobs-sim.test.ts, or are not simulated there.

import t from 'tap'
import { revisionOf, volume } from '../../../../test/lib/apps/revisions.ts'
import { parseUnit } from '../../fleet/unit/file.ts'
import { jobTroubles } from '../../troubles/jobs.ts'
import { jobRemarks } from '../plan/jobs.ts'
import { next } from '../rollout/next.ts'
import { Timers } from '../rollout/timers.ts'
import { statusOf } from '../status/status.ts'
import { nextForJob } from './next.ts'
import { judgeClaim, withStart } from './orders.ts'
import { decodeRecord, encodeRecord, NO_RECORD } from './record.ts'
import { timesAfter, timesBetween } from './times.ts'

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000]
const NOON = Date.parse('2027-01-09T12:00Z')
const HOME = { id: 'a', name: 'core-01' }
const UNIT = 'shop.dump.r1@1001.service'
const jobsOf = (cron, more = {}) => ({
  dump: { image: 'dump:1', volumes: [volume('db', '/data')], triggers: { schedule: [cron] }, ...more },
})
const revisionWith = (...job) =>
  revisionOf({ db: { volumes: [volume('db', '/data')] } }, { top: { jobs: jobsOf(...job) } })
const timesOf = (cron, zone, after, count) =>
  [...timesAfter({ cron, zone }, Date.parse(after)).take(count)].map(time =>
    new Date(time).toJSON().slice(5, 16),
  )

/** `Scene` plays fleet for the leader's decisions, with one machine. */
class Scene {
  view = {
    units: new Map(),
    states: new Map(),
    machines: new Map([['a', { ...HOME, ip: '', metadata: {} }]]),
  }
  now = NOON - MINUTE
  record = undefined

  constructor(cron = '0 * * * *', more = {}) {
    const head = {
      phase: 'running',
      target: 1,
      good: 1,
      before: 0,
      last: 1,
      touched: [],
      jobsDone: [],
      made: [],
      dataPaths: [],
      home: HOME,
    }
    this.app = { name: 'shop', index: 1, head, revisions: new Map([[1, revisionWith(cron, more)]]) }
    this.at(this.now)
  }

  at(now) {
    this.now = now
    for (;;) {
      const decision = nextForJob(this.record, { ...this, appName: 'shop', name: 'dump', isTrial: false })
      if (decision.kind === 'wait') return this
      if (decision.kind === 'write') this.record = decodeRecord(encodeRecord(decision.record))
      if (decision.kind === 'destroy')
        for (const map of [this.view.units, this.view.states]) map.delete(decision.unit)
      if (decision.kind === 'launch')
        this.view.units.set(decision.unit, {
          name: decision.unit,
          desiredState: 'launched',
          options: parseUnit(decision.text),
        })
    }
  }

  report(systemdActiveState, systemdSubState, lastExit) {
    const { unit } = this.record.run
    this.view.units.get(unit).machineID = 'a'
    this.view.states.set(unit, [{ name: unit, machineID: 'a', systemdActiveState, systemdSubState }])
    this.view.containers = new Map([['a', new Map([[unit, { container: '', restarts: 0, lastExit }]])]])
    return this.at(this.now)
  }

  begin() {
    this.record = judgeClaim(
      this.record,
      { unit: this.record.run.unit, machine: HOME, token: 't' },
      this.now,
    ).record
    return this.report('activating', 'start')
  }

  get told() {
    return this.record.past.map(({ state, times, why }) =>
      [state, times?.count, why].filter(Boolean).join(' '),
    )
  }

  get troubles() {
    const app = statusOf(this.app, this.view, undefined, undefined, undefined, {
      recordOf: () => this.record,
      isTrial: false,
    })
    return jobTroubles(app, app.jobs[0], this.now).map(({ what, why }) => `${what}. ${why}`)
  }
}

t.test('both changes of the clock', async t => {
  const berlin = (cron, after, count) => timesOf(cron, 'Europe/Berlin', after, count)
  t.strictSame(
    berlin('30 2 * * *', '2027-03-27T00:00Z', 3),
    ['03-27T01:30', '03-28T01:00', '03-29T00:30'],
    'a skipped 02:30 runs at 03:00',
  )
  t.strictSame(
    berlin('15,45 2 * * *', '2027-03-27T12:00Z', 2),
    ['03-28T01:00', '03-29T00:15'],
    'two skipped times are one run',
  )
  t.strictSame(
    berlin('30 2 * * *', '2027-10-30T12:00Z', 2),
    ['10-31T00:30', '11-01T01:30'],
    'a repeated 02:30 runs once',
  )
  t.strictSame(
    berlin('30 2 * * *', '2027-10-31T01:10Z', 1),
    ['11-01T01:30'],
    'also for a leader that begins in between',
  )
  t.strictSame(
    berlin('30 * * * *', '2027-10-31T00:00Z', 3),
    ['10-31T00:30', '10-31T01:30', '10-31T02:30'],
    'an hourly job leaves no hour out',
  )
  t.strictSame(timesOf('0 0 29 2 *', 'Europe/Berlin', '2096-03-01T00:00Z', 1), ['02-28T23:00'], 'eight years')
  t.strictSame(
    timesOf('0 0 13 * 5', 'UTC', '2027-01-09T00:00Z', 2),
    ['01-13T00:00', '01-15T00:00'],
    'either day counts',
  )
})

t.test('a daily job runs once on each day of a year, whatever its zone and hour', async t => {
  const zones = [
    'Europe/Berlin',
    'America/Santiago',
    'Australia/Lord_Howe',
    'Africa/Casablanca',
    'Asia/Kathmandu',
  ]
  for (const zone of zones)
    for (const cron of ['0 0 * * *', '15 2 * * *', '45 1 * * *', '30 23 * * *']) {
      const days = [...timesAfter({ cron, zone }, NOON).take(365)].map(time =>
        Temporal.Instant.fromEpochMilliseconds(time).toZonedDateTimeISO(zone).toPlainDate(),
      )
      t.strictSame(
        days.filter((day, at) => !day.equals(days[0].add({ days: at }))),
        [],
        `${cron} in ${zone}`,
      )
    }
})

t.test('a run is claimed once', async t => {
  const { record } = new Scene().at(NOON)
  const claim = (record, token, id = 'a', unit = UNIT) =>
    judgeClaim(record, { unit, machine: { id, name: id }, token }, NOON)
  const claimed = claim(record, 'first').record
  t.strictSame(
    claim(claimed, 'first'),
    { kind: 'granted', record: claimed, run: claimed.run },
    'a lost answer may be asked for again',
  )
  t.match(claim(claimed, 'second', 'b'), { kind: 'refused', record: undefined })
  t.match(claim(claimed, 'second'), {
    kind: 'refused',
    record: { run: undefined, failure: { state: 'lost' } },
  })
  t.match(claim(record, 'first', 'a', 'shop.dump.r1@1002.service'), { kind: 'refused' })
  t.match(claim(NO_RECORD, 'first'), { kind: 'refused' }, 'an etcd that has lost the record starts nothing')
})

t.test('a failed run is a trouble until one succeeds, and is not repeated', async t => {
  const scene = new Scene()
    .at(NOON)
    .begin()
    .at(NOON + 3_000)
  scene.report('failed', 'failed', { at: NOON + 3_000, status: 137, cause: 'memory' }).at(NOON + 30 * MINUTE)
  t.strictSame(scene.troubles, [
    'shop: the job dump has failed. The run of 12:00 UTC: failed on core-01 after 3 s: it ran out of memory, and was killed (status 137). It is not repeated; fleetctl run shop dump adds one',
  ])
  t.equal(scene.view.units.size, 0)
  t.strictSame(
    scene
      .at(NOON + HOUR)
      .begin()
      .report('active', 'exited').troubles,
    [],
  )
  scene.at(NOON + 2 * HOUR).report('failed', 'failed')
  t.match(scene.troubles, [/failed on core-01: it could not start/])
  scene.at(NOON + 3 * HOUR).at(NOON + 3.25 * HOUR)
  t.match(scene.troubles, [/failed: it found no machine/])
})

t.test('a run is stopped after 24 hours, or after its orlop.timeout', async t => {
  const scene = new Scene().at(NOON).begin()
  t.equal(scene.at(NOON + DAY - 1).record.run.unit, UNIT)
  t.strictSame(scene.at(NOON + DAY).told, [
    'failed it was stopped after 24 hours',
    'skipped 23 the run before was still in progress',
  ])
  t.notOk(scene.view.units.has(UNIT))
  t.strictSame(
    new Scene()
      .at(NOON)
      .begin()
      .at(NOON + 59 * MINUTE).troubles,
    [],
  )
  t.match(
    new Scene()
      .at(NOON)
      .begin()
      .at(NOON + HOUR).troubles,
    ['shop: the job dump may hang'],
  )
  const short = new Scene('0 * * * *', { labels: { 'orlop.timeout': '5m' } }).at(NOON).begin()
  t.match(short.at(NOON + 5 * MINUTE).record.failure, { status: 124, why: 'it was stopped after 5 min' })
})

t.test(
  'a restore or a move stops a run. After a restore the schedule counts from now, and after a failover it does not',
  async t => {
    const through = (kind, more = {}) => {
      const scene = new Scene().at(NOON).begin()
      const { head } = scene.app
      const during = step => ({
        ...head,
        phase: 'preparing',
        newHome: { id: 'b', name: 'b' },
        generation: 1,
        transfer: { kind, step },
        ...more,
      })
      scene.app.head = during('unpack')
      t.ok(scene.at(NOON + MINUTE).record.run, 'it goes on while the data is copied')
      scene.app.head = during('swap')
      t.match(
        next(scene.app, scene.view, new Timers(scene.app, 0)),
        { steps: [{ kind: 'destroy', unit: UNIT }], task: undefined },
        'the data waits for its end',
      )
      scene.at(NOON + 2 * MINUTE).at(NOON + HOUR)
      scene.app.head = head
      return [...scene.at(NOON + 2.5 * HOUR).told, scene.record.run?.time]
    }
    t.strictSame(through('restore'), [
      'stopped the app was restored',
      'skipped 2 the app was restored',
      undefined,
    ])
    t.strictSame(through('move'), [
      'stopped the app was moved',
      'missed it waited for the move',
      NOON + 2 * HOUR,
    ])
    const failover = { generation: 1, from: HOME, to: { id: 'b', name: 'b' } }
    t.match(through('restore', { failover }), ['stopped the app failed over', /^missed/, NOON + 2 * HOUR])
  },
)

t.test('a changed schedule counts from now, and a month without a leader makes one run', async t => {
  const scene = new Scene()
  scene.app.revisions.set(1, revisionWith('10 * * * *'))
  t.strictSame(
    [scene.at(NOON + 20 * MINUTE).told, scene.record.due],
    [['skipped the schedule has changed'], NOON + 70 * MINUTE],
  )
  const { told, record } = new Scene('* * * * *').at(NOON + 30 * DAY + 0.5)
  t.equal(record.past[0].times.last, NOON + 30 * DAY - MINUTE)
  t.strictSame(
    timesBetween({ cron: '* * 1 * *', zone: 'Asia/Tokyo' }, NOON, NOON + 400 * DAY + 0.5)
      .slice(-2)
      .map(time => new Date(time).toJSON()),
    ['2028-02-01T14:58:00.000Z', '2028-02-01T14:59:00.000Z'],
  )
  t.strictSame(
    [told, record.run.time],
    [['missed 1002 it waited for etcd, or a machine to lead'], NOON + 30 * DAY],
  )
})

t.test('a job that does not get to run is a trouble', async t => {
  const scene = new Scene()
  scene.now = NOON + 20 * MINUTE
  t.match(scene.troubles, [
    'does not run. It was due at 12:00 UTC, and the machine that leads may run a release without jobs',
  ])
  scene.view.machines.clear()
  t.match(scene.at(scene.now).troubles, ["and waits for core-01, the app's home"])
  const ahead = new Scene()
    .at(NOON + 400 * DAY)
    .begin()
    .report('active', 'exited')
    .at(NOON + 5 * MINUTE)
  t.match(ahead.troubles, ["A machine's clock was wrong"])
  ahead.record = withStart(ahead.record, ahead.now)
  t.strictSame([ahead.at(ahead.now).troubles, ahead.record.due], [[], NOON + HOUR])
  for (const text of [
    '',
    '{}',
    '{"format":2,"launches":0,"past":[]}',
    '{"format":1,"launches":0,"past":[{}]}',
  ])
    t.equal(decodeRecord(text), undefined, text)
})

t.test('a plan refuses a machine without jobs, and notes a new schedule in the reboot window', async t => {
  const rebootWindow = { opensAt: NOON + 15 * HOUR, lengthMs: 3 * HOUR, everyMs: DAY }
  const machines = new Map([['core-01', { knowsJobs: true, rebootWindow }]])
  const [early, inside] = [revisionWith('0 2 * * *'), revisionWith('0 4 * * 3')]
  t.strictSame(jobRemarks(early, undefined, machines), { notes: [], refusals: [] })
  t.match(jobRemarks(inside, early, machines).notes, ['dump has times in the reboot window'])
  t.strictSame(jobRemarks(inside, inside, machines).notes, [])
  t.strictSame(jobRemarks(early, early, machines.set('core-02', {})).refusals, [
    'jobs and hooks: core-02 runs a release without them. Update the machines first',
  ])
})
