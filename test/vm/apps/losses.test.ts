// Compose files that could lose data, with the real Compose, Docker and systemd.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { Cache } from '../../../build/cache/host/cache.ts'
import { runSteps } from './up.ts'

const HOME = 'core-02'

function compose(volumes, script, more = {}) {
  const service = { image: 'busybox', init: true, command: ['sh', '-c', `${script}; exec sleep 1d`] }
  const deploy = { update_config: { monitor: '1s' } }
  return JSON.stringify({ services: { db: { ...service, volumes, deploy, ...more } } })
}

async function deploy(t, lab, app, ...flags) {
  const { status, out, err } = await lab.run('deploy', '--yes', ...flags, `${app}/compose.yaml`)
  t.comment(out + err)
  return `${status} ${out}${err}`
}

async function sumOf(t, lab, path) {
  const [line] = await lab.lines(`sudo sha256sum ${path}`, [HOME])
  t.comment(line)
  return line
}

async function colleague(t, lab) {
  await lab.write({ 'team/compose.yaml': compose(['~/data:/data'], 'date >> /data/rows') })
  Object.assign(lab.env, { HOME: '/srv/one', ORLOP_CACHE: (await Cache.open()).root })
  t.teardown(() => Object.assign(lab.env, { HOME: process.env.HOME }))
  t.match(await deploy(t, lab, 'team', '--home', HOME), /^0 /)
  const before = await sumOf(t, lab, '/srv/one/data/rows')
  lab.env.HOME = '/Users/two'
  t.match(await deploy(t, lab, 'team'), /^1 .*db had \/srv\/one\/data on \/data.*--abandon/s)
  t.equal(await sumOf(t, lab, '/srv/one/data/rows'), before)
}

async function files(t, lab) {
  const volumes = ['./app.conf:/etc/app.conf:ro', './data:/data:rw', '/etc/letsencrypt:/keys']
  const script = 'cat /etc/app.conf >> /keys/list; date >> /data/rows'
  await lab.write({ 'site/compose.yaml': compose(volumes, script), 'site/data/rows': 'a row\n' })
  t.match(await deploy(t, lab, 'site', '--home', HOME), /^1 .*app.conf is missing.*Create it/s)
  await lab.write({ 'site/app.conf': 'one\n' })
  const plan = await lab.run('deploy', '--print', 'site/compose.yaml')
  t.comment(plan.err)
  t.match(plan.err, /cannot write to \.\/data.*--data.*--empty-data/s)
  const data = join(lab.folder, 'site/data')
  t.match(await deploy(t, lab, 'site', '--home', HOME, '--data', data), /^0 .*healthy on core-02, the home/s)
  t.equal(await lab.said('exec', 'site', 'db', 'head', '-n1', '/data/rows'), 'a row\n')

  await rm(data, { recursive: true })
  await lab.write({ 'site/compose.yaml': compose(volumes, 'true') })
  const paths = ['/etc/letsencrypt/list', '/var/lib/apps/site/project/data/rows']
  const sums = () => Promise.all(paths.map(path => sumOf(t, lab, path)))
  const before = await sums()
  t.match(await deploy(t, lab, 'site'), /^0 .*healthy on core-02/s)
  t.equal(await lab.said('exec', 'site', 'db', 'cat', '/keys/list'), 'one\n')
  t.strictSame(await sums(), before)
}

async function slowStart(t, lab) {
  const healthcheck = { test: 'test -e /tmp/up || { echo recovering; exit 1; }', interval: '5s', retries: 2 }
  const script = 'echo started >> /data/starts; sleep 60; touch /tmp/up'
  await lab.write({
    'slow/compose.yaml': compose(['./data:/data'], script, { restart: 'always', healthcheck }),
  })
  t.match(await deploy(t, lab, 'slow'), /^0 .*not healthy yet: recovering.*slow runs revision 1/s)
  t.equal(await lab.said('exec', 'slow', 'db', 'cat', '/data/starts'), 'started\n')
}

await runSteps(t, [
  ["a colleague's deploy does not start the database empty", colleague],
  ['a forgotten file is refused, and data of a trial and below /etc stays', files],
  ['a recovery that outlasts its health check is not interrupted', slowStart],
])
