// A running fleet meets another store here: it moves to the original etcd, finds it empty, or finds it restored.

import { execFile, spawn } from 'node:child_process'
import { cp, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import t, { type Test } from 'tap'
import { Keys } from '#lib/fleet/registry/keys.ts'
import { SILENT } from '../../daemons/fleet/log.ts'
import { LiveFleet, until } from '../fleet/lib/live.ts'
import { startMember } from '../fleet/lib/stores.ts'
import { OriginalCluster } from '../lib/etcd/original.ts'
import { patience } from '../lib/pace.ts'

const UNIT = '[Service]\nExecStart=/bin/sleep 1000\n'
const files = { 'u@.service': UNIT }
const KEYS = new Keys('/_coreos.com/fleet/')
const FLEETD = join(import.meta.dirname, '../../daemons/fleet/main.ts')
const ETCDCTL = join(import.meta.dirname, '../../daemons/etcdctl/main.ts')
const TTL_MS = patience(3_000)

t.setTimeout(patience(300_000))

t.test('a fleet moves from v2, one machine after the other, and no unit is touched', async t => {
  const old = await killedFleet(t, ['a', 'b', 'c'])
  const calls = callsOf(old)
  const { f, lines } = await onOriginal(t, TTL_MS)
  await copy(old, f)
  for (const { id, systemd } of old.machines) {
    await f.add(id[0]!, {}, { systemd })
    // This is longer than a new leader waits after an outage.
    if (f.machines.length < 3) await pause(1.5 * TTL_MS)
  }
  await until(async () => (await listed(f, 'list-unit-files', '--fields=state')) === 'launched\n'.repeat(3))
  t.strictSame(callsOf(f), calls)
  t.match(lines.join('\n'), /the registry is new in this etcd: missing machines \(2\) keep their units/)
  // The long wait ends with the move.
  await until(async () => /^\d+$/.test(await read(f, KEYS.engineHome)))
  await f.machines[2]!.node.kill()
  await until(() => f.machines[0]!.systemd.running.length === 2)
  // The copy has made no key for the directory of units.
  t.match(await f.fleetctl(['destroy', 'u@a', 'u@b', 'u@c']), { status: 0 })
  await until(() => f.machines.slice(0, 2).every(({ systemd }) => systemd.running.length === 0))
})

t.test('an empty destination stops nothing', async t => {
  const old = await killedFleet(t, ['a'])
  const calls = callsOf(old)
  const { f, lines } = await onOriginal(t, TTL_MS)
  await f.add('a', {}, { systemd: old.machines[0]!.systemd })
  await until(() => lines.some(line => line.includes('the 1 units here keep running')))
  t.match(await f.fleetctl(['destroy', 'none'], { driver: 'etcd' }), { status: 0 })
  t.equal(await read(f, KEYS.jobs), 'missing', 'destroying a missing unit makes no directory')
  t.strictSame(callsOf(f), calls)
})

t.test('an etcd is restored, and its revisions go back', async t => {
  // With this TTL no heartbeat falls into the outage, so only the watch can notice.
  const { f, cluster } = await onOriginal(t, 600_000)
  const member = cluster.members[0]!
  const { systemd } = await f.add('a')
  t.match(await f.fleetctl(['start', 'u@1'], { files }), { status: 0 })
  const [data, backup] = [join(member.folder, 'data'), join(member.folder, 'backup')]
  member.pause()
  await cp(data, backup, { recursive: true })
  member.resume()
  for (const command of ['start', 'destroy'])
    t.match(await f.fleetctl([command, 'u@2', 'u@3', 'u@4'], { files }), { status: 0 })
  systemd.end('u@1.service', 'failed', 'failed')
  await until(async () => (await listed(f, 'list-units', '--fields=active')) === 'failed\n')
  await member.kill()
  await rm(data, { recursive: true })
  await cp(backup, data, { recursive: true })
  await member.start()
  await until(
    async () => (await read(f, KEYS.state('u@1.service', 'a'.repeat(32)))).includes('failed'),
    60_000,
  )
  t.pass('the machine corrects the old state')
  t.match(
    await f.fleetctl(['start', 'u@5'], { files }),
    { status: 0, err: '' },
    'the API awaits no old revision',
  )
  t.strictSame(
    systemd.calls.filter(call => /^(stop|disable) u@1/.test(call)),
    [],
  )
})

t.test('an etcd without v2 gets a line that names the setting', async t => {
  const { f } = await onOriginal(t, TTL_MS)
  const sentence = `etcd at ${f.etcd} does not serve the v2 API; set`
  const words = ['--driver=etcd', `--endpoint=${f.etcd}`, 'list-units']
  t.match(await f.fleetctl(words, { env: { HOME: f.folder } }), {
    status: 1,
    err: `${sentence} --etcd-api to 3\n`,
  })
  t.match(await f.fleetctl(['--etcd-api=4', ...words], { env: { HOME: f.folder } }), {
    status: 1,
    err: 'invalid value "4" for --etcd-api: use 2 or 3\n',
  })
  const config = join(f.folder, 'fleet.conf')
  const common = `etcd_servers=${f.etcd}\nunits_directory=${f.folder}/units\npublic_ip=10.0.0.7\n`
  await writeFile(config, common)
  // The daemon is told of a bus that does not exist, so the machine's own systemd is not touched.
  const env = { DBUS_SYSTEM_BUS_ADDRESS: `unix:path=${f.folder}/no-bus` }
  const daemon = spawn(process.execPath, [FLEETD, '--config', config], {
    env,
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  t.teardown(() => void daemon.kill('SIGKILL'))
  let log = ''
  daemon.stderr.setEncoding('utf8').on('data', (text: string) => {
    log += text
  })
  await until(() => log.includes(`the heartbeat failed: ${sentence} etcd_api to 3\n`))
  await writeFile(config, `${common}etcd_api=3\n`)
  daemon.kill('SIGHUP')
  await until(async () => (await listed(f, 'list-machines', '--fields=ip')) === '10.0.0.7\n')
  t.pass('fleetd joins when it has the setting')
})

/** `killedFleet` returns a fleet on v2 with one unit on each machine, after all its daemons were killed. */
async function killedFleet(t: Test, letters: readonly string[]): Promise<LiveFleet> {
  const f = await LiveFleet.open({ store: await startMember(2) })
  t.teardown(() => f.close())
  for (const letter of letters) await f.add(letter)
  t.match(await f.fleetctl(['start', ...letters.map(letter => `u@${letter}`)], { files }), { status: 0 })
  await Promise.all(f.machines.map(({ node }) => node.kill()))
  return f
}

async function onOriginal(t: Test, ttlMs: number) {
  const cluster = await OriginalCluster.start(t)
  const lines: string[] = []
  const note = (line: string): void => void lines.push(line)
  const log = { ...SILENT, info: note, warn: note, error: note }
  const store = { endpoints: cluster.endpoints, api: 3, pid: 0, stop: async () => {} } as const
  const f = await LiveFleet.open({ store, ttlMs, log })
  t.teardown(() => f.close())
  return { f, lines, cluster }
}

async function copy(from: LiveFleet, to: LiveFleet): Promise<void> {
  const words = ['copy', `--from=${from.etcd}`, '--from-api=2', `--to=${to.etcd}`, `--prefix=${KEYS.prefix}`]
  await promisify(execFile)(process.execPath, [ETCDCTL, ...words], { env: {} })
}

async function read(f: LiveFleet, key: string): Promise<string> {
  const client = await f.connect()
  const answer = await client.keys.get(key).catch(() => undefined)
  client.close()
  return answer?.node.value ?? 'missing'
}

async function listed(f: LiveFleet, ...words: string[]): Promise<string> {
  return (await f.fleetctl([...words, '--no-legend'], { driver: 'etcd' })).out
}

function callsOf(f: LiveFleet): string[][] {
  return f.machines.map(({ systemd }) => systemd.calls.filter(call => call !== 'reload'))
}
