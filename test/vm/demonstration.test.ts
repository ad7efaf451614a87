// These tests type the README's commands as people do: three machines find one another, agree, run containers, and go on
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
import { HELLO } from './lib/units.ts'

const UP_MS = 400_000
const NAMES = ['core-01', 'core-02', 'core-03']

t.setTimeout(0)
const home = await mkdtemp(join(tmpdir(), 'orlop-home-'))
const orlop = new Orlop(home)
const keeper = keepMachines(home)
t.teardown(() => keeper.end())
const { images } = await testImage({ quick: true })

t.test('before there is a machine', async t => {
  t.match(await orlop.shown('status'), 'No machines')
  t.match(await orlop.refused('ssh', 'one'), /there is no machine one; start it with .*up one/)
  t.match(await orlop.refused('destroy', 'one'), 'there is no machine one')
  t.match(await orlop.refused('up', 'one', '--firmware', 'efi'), 'bios, uefi')
  t.match(await orlop.refused('up', 'one', '--image', '/nonexistent.raw'), '/nonexistent.raw: no such image')
  t.match(await orlop.refused('up', '../one'), "cannot be a machine's name")
  t.match(await orlop.refused('up', '--user-data', '/nonexistent'), 'there is no such user-data')
  t.match(await orlop.refused('up', '--config', '/nonexistent'), 'there is no such config')
  t.match(await orlop.refused('network'), 'no switch works')
  t.match(await orlop.shown('status'), 'No machines', 'nothing is left of what could not be')
})

t.test('three machines find one another', async t => {
  const up = orlop.open('up', '--image', images.raw)
  await up.waitFor('boot loader chose slot a', { timeoutMs: patience(UP_MS) })
  const [first] = JSON.parse(await orlop.shown('status', 'core-01', '--json')) as MachineStatus[]
  t.equal(first?.state, 'booting')
  await up.waitFor('cluster is healthy', { timeoutMs: patience(UP_MS) })
  t.equal(await up.ended, 0)
  for (const number of [1, 2, 3]) t.match(up.text, `Machine core-0${number} is up at 172.17.8.10${number}`)
  const all = JSON.parse(await orlop.shown('status', '--json')) as MachineStatus[]
  t.same(
    all.map(({ name, state, address }) => [name, state, address]),
    [1, 2, 3].map(number => [`core-0${number}`, 'up', `172.17.8.10${number}`]),
  )
  t.match(await orlop.said('core-01', 'etcdctl set /message hello'), 'hello')
  for (const text of await onEach('etcdctl get /message')) t.match(text, 'hello')
  t.match(
    await orlop.said('core-01', 'systemctl is-system-running; systemctl --failed --no-legend'),
    'running',
  )
  // Docker starts on first use, and fleet may choose any machine. Starts one after another would leave a core idle.
  for (const text of await onEach('docker run busybox /bin/echo hello world')) t.match(text, 'hello world')
})

t.test('a unit runs somewhere, and elsewhere when its machine is lost', async t => {
  await orlop.until('three machines of the fleet', async () => {
    const { text } = await orlop.run('ssh', 'core-01', '--', 'fleetctl list-machines --no-legend')
    return (text.match(/172\.17\.8\.10\d/g) ?? []).length === 3
  })
  await orlop.said('core-01', `cat > hello.service <<'END'\n${HELLO}END\n`)
  t.match(
    await orlop.said('core-01', 'fleetctl start hello.service'),
    /Unit hello\.service launched on \w{8}\.\.\.\/172\.17\.8\.10\d/,
  )
  const list = await orlop.said('core-01', 'fleetctl list-units')
  t.match(list, /UNIT\t\tMACHINE\t\t\t\tACTIVE\tSUB\r?\nhello\.service\t\S+\tactive\trunning/)
  const first = machineOf(list)
  const other = NAMES.find(name => name !== first)!
  t.match(
    await orlop.said(other, 'fleetctl status hello.service'),
    /Hello World[\s\S]*Active: active \(running\)/,
  )
  const speaks = async (name: string): Promise<boolean> =>
    (await orlop.run('ssh', name, '--', 'docker logs hello')).text.includes('Hello World')
  await orlop.until('a container that speaks', () => speaks(first))

  t.match(await orlop.shown('suspend', first), `Machine ${first} is suspended`)
  t.match(await orlop.shown('status', first), 'suspended')
  let second = first
  await orlop.until('the unit on another machine', async () => {
    const { text } = await orlop.run('ssh', other, '--', 'fleetctl list-units')
    // The lost machine's state outlives its heartbeat for a moment, and is listed without an address then.
    second = /\/172\S+\tactive\trunning/.test(text) ? machineOf(text) : first
    return second !== first
  })
  await orlop.until('its container there', () => speaks(second))
  await orlop.until('a write without the lost machine', async () => {
    return (await orlop.run('ssh', other, '--', 'etcdctl set /while held')).status === 0
  })

  t.match(await orlop.shown('resume', first), `Machine ${first} runs`)
  await orlop.until('the first machine to catch up', async () =>
    (await orlop.run('ssh', first, '--', 'etcdctl get /while')).text.includes('held'),
  )
  t.match(await orlop.said(other, 'fleetctl destroy hello.service'), 'Destroyed hello.service')
})

t.test('all of it goes', async t => {
  t.match(await orlop.shown('destroy', '--force'), /core-03 is gone/)
  t.match(await orlop.shown('status'), 'No machines')
})

/** `onEach` types a command on all machines at once, as in three terminals. */
function onEach(command: string): Promise<string[]> {
  return Promise.all(NAMES.map(name => orlop.said(name, command)))
}

/** The machine that a list of one unit names by its address. */
function machineOf(list: string): string {
  const number = /172\.17\.8\.10(\d)/.exec(list)?.[1]
  if (number === undefined) throw new Error(`the list names no machine:\n${list}`)
  return `core-0${number}`
}
