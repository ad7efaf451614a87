// These tests cover locksmith's use of the bus, files, terminals and other services. The test sets up all of them.

import { once } from 'node:events'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import { join } from 'node:path'
import t from 'tap'
import {
  checkForUpdate,
  findSessions,
  isGoingDown,
  lookAtUnits,
  reboot,
  sendNeedReboot,
} from '../../daemons/locksmith/host/bus.ts'
import { Coordinator } from '../../daemons/locksmith/host/coordinator.ts'
import { MachineHealth } from '../../daemons/locksmith/host/health.ts'
import { connectStore } from '../../daemons/locksmith/host/store.ts'
import { findTerminals, writeToTerminals } from '../../daemons/locksmith/host/terminals.ts'
import { withUpdateConf } from '../../daemons/locksmith/host/update-conf.ts'
import { pauseBeside } from '../../daemons/locksmith/host/world.ts'
import { ownAddress, ownFolder } from '../etcd/lib/program.ts'
import { FakeBus, machineIn } from './lib.ts'
import { storeOf } from './machines.ts'

t.test('the bus', async t => {
  const bus = await FakeBus.open(t, await ownFolder(t))
  await reboot(bus.env)
  t.match(bus.heard, ['/org/freedesktop/login1 org.freedesktop.login1.Manager.Reboot [false]'])
  bus.answers.set('Reboot', 'org.freedesktop.login1.OperationInProgress')
  await t.rejects(reboot(bus.env), { message: 'cannot restart through logind: no' })
  await sendNeedReboot(bus.env)
  const signal =
    '/com/coreos/update1 com.coreos.update1.Manager.StatusUpdate [0,0,"UPDATE_STATUS_UPDATED_NEED_REBOOT","",0]'
  t.ok(bus.heard.includes(signal), bus.heard.join('\n'))

  bus.answers.set('LoadUnit', ['o', '/unit'])
  bus.answers.set('Unit.ActiveState', ['s', 'activating'])
  bus.answers.set('Unit.Job', ['(uo)', [7, '/job/7']])
  bus.answers.set('Manager.SystemState', ['s', 'starting'])
  t.strictSame(await lookAtUnits(bus.env, ['a']), {
    isStarting: true,
    units: [{ state: 'activating', hasJob: true }],
  })
  bus.answers.set('Unit.Job', ['(uo)', [0, '/']])
  bus.answers.set('Manager.SystemState', ['s', 'running'])
  t.strictSame(await lookAtUnits(bus.env, ['a']), {
    isStarting: false,
    units: [{ state: 'activating', hasJob: false }],
  })

  bus.answers.set('Manager.PreparingForShutdown', ['b', false])
  t.equal(await isGoingDown(bus.env), false)
  bus.answers.set('Manager.PreparingForShutdown', ['b', true])
  t.equal(await isGoingDown(bus.env), true)
  bus.answers.set('Manager.PreparingForShutdown', ['b', false])
  bus.answers.set('Manager.SystemState', ['s', 'stopping'])
  t.equal(await isGoingDown(bus.env), true)
  await t.rejects(reboot({ DBUS_SYSTEM_BUS_ADDRESS: 'unix:path=/nowhere/bus' }), /cannot connect to D-Bus/)
})

t.test('people', async t => {
  const folder = await ownFolder(t)
  const bus = await FakeBus.open(t, folder)
  const listed = ['1', '2', '3', '4'].map(id => [id, 500, 'core', '', `/session/${id}`])
  bus.answers.set('ListSessions', ['a(susso)', listed])
  bus.answers.set('Session.Class', ['s', 'user'])
  bus.answers.set('Session.State', ['s', 'active'])
  bus.answers.set('Session.Scope', ['s', 'session-1.scope'])
  bus.answers.set('Session.Timestamp', ['t', 1_797_614_764_000_000n])
  bus.answers.set('/session/2 Session.State', ['s', 'closing'])
  bus.answers.set('/session/3 Session.Class', ['s', 'manager'])
  bus.answers.set('/session/4 Session.Class', 'org.freedesktop.login1.NoSuchSession')
  t.strictSame(await findSessions(bus.env), [
    { uid: 500, scope: 'session-1.scope', sinceMs: 1_797_614_764_000 },
  ])
  t.strictSame(await findTerminals(bus.env, findSessions, folder), [], 'without processes')

  const terminal = join(folder, 'terminal')
  await writeFile(terminal, '')
  await writeToTerminals([join(folder, 'none'), terminal], 'System reboot in 5 minutes!', 'noon')
  const lines = (await readFile(terminal, 'latin1')).split('\r\n').map(line => line.trim())
  t.strictSame(lines, [
    '',
    `${'Broadcast message from locksmithd at noon:'.padEnd(79)}\x07\x07`,
    'System reboot in 5 minutes!',
    '',
    '',
  ])
})

t.test('coordinator.conf is locked as long as somebody has it', async t => {
  const path = join(await ownFolder(t), 'run/coordinator.conf')
  const first = await Coordinator.open('etcd-lock', path)
  t.equal(await readFile(path, 'utf8'), 'NAME=locksmithd\nSTRATEGY=etcd-lock\nSTATE=starting\n')
  await first.tell('reboot-planned')
  await first.tell('running')
  t.equal(await readFile(path, 'utf8'), 'NAME=locksmithd\nSTRATEGY=etcd-lock\nSTATE=running\n')
  await t.rejects(Coordinator.open('reboot', path), /is locked: another program restarts this machine/)
  await first.close()
  await (await Coordinator.open('reboot', path)).close()
})

t.test('files', async t => {
  const folder = await ownFolder(t)
  const machine = await machineIn(folder, {})
  t.strictSame(
    [await machine.need(), await machine.outcome(), await machine.holding()],
    [undefined, undefined, undefined],
  )
  await machine.setHolding(undefined)
  await writeFile(machine.files.need, '{"version":"1.5.0","slot":"b"}\n')
  t.strictSame(await machine.need(), { version: '1.5.0', slot: 'b' })
  await writeFile(machine.files.need, '')
  t.strictSame(await machine.need(), { version: '', slot: '' }, 'it waits all the same')
  await writeFile(machine.files.outcome, '{"outcome":"fell-back","version":"1.5.0","reason":"r","at":"t"}')
  t.strictSame(await machine.outcome(), { isGood: false, version: '1.5.0', reason: 'r', at: 't' })
  const store = storeOf({ endpoints: ['http://e'], username: 'u', password: 'p' })
  const holding = { boot: 'first', at: 't', isByHand: true, need: undefined, outcomeBefore: 't', store }
  await machine.setHolding(holding)
  t.strictSame(await machine.holding(), holding)
  await writeFile(machine.files.holding, '{')
  t.match(
    await machine.holding(),
    { boot: '', store: undefined },
    'damaged, it still says that there may be a lock',
  )
  await rm(machine.files.machineId)
  await t.rejects(machine.id(), { message: 'Cannot read machine-id' })
})

t.test('a pause ends when an update comes or goes', async t => {
  const path = join(await ownFolder(t), 'need-reboot')
  const never = new AbortController().signal
  const long = 60_000
  const pause = pauseBeside(path, long, never)
  await writeFile(path, '')
  await pause
  const other = pauseBeside(path, long, never)
  await rm(path)
  await other
  await pauseBeside('/nowhere/at/all', 1, never)
  await pauseBeside(path, long, AbortSignal.abort())
  t.pass('all of them ended')
})

t.test('a machine is good when all is back that others count on', async t => {
  const folder = await ownFolder(t)
  const [address, fleetSocket] = [ownAddress(), join(folder, 'fleet.sock')]
  const state = { etcd: 'false', machines: ['m2'], isStarting: false, units: ['inactive', 'inactive'] }
  const etcd = createServer((request, response) =>
    response.end(request.url === '/health' ? `{"health":"${state.etcd}"}` : '{"members":[]}'),
  ).listen(2379, address)
  const fleet = createServer((request, response) => {
    const isSecond = request.url.endsWith('nextPageToken=n')
    const machines = isSecond ? state.machines.map(id => ({ id })) : []
    response.end(JSON.stringify({ machines, ...(isSecond ? {} : { nextPageToken: 'n' }) }))
  }).listen(fleetSocket)
  await Promise.all([once(etcd, 'listening'), once(fleet, 'listening')])
  t.teardown(() => [etcd, fleet].map(server => server.close()))
  const places = {
    bootComplete: join(folder, 'complete'),
    commandLine: join(folder, 'cmdline'),
    fleetSocket,
    etcd: [],
  }
  const look = async () => ({
    isStarting: state.isStarting,
    units: state.units.map(state => ({ state, hasJob: false })),
  })
  const health = new MachineHealth({}, places, look)
  health.uptimeMs = () => 60_000
  const endpoints = [`http://${address}:2379`]
  const client = await connectStore(storeOf({ endpoints }))
  t.teardown(() => client.close())
  const trouble = () => health.trouble('m1', client)

  t.match(await trouble(), /not confirmed/)
  await writeFile(places.bootComplete, '')
  t.equal(await trouble(), undefined, 'neither etcd nor fleet')
  state.isStarting = true
  t.match(await trouble(), /still being started/)
  state.units = ['activating', 'active']
  t.match(await trouble(), /etcd of this machine is not healthy/)
  state.etcd = 'true'
  t.match(await trouble(), /fleet does not list/)
  state.machines.push('m1')
  t.equal(await trouble(), undefined)
  await writeFile(places.commandLine, 'console=tty0 orlop.slot=b orlop.salt=0\n')
  t.equal(await health.slot(), 'b')
})

t.test('one at a time changes the lock of a machine', async t => {
  const machine = await machineIn(await ownFolder(t), {})
  const told = []
  const turn = name =>
    machine.alone(async () => {
      told.push(`${name} begins`)
      await new Promise(done => setTimeout(done, 50))
      told.push(`${name} ends`)
    })
  await Promise.all([turn('a'), turn('b')])
  t.strictSame(
    told.map(line => line.slice(2)),
    ['begins', 'ends', 'begins', 'ends'],
  )
})

t.test('update.conf is read as the agent reads it', async t => {
  const path = join(await ownFolder(t), 'update.conf')
  const strategy = async (content, fromSystemd) => {
    await writeFile(path, content)
    return (await withUpdateConf({ REBOOT_STRATEGY: fromSystemd }, [path, `${path}.none`], () => {}))
      .REBOOT_STRATEGY
  }
  t.equal(await strategy('REBOOT_STRATEGY=etcd-lock # note', 'etcd-lock # note'), 'etcd-lock')
  t.equal(await strategy('export REBOOT_STRATEGY=off', undefined), 'off')
  t.equal(await strategy(Buffer.from('\ufeffREBOOT_STRATEGY=off\r\n', 'utf16le'), 'reboot'), 'off')
  t.equal(await strategy('REBOOT_STRATEGY="reboot"\n', 'off'), 'off', 'the file of a drop-in still wins')
})

t.test('a machine that awaits its turn', async t => {
  const folder = await ownFolder(t)
  const bus = await FakeBus.open(t, folder)
  const machine = await machineIn(folder, bus.env)
  t.equal(await machine.awaitsTurn(), false)
  await writeFile(join(folder, 'run/awaits-turn'), '')
  t.equal(await machine.awaitsTurn(), true)
  await checkForUpdate(bus.env)
  t.strictSame(bus.heard, ['/com/coreos/update1 com.coreos.update1.Manager.AttemptScheduledUpdate []'])
})
