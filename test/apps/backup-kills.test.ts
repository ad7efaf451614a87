// Every appd is killed at each step of a move and of a restore, with the workers that it has started.

import { readFileSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { until } from '../fleet/lib/live.ts'
import { volume } from '../lib/apps/revisions.ts'
import { BackupCluster } from './lib/backup-cluster.ts'

const LONG = { timeout: 400_000 }
/** So long after a step has begun, restic is at work. */
const INTO_STEP_MS = 1_500

t.setTimeout(1_800_000)

const site = await BackupCluster.open(t, { machines: 2 })
const { cluster, laptop, fleetctl } = site
const etcd = await cluster.fleet.connect()
t.teardown(() => etcd.close())
const head = async () => JSON.parse((await etcd.keys.get('/_orlop/apps/shop/head')).node.value)
let [home, rows] = [1, 0]
/** What each database has found at its start. */
const starts: string[] = []

await laptop.write({ db: { volumes: [volume('db', '/data')] } })
await fleetctl('deploy -y --home core-01')
await site.write(1, '0')
for (const [at, { docker }] of cluster.machines.entries()) {
  const file = `${site.volume(at + 1)}/rows`
  // A database writes a last row when it stops.
  docker.on('kill', name => name.startsWith('shop.') && writeFileSync(file, `${++rows}`))
  docker.on('start', name => name.startsWith('shop.') && starts.push(readFileSync(file, 'utf8')))
}

async function killAt(step: string): Promise<void> {
  await until(async () => (await head()).transfer?.step === step, 120_000)
  await pause(INTO_STEP_MS)
  await cluster.restartAll(site.minuteMs)
}

for (const step of ['copy', 'unpack', 'save', 'swap'])
  t.test(`a move, at ${step}`, LONG, async t => {
    home = 3 - home
    t.match(await fleetctl(`move -y --no-block shop core-0${home}`), /^0 /)
    await killAt(step)
    t.match(await cluster.settled('shop'), {
      phase: 'running',
      home: { name: `core-0${home}` },
      failure: undefined,
    })
    t.strictSame(starts.splice(0), [`${rows}`])
  })

for (const step of ['unpack', 'save'])
  t.test(`a restore, at ${step}`, LONG, async t => {
    await site.write(home, `before ${step}`)
    const [, point] = /backup (\d+)/.exec(await fleetctl('backup shop'))
    t.match(await fleetctl(`restore -y --no-block shop ${point}`), /^0 /)
    await killAt(step)
    t.match(await cluster.settled('shop'), { phase: 'running', failure: undefined })
    t.strictSame(starts.splice(0), [`before ${step}`])
  })

t.test('a move that is turned back leaves the app at home, and nothing on the target', LONG, async t => {
  const move = fleetctl(`move -y shop core-0${3 - home}`)
  await until(async () => (await head()).transfer?.step === 'unpack', 120_000)
  t.match(await fleetctl('rollback shop'), /^0 /)
  t.match(await move, /^1 .*was rolled back/s)
  t.equal((await head()).home.name, `core-0${home}`)
  await until(async () => !(await site.beside(3 - home)).includes('_data.orlop-new'), 60_000)
  t.notMatch(cluster.log, /^\s+at /m, 'no bug has shown its stack')
})
