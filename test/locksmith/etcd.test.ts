// The programs as processes of their own, against a real etcd.

import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { Daemon } from '../../daemons/locksmith/core/daemon.ts'
import { Coordinator } from '../../daemons/locksmith/host/coordinator.ts'
import { MachineHealth } from '../../daemons/locksmith/host/health.ts'
import { LocalWorld, pauseBeside } from '../../daemons/locksmith/host/world.ts'
import { ownFolder, Place, Program, until } from '../etcd/lib/program.ts'
import { FakeBus, machineIn } from './lib.ts'

const PAUSE_MS_MAX = 250
const KEY = '/coreos.com/updateengine/rebootlock/semaphore'

/** An etcd, and a way to call `locksmithctl` with it. */
async function startEtcd(t) {
  const place = new Place('n1', await ownFolder(t))
  const etcd = place.start(t, [])
  await etcd.says('published')
  const call = async (...words) => {
    const program = new Program(t, 'daemons/locksmith/main.ts', words, {
      LOCKSMITHCTL_ENDPOINT: place.clientUrl,
    })
    const status = await program.ended()
    return { status, out: program.out, err: program.log }
  }
  return { place, etcd, call }
}

t.test('locksmithctl', async t => {
  const { place, etcd, call } = await startEtcd(t)
  t.match(await call('status'), { status: 0, out: 'Available: 1\nMax: 1\n', err: '' })
  t.match(await call('lock', 'b'), { status: 0, out: '', err: '' })
  t.match(await call('lock', 'a'), { status: 1, out: '', err: 'Error locking: semaphore is at 0\n' })
  t.equal(await place.get(KEY), '{"semaphore":0,"max":1,"holders":["b"]}')
  t.match(await call('set-max', '2'), { status: 0, out: 'Old-Max: 1\nMax: 2\n' })
  t.match(
    (await call('status')).out,
    /^Available: 1\nMax: 2\n\nMACHINE ID\nb\n\nHELD SINCE +BY\n\S+Z {2}b\n$/,
  )
  t.match(await call('unlock', 'b'), { status: 0 })
  t.equal(
    await place.set('/coreos.com/updateengine/rebootlock/failed/1.5.0', '{"machine":"m","reason":"r"}'),
    201,
  )
  t.match((await call('status')).out, /\n1\.5\.0 +m +r\n$/)
  t.match(await call('retry', '1.5.0'), { status: 0 })
  t.match((await call('-debug', 'status')).err, /^GET http\S+semaphore\?quorum=true/)
  await etcd.kill()
  const away = await call('status')
  t.match(away, {
    status: 1,
    out: '',
    err: /^Error getting value: etcd does not answer: .*connection refused\n$/,
  })
})

/** A machine with a folder and a bus of its own, and the real daemon. */
async function setUpMachine(t, id, place) {
  const folder = await ownFolder(t)
  const bus = await FakeBus.open(t, folder)
  bus.answers.set('LoadUnit', ['o', '/unit'])
  bus.answers.set('Unit.Job', ['(uo)', [0, '/']])
  bus.answers.set('Unit.ActiveState', ['s', 'inactive'])
  bus.answers.set('Manager.SystemState', ['s', 'running'])
  bus.answers.set('Manager.PreparingForShutdown', ['b', false])
  bus.answers.set('ListSessions', ['a(susso)', []])
  const machine = await machineIn(folder, bus.env, id)
  const [bootComplete, commandLine] = [join(folder, 'complete'), join(folder, 'cmdline')]
  await writeFile(commandLine, 'orlop.slot=a')
  const places = { bootComplete, commandLine, fleetSocket: join(folder, 'none'), etcd: [] }
  const store = {
    endpoints: [place.clientUrl],
    caFile: '',
    certFile: '',
    keyFile: '',
    username: '',
    password: '',
    group: '',
  }
  const start = async () => {
    const coordinator = await Coordinator.open('etcd-lock', join(folder, 'coordinator.conf'))
    const health = new MachineHealth(bus.env, places)
    const world = new LocalWorld({ env: bus.env, coordinator, machine, health })
    const lines = []
    world.log = line => lines.push(line)
    // The test shortens the daemon's pauses.
    world.pause = (ms, signal) => pauseBeside(machine.files.need, Math.min(ms, PAUSE_MS_MAX), signal)
    const daemon = new Daemon(world, { strategy: 'etcd-lock', store, window: undefined })
    let isOver = false
    const over = daemon.run().then(async () => {
      isOver = true
      world.close()
      await coordinator.close()
    })
    t.teardown(() => {
      daemon.stop()
      return over
    })
    return { lines, daemon, over, isOver: () => isOver }
  }
  const isRestarting = () => bus.heard.some(line => line.includes('Reboot')) || undefined
  return { bus, machine, start, isRestarting, bootComplete, commandLine }
}

t.test('locksmithd: two machines, one after the other, and a version that falls back', async t => {
  const { place, call } = await startEtcd(t)
  const [a, b] = [await setUpMachine(t, 'a', place), await setUpMachine(t, 'b', place)]
  const need = '{"version":"1.5.0","slot":"b"}'
  await writeFile(a.machine.files.need, need)
  const first = await a.start()
  await until('a restarts', a.isRestarting)
  t.equal(await place.get(KEY), '{"semaphore":0,"max":1,"holders":["a"]}')
  await writeFile(b.machine.files.need, need)
  const waiting = await b.start()
  await until('b waits', () => waiting.lines.includes('other machines have the reboot lock') || undefined)
  // The machine goes down, and systemd ends the daemon.
  a.bus.answers.set('Manager.SystemState', ['s', 'stopping'])
  first.daemon.stop()
  await first.over
  t.equal(await place.get(KEY), '{"semaphore":0,"max":1,"holders":["a"]}', 'kept over the restart')

  await writeFile(a.machine.files.bootId, 'second')
  await rm(a.machine.files.need)
  a.bus.answers.set('Manager.SystemState', ['s', 'running'])
  const second = await a.start()
  await until('a is not good yet', () => second.lines.length > 0 || undefined)
  t.strictSame(second.lines, ['the reboot lock is kept: this start of the machine is not confirmed yet'])
  const outcome = { outcome: 'fell-back', version: '1.5.0', reason: 'etcd did not come up', at: 't' }
  await writeFile(a.machine.files.outcome, JSON.stringify(outcome))
  await writeFile(a.bootComplete, '')
  await until('a has freed it', () => second.isOver() || undefined)
  t.equal(await a.machine.holding(), undefined)
  await until('b knows', () => waiting.lines.some(line => line.includes('1.5.0 fell back on a')) || undefined)
  t.equal(b.isRestarting(), undefined)
  t.match(
    (await call('status')).out,
    /^Available: 1\nMax: 1\n\nFAILED VERSION .*\n1\.5\.0 +a +\S+ +etcd did not come up\n$/,
  )

  t.match(await call('retry', '1.5.0'), { status: 0 })
  await writeFile(b.machine.files.need, '{"version":"1.5.1","slot":"b"}')
  await until('b restarts into the next version', b.isRestarting)
  t.match(await b.machine.holding(), { need: { version: '1.5.1' } })
  waiting.daemon.stop()
  await waiting.over
})

t.test('locksmithd that is stopped gives the lock back, and says once that etcd is away', async t => {
  const { place, etcd } = await startEtcd(t)
  const { machine, bus, start } = await setUpMachine(t, 'a', place)
  await writeFile(machine.files.need, '{"version":"1.5.0","slot":"b"}')
  bus.answers.set('Reboot', 'org.freedesktop.login1.OperationInhibited')
  const { lines, daemon, over } = await start()
  await until('a is refused', () => lines.some(line => line.includes('the restart was refused')) || undefined)
  daemon.stop()
  await over
  t.equal(await machine.holding(), undefined)
  t.equal(await place.get(KEY), '{"semaphore":1,"max":1,"holders":[]}')
  await etcd.kill()
  const looks = () => bus.heard.filter(line => line.includes('ListSessions')).length
  const before = looks()
  const again = await start()
  await until('it has tried twice', () => looks() > before + 2 || undefined)
  t.equal(again.lines.filter(line => line.includes('etcd does not answer')).length, 1)
})
