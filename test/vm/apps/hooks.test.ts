// Hooks by `docker compose up` and by `fleetctl deploy`, on one machine. Debian's Compose has none, so both sides use
// that of conda-forge. Then a job, for which no Compose is at hand.

import { execFile } from 'node:child_process'
import { createReadStream } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { fromConda } from '../../lib/offsite.ts'
import { ROOT } from '../lib/image.ts'
import { keptSingle } from '../lib/kept.ts'
import { HOOK_PROJECTS } from './differential/hooks.ts'
import { removing } from './differential/shell.ts'
import { compare, MACHINE, openSide } from './differential/sides.ts'
import { Lab } from './lab.ts'

const PLUGINS = '/root/.docker/cli-plugins'
const COMPOSE = await fromConda('docker-compose=5.5.1', 'docker-compose')

t.setTimeout(0)
await t.test('on one machine', { timeout: 0, skip: COMPOSE === undefined && 'needs micromamba' }, async t => {
  const { orlop } = await keptSingle(t)
  const lab = await Lab.open(orlop.home)

  await t.test(
    'a job by labels runs at its times and by hand, and leaves nothing behind',
    { timeout: 0 },
    async t => {
      const schedule = 'CRON_TZ=Asia/Kathmandu * * * * *'
      const job = (script, more = {}) => ({
        image: 'busybox',
        command: ['sh', '-c', script],
        deploy: {
          replicas: 0,
          labels: { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': schedule, ...more },
        },
      })
      const rare = { 'swarm.cronjob.schedule': '@yearly' }
      const services = { tick: job('echo tick'), broken: job('echo no such table; exit 3', rare) }
      await lab.write({ 'cron/compose.yaml': JSON.stringify({ services }) })
      t.match(
        await lab.shown('deploy', '--yes', 'cron/compose.yaml'),
        /^0 .*tick +busybox, a job: \* \* \* \* \* Asia\/Kathmandu\n/s,
      )
      await lab.until('cron', 'a run', ({ jobs }) => jobs[1].runs.some(({ state }) => state === 'succeeded'))
      t.match(await lab.shown('stop', 'cron', 'tick'), /^0 .*tick is stopped/s)
      t.match(
        await lab.shown('logs', 'cron', 'tick'),
        /^0 tick \| orlop: starting the run of .* UTC\ntick \| tick\n/,
      )
      t.match(
        await lab.shown('run', 'cron', 'broken'),
        /^3 no such table\nbroken: failed on core-01 after .*: it exited with status 3\n$/,
      )
      t.match(await lab.shown('apps', 'cron'), /^0 cron: revision 1, running, a job has failed\nJOB/)
      const { jobs } = await lab.until('cron', 'no unit', ({ jobs }) =>
        jobs.every(({ instances }) => instances.length === 0),
      )
      t.strictSame(jobs[0].failure.lines, ['no such table'])
      t.equal(await lab.script(MACHINE, "docker ps -aq; systemctl list-units --all --no-legend 'cron.*'"), '')
      t.match(await lab.shown('undeploy', '--yes', 'cron'), /^0 /)
    },
  )

  await t.test('Compose and the cluster', { timeout: 0 }, async t => {
    const command = `sudo mkdir -p ${PLUGINS}; sudo install /dev/stdin ${PLUGINS}/docker-compose`
    const sending = promisify(execFile)(
      process.execPath,
      [join(ROOT, 'build/cli/main.ts'), 'ssh', MACHINE, '--', command],
      { env: lab.env },
    )
    createReadStream(COMPOSE).pipe(sending.child.stdin)
    await sending
    t.comment(await lab.script(MACHINE, 'docker compose version'))
    const [compose, cluster] = ['compose', 'cluster'].map(side => openSide(lab, side, HOOK_PROJECTS))
    await compose.group(['hooks'])
    await lab.script(MACHINE, removing('compose', ['hooks']))
    await cluster.group(['hooks'])
    t.match(Object.fromEntries(cluster.seen), {
      'hooks: the first start': 'first second post own',
      'hooks: the service reads what a step has fetched': 'db',
      'hooks: a changed step': 'stop stopped first changed post own',
      'hooks: a failed step': 'one',
    })
    await compare(t, compose, cluster)
  })
})
