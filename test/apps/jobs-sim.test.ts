// Jobs on simulated machines: a time runs at most once, and each row of docs/jobs.md, "When a job cannot run".

import t from 'tap'
import { withAsked, withStart, withStop } from '#lib/apps/jobs/orders.ts'
import { headForUndeploy } from '#lib/apps/rollout/begin.ts'
import { claimRun } from '../../daemons/apps/jobs/claim.ts'
import { JobStore } from '../../daemons/apps/jobs/store.ts'
import { after, volume } from '../lib/apps/revisions.ts'
import { blowAtStep, storm } from './jobs-sim/storms.ts'
import { JobWorld } from './jobs-sim/world.ts'

const MINUTE = 60_000
const DB = { volumes: [volume('db', '/data')], healthcheck: { test: ['CMD', 'true'] } }
const minutely = (more = {}) => ({ triggers: { schedule: [{ cron: '* * * * *', ...more }] } })

t.setTimeout(300_000)

/** Returns a world a few seconds before the first time of `tick`, and a summary of its record in minutes from then. */
async function open(t, job, { services = {}, ms = 5_000, machines = 3 } = {}) {
  const jobs = new JobWorld(1, machines)
  t.teardown(() => jobs.world.close())
  jobs.behaviour = () => ({ ms, status: 0 })
  await jobs.pass(2_000)
  await jobs.deploy(services, { tick: job })
  await jobs.until(() => jobs.record('tick')?.due, 3 * MINUTE)
  const first = jobs.record('tick').due
  const minute = time => (time === undefined ? 'asked' : (time - first) / MINUTE)
  const told = () =>
    jobs
      .record('tick')
      .past.map(
        ({ time, times, state, why }) =>
          `${minute(time)}${times ? `-${minute(times.last)}` : ''} ${state}${why ? `: ${why}` : ''}`,
      )
  const at = (minutes, tick) => jobs.pass(first + minutes * MINUTE - jobs.now, tick)
  const runner = () => jobs.world.hosts.get(jobs.starts.at(-1).machine)
  return { jobs, world: jobs.world, told, at, runner, ran: () => jobs.starts.map(({ time }) => minute(time)) }
}

function cut(host, isCut) {
  for (const link of [host.machine.link, host.appd.link]) link.isCut = isCut
}

t.test(
  'a leader or a claimant that is killed at any step runs no time twice, and loses none without a word',
  async t => {
    // The write of the run, the launch, the claim, the end and the destruction.
    for (const blow of ['killed after', 'crashed'])
      for (const step of [1, 2, 3, 4, 5])
        t.strictSame(await blowAtStep(step, blow), [], `${blow} at step ${step}`)
  },
)

t.test('of two machines that claim a run at one moment, one gets it', async t => {
  const { jobs, world } = await open(t, minutely())
  for (const host of world.hosts.values()) world.killAppd(host)
  const unit = 'shop.other.r1@1001.service'
  await jobs.order('other', record => ({
    ...record,
    run: { state: 'starting', time: 1, unit, launchedAt: 1 },
  }))
  const claims = ['m1', 'm2'].map(id => {
    const store = new JobStore({ keys: world.fleet.etcd.connect(id).client.keys, clock: world.fleet.clock })
    return claimRun(store, { unit, machine: { id, name: id }, token: id }, Date.now, async () => {})
  })
  const ends = await world.fleet.pass(Promise.allSettled(claims))
  t.strictSame(ends.map(({ status }) => status).sort(), ['fulfilled', 'rejected'])
})

t.test('random faults', async t => {
  t.strictSame((await storm(1)).mistakes, [])
})

t.test('its machine dies: the run is lost, and is not repeated', async t => {
  const { jobs, world, told, at, runner, ran } = await open(t, minutely(), { ms: 30_000 })
  await at(0.2)
  const host = runner()
  world.killAppd(host)
  await world.fleet.crash(host.machine)
  world.fleet.start(host.machine)
  world.startAppd(host)
  await at(0.9)
  t.equal(jobs.record('tick').failure.state, 'lost')
  await at(1.9)
  t.strictSame(told(), [`0 lost: ${host.machine.id} or the unit restarted`, '1 succeeded'])
  t.strictSame([ran(), jobs.record('tick').failure], [[0, 1], undefined])
})

t.test('partition: the next run waits 15 minutes for the machine of one that may go on', async t => {
  const { jobs, told, at, runner, ran } = await open(t, minutely(), { ms: 60 * MINUTE })
  await at(0.1)
  const { id } = runner().machine
  cut(runner(), true)
  jobs.behaviour = () => ({ ms: 1_000, status: 0 })
  await at(15.2)
  t.strictSame(ran(), [0])
  await at(16.9)
  t.strictSame(told(), [
    `0 lost: ${id} became unreachable`,
    `1-14 missed: it waited for ${id}, where a lost run may still go on`,
    '15 succeeded',
    '16 succeeded',
  ])
})

t.test('without etcd nothing starts. Then one makes one late run, and skip none', async t => {
  for (const [missed_fires, expected] of [
    ['one', ['0-5 missed: it waited for etcd, or a machine to lead', '10 succeeded']],
    ['skip', ['0-10 missed: it waited for etcd, or a machine to lead']],
  ]) {
    const jobs = new JobWorld(1, 1)
    await jobs.pass(2_000)
    await jobs.deploy({}, { tick: { triggers: { schedule: [{ cron: '*/5 * * * *', missed_fires }] } } })
    await jobs.until(() => jobs.record('tick')?.due, MINUTE)
    const { due } = jobs.record('tick')
    jobs.world.fleet.etcd.isDown = true
    await jobs.pass(due + 12.5 * MINUTE - jobs.now)
    t.strictSame(jobs.starts, [])
    jobs.world.fleet.etcd.isDown = false
    await jobs.pass(2 * MINUTE)
    const minute = time => (time - due) / MINUTE
    const told = ({ time, times, state, why }) =>
      `${minute(time)}${times ? `-${minute(times.last)}` : ''} ${state}${why ? `: ${why}` : ''}`
    t.strictSame(jobs.record('tick').past.map(told), expected)
    await jobs.world.close()
  }
})

t.test('overlap: forbid skips and records it, and queue keeps one run waiting', async t => {
  const skipped = 'skipped: the run before was still in progress'
  const forbid = await open(t, minutely(), { ms: 150_000, machines: 1 })
  await forbid.at(3.5)
  t.strictSame(
    [forbid.ran(), forbid.told()],
    [
      [0, 3],
      ['0 succeeded', `1-2 ${skipped}`],
    ],
  )
  const queue = await open(t, minutely({ concurrency: 'queue' }), { ms: 150_000, machines: 1 })
  await queue.at(2.9)
  t.strictSame(
    [queue.ran(), queue.told()],
    [
      [0, 2],
      ['0 succeeded', `1 ${skipped}`],
    ],
  )
})

t.test('a deploy lets a run finish, and the next waits for the roll-out', async t => {
  const job = { ...minutely(), depends_on: after('db') }
  const { jobs, told, at } = await open(t, job, { services: { db: DB }, ms: 40_000 })
  await at(0.2)
  const slow = { ...DB, environment: { NEW: '1' }, deploy: { update_config: { monitor: '130s' } } }
  await jobs.deploy({ db: slow }, { tick: { ...job, environment: { NEW: '1' } } })
  await at(3.5)
  t.strictSame(told(), [
    '0 succeeded',
    '1 missed: it waited for the roll-out',
    '2 succeeded',
    '3 skipped: the run before was still in progress',
  ])
  t.match(
    jobs.record('tick').past.map(({ unit }) => unit),
    [/\.r1@/, undefined, /\.r2@/],
  )
})

t.test('a run waits for a dependency that is stopped, and for a home that is away', async t => {
  const job = { ...minutely(), depends_on: after('db') }
  const { jobs, world, told, at } = await open(t, job, { services: { db: DB } })
  await at(0.5)
  await world.fleet.setDesired('shop.db.r1@1.service', 'loaded')
  await at(2.2)
  await world.fleet.setDesired('shop.db.r1@1.service', 'launched')
  await at(3.3)
  const home = world.hosts.get((await jobs.app()).head.home.id)
  cut(home, true)
  await at(5.1)
  cut(home, false)
  await at(6.5)
  t.strictSame(told(), [
    '0 succeeded',
    '1 missed: it waited for db to be healthy',
    '2 succeeded',
    '3 succeeded',
    `4 missed: it waited for ${home.machine.id}, the app's home`,
    '5 succeeded',
    '6 succeeded',
  ])
})

t.test('a restart waits for the run, and no run starts on that machine', async t => {
  const { jobs, world, at, runner, ran } = await open(t, minutely(), { ms: 40_000 })
  await at(0.1)
  const host = runner()
  const drain = () => world.fleet.pass(host.appd.restart.drain())
  t.strictSame(await drain(), ['the run of shop.tick'])
  t.strictSame(host.appd.restart.work(), [], 'only within the 15 minutes of a drain')
  await at(0.9)
  t.strictSame(await drain(), [])
  await at(2.5)
  t.strictSame(
    [ran(), jobs.starts.filter(({ machine }) => machine === host.machine.id).length],
    [[0, 1, 2], 1],
  )

  const single = await open(t, minutely(), { machines: 1 })
  await single.at(0.5)
  await single.world.fleet.pass(single.runner().appd.restart.drain())
  await single.at(1.5)
  t.strictSame(single.ran(), [0], 'not even on the only machine')
  single.runner().appd.restart.stay()
  await single.at(1.9)
  t.strictSame(single.ran(), [0, 1])
})

t.test('a clock that is set back repeats no time', async t => {
  const { jobs, at, ran } = await open(t, minutely(), { machines: 1 })
  await at(1.5)
  jobs.skews.set('m1', -2 * MINUTE)
  await jobs.deploy({}, { tick: minutely({ cron: '*/1 * * * *' }) })
  await at(4.5)
  t.strictSame(ran(), [0, 1, 2])
})

t.test(
  'stop ends a run and pauses, run adds one, and start and the end of a trial count from now',
  async t => {
    const { jobs, told, at } = await open(t, minutely(), { ms: 20_000, machines: 1 })
    await at(0.1)
    await jobs.order('tick', withStop)
    await at(1.2)
    t.ok(jobs.starts[0].endedAt - jobs.starts[0].at < 15_000)
    await jobs.order('tick', (record, now) => withAsked(record, 'tick', now))
    await at(2.5)
    await jobs.order('tick', withStart)
    await at(3.5)
    jobs.isTrial = true
    await at(5.5)
    jobs.isTrial = false
    await at(6.5)
    t.strictSame(told(), [
      '0 stopped: the job was stopped',
      '1-2 skipped: the job was stopped',
      'asked succeeded',
      '3 succeeded',
      '4-5 skipped: the cluster was a trial',
      '6 succeeded',
    ])
  },
)

t.test('an app whose head is merely absent keeps its run and its record', async t => {
  const { jobs, world, at } = await open(t, minutely(), { ms: 50_000, machines: 1 })
  await at(0.1)
  await world.fleet.pass(world.fleet.client.keys.delete('/_orlop/apps/shop/head'))
  await at(0.5)
  t.strictSame([jobs.record('tick')?.run?.state, jobs.starts[0].endedAt], ['running', undefined])
})

t.test('a job that leaves the file finishes its run, and an undeploy ends one', async t => {
  const { jobs, world, at } = await open(t, minutely(), { ms: 50_000, machines: 1 })
  await at(0.1)
  await jobs.deploy({}, { other: minutely() })
  await at(1.2)
  await jobs.command((app, view) => headForUndeploy(app, false, view))
  await at(1.7)
  const spans = jobs.starts.map(({ job, at, endedAt }) => [job, endedAt - at >= 50_000])
  t.strictSame(spans, [
    ['tick', true],
    ['other', false],
  ])
  t.strictSame(
    [jobs.record('tick'), jobs.record('other'), await jobs.app()],
    [undefined, undefined, undefined],
  )
  t.strictSame(world.hosts.get('m1').machine.systemd.alive, [])
})
