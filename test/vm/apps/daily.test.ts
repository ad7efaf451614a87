// The days after a deploy, on one machine: commands, memory, a flood of lines, many versions, and a power cut.

import t from 'tap'
import { keptSingle } from '../lib/kept.ts'
import { Lab } from './lab.ts'
import { REGISTRY, serveVersions } from './registry.ts'

const MACHINE = 'core-01'
const DEPLOYS = 20
const QUICK = { init: true, deploy: { update_config: { monitor: '1s' } } }
const sh = script => ({
  image: 'busybox',
  command: ['sh', '-c', script.replaceAll('$', () => '$$')],
  ...QUICK,
})

async function deploy(t, lab, app, services, top = {}) {
  await lab.write({ [`${app}/compose.yaml`]: JSON.stringify({ services, ...top }) })
  t.match(await lab.shown('deploy', '--yes', `${app}/compose.yaml`), /^0 .* runs revision/s)
}

async function commands(t, lab) {
  const services = word => ({
    web: {
      ...sh(`echo ${word} starts; exec sleep 1d`),
      user: 'nobody',
      environment: { WORD: word },
      volumes: ['./rows:/rows'],
    },
    seed: { ...sh('echo row >> /rows/list; echo seeded'), restart: 'no', volumes: ['./rows:/rows'] },
  })
  await deploy(t, lab, 'shop', services('one'))
  const [since] = await lab.lines('date +%s', [MACHINE])
  await deploy(t, lab, 'shop', services('two'))
  t.match(await lab.shown('logs', 'shop'), /seed\.1.* \| seeded/, 'a service that is done')
  t.match(
    await lab.shown('logs', '-t', 'shop', 'web'),
    /web\.1 r1 .*one starts\n.*web\.1 r2 .*two starts\n$/s,
  )
  t.match(await lab.shown('logs', '--since', since, 'shop'), /^0 web\.1[ r2]* \| two starts\n$/)
  t.equal(await lab.shown('exec', '-u', 'root', 'shop', 'web', 'id', '-u'), '0 0\n')
  t.match(await lab.orlop.shown('fleetctl', 'exec', 'shop', 'web', 'tty'), /\/dev\/pts\/\d/)
  t.match(await lab.shown('restart', 'shop', 'wbe'), /^1 shop has no service "wbe"; did you mean web\?/)
  t.match(await lab.shown('stop', 'shpo'), /^1 there is no app or unit "shpo"; did you mean shop\?/)
  t.match(await lab.shown('restart', 'shop', 'web'), /^0 /)
  t.match(await lab.shown('stop', 'shop'), /^0 /)
  t.match(
    await lab.shown('apps', 'shop'),
    /seed +done.*web +0\/1.*was stopped.*2: deployed 20.* UTC by \S+@/s,
  )
  const script = 'echo $WORD $MORE $(id -u); cat /rows/list; touch /rows/own; exit 7'
  t.equal(
    await lab.shown('run', '-e', 'MORE=more', 'shop', 'web', 'sh', '-c', script),
    '7 two more 65534\nrow\n',
  )
  t.match(await lab.shown('start', 'shop'), /^0 /)
  t.match(await lab.shown('start', 'shop', 'seed'), /^0 .*seed runs again/s)
  t.equal(await lab.said('exec', 'shop', 'web', 'cat', '/rows/list'), 'row\nrow\n')
  t.equal((await lab.said('logs', 'shop', 'web')).match(/two starts/g).length, 3)
  t.strictSame(await lab.lines('docker ps -aq --filter label=orlop.one-off', [MACHINE]), [])
  t.match(await lab.shown('status', 'shop.web.r2@1.service'), /two starts/)
}

async function memory(t, lab) {
  const hog = { ...sh('mkfifo /tmp/go; read go < /tmp/go; exec tail /dev/zero'), mem_limit: '16m' }
  await deploy(t, lab, 'hog', { hog })
  await lab.run('exec', 'hog', 'hog', 'sh', '-c', 'echo > /tmp/go')
  await lab.until('hog', 'its restart', ({ services: [{ ready, instances }] }) => {
    return ready === 1 && instances[0].restarts === 1 && instances[0].memoryBytes > 0
  })
  t.match(
    await lab.shown('apps', 'hog'),
    /hog +1\/1 +core-01 +1 +\d+ MiB\nlast exit: hog.1 ran out of memory/,
  )
  await lab.said('undeploy', '--yes', '--no-block', 'hog')
}

async function flood(t, lab) {
  // journald compresses lines, and stores equal ones once.
  const lines = 'head -c 3000000 /dev/urandom | base64 -w 16000 > /tmp/lines'
  const script = `echo first; ${lines}; for n in $(seq 45); do sed "s/^/$n /" /tmp/lines; done; echo last; exec sleep 1d`
  await lab.script(MACHINE, 'logger -t witness before the flood')
  await deploy(t, lab, 'flood', { flood: sh(script) })
  const own = 'journalctl -q --namespace=app-flood -o cat'
  await lab.script(MACHINE, `for n in $(seq 120); do ${own} -n 3 | grep -qx last && break; sleep 5; done`)
  const said = await lab.script(
    MACHINE,
    `${own} -n 3 | grep -x last; ${own} | head -n 9 | grep -cx first; du -sm /var/log/journal/*.app-flood | cut -f1; journalctl -q -t witness -o cat`,
  )
  t.comment(said)
  const [last, firsts, mebibytes, witness] = said.trim().split('\n')
  t.strictSame(
    [last, firsts, witness],
    ['last', '0', 'before the flood'],
    '180 MB push out only its own lines',
  )
  t.ok(Number(mebibytes) <= 72, `its journal takes ${mebibytes} MiB`)
  t.match(await lab.said('logs', 'shop', 'web'), /one starts/, "another app's first line")
  await lab.said('undeploy', '--yes', '--no-block', 'flood')
}

async function versions(t, lab, { tools }) {
  lab.password = 'marked-password-51c9'
  await serveVersions(t, lab, tools, MACHINE, DEPLOYS)
  const write = version => {
    const web = { ...sh('echo $VERSION'), image: `${REGISTRY}/shop:${version}` }
    const last = { ...sh(''), scale: 0, depends_on: { web: { condition: 'service_completed_successfully' } } }
    return lab.write({ 'many/compose.yaml': JSON.stringify({ services: { web, last } }) })
  }
  await write(1)
  t.match(await lab.shown('deploy', '--yes', 'many/compose.yaml'), /^1 .*orlop -- login/s)
  t.match(await lab.shown('login', REGISTRY, '-u', 'ann', '--password-stdin'), /^0 /)
  for (let version = 1; version <= DEPLOYS; version++) {
    await write(version)
    await lab.said('deploy', '--yes', 'many/compose.yaml')
  }
  t.match(await lab.shown('apps', 'many'), /revisions: 16, 17, 18, 19, 20\n/)
  const listing = `docker images -aq | sort -u | xargs docker inspect -f '{{.Config.Env}}' | grep -o 'VERSION=[0-9]*' | sort`
  const left = async () => (await lab.script(MACHINE, listing)).match(/\d+/g).join(' ')
  await lab.orlop.until('the sweep', async () => (await left()).split(' ').length <= 5)
  t.equal(await left(), '16 17 18 19 20', 'only the images of kept revisions remain')
  const secrets = `-e ${lab.password} -e ${btoa(`ann:${lab.password}`).slice(0, -2)}`
  const places = '/run/fleet /run/apps /var/lib/apps /root /etc'
  const search = `{ journalctl --namespace='*' -a -o cat; grep -rash . ${places}; } | grep -ac ${secrets}`
  t.equal(await lab.script(MACHINE, search), '0\n', 'the password is in no journal, unit or file')
  t.notMatch(lab.printed, lab.password, 'and in no plan')
}

async function powerCut(t, lab) {
  const db = {
    ...QUICK,
    image: 'postgres:17',
    restart: 'always',
    command: '-c max_wal_size=4GB -c checkpoint_timeout=1d',
    environment: { POSTGRES_PASSWORD: 'open sesame' },
    healthcheck: { test: 'pg_isready -h 127.0.0.1', interval: '4s', retries: 2 },
    volumes: ['db:/var/lib/postgresql/data'],
  }
  await deploy(t, lab, 'base', { db }, { volumes: { db: {} } })
  const sql = text => lab.said('exec', 'base', 'db', 'psql', '-U', 'postgres', '-Atc', text)
  await sql('create table rows (n int primary key); insert into rows select generate_series(1, 1000000)')
  await lab.orlop.shown('halt', '--force', MACHINE)
  await lab.orlop.shown('up', ...lab.upFlags)
  await lab.untilReady('base')
  const logs = await lab.shown('logs', '--lines', '200', 'base')
  t.match(logs, /automatic recovery in progress.*not healthy yet: .*rejecting connections.*redo done/s)
  t.equal(logs.match(/automatic recovery in progress/g).length, 1, 'one recovery, which outlasted its check')
  t.equal(await sql('select max(n) from rows'), '1000000\n')
  await lab.untilReady('shop')
  t.equal(
    await lab.said('exec', 'shop', 'web', 'cat', '/rows/list'),
    'row\nrow\n',
    'what is done has not run again',
  )
}

t.setTimeout(0)
await t.test('on one machine', { timeout: 0 }, async t => {
  const { orlop, image, laboratory } = await keptSingle(t)
  const lab = await Lab.open(orlop.home)
  lab.upFlags = ['--image', image, '--instances', '1']
  for (const [name, step] of [
    ['start, stop, restart, run, exec and logs', commands],
    ['a container that is killed for memory is shown with that reason', memory],
    ["a flood of lines pushes out neither the system's nor another app's", flood],
    ['twenty versions from a private registry leave five images', versions],
    ['PostgreSQL comes back after a power cut', powerCut],
  ])
    await t.test(name, { timeout: 0 }, t => step(t, lab, laboratory))
})
