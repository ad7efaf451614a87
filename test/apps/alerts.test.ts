// Alerts with the real fleetctl, appd, fleet, etcd and ntfy. A minute lasts a second.

import { readFile, stat } from 'node:fs/promises'
import t from 'tap'
import { APPS_UNIT } from '#lib/apps/names.ts'
import { isThere } from '#lib/host/files.ts'
import { LOCK_FOLDER } from '../../daemons/locksmith/client.ts'
import { put } from '../dashboard/stage.ts'
import { until } from '../fleet/lib/live.ts'
import { after, volume } from '../lib/apps/revisions.ts'
import { Ntfy } from '../lib/ntfy.ts'
import { patience } from '../lib/pace.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'
import { Hooks } from './lib/hooks.ts'

const MINUTE_MS = patience(1000)
const SOON_MS = 60_000
const [TOPIC, SLACK, JSON_HOOK, PING] = ['SECRET-topic', '/SECRET-slack', '/SECRET-json', '/SECRET-ping']

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 3, images: ['web:1', 'db:1'], roundMs: MINUTE_MS })
const [laptop, ntfy, hooks] = [await Laptop.open(cluster), await Ntfy.start(), await Hooks.open()]
const etcd = await cluster.fleet.connect()
const [first, home, third] = cluster.machines
t.teardown(async () => {
  process.kill(cluster.fleet.etcdPid, 'SIGCONT')
  etcd.close()
  hooks.close()
  await ntfy.close()
  await laptop.docker.close()
  await cluster.close()
})
const test = (name, run) => t.test(name, { timeout: patience(180_000) }, run)
const alerts = () => cluster.ask('GET', '/v1/alerts')
const hasUnit = async () => (await fetch(`${first.fleet.url}/fleet/v1/units/${APPS_UNIT}`)).ok
const setLock = (...holders) =>
  etcd.keys.set(
    `${LOCK_FOLDER}/semaphore`,
    JSON.stringify({ semaphore: 1 - holders.length, max: 1, holders }),
  )

/** `minutes` waits for so many pings, each of which follows a whole look. */
async function minutes(count) {
  const end = hooks.bodies(PING).length + count
  await until(() => hooks.bodies(PING).length >= end, 2 * SOON_MS)
}

let readCount = 0
/** `news` waits for a message at ntfy, and returns the texts of all since the last call. */
async function news(pattern) {
  const fresh = async () => (await ntfy.messages(TOPIC)).slice(readCount).map(({ message }) => message)
  if (pattern) await until(async () => pattern.test((await fresh()).join('\n')), SOON_MS).catch(() => {})
  const texts = await fresh()
  readCount += texts.length
  return texts.map(text => text.replaceAll(/(\d{4}-\d\d-\d\d )?\d\d:\d\d UTC/g, 'TIME'))
}

test('a URL that fails its test is not stored', async t => {
  const unset = `0 No URL is set, so nobody hears of troubles: fleetctl alerts --to URL
No ping is set, so nobody hears of a dead cluster: fleetctl alerts --ping URL\n`
  t.equal(await laptop.fleetctl('alerts'), unset)
  hooks.statuses.set('/SECRET-gone', 404)
  for (const [words, answer] of [
    [
      `--to http://${hooks.host}/SECRET-gone`,
      /^1 .*core-01 cannot send the test to 127.0.0.1:\d+ \(it answers with status 404\); nothing was changed\n$/s,
    ],
    [`--to https://${hooks.host}/SECRET`, /^1 .*\(it does not speak TLS\); nothing was changed\n$/s],
    [
      `--ping http://${hooks.host}/SECRET-gone`,
      /^1 .*cannot ping 127.0.0.1:\d+ \(it answers with status 404\); nothing was changed\n$/s,
    ],
    ['--to mailto:SECRET', /^1 .*a URL of --to is invalid; write it as .*\n$/],
    [`http://${hooks.host}/SECRET`, /^2 .*put --to before each URL\n$/],
    ['--mute soon', /^2 .*--mute is invalid/],
    ['--test', /^1 .*alerts are not set; begin with/s],
  ])
    t.match(await laptop.fleetctl(`alerts ${words}`), answer)
  t.equal(await laptop.fleetctl('alerts'), unset)
  t.equal(await hasUnit(), false)
})

test('each kind of URL gets a test, and appd is kept running without an app', async t => {
  const urls = [
    ntfy.url(TOPIC),
    `slack+http://${hooks.host}${SLACK}`,
    `json+http://me:SECRET%2F@${hooks.host}${JSON_HOOK}`,
  ]
  t.equal(
    await laptop.fleetctl(
      `alerts --to ${urls.join(' --to ')} --ping http://${hooks.host}${PING} --name Büro`,
    ),
    `0 alerts are to go to 127.0.0.1:${ntfy.port}, ${hooks.host}, ${hooks.host}
the ping is to go to ${hooks.host}
the cluster's name in messages is to be "Büro"
a test is to be sent to 127.0.0.1:${ntfy.port}, ${hooks.host}, ${hooks.host}, ${hooks.host}
Alerts of Büro go to 127.0.0.1:${ntfy.port} (text): the test was delivered
Alerts of Büro go to ${hooks.host} (slack): the test was delivered
Alerts of Büro go to ${hooks.host} (json): the test was delivered
The ping goes to ${hooks.host}\n`,
  )
  const text = 'This is a test from core-01. Alerts will arrive here'
  t.equal((await ntfy.messages(TOPIC))[0].title, 'Büro: test')
  t.strictSame(await news(), [text])
  t.strictSame(hooks.bodies(SLACK).map(JSON.parse), [{ text: `Büro: test\n${text}` }])
  t.strictSame(hooks.bodies(JSON_HOOK).map(JSON.parse), [{ cluster: 'Büro', text, opened: [], closed: [] }])
  t.equal(
    hooks.requests.find(({ path }) => path === JSON_HOOK).headers.authorization,
    `Basic ${btoa('me:SECRET/')}`,
  )
  await until(hasUnit, SOON_MS)
  await minutes(2)
  t.equal((await stat(`${third.root}/var/lib/appd/alerts.json`)).mode & 0o777, 0o600)
  t.match(await laptop.fleetctl('alerts'), /^0 .*\n\nNo trouble is open\n$/s)
})

test('a deploy and a stop by hand give no alert, and a container that turns unhealthy gives one', async t => {
  await laptop.write({ db: { volumes: [volume('db', '/data')] }, web: { depends_on: after('db') } }, 'reader')
  t.match(await laptop.fleetctl('deploy -y --home core-02'), /^0 /)
  t.match(await laptop.fleetctl('stop reader web'), /^0 /)
  await minutes(5)
  t.strictSame(await news(), [])
  // The lock keeps the start, which takes minutes of this test, from counting.
  await setLock(home.fleet.id)
  t.match(await laptop.fleetctl('start reader web'), /^0 /)
  await cluster.settled('reader', ({ services }) => services.every(({ ready }) => ready === 1))
  await setLock()
  home.docker.setHealth('reader.db.r1.1', 'unhealthy', 'SECRET of the check')
  t.strictSame(await news(/down/), ['reader: db is down. Unhealthy on core-02'])
  t.match(await laptop.fleetctl('alerts'), /^1 .*\n\nreader: db is down. Unhealthy on core-02\n$/s)
  home.docker.setHealth('reader.db.r1.1', 'healthy')
  t.strictSame(await news(/Resolved/), ['Resolved: reader: db is down'])
})

test('a URL that is down loses nothing, also over a restart of all daemons, and stops the ping', async t => {
  hooks.statuses.set(JSON_HOOK, 503)
  const told = hooks.bodies(JSON_HOOK).length
  const status = 'run/update_engine/status.json'
  await put(third, status, JSON.stringify({ reason: 'stable.json expired', failingSince: 1 }))
  const what = 'updates have failed for over two days on core-03'
  t.strictSame(await news(/updates/), [
    `${what}. stable.json expired: fleetctl ssh ${third.fleet.id.slice(0, 8)} update_engine_client -status`,
  ])
  await until(async () => (await alerts()).to[2].failure !== undefined, SOON_MS)
  const pings = hooks.bodies(PING).length
  t.match(await laptop.fleetctl('alerts'), /\(json\): 1 change not delivered: it answers with status 503\n/)
  await cluster.restartAll(MINUTE_MS)
  await put(third, status, '{}')
  t.strictSame(await news(/Resolved/), [`Resolved: ${what}`])
  t.equal(hooks.bodies(PING).length, pings)
  hooks.statuses.delete(JSON_HOOK)
  await minutes(1)
  const keys = hooks
    .bodies(JSON_HOOK)
    .slice(told)
    .map(JSON.parse)
    .map(({ opened, closed }) => [opened, closed].map(list => list.map(({ key }) => key)))
  t.strictSame(keys, [[['updates'], ['updates']]])
})

test('a machine without etcd says so once, from its copy of the settings', async t => {
  process.kill(cluster.fleet.etcdPid, 'SIGSTOP')
  await cluster.killAppd(third)
  await cluster.startAppd(third, MINUTE_MS)
  const each = text => cluster.machines.map(({ name }) => text.replace('NAME', name))
  const three = word => new RegExp(`(${word}.*){3}`, 's')
  t.strictSame(
    (await news(three('without'))).sort(),
    each('NAME has been without etcd since TIME. etcd does not answer'),
  )
  await until(async () =>
    (await readFile(`${third.root}/run/appd-alerts.json`, 'utf8')).includes('deliveredAt'),
  )
  await cluster.killAppd(third)
  await cluster.startAppd(third, MINUTE_MS)
  process.kill(cluster.fleet.etcdPid, 'SIGCONT')
  const lines = (await news(three('without'))).filter(line => line.includes('etcd'))
  t.strictSame(lines.sort(), each('Resolved: NAME is without etcd'))
  await until(async () => (await alerts()).open.length === 0, SOON_MS)
  await minutes(3)
  await news()
})

test('a home that is unreachable with the reboot lock gives no alert, and a dead one gives one message', async t => {
  await setLock(home.fleet.id)
  await cluster.killAppd(home)
  await home.fleet.node.kill()
  // Its heartbeat would take 30 minutes of this test to expire.
  await etcd.keys.delete(`/_coreos.com/fleet/machines/${home.fleet.id}/object`)
  await until(async () => (await alerts()).pending.some(({ key }) => key === 'service reader db'), SOON_MS)
  await minutes(7)
  t.strictSame(await news(), [])
  await setLock()
  await ntfy.awaitMessage(TOPIC, /unreachable/)
  await minutes(12)
  t.strictSame(await news(), [
    'core-02 has been unreachable since TIME. It has the data of reader\nreader: db is down. Waits for core-02, which has its data',
  ])
  t.match((await ntfy.messages(TOPIC)).at(-1), { title: 'Büro: 2 troubles', priority: 4 })
})

test('a mute ends, and another machine takes over from a dead sender', async t => {
  t.match(await laptop.fleetctl('alerts --mute 1h'), /^0 .*\nMuted until .* UTC\n$/s)
  await put(first, 'run/orlop/state-lost', 'the disk cannot be mounted\n')
  await until(async () => (await alerts()).to[0].queued > 0, SOON_MS)
  await minutes(3)
  t.strictSame(await news(), [])
  const { sender } = await alerts()
  const [dead, other] = sender === first.name ? [first, third] : [third, first]
  await cluster.killAppd(dead)
  await cluster.ask('POST', '/v1/alerts', { muteMs: 0 }, other)
  t.match(await news(/STATE/), [
    'core-01 has lost STATE, and keeps changes only in memory. The disk cannot be mounted',
  ])
  await cluster.startAppd(dead, MINUTE_MS)
})

test('no URL was shown, and their end removes the copies', async t => {
  t.match(await laptop.fleetctl('alerts --json'), /^1 \{/)
  t.match(await laptop.fleetctl('alerts --to= --ping='), /^0 alerts are to go to nobody.*\nNo URL is set/s)
  await until(async () => !(await isThere(`${first.root}/var/lib/appd/alerts.json`)))
  const { node } = await etcd.keys.get('/_orlop/alerts/state')
  t.notMatch(laptop.printed + cluster.log + node.value, /SECRET/)
  t.match(cluster.log, /alerts: cannot tell 127.0.0.1:\d+: it answers with status 503\n/)
  t.notMatch(cluster.log, /^ +at /m)
})
