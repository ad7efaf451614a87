// The README's `npm start`, and CoreOS's demonstration on it: three machines find one another, agree, run a container, and
// go on without one of them. readme.test.ts types the whole README, which is too long for CI on a slow host.

import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import type { MachineStatus } from '../../build/cli/host/status.ts'
import { patience } from '../lib/pace.ts'
import { testImage } from './lib/image.ts'
import { keepMachines } from './lib/keeper.ts'
import { Orlop } from './lib/orlop.ts'
import { Readme } from './lib/readme.ts'

const UP_MS = 400_000
const TIMED_OUT = /deadline exceeded|header timeout|timed out|no leader|leader changed/
const NAMES = ['core-01', 'core-02', 'core-03']

t.setTimeout(0)
const home = await mkdtemp(join(tmpdir(), 'orlop-home-'))
const orlop = new Orlop(home)
const keeper = keepMachines(home)
t.teardown(() => keeper.end())
const readme = new Readme(orlop)
// Built here, so that the bound on the boots does not count the build.
await testImage({ quick: true })

t.test('before there is a machine', async t => {
  t.match(await orlop.shown('status'), 'No machines')
  t.match(await orlop.refused('ssh', 'one'), /there is no machine one; start it with .*up one/)
  t.match(await orlop.refused('destroy', 'one'), 'there is no machine one')
  t.match(await orlop.run('up', 'one', '--firmware', 'efi'), { status: 2, text: 'bios, uefi' })
  t.match(await orlop.refused('up', 'one', '--image', '/nonexistent.raw'), '/nonexistent.raw: no such image')
  t.match(await orlop.run('up', '../one'), { status: 2, text: 'invalid machine name' })
  t.match(await orlop.refused('up', '--user-data', '/nonexistent'), 'no such user-data file')
  t.match(await orlop.refused('up', '--config', '/nonexistent'), 'no such config file')
  t.match(await orlop.refused('network'), 'no switch is running')
  t.match(await orlop.shown('status'), 'No machines', 'nothing is left of what could not be')
})

t.test('three machines find one another', async t => {
  // This checkout is the clone. test/vm/stranger.test.ts begins with a fresh one.
  const start = readme.next('npm start')
  const up = readme.open(start)
  await up.waitFor('boot loader chose slot a', { timeoutMs: patience(UP_MS) })
  const [first] = JSON.parse(await orlop.shown('status', 'core-01', '--json')) as MachineStatus[]
  t.equal(first?.state, 'booting')
  await up.waitFor('cluster is healthy', { timeoutMs: patience(UP_MS) })
  t.strictSame((await readme.run(start, up)).missing, [])
  const all = JSON.parse(await orlop.shown('status', '--json')) as MachineStatus[]
  t.strictSame(
    all.map(({ name, state, address }) => [name, state, address]),
    [1, 2, 3].map(number => [`core-0${number}`, 'up', `172.17.8.10${number}`]),
  )
  // etcd may be healthy a moment before each machine has polled the others.
  await orlop.until('three machines in a closed mesh', async () =>
    /closed.*core-02 [^\n]* up.*core-03 [^\n]* up/s.test(await orlop.said('core-01', 'meshctl status')),
  )
  await askEtcd('core-01', 'etcdctl set /message hello && etcdctl put foo bar')
  t.match(await askEtcd('core-03', 'etcdctl get --quorum /message && etcdctl get foo'), /hello\s+foo\s+bar/)
  t.match(
    await orlop.said('core-01', 'systemctl is-system-running; systemctl --failed --no-legend'),
    'running',
  )
  // Docker starts on first use, and fleet may choose any machine. Starts one after another would leave a core idle.
  const texts = await Promise.all(
    NAMES.map(name => orlop.said(name, 'docker run busybox /bin/echo hello world')),
  )
  for (const text of texts) t.match(text, 'hello world')
})

t.test('a container finds another by its name', async t => {
  await orlop.said('core-01', 'docker run -d --name web busybox httpd -f')
  t.match(await orlop.said('core-03', 'docker run busybox ping -c 1 web.cluster.internal'), ' 0% packet loss')
})

t.test('a unit runs somewhere, and elsewhere when its machine is lost', async t => {
  const copy = "npm run orlop -- ssh core-01 -- 'cat > hello.service' < image/examples/hello.service"
  t.equal(await orlop.shell(copy).ended, 0)
  const first = machineOf(await orlop.said('core-01', 'fleetctl start hello.service'))
  const other = NAMES.find(name => name !== first)
  await orlop.until('a container that speaks', () => speaks(first))
  t.match(
    await orlop.said(other, 'fleetctl status hello.service'),
    /Hello World[\s\S]*Active: active \(running\)/,
  )

  await orlop.shown('suspend', first)
  t.match(await orlop.shown('status', first), 'suspended')
  let listed = ''
  await orlop.until('the unit on another machine', async () => {
    // It may fail while etcd elects a new leader.
    listed = (await orlop.run('ssh', other, '--', 'fleetctl list-units')).text
    // The lost machine's state outlives its heartbeat for a moment, and is listed without an address then.
    return /\/172\S+\tactive\trunning/.test(listed) && machineOf(listed) !== first
  })
  const second = machineOf(listed)
  await orlop.until('its container there', () => speaks(second))
  await orlop.until('a write without the lost machine', async () => {
    return (await orlop.run('ssh', other, '--', 'etcdctl set /while held')).status === 0
  })

  t.match(await orlop.shown('resume', first), `Machine ${first} is running`)
  await orlop.until('the first machine to catch up', async () =>
    (await orlop.run('ssh', first, '--', 'etcdctl get /while')).text.includes('held'),
  )
  t.match(await orlop.said(other, 'fleetctl destroy hello.service'), 'Destroyed hello.service')
})

t.test('all of it goes', async t => {
  t.match(await orlop.shown('destroy'), /core-03 is gone/)
  t.match(await orlop.shown('status'), 'No machines')
})

/** A starved host makes etcd lose its leader, so a command that times out is typed again. Any other error is final. */
async function askEtcd(name, command) {
  let shown = { text: '', status: 0 }
  await orlop.until(`an answer to ${command}`, async () => {
    shown = await orlop.run('ssh', name, '--', command)
    return shown.status === 0 || !TIMED_OUT.test(shown.text)
  })
  if (shown.status !== 0) throw new Error(`${command}: ${shown.text}`)
  return shown.text
}

async function speaks(name) {
  return (await orlop.run('ssh', name, '--', 'docker logs hello')).text.includes('Hello World')
}

/** The machine that a list of one unit names by its address. */
function machineOf(list: string): string {
  const number = /172\.17\.8\.10(\d)/.exec(list)?.[1]
  if (number === undefined) throw new Error(`the list names no machine:\n${list}`)
  return `core-0${number}`
}
