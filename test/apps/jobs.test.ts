// Jobs and hooks by the real fleetctl, appd, fleet and etcd, and beside the last release, which has neither.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { tryTool } from '#lib/host/run.ts'
import { appTroubles } from '#lib/troubles/apps.ts'
import { appRow } from '../../daemons/fleetctl/dashboard/apps.ts'
import { until } from '../fleet/lib/live.ts'
import { after, afterJob, volume } from '../lib/apps/revisions.ts'
import { layReleased } from '../lib/released.ts'
import { journalFile } from './lib/appd.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'

const WITHOUT_JOBS = '9600a615'
const SECRET = 'marked-7c1e'
const DB = { volumes: [volume('db', '/data')] }
const MANUAL = { image: 'shop:1', triggers: { manual: true } }
const at = cron => ({ image: 'shop:1', triggers: { schedule: [cron] } })

t.setTimeout(400_000)

async function open(t, options = {}) {
  const cluster = await AppCluster.open({ machines: 2, images: ['db:1', 'web:1', 'shop:1'], ...options })
  const laptop = await Laptop.open(cluster)
  t.teardown(async () => {
    await laptop.docker.close()
    await cluster.close()
  })
  const job = async name => (await cluster.ask('GET', '/v1/apps/shop')).jobs.find(one => one.name === name)
  return { cluster, laptop, job, fleetctl: line => laptop.fleetctl(line) }
}

for (const api of [2, 3])
  t.test(`apps, run, logs, stop and start know jobs, with API ${api}`, { timeout: 200_000 }, async t => {
    const { cluster, laptop, job, fleetctl } = await open(t, { api })
    const jobs = {
      broken: { ...MANUAL, environment: { CRASH: '1', TOKEN: SECRET } },
      closed: { ...at('0 0 1 1 *'), triggers: { manual: false, schedule: ['0 0 1 1 *'] } },
      long: { ...MANUAL, ...DB, environment: { HANG: '1' } },
      report: {
        ...at({ cron: '0 0 1 1 *', timezone: 'Europe/Berlin' }),
        depends_on: { ...after('db'), ...afterJob('seed') },
      },
      seed: MANUAL,
    }
    await laptop.write({ db: DB }, 'shop', { jobs })
    t.match(
      await fleetctl('deploy -y'),
      /^0 .*\+ report +shop:1, a job: 0 0 1 1 \* Europe\/Berlin\n.*shop runs revision 1\n$/s,
    )
    t.equal(await fleetctl('deploy -y'), '0 shop: nothing to do\n')
    t.strictSame(cluster.containers, ['shop.db.r1.1'])

    t.match(
      await fleetctl('run shop report'),
      /^0 .*seed: succeeded on core-0\d after \d+ s\n.*report: succeeded on /s,
    )
    t.match(
      await fleetctl('run shop broken'),
      /^1 .*broken: failed on core-0\d after \d+ s: it exited with status 1\n/s,
    )
    t.match(await fleetctl('run shop closed'), /^1 .*closed cannot be run by hand/)
    t.match(await fleetctl('run shop closed sh'), /^1 .*closed cannot be run by hand/)
    t.match(await fleetctl('restart shop seed'), /^1 seed is a job; fleetctl run shop seed runs it/)
    t.match(
      await fleetctl('logs shop broken'),
      /^0 broken \| orlop: starting the run of .* by hand\nbroken \| cannot start/s,
    )
    t.match(
      await fleetctl('apps shop'),
      /^0 shop: revision 1, running, a job has failed\n.*\nJOB +SCHEDULE +NEXT\nbroken +by hand +-\n {2}\d\d:\d\d UTC by hand {2}failed on .*\nreport +0 0 1 1 \* Europe\/Berlin +\d{4}-12-31 23:00 UTC, in /s,
    )
    const app = await cluster.ask('GET', '/v1/apps/shop', undefined, cluster.machines[1])
    const troubles = appTroubles(app, Date.now())
    t.match(troubles, {
      length: 1,
      0: { what: 'shop: the job broken has failed', lines: { 0: 'cannot start with CRASH=1 TOKEN=$TOKEN' } },
    })
    t.notMatch(JSON.stringify(app), SECRET)
    t.match(appRow(app, troubles, Date.now()).services[1], {
      name: 'broken',
      level: 'warn',
      why: /failed on core-0/,
    })

    const long = fleetctl('run shop long')
    await until(async () => (await job('long')).runs.at(-1)?.state === 'running')
    await laptop.write({ db: DB }, 'shop', { jobs: { ...jobs, long: { ...jobs.long, command: ['new'] } } })
    t.match(await fleetctl('deploy -y'), /^0 .*~ long +command\n/s)
    t.match(await fleetctl('stop shop db'), /^0 /)
    t.match(
      await fleetctl('export shop shop.tar'),
      /^1 services with data run/,
      'the run has outlasted the deploy, and writes',
    )
    t.match(
      await fleetctl('stop shop'),
      /^0 .*long +skips its times; its run of .* is stopped\n.*report is stopped\n/s,
    )
    t.match(await long, /^130 .*long: stopped on /s)
    t.strictSame([cluster.containers, await fleetctl('export shop shop.tar')], [[], '0 '])
    t.match(await fleetctl('stop shop closed'), /^0 .*closed is stopped, until fleetctl start shop closed\n/s)
    await until(async () => (await fleetctl('deploy --dry-run')).includes('the job closed stays stopped'))
    t.match(await fleetctl('deploy -y'), /^0 /)
    await cluster.settled('shop', ({ jobs }) => jobs[3].next !== undefined)
    t.equal(
      (await job('closed')).pausedBy,
      'stop',
      'a deploy starts only the jobs that were stopped with the app',
    )
    t.match(await fleetctl('start shop'), /^0 .*closed runs next at \d{4}-01-01 00:00 UTC/s)

    t.match(await fleetctl('undeploy -y --delete-data shop'), /^0 .*- report .*shop is removed\n$/s)
    const etcd = await cluster.fleet.connect()
    t.teardown(() => etcd.close())
    await until(
      async () =>
        !JSON.stringify(await etcd.keys.get('/_orlop/jobs', { recursive: true }).catch(() => '')).includes(
          'launches',
        ),
    )
    t.notMatch(cluster.log, /Error|\n +at /)
  })

t.test('hooks run in their order, and a failure is that of the deploy', { timeout: 100_000 }, async t => {
  const { cluster, laptop, fleetctl } = await open(t, { machines: 1 })
  const [{ docker, root }] = cluster.machines
  const write = (step, status) =>
    laptop.write({
      web: {
        stop_grace_period: '1s',
        pre_start: [{ environment: step }],
        post_start: [{ command: ['warm', status] }, { command: ['greet'], user: 'root' }],
        pre_stop: [{ command: ['finish', 'hang'] }, { command: ['never'] }],
      },
    })
  const ran = () => docker.execs.splice(0).map(({ container, Cmd }) => `${container} ${Cmd[0]}`)
  await write({}, '0')
  t.match(
    await fleetctl('deploy -y'),
    /^0 .*runs before web starts\n.*web-pre_start-1: done\n.*web: healthy/s,
  )
  t.strictSame(ran(), ['shop.web.r1.1 warm', 'shop.web.r1.1 greet'])
  t.equal(
    await readFile(journalFile(root, 'shop.web.r1@1.service'), 'utf8').then(text =>
      text.replaceAll('\n', ''),
    ),
    'warm 0greet',
  )

  await write({ CRASH: '1' }, '0')
  t.match(await fleetctl('deploy -y'), /^1 .*web-pre_start-1: failed on core-01.*shop is back at revision 1/s)
  t.strictSame([ran(), cluster.containers], [[], ['shop.web.r1.1']])
  await write({}, '7')
  t.match(
    await fleetctl('deploy -y'),
    /^1 .*web: failed on core-01.*post_start 1 exited with status 7.*shop is back at revision 1/s,
  )
  t.notMatch(ran().join(), 'greet')

  const script = `import('${import.meta.resolve('../../daemons/apps/ctl/main.ts')}').then(m => m.main(process.argv.slice(2), '', process.argv[1])).then(process.exit)`
  await cluster.killAppd(cluster.machines[0])
  const { status, stderr } = await tryTool(process.execPath, [
    '-e',
    script,
    '--',
    root,
    'pre-stop',
    'shop.web.r1@1.service',
  ])
  t.strictSame(
    [status, stderr],
    [1, 'finish hang\npre_stop 1 has not ended within the stop_grace_period of 1 s'],
    'also without appd',
  )
  t.strictSame(ran(), ['shop.web.r1.1 finish'])
})

t.test('beside a release without jobs', { timeout: 300_000 }, async t => {
  const { cluster, laptop, job, fleetctl } = await open(t)
  const [first, second] = cluster.machines
  const old = await layReleased(join(cluster.fleet.folder, 'old'), WITHOUT_JOBS)
  const boot = async (machine, checkout) => {
    await cluster.killAppd(machine)
    machine.checkout = checkout
    await cluster.startAppd(machine)
  }
  const labels = { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': '* * * * *' }
  await laptop.write({ web: {}, tick: { image: 'shop:1', deploy: { replicas: 0, labels } } })
  await boot(second, old)
  t.match(
    await fleetctl('deploy -y'),
    /^1 .*jobs and hooks: core-02 runs a release without them.*Nothing was changed/s,
  )
  await boot(first, old)
  t.match(await fleetctl('deploy -y'), /^1 .*jobs and hooks need a newer release/s)
  t.match(await fleetctl('apps'), /No app is deployed/)

  for (const machine of cluster.machines) await boot(machine, undefined)
  t.match(await fleetctl('deploy -y'), /^0 /)
  await cluster.settled(
    'shop',
    ({ jobs }) => jobs[0].runs.some(({ state }) => state === 'succeeded') && jobs[0].instances.length === 0,
  )
  const { next } = await job('tick')

  for (const machine of cluster.machines) await boot(machine, old)
  const starts = () =>
    cluster.machines.flatMap(({ systemd }) => [...systemd.starts].filter(([unit]) => unit.includes('.tick.')))
  const before = starts()
  t.match(await fleetctl('rollback shop 1'), /^0 /, 'the older leader rolls the revision out')
  await new Promise(resolve => setTimeout(resolve, next + 5_000 - Date.now()))
  t.strictSame(
    [starts(), cluster.containers],
    [before, ['shop.web.r1.1']],
    'after a fall-back it does not run, also not as a service',
  )
  const { status } = await tryTool(process.execPath, [
    join(old, 'daemons/apps/ctl/main.ts'),
    'claim',
    'shop.tick.r1@1001.service',
  ])
  t.equal(status, 2, "a run's unit cannot start there")

  for (const machine of cluster.machines) await boot(machine, undefined)
  await cluster.settled('shop', ({ jobs }) =>
    jobs[0].runs.some(({ state, time }) => state === 'succeeded' && time >= next),
  )
})
