// The extension metrics: Debian's node-exporter, with the arguments of its unit, reads the file of a real appd. The
// cluster uses etcd's v3 API, so the alarms of that API are tried here too.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, readFile, rm } from 'node:fs/promises'
import t from 'tap'
import { isThere } from '#lib/host/files.ts'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../build/cache/host/cache.ts'
import { findMirrors } from '../../build/deb/host/apt.ts'
import { readLock } from '../../build/deb/host/repository.ts'
import { Tools } from '../../build/tools/host/tools.ts'
import { LOCK_FOLDER } from '../../daemons/locksmith/client.ts'
import { freePort } from '../bench/etcd/host/stage.ts'
import { launch, put } from '../dashboard/stage.ts'
import { until } from '../fleet/lib/live.ts'
import { projectOf } from '../lib/apps/revisions.ts'
import { patience } from '../lib/pace.ts'
import { ROOT } from '../tidy/sources.ts'
import { AppCluster } from './lib/cluster.ts'
import { Hooks } from './lib/hooks.ts'

const UNIT = '../../image/extensions/metrics/usr/lib/systemd/system/prometheus-node-exporter.service'
const MINUTE_MS = patience(1000)
const SOON_MS = 30_000

t.setTimeout(0)
const cluster = await AppCluster.open({ machines: 2, api: 3, images: ['web:1'], roundMs: MINUTE_MS })
const [first, second] = cluster.machines
t.teardown(() => cluster.close())
const fileOf = ({ root }) => `${root}/run/metrics/orlop.prom`
const test = (name, run) => t.test(name, { timeout: patience(120_000) }, run)

test("node-exporter serves the cluster's figures, without alerts", async t => {
  await cluster.deploy(projectOf({ web: { deploy: { replicas: 2, update_config: { monitor: '10ms' } } } }))
  await launch(first.fleet, 'a\\x2db.service', '[X-Fleet]\nMachineMetadata=disk=large')
  const unit = (await readFile(new URL(UNIT, import.meta.url), 'utf8')).replaceAll('\\\n', '')
  t.match(unit, /^Environment=LISTEN=127\.0\.0\.1:9100\n.*^RuntimeDirectory=metrics$/ms)
  const address = `127.0.0.1:${await freePort()}`
  const [, ...words] = /^ExecStart=(.*) \$ARGS$/m
    .exec(unit)[1]
    .replace(/\$\{LISTEN\}/, address)
    .replaceAll('directory=', `directory=${second.root}`)
    .split(/ +/)
  await mkdir(`${second.root}/run/metrics`)
  await put(second, 'var/lib/prometheus/node-exporter/own.prom', 'orlop_own 1\n')
  // The extension takes its libc from the image, and this test from another group of the lock.
  const lock = await readLock(ROOT)
  const groups = { both: [...lock.groups.ntfy, ...lock.groups['extension-metrics']] }
  const context = { cache: await Cache.open(), mirrors: findMirrors, progress: silent }
  const tools = await Tools.open({ ...lock, groups }, context, 'both')
  const { file, args, env } = tools.command('prometheus-node-exporter', words)
  const exporter = spawn(file, args, { env, stdio: 'ignore' })
  t.teardown(() => exporter.kill('SIGKILL') && once(exporter, 'exit'))
  let text = ''
  await until(async () => {
    text = await fetch(`http://${address}/metrics`).then(
      answer => answer.text(),
      () => '',
    )
    return text.includes('orlop_trouble')
  }, SOON_MS)
  t.strictSame(text.match(/^(orlop_|node_textfile_scrape_error).*/gm), [
    'node_textfile_scrape_error 0',
    'orlop_machines 2',
    'orlop_own 1',
    'orlop_service_ready{app="shop",service="web"} 2',
    'orlop_service_wanted{app="shop",service="web"} 2',
    'orlop_trouble{key="unit a\\\\x2db.service",level="bad"} 1',
  ])
  t.equal(text.match(/^node_scrape_collector_success.* 1$/gm).length, 7)
  t.match(await cluster.ask('GET', '/v1/health'), {
    etcd: [{ state: 'healthy' }],
    mesh: [{ name: 'core-01' }],
  })
})

test('only the holder has the file', async t => {
  await mkdir(`${first.root}/run/metrics`)
  second.appd.kill('SIGSTOP')
  await until(() => isThere(fileOf(first)), SOON_MS).finally(() => second.appd.kill('SIGCONT'))
  await until(async () => !(await isThere(fileOf(second))), SOON_MS)
  t.pass('a former holder removes it')
  await rm(`${second.root}/run/metrics`, { recursive: true })
  first.appd.kill('SIGTERM')
  await once(first.appd, 'exit')
  t.equal(await isThere(fileOf(first)), false, 'a daemon that ends removes it')
  await put(first, 'run/metrics/orlop.prom', 'stale')
  await cluster.startAppd(first, MINUTE_MS)
  t.not(await readFile(fileOf(first), 'utf8').catch(() => ''), 'stale', 'so does one that starts')
  t.notMatch(cluster.log, /^ +at /m)
})

test('the time of a reboot lock is counted, and an etcd that takes no writes is told of', async t => {
  const [hooks, etcd] = [await Hooks.open(), await cluster.fleet.connect()]
  t.teardown(() => [hooks, etcd].map(one => one.close()))
  const health = () => cluster.ask('GET', '/v1/health')
  await etcd.keys.set(`${LOCK_FOLDER}/semaphore`, '{"semaphore":0,"max":1,"holders":["paused"]}')
  await until(async () => (await health()).lockMinutes.paused >= 2, SOON_MS)
  await cluster.ask('POST', '/v1/alerts', { to: [`http://${hooks.host}/`] })
  await until(async () => (await cluster.ask('GET', '/v1/alerts')).sender !== undefined, SOON_MS)
  const body = JSON.stringify({ action: 'ACTIVATE', alarm: 'NOSPACE', memberID: '1' })
  t.equal((await fetch(`${cluster.fleet.etcd}/v3/maintenance/alarm`, { method: 'POST', body })).status, 200)
  t.match((await health()).etcd, [{ state: 'unhealthy', alarm: 'NOSPACE' }])
  await until(() => hooks.bodies('/').some(text => text.includes('without etcd')), SOON_MS)
  t.match(hooks.bodies('/').at(-1), /has been without etcd since .* UTC\. etcd .*space/)
})
