// Jobs of each minute on three machines: one through a reboot and a partition, and one that dumps PostgreSQL through a
// deploy, a release and a failover. The containers' own lines say what has run, and the records what became of each time.

import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { RUN_BEGINS } from '#lib/apps/jobs/shapes.ts'
import { MACHINES } from '../apps/lab.ts'
import { PASSWORD, POSTGRES_SERVICE } from '../backups/rows.ts'
import { backUp, installBackup, runInOrder, untilBackups } from '../backups/steps.ts'
import { testImage } from '../lib/image.ts'
import { Site } from './site.ts'

const MINUTE_MS = 60_000
const HOME = 'core-02'
const CRON = { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': '* * * * *' }
const job = (image, script, more = {}) => ({
  image,
  command: ['sh', '-c', `echo ran; ${script}`],
  deploy: { replicas: 0, labels: CRON, update_config: { monitor: '1s' } },
  ...more,
})
const timeOf = text => Date.parse(`${text.replace(' ', 'T')}Z`)
const clock = time => new Date(time).toJSON().slice(11, 16)

/** `Ledger` gathers the accounts and the lines of one job. A record keeps only five runs, and a machine may die with its journal. */
class Ledger {
  accounts = new Map()
  lines = new Map()

  constructor(site, app, name) {
    Object.assign(this, { site, app, name })
  }

  async look() {
    const { out, status } = await this.site.lab.run('apps', '--json', this.app)
    const found = status === 0 ? JSON.parse(out).jobs.find(({ name }) => name === this.name) : undefined
    for (const { time, times, state, why } of found?.runs ?? [])
      if (state !== 'starting' && state !== 'running') this.#account(time, times?.last, state, why)
    return found
  }

  #account(first, last, state, why) {
    for (let time = first; time <= (last ?? first); time += MINUTE_MS)
      if (!['succeeded', 'failed', 'lost'].includes(this.accounts.get(time)?.state))
        this.accounts.set(time, { state, why })
  }

  async readJournals(machines) {
    const { lab } = this.site
    const entry = new RegExp(
      `${this.app}: ${this.name}, (\\S+ \\S+)(?: to (\\S+ \\S+))? UTC: (\\w+)[^:\\n]*(?:: (.*))?`,
      'g',
    )
    for (const machine of machines)
      for (const [, first, last, state, why] of (await this.site.journal(machine, 'appd')).matchAll(entry))
        this.#account(timeOf(first), last && timeOf(last), state, why)
    const { out } = await lab.run('logs', '--json', '--since', '0', this.app, this.name)
    for (const line of out.split('\n').filter(Boolean)) this.lines.set(line, JSON.parse(line))
  }

  async until(what, holds, lookMs = 20_000) {
    let found = await this.look()
    await this.site.until(
      what,
      async () => {
        found = await this.look()
        return found !== undefined && holds(found)
      },
      lookMs,
    )
    return found
  }

  /** Waits for a run that is due from now on to succeed. */
  untilWell(holds = _run => true) {
    const since = Date.now()
    return this.until('a run that succeeds', ({ runs }) =>
      runs.some(run => run.state === 'succeeded' && run.time > since && holds(run)),
    )
  }

  judge(t) {
    const starts = []
    const streams = Map.groupBy(this.lines.values(), ({ machine, unit }) => `${machine} ${unit}`)
    for (const lines of streams.values()) {
      let time = Number.NaN
      for (const { text } of lines.sort((a, b) => (a.time < b.time ? -1 : 1)))
        if (text.startsWith(RUN_BEGINS)) time = timeOf(/\d{4}-\S+ \S+/.exec(text)[0])
        else if (text === 'ran') starts.push(time)
    }
    const times = [...this.accounts.keys()].sort()
    const all = Array.from(
      { length: (times.at(-1) - times[0]) / MINUTE_MS + 1 },
      (_, at) => times[0] + at * MINUTE_MS,
    )
    const kinds = Map.groupBy(this.accounts.values(), ({ state, why }) => `${state}${why ? `: ${why}` : ''}`)
    for (const [kind, { length }] of kinds) t.comment(`${length} ${kind}`)
    const having = holds =>
      all.filter(time => holds(this.accounts.get(time)?.state, starts.includes(time))).map(clock)
    t.equal(
      new Set(starts).size,
      starts.length,
      `none of ${starts.length} containers ran for the time of another`,
    )
    t.notOk(starts.includes(Number.NaN), 'none ran without a claim')
    t.strictSame(
      having(state => state === undefined),
      [],
      `each of ${all.length} minutes is accounted for`,
    )
    t.strictSame(
      having((state, hasRun) => hasRun && (state === 'missed' || state === 'skipped')),
      [],
      'a missed time has not run',
    )
    t.strictSame(
      having((state, hasRun) => state === 'succeeded' && !hasRun),
      [],
      'one that succeeded has',
    )
  }
}

t.setTimeout(0)
await t.test('on three machines', { timeout: 0 }, async t => {
  await using site = await Site.open(MACHINES)
  const { lab, cluster } = site
  const [tick, dump] = [new Ledger(site, 'clock', 'tick'), new Ledger(site, 'shop', 'dump')]
  const deploy = async (app, file, ...flags) => {
    await lab.write({ [`${app}/compose.yaml`]: JSON.stringify(file) })
    return await lab.shown('deploy', '--yes', ...flags, `${app}/compose.yaml`)
  }
  const shop = version => ({
    volumes: { db: {}, dumps: {} },
    services: {
      db: { ...POSTGRES_SERVICE, environment: { ...POSTGRES_SERVICE.environment, VERSION: version } },
      dump: job('postgres:17', 'pg_dump -h db -U postgres -f /dumps/new && mv /dumps/new /dumps/last.sql', {
        environment: { PGPASSWORD: PASSWORD, VERSION: version },
        volumes: ['dumps:/dumps'],
        depends_on: ['db'],
      }),
    },
  })
  /** Returns a run of `tick` that has just begun. It lasts as long as its machine has the file. */
  const holdRun = async () => {
    await lab.lines('sudo mkdir -p /run/hold; sudo touch /run/hold/on')
    const since = Date.now()
    const isHeld = run => run.state === 'running' && Date.now() - Math.max(since, run.startedAt) > 25_000
    return (await tick.until('a run in progress', ({ runs }) => runs.some(isHeld), 10_000)).runs.find(isHeld)
  }
  const endOf = async ({ time }) => {
    await tick.until('its end', () => tick.accounts.has(time))
    return tick.accounts.get(time)
  }
  await site.releases.offerWith('0.2.0', ['backup'])

  await runInOrder(t, {
    async 'a job runs each minute, on any machine'(t) {
      await cluster.boot((await testImage({ quick: true })).images.raw)
      await installBackup(lab, MACHINES)
      const services = {
        tick: job('busybox', 'while [ -e /hold/on ]; do sleep 1; done', {
          volumes: ['/run/hold:/hold'],
          init: true,
        }),
      }
      t.match(await deploy('clock', { services }), /^0 /)
      await tick.untilWell()
    },
    async 'its machine is reset under a run: that is lost, and is not repeated'(t) {
      const run = await holdRun()
      await lab.lines(
        'sudo rm /run/hold/on',
        MACHINES.filter(name => name !== run.machine.name),
      )
      await lab.script(run.machine.name, 'sync; journalctl --sync')
      await lab.orlop.shown('halt', '--force', run.machine.name)
      await lab.orlop.shown('up', ...lab.upFlags)
      t.match(await endOf(run), { state: 'lost' })
      await tick.untilWell()
    },
    async 'its machine is cut off under a run: that is lost, and no other begins until the machine is back'(
      t,
    ) {
      const run = await holdRun()
      const [cut, others] = [run.machine.name, MACHINES.filter(name => name !== run.machine.name)]
      await lab.lines('sudo rm /run/hold/on', others)
      await lab.orlop.shown('network', 'partition', cut, '--', ...others)
      const seen = () => lab.script(others[0], 'fleetctl apps clock')
      await site.until('the loss', async () =>
        (await seen()).includes(`waits for ${cut}, where a lost run may still go on`),
      )
      await pause(MINUTE_MS)
      const text = await seen()
      site.note(text)
      t.match(text, new RegExp(`a job has failed\\n.*${clock(run.time)} UTC +lost on ${cut}`, 's'))
      t.notMatch(text, /running on|starting/)
      t.match(await lab.script(cut, 'docker ps'), 'clock.tick', 'it does go on')
      await lab.orlop.shown('network', 'heal')
      await lab.script(cut, 'rm /run/hold/on')
      await tick.untilWell()
    },
    async 'no time of it ran twice'(t) {
      await lab.shown('apps', 'clock')
      await tick.readJournals(MACHINES)
      tick.judge(t)
      t.match(await lab.shown('undeploy', '--yes', 'clock'), /^0 /)
    },
    async 'a job dumps PostgreSQL each minute, through a deploy of both'(t) {
      t.match(await lab.shown('backups', '--on', 'core-03'), /^0 /)
      t.match(await deploy('shop', shop('1'), '--home', HOME), /^0 /)
      await lab.said(
        'exec',
        'shop',
        'db',
        'psql',
        '-U',
        'postgres',
        '-c',
        "create table notes as select 'precious'",
      )
      await dump.until('a run in progress', ({ runs }) => runs.at(-1)?.state === 'running', 3_000)
      t.match(await deploy('shop', shop('2')), /^0 /)
      await dump.untilWell(({ unit }) => unit.includes('.r2@'))
    },
    async 'through a release on all machines'(t) {
      await site.setLock('lock')
      const before = await Promise.all(MACHINES.map(machine => site.stateOf(machine)))
      await Promise.all(MACHINES.map(machine => site.install(machine, '0.2.0')))
      await site.setLock('unlock')
      for (const [at, machine] of MACHINES.entries())
        t.match(await site.untilBack(machine, before[at].boots + 1), { version: '0.2.0' }, machine)
      await dump.untilWell()
      await dump.readJournals(MACHINES)
      t.strictSame(
        [...dump.accounts.values()].filter(({ state }) => state === 'lost'),
        [],
        'no restart has cut a run off',
      )
    },
    async 'through the death of its home, and a failover'(t) {
      await backUp(lab, 'shop')
      t.match(await lab.shown('backups', 'shop', '--failover', '3m'), /^0 /)
      await untilBackups(lab, 'shop', 'the first test', ({ test }) => test)
      await lab.until('shop', 'its failover', ({ failover }) => failover?.state === 'ready')
      await dump.readJournals([])
      // Between two runs, since the next would wait 15 minutes after a lost one. The partition has shown that.
      await dump.until(
        'a pause',
        ({ runs }) =>
          runs.at(-1).state === 'succeeded' ||
          (runs.at(-1).state === 'skipped' && runs.at(-2).state === 'succeeded'),
        2_000,
      )
      await lab.script(HOME, 'journalctl --sync; journalctl --namespace=app-shop --sync')
      await lab.orlop.shown('halt', '--force', HOME)
      await dump.untilWell(({ machine }) => machine.name === 'core-03')
      t.match(
        await lab.shown('run', 'shop', 'dump', 'grep', '-x', 'precious', '/dumps/last.sql'),
        /^0 precious\n/,
      )
    },
    async 'no time of it ran twice, and each missed one is accounted for'(t) {
      await lab.shown('apps', 'shop')
      await lab.orlop.shown('up', ...lab.upFlags)
      await lab.untilListed()
      await dump.look()
      await dump.readJournals(MACHINES)
      dump.judge(t)
      t.ok(dump.accounts.values().some(({ state, why }) => state === 'missed' && why.includes(HOME)))
    },
  })
})
