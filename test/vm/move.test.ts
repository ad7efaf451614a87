// A closed cluster with running units moves to the original etcd 3.5 and back, by the commands of docs/outside-etcd.md.

import t from 'tap'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { prefixRange } from '#lib/etcd/v3/keys.ts'
import { sleeper } from './fleet/units.ts'
import { keptCluster } from './lib/kept.ts'
import { OUTSIDE_URLS, startOutside } from './lib/outside.ts'
import { HELLO } from './lib/units.ts'
import { Workstation } from './lib/workstation.ts'
import { Lab, nameOf } from './mesh/lab.ts'

const ALL = [1, 2, 3]
const BLOCKS = '/_orlop/mesh/subnets/'
const LOCK = '/coreos.com/updateengine/rebootlock/semaphore'
const MACHINES = 'fleetctl list-machines --no-legend | wc -l'
const RUNNING = "fleetctl list-units --no-legend --fields sub | grep -c '^running'"
const HEALTH = 'systemctl is-system-running --wait; systemctl --failed --no-legend'
/** hello, three of plain@, and the global unit on each machine. */
const UNITS = 7

t.setTimeout(0)
const { orlop, laboratory } = await keptCluster(t)
const lab = new Lab(orlop, laboratory)
t.teardown(() => lab.close())
const { original, plugIn } = await startOutside(t)
await Promise.all(ALL.map(machine => lab.said(machine, plugIn)))
const station = await Workstation.open('outside-etcd.md', orlop, laboratory.cache)
/** The blocks that set the variables and functions of the reader's shell. */
let shell = station.take('each() {')
let before = []

t.test('units run on our etcd', async t => {
  const files = { hello: HELLO, 'plain@': sleeper(), everywhere: sleeper(['Global=true']) }
  for (const [name, text] of Object.entries(files))
    await lab.said(1, `cat > ${name}.service <<'END'\n${text}END`)
  await lab.said(1, 'fleetctl start hello plain@{1,2,3} everywhere')
  await settle(UNITS)
  t.equal(before.join('\n').match(/^MainPID=[1-9]/gm).length, UNITS)
  t.match(await lab.said(1, 'meshctl status'), /^closed/)
})

t.test('the guard keeps the machines from the outside etcd until it is allowed', async t => {
  const [url] = OUTSIDE_URLS.split(',')
  const ask = `curl -s -m 5 -o /dev/null -w %{http_code} ${url}/v2/keys`
  t.equal(await lab.asked(1, ask), '000')
  await type(t, 'meshctl allow')
  t.equal(await lab.asked(1, ask), '404', 'it has no v2')
})

t.test('the cluster moves, and no unit restarts', async t => {
  await move(t, 'tee -a /etc/default/fleet')
  t.equal((await stored(BLOCKS)).length, ALL.length, 'the blocks of the mesh have come along')
  await type(t, 'ConditionPathExists')
  for (const machine of ALL) t.equal(await lab.asked(machine, 'systemctl is-active etcd'), 'inactive')
})

t.test('fleet starts and stops units without our etcd', async t => {
  await lab.said(1, 'fleetctl start plain@4')
  t.not((await stored('/_coreos.com/fleet/job/plain@4.service/')).length, 0, 'it is in the outside etcd')
  const active = async unit =>
    await Promise.all(ALL.map(one => lab.asked(one, `systemctl is-active ${unit}`)))
  t.strictSame((await active('plain@4')).sort(), ['active', 'inactive', 'inactive'])
  t.strictSame(await lives(), before, 'the engine has left the others alone')
  await lab.said(2, 'fleetctl destroy plain@1')
  await orlop.until('the end of plain@1', async () =>
    (await active('plain@1')).every(is => is === 'inactive'),
  )
  await lab.said(2, 'fleetctl destroy plain@4')
  await settle(UNITS - 1)
})

t.test('a machine restarts under the outside lock, and comes back healthy', async t => {
  const id = await lab.said(3, 'touch /run/before; cat /etc/machine-id')
  const lease = (await stored(BLOCKS)).find(({ value }) =>
    String(Buffer.from(value)).includes('172.17.8.103'),
  )
  await original.client.call(KV.method.deleteRange, { key: lease.key })
  // The restart may cut the connection before the command has ended.
  t.comment((await orlop.run('ssh', nameOf(3), '--', 'sudo locksmithctl reboot')).text)
  t.strictSame(await holders(), [id])
  t.match(await lockSeenBy(1), /Available: 0/)
  await orlop.until('a free lock', async () => (await holders()).length === 0)
  await lab.until(3, 'test ! -e /run/before && echo restarted', 'restarted')
  t.equal(await lab.asked(3, HEALTH), 'running')
  t.equal(await lab.asked(3, 'systemctl is-active etcd fleet'), 'inactive\nactive')
  await lab.until(3, MACHINES, '3')
  await lab.until(3, 'meshctl status > /dev/null && echo whole', 'whole')
  await lab.said(3, 'docker run --rm busybox true')
  t.strictSame(
    (await stored(String(Buffer.from(lease.key)))).map(({ value }) => value),
    [lease.value],
    'the mesh leases its block in the outside etcd',
  )
  const others = before.slice(0, 2).join('\n\n').split('\n\n')
  await settle(UNITS - 1)
  const now = before.join('\n\n').split('\n\n')
  t.strictSame(
    others.filter(life => !now.includes(life)),
    [],
    'the units of the other machines run on',
  )
})

t.test('the cluster moves back, and no unit restarts', async t => {
  await type(t, 'sudo rm -f')
  await lab.until(1, 'etcdctl cluster-health | grep -c "^member .* is healthy"', '3')
  await type(t, 'etcdctl rm')
  shell += station.take('old=$from')
  await move(t, 'sed -i -E')
  await Promise.all(original.members.map(member => member.kill()))
  await lab.said(1, 'fleetctl start plain@5')
  await lab.until(1, RUNNING, String(UNITS))
  t.strictSame(await lives(), before, 'the engine has left the others alone')
  for (const machine of ALL) t.equal(await lab.asked(machine, HEALTH), 'running', nameOf(machine))
})

function type(t, words) {
  return station.run(t, words, shell)
}

/** It logs in anew, because a shared connection keeps the /etc/environment of its first login. */
function lockSeenBy(machine) {
  return orlop.shown('ssh', nameOf(machine), '--', 'locksmithctl status')
}

/** Types steps 2 to 5 of the page. `settings` picks the block for step 4. */
async function move(t, settings) {
  const places = 'fleetctl list-units --no-legend --fields unit,machine,sub | sort'
  const listed = await lab.said(1, places)
  await type(t, 'locksmithctl lock')
  await type(t, 'kill -s KILL')
  await type(t, 'etcdctl copy')
  for (const machine of ALL) t.equal(await lab.asked(machine, 'systemctl show -P MainPID fleet'), '0')
  await type(t, settings)
  await type(t, 'systemctl unmask')
  await lab.until(1, MACHINES, '3')
  t.match(await lockSeenBy(2), /Available: 0/, 'the lock is still held')
  await type(t, 'locksmithctl unlock')
  t.match(await lockSeenBy(2), /Available: 1/)
  await lab.until(2, places, listed)
  t.strictSame(await lives(), before, 'the same invocations, processes and containers')
}

/** Waits for a number of running units and for the container, and notes their lives in `before`. */
async function settle(count) {
  await lab.until(1, RUNNING, String(count))
  await orlop.until('the container', async () => {
    before = await lives()
    return /^hello \w+/m.test(before.join('\n'))
  })
}

/** Returns for each machine the facts that change when a unit or a container starts again. */
function lives() {
  const script = `systemctl show --state active -p Id -p InvocationID -p MainPID 'hello.*' 'everywhere.*' 'plain@[123].*'
    echo; docker ps --format '{{.Names}} {{.ID}}'`
  return Promise.all(ALL.map(async one => (await lab.said(one, script)).split('\n\n').sort().join('\n\n')))
}

async function stored(prefix) {
  return (await original.client.call(KV.method.range, prefixRange(prefix))).kvs
}

async function holders() {
  const [{ value }] = await stored(LOCK)
  return JSON.parse(String(Buffer.from(value))).holders ?? []
}
