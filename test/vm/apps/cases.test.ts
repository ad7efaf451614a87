// Projects that have gone wrong, on three machines. They are not in this repository: ORLOP_APP_CASES names their folder.

import { execFileSync } from 'node:child_process'
import { chmod, mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { Cache } from '../../../build/cache/host/cache.ts'
import { keptCluster } from '../lib/kept.ts'
import { Lab, MACHINES } from './lab.ts'
import { useDockerOf } from './laptop.ts'

const CASES = process.env.ORLOP_APP_CASES
const DONE = /^0 .* runs revision/s

const deploy = (lab, folder, ...flags) => lab.shown('deploy', '--yes', `${folder}/compose.yaml`, ...flags)
const remove = (lab, ...apps) =>
  Promise.all(apps.map(app => lab.said('undeploy', '--yes', '--no-block', app)))
const curl = (lab, words) => lab.script('core-03', `curl -sm60 ${words}`)

/** Returns a second Compose file, which keeps a service on one machine. */
async function on(lab, machine, service) {
  const deploy = { placement: { constraints: [`node.labels.name == ${machine}`] } }
  await lab.write({ [`${service}.json`]: JSON.stringify({ services: { [service]: { deploy } } }) })
  return `${service}.json`
}

async function machineOf(lab, app, name) {
  const { services } = await lab.untilReady(app)
  return services.find(service => service.name === name).instances[0].machine.name
}

async function twoApps(t, lab) {
  t.match(await deploy(lab, 'two-apps/front', await on(lab, 'core-01', 'front')), DONE)
  t.match(await deploy(lab, 'two-apps/blog', await on(lab, 'core-03', 'blog')), DONE)
  t.strictSame(
    [await machineOf(lab, 'front', 'front'), await machineOf(lab, 'blog', 'blog')],
    ['core-01', 'core-03'],
  )
  await lab.orlop.until('an answer', async () => /\| [0-9a-f]{12}$/m.test(await lab.said('logs', 'front')))
  const name = await lab.said('exec', 'blog', 'blog', 'hostname')
  t.equal(await lab.shown('exec', 'front', 'front', 'wget', '-qO-', 'blog.blog:8080/hostname'), `0 ${name}`)
  await remove(lab, 'front', 'blog')
}

async function storeAndProbe(t, lab) {
  await mkdir(join(lab.folder, 'store/uploads'))
  await chmod(join(lab.folder, 'probe/www/cgi-bin/ask'), 0o755)
  t.match(await deploy(lab, 'store', '--home', 'core-02'), DONE)
  const flags = ['--route', 'http://probe.example.com=web:80', '--trusted-proxy', '127.0.0.1', '--access-log']
  t.match(await deploy(lab, 'probe', await on(lab, 'core-01', 'web'), ...flags), DONE)
  t.strictSame(
    [await machineOf(lab, 'probe', 'web'), await machineOf(lab, 'store', 'files')],
    ['core-01', 'core-02'],
  )
  const fetched = name => lab.shown('exec', 'probe', 'web', 'wget', '-T30', '-qO-', `http://${name}:8080`)
  for (const name of ['files', 'files.store']) t.match(await fetched(name), /^0 seeded at \S+\n$/, name)
  t.equal(await lab.shown('exec', 'store', 'files', 'ls', '/uploads'), '0 first\n')

  const visit = (path, more = '') => curl(lab, `-H 'Host: probe.example.com' ${more} '127.0.0.1${path}'`)
  const forwarded = "-H 'X-Forwarded-For: 192.0.2.7' -H 'X-Forwarded-Proto: https'"
  const seen = await visit('/cgi-bin/ask', forwarded)
  t.comment(seen)
  for (const line of ['HTTP_X_REAL_IP=192.0.2.7', 'HTTP_X_FORWARDED_PROTO=https']) t.match(seen, line)
  t.equal(await visit('/cgi-bin/ask?header=17000'), 'ok\n')
  t.match(await visit('/cgi-bin/ask?header=90000'), /502/)
  t.match(await lab.shown('logs', 'probe'), /proxy@core-03 +\| .*200 GET.*proxy@core-03 +\| .*502 GET/s)

  await lab.said('exec', 'probe', 'web', 'touch', '/tmp/sick')
  await lab.until('probe', 'its sickness', ({ services: [web] }) => web.ready === 0)
  t.match(await lab.shown('apps', 'probe'), /is down.*web +0\/1 .*unhealthy on core-01: its check failed/s)
  t.equal(await visit('/'), 'probe\n', 'it still has its name')
  const first = await lab.until('probe', 'a spare', ({ services: [web] }) => web.ready === 1)
  t.match(
    first.services[0].instances,
    [{ index: 1 }, { index: 2, state: 'passed' }],
    'the new one comes first',
  )
  await lab.until('probe', 'the replacement', ({ services: [{ ready, instances }] }) => {
    return ready === 1 && instances.length === 1 && instances[0].restarts === 1
  })
  t.match(await lab.shown('apps', 'probe'), /last exit: web.1 was restarted, because it was unhealthy/)
  await lab.script('core-02', 'systemctl restart docker')
  await lab.untilReady('store')
  t.match(await fetched('files'), /^0 seeded at \S+\n$/, 'seed has run once')
  await remove(lab, 'store', 'probe')
}

async function recovery(t, lab) {
  t.match(await deploy(lab, 'recovery', '--home', 'core-03'), DONE)
  await lab.script('core-03', 'docker kill recovery.db.r1.1')
  await lab.until('recovery', 'its check', ({ services: [db] }) => db.why.includes('not healthy yet'))
  t.match(await lab.shown('apps', 'recovery'), /db +0\/1 .*exited with status 137/s)
  await lab.untilReady('recovery')
  t.match(
    await lab.shown('logs', '--lines', '99', 'recovery'),
    /^(?!.*begins.*begins).*begins.*recovery is done/s,
  )
  await remove(lab, 'recovery')
}

async function nginx(t, lab) {
  t.match(await deploy(lab, 'nginx'), DONE)
  const both = async () =>
    `${await curl(lab, '127.0.0.1:8081/hostname')}${await curl(lab, '127.0.0.1:8082/hostname')}`
  t.match(await both(), /^([0-9a-f]{12}\n)\1$/)
  await lab.write({ 'other.yaml': 'services: {app: {hostname: other}}' })
  t.match(await deploy(lab, 'nginx', 'other.yaml'), DONE)
  t.equal(await both(), 'other\nother\n', 'both follow a roll-out')
  await remove(lab, 'nginx')
}

async function starts(t, lab) {
  t.match(await deploy(lab, 'pair'), DONE)
  await remove(lab, 'pair')
  t.match(await deploy(lab, 'slow-start'), DONE)
  await remove(lab, 'slow-start')
  t.match(
    await deploy(lab, 'closed-port'),
    /^0 .*waiting until port 9229.*listens on no port.* runs revision/s,
  )
  await remove(lab, 'closed-port')
  // The tests' busybox is Debian's, whose nc lacks -z.
  await lab.write({ 'nc.yaml': 'services: {web: {healthcheck: {test: nc 127.0.0.1 8080 </dev/null}}}' })
  t.match(await deploy(lab, 'rare-check', 'nc.yaml', '--home', 'core-01'), DONE)
  const format =
    '{{.State.StartedAt}} {{(index .State.Health.Log 0).Start.UTC.Format "2006-01-02T15:04:05Z"}}'
  const [started, checked] = (
    await lab.script('core-01', `docker inspect -f '${format}' rare-check.web.r1.1`)
  )
    .trim()
    .split(' ')
    .map(Date.parse)
  t.ok(
    checked - started < 100_000,
    `the first check comes after ${checked - started} ms, and not after two minutes`,
  )
  await remove(lab, 'rare-check')
}

async function files(t, lab) {
  await mkdir(join(lab.folder, 'owner/uploads'))
  await chmod(join(lab.folder, 'owner/app.conf'), 0o600)
  t.match(await deploy(lab, 'owner'), DONE)
  const script = 'cat /etc/app.conf; ls /uploads'
  t.equal(await lab.shown('exec', 'owner', 'web', 'sh', '-c', script), '0 colour = blue\npicture\n')
  t.match(await deploy(lab, 'system-path'), /^0 .*are data on the app's home/s)
  t.equal(await lab.shown('exec', 'system-path', 'web', 'cat', '/etc/timezone'), '0 Etc/UTC\n')
  await remove(lab, 'owner', 'system-path')
  t.match(await deploy(lab, 'forgotten'), /^1 .*app.conf is missing/s)
  await lab.write({ 'forgotten/app.conf': 'now there\n' })
  t.match(await deploy(lab, 'forgotten'), DONE)
  t.match(await lab.said('logs', 'forgotten'), /now there/)
  t.match(await deploy(lab, 'tried-here', '--data', join(lab.folder, 'tried-here/data')), DONE)
  t.match(await lab.said('exec', 'tried-here', 'web', 'cat', '/data/rows'), /^a row\n.+\n$/)
  await remove(lab, 'forgotten', 'tried-here')
}

/** These two change the environment of fleetctl, and so come last. */
async function colleagueAndBuild(t, lab) {
  Object.assign(lab.env, { HOME: '/home/one', ORLOP_CACHE: (await Cache.open()).root })
  t.match(await deploy(lab, 'colleague', '--home', 'core-02'), DONE)
  lab.env.HOME = '/Users/two'
  t.match(await deploy(lab, 'colleague'), /^1 .*db had \/home\/one\/data/s)
  lab.env.HOME = process.env.HOME
  await useDockerOf(lab, 'core-01', 'busybox')
  t.match(await deploy(lab, 'one-build'), DONE)
  const images = await lab.lines("docker ps --filter label=orlop.app=one-build --format '{{.Image}}'")
  t.strictSame([images.length, new Set(images).size], [2, 1], `one image: ${images}`)
}

t.setTimeout(0)
await t.test(
  'real cases',
  { timeout: 0, skip: CASES === undefined && 'ORLOP_APP_CASES is not set' },
  async t => {
    const lab = await Lab.open((await keptCluster(t)).orlop.home)
    for (const folder of ['apps', 'compose-faults'])
      execFileSync('cp', ['-R', '--no-preserve=mode', `${join(CASES, folder)}/.`, lab.folder])
    await lab.installIngress()
    for (const name of MACHINES) {
      const patch = `[{"op":"add","path":"/'$(cat /etc/machine-id)'/metadata/name","value":{"value":"${name}"}}]`
      const curl = "curl -sf --unix-socket /run/fleet.sock -X PATCH -H 'Content-Type: application/json'"
      t.equal(await lab.script(name, `${curl} -d '${patch}' fleet/fleet/v1/machines; echo $?`), '0\n')
    }
    // The recovery mostly waits. With more at once, emulated machines lose etcd's leader.
    t.jobs = 2
    for (const step of [recovery, files]) t.test(step.name, { timeout: 0, buffered: true }, t => step(t, lab))
    for (const step of [storeAndProbe, starts, twoApps, nginx, colleagueAndBuild])
      await t.test(step.name, { timeout: 0, buffered: false }, t => step(t, lab))
  },
)
