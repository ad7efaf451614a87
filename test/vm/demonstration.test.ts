// These tests type the README's commands in their order: three machines find one another, run an app, and go on without
// one of them. servers/page.test.ts types the command for real servers.

import { mkdtemp } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import type { MachineStatus } from '../../build/cli/host/status.ts'
import { patience } from '../lib/pace.ts'
import { keepMachines } from './lib/keeper.ts'
import { Orlop } from './lib/orlop.ts'
import { openReader } from './lib/reader.ts'
import { Readme } from './lib/readme.ts'

const UP_MS = 400_000
const TIMED_OUT = /deadline exceeded|header timeout|timed out|no leader|leader changed/
const NAMES = ['core-01', 'core-02', 'core-03']

t.setTimeout(0)
const home = await mkdtemp(join(tmpdir(), 'orlop-home-'))
const orlop = new Orlop(home)
const keeper = keepMachines(home)
t.teardown(() => keeper.end())
const readme = new Readme(await openReader(home))
/** The machine on which the app starts. */
let first = ''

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
  const [booting] = JSON.parse(await orlop.shown('status', 'core-01', '--json')) as MachineStatus[]
  t.equal(booting?.state, 'booting')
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
  t.match(
    await orlop.said('core-01', 'systemctl is-system-running; systemctl --failed --no-legend'),
    'running',
  )
})

t.test('an app runs, and a version that fails is rolled back', async t => {
  for (const words of ['alias', 'mkdir', 'cat > compose.yaml']) await readme.type(t, words)
  first = /web: healthy on (core-0\d)/.exec(await readme.type(t, 'deploy', { anyMachine: true }))[1]
  for (const words of ['curl', 'sed']) await readme.type(t, words)
  await readme.type(t, 'broken.yaml', { anyMachine: true, status: 1 })
})

t.test('it runs elsewhere when its machine is lost', async t => {
  const [other, third] = NAMES.filter(name => name !== first)
  readme.roles = [other, first, third].map(name => name.at(-1))
  await readme.type(t, 'suspend')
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
  await orlop.until('its page', async () =>
    (await orlop.run('ssh', other, '--', 'curl -sS -m 20 web.shop.cluster.internal')).text.includes('Hello'),
  )
  await orlop.until('a write without the lost machine', async () => {
    return (await orlop.run('ssh', other, '--', 'etcdctl set /while held')).status === 0
  })

  t.match(await readme.type(t, 'resume'), `Machine ${first} is running`)
  await orlop.until('the first machine to catch up', async () =>
    (await orlop.run('ssh', first, '--', 'etcdctl get /while')).text.includes('held'),
  )
})

t.test('etcd and Docker', async t => {
  readme.roles = ['1', '2', '3']
  for (const command of ['put', 'get']) await askEtcd(t, `etcdctl ${command}`)
  await readme.type(t, 'docker run')
})

t.test('all of it goes', async t => {
  t.match(await readme.type(t, 'destroy'), /core-03 is gone/)
  t.match(await orlop.shown('status'), 'No machines')
  t.strictSame(readme.left, [], 'every command of the README was typed')
})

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

/** The machine that a list of one unit names by its address. */
function machineOf(list: string): string {
  const number = /172\.17\.8\.10(\d)/.exec(list)?.[1]
  if (number === undefined) throw new Error(`the list names no machine:\n${list}`)
  return `core-0${number}`
}
