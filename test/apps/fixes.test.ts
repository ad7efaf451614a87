// A builder's report with the real fleetctl, appd, fleet and etcd. A minute lasts a second.

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFile } from 'node:fs/promises'
import t from 'tap'
import { REPORT_KEY } from '#lib/fixes/report.ts'
import { put } from '../dashboard/stage.ts'
import { until } from '../fleet/lib/live.ts'
import { fixOf, HOUR_MS, RELEASE, reportWith } from '../lib/fixes.ts'
import { patience } from '../lib/pace.ts'
import { Laptop } from './lib/client.ts'
import { AppCluster } from './lib/cluster.ts'
import { Hooks } from './lib/hooks.ts'

const MINUTE_MS = patience(1000)
const SOON_MS = 60_000

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 2, images: ['web:1'], roundMs: MINUTE_MS })
const [laptop, hooks, etcd] = [await Laptop.open(cluster), await Hooks.open(), await cluster.fleet.connect()]
const [first, second] = cluster.machines
const profile = await readFile(`${import.meta.dirname}/../../image/overlay/etc/profile`, 'utf8')
t.teardown(async () => {
  etcd.close()
  hooks.close()
  await laptop.docker.close()
  await cluster.close()
})
const test = (name, run) => t.test(name, { timeout: patience(120_000) }, run)
const run = (machine, version) => put(machine, 'usr/lib/os-release', `VERSION_ID=${version}\n`)
const timeless = text => text.replaceAll(/(\d{4}-\d\d-\d\d )?\d\d:\d\d UTC/g, 'TIME')
const warnings = async () => timeless(await laptop.fleetctl('deploy --dry-run')).match(/warning: .*/g) ?? []

/** `login` runs the image's profile with the machine's files. */
function login({ root }) {
  const script = `PS1=$; ${profile.replaceAll(/(?<= )\/(run|etc|state|usr\/lib)\//g, `${root}$&`)}`
  return timeless(execFileSync('sh', ['-c', script], { encoding: 'utf8', stdio: 'pipe' }))
}

async function write(more, sinceHours = 1) {
  const fixes = [fixOf({ release: RELEASE, since: Date.now() - sinceHours * HOUR_MS })]
  const release = { version: RELEASE, madeAt: Date.now() }
  const report = reportWith({ builder: first.name, ranAt: Date.now(), release, fixes, ...more })
  await etcd.keys.set(REPORT_KEY, JSON.stringify({ ...report, memory: { lock: 'abc' } }))
  return report
}

/** `minutes` waits for so many pings, each of which follows a whole look. */
async function minutes(count) {
  const end = hooks.bodies('/ping').length + count
  await until(() => hooks.bodies('/ping').length >= end, SOON_MS)
}

let readCount = 1
/** `told` waits for a message, and returns the lines of all since the last call. */
async function told(pattern) {
  const fresh = () => hooks.bodies('/text').slice(readCount)
  if (pattern) await until(() => pattern.test(fresh().join('\n')), SOON_MS).catch(() => {})
  const texts = fresh()
  readCount += texts.length
  return texts.flatMap(text => timeless(text).split('\n'))
}

test('a cluster without a builder, and one whose fix waits for its window, say nothing', async t => {
  for (const machine of cluster.machines) await run(machine, '0.1.0')
  await laptop.write({ web: {} }, 'shop')
  t.match(
    await laptop.fleetctl(`alerts --to http://${hooks.host}/text --ping http://${hooks.host}/ping`),
    /^0 /,
  )
  t.strictSame(Object.keys(await cluster.ask('GET', '/v1/machines')), ['names', 'lockHolders'])
  t.strictSame(await warnings(), [])
  const report = await write()
  t.strictSame((await cluster.ask('GET', '/v1/machines')).report, report)
  await minutes(3)
  t.strictSame([await told(), await warnings(), login(first)], [[], [], ''])
})

test('an overdue fix is told by an alert, a deploy, and the login of the machine that lacks it', async t => {
  await run(first, RELEASE)
  await write({}, 73)
  const line = why =>
    `the fix of openssl has waited since TIME. Release 2026.1231.0 ${why}: orlop cluster status`
  t.strictSame(await told(/waited/), [line('is missing on 1 of 2 machines')])
  t.strictSame(await warnings(), [`warning: ${line('is missing on 1 of 2 machines')}`])
  await until(() => login(second) !== '', SOON_MS)
  t.strictSame([login(first), login(second)], ['', `warning: ${line('is not installed yet')}\n`])
})

test('the release is announced once, also over a restart of all daemons', async t => {
  await run(second, RELEASE)
  t.strictSame(await told(/Resolved/), [
    'All 2 machines run 2026.1231.0: openssl 3.5.9-1 → 3.5.10-1, names CVE-2026-1, CVE-2026-2 and 3 more',
    'Resolved: the fix of openssl has waited since TIME',
  ])
  t.strictSame([await warnings(), login(second)], [[], ''])
  await cluster.restartAll(MINUTE_MS)
  await minutes(4)
  t.strictSame(await told(), [])
})

test('a damaged report is a warning, and a login says nothing without appd', async t => {
  await etcd.keys.set(REPORT_KEY, '{"format":1,')
  const line = `the builder's report cannot be read. The key ${REPORT_KEY} is damaged or of a newer release, so fixes may wait unnoticed: orlop cluster status`
  t.strictSame(await told(/cannot be read/), [line])
  t.strictSame([await warnings(), login(second)], [[`warning: ${line}`], `warning: ${line}\n`])
  second.appd.kill('SIGTERM')
  await once(second.appd, 'exit')
  t.equal(login(second), '')
  t.notMatch(cluster.log, /^ +at /m)
})
