// These tests type the README's commands in their order: three machines find one another, agree, run containers, and go on
// without one of them.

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
  readme.next('git clone')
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
  const status = readme.next('meshctl status')
  await orlop.until('three machines in the mesh', async () => {
    await readme.open(status).ended
    return readme.missing(status).length === 0
  })
  for (const command of ['set', 'get', 'put']) await askEtcd(t, `etcdctl ${command}`)
  t.match(
    await orlop.said('core-01', 'systemctl is-system-running; systemctl --failed --no-legend'),
    'running',
  )
  // Docker starts on first use, and fleet may choose any machine. Starts one after another would leave a core idle.
  const beside = NAMES.slice(1).map(name => orlop.said(name, 'docker run busybox /bin/echo hello world'))
  const [, ...texts] = await Promise.all([type(t, 'docker run'), ...beside])
  for (const text of texts) t.match(text, 'hello world')
})

t.test('a container finds another by its name', async t => {
  await type(t, '--name web')
  await type(t, 'ping')
})

t.test('a unit runs somewhere, and elsewhere when its machine is lost', async t => {
  await type(t, 'hello.service')
  const start = readme.next('fleetctl start')
  const { text: started } = await readme.run(start)
  const first = machineOf(started)
  const [other, third] = NAMES.filter(name => name !== first)
  readme.roles = [other, first, third].map(name => name.at(-1))
  t.strictSame(readme.missing(start), [])
  await orlop.until('a container that speaks', () => speaks(first))
  t.match(
    await orlop.said(other, 'fleetctl status hello.service'),
    /Hello World[\s\S]*Active: active \(running\)/,
  )

  await type(t, 'suspend')
  t.match(await orlop.shown('status', first), 'suspended')
  const list = readme.next('fleetctl list-units')
  let listed = ''
  await orlop.until('the unit on another machine', async () => {
    // It may fail while etcd elects a new leader.
    const terminal = readme.open(list)
    await terminal.ended
    listed = terminal.text
    // The lost machine's state outlives its heartbeat for a moment, and is listed without an address then.
    return /\/172\S+\tactive\trunning/.test(listed) && machineOf(listed) !== first
  })
  const second = machineOf(listed)
  readme.roles = [other, first, second].map(name => name.at(-1))
  t.strictSame(readme.missing(list), [])
  await orlop.until('its container there', () => speaks(second))
  await orlop.until('a write without the lost machine', async () => {
    return (await orlop.run('ssh', other, '--', 'etcdctl set /while held')).status === 0
  })

  t.match(await type(t, 'resume'), `Machine ${first} is running`)
  await orlop.until('the first machine to catch up', async () =>
    (await orlop.run('ssh', first, '--', 'etcdctl get /while')).text.includes('held'),
  )
  t.match(await orlop.said(other, 'fleetctl destroy hello.service'), 'Destroyed hello.service')
})

t.test('all of it goes', async t => {
  t.match(await type(t, 'destroy'), /core-03 is gone/)
  t.match(await orlop.shown('status'), 'No machines')
  t.strictSame(readme.left, [], 'every command of the README was typed')
})

/** Types the README's next command, which must print what the README shows. */
async function type(t, words) {
  const step = readme.next(words)
  const { text, missing } = await readme.run(step)
  t.comment(`$ ${step.line}\n${text}`)
  t.strictSame(missing, [], step.line)
  return text
}

/** A starved host makes etcd lose its leader, so a command that times out is typed again. Any other error is final. */
async function askEtcd(t, words) {
  const step = readme.next(words)
  let status: number | null = null
  await orlop.until(`an answer to ${words}`, async () => {
    const terminal = readme.open(step)
    status = await terminal.ended
    t.comment(`$ ${step.line}\n${terminal.text}`)
    return status === 0 || !TIMED_OUT.test(terminal.text)
  })
  t.strictSame([status, readme.missing(step)], [0, []], step.line)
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
