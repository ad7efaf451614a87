// Machines with the real daemon, for tests against a real etcd.

import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import { replaceFile } from '#lib/host/durable.ts'
import { Daemon } from '../../daemons/locksmith/core/daemon.ts'
import type { StoreSettings } from '../../daemons/locksmith/core/locksmith-flags.ts'
import { Coordinator } from '../../daemons/locksmith/host/coordinator.ts'
import { MachineHealth } from '../../daemons/locksmith/host/health.ts'
import { LocalWorld, pauseBeside } from '../../daemons/locksmith/host/world.ts'
import { ownFolder, until } from '../etcd/lib/program.ts'
import { FakeBus, machineIn } from './lib.ts'

const PAUSE_MS_MAX = 250
export const KEY = '/coreos.com/updateengine/rebootlock/semaphore'

type Settings = Pick<StoreSettings, 'endpoints'> & Partial<StoreSettings>

interface Etcd {
  settings: Settings
  /** Runs locksmithctl. */
  call(...words: string[]): Promise<{ status: number; out: string }>
  /** Reads the semaphore's key. */
  semaphore(): Promise<string | undefined>
}

/** Fills in the settings of an etcd that has neither TLS nor users. */
export function storeOf(settings: Settings): StoreSettings {
  return { caFile: '', certFile: '', keyFile: '', username: '', password: '', group: '', ...settings }
}

/** A machine with a folder and a bus of its own, and the real daemon. */
export async function setUpMachine(t: Test, id: string, settings: Settings) {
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
  const store = storeOf(settings)
  const start = async () => {
    const coordinator = await Coordinator.open('etcd-lock', join(folder, 'coordinator.conf'))
    const health = new MachineHealth(bus.env, places)
    const world = new LocalWorld({ env: bus.env, coordinator, machine, health })
    const lines: string[] = []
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

/** Two machines restart one after the other, and a version falls back. */
export async function restartTwo(t: Test, { settings, call, semaphore }: Etcd): Promise<void> {
  const [a, b] = [await setUpMachine(t, 'a', settings), await setUpMachine(t, 'b', settings)]
  const need = '{"version":"1.5.0","slot":"b"}'
  await writeFile(a.machine.files.need, need)
  const first = await a.start()
  await until('a restarts', a.isRestarting)
  t.equal(await semaphore(), '{"semaphore":0,"max":1,"holders":["a"]}')
  await writeFile(b.machine.files.need, need)
  const waiting = await b.start()
  await until('b waits', () => waiting.lines.includes('other machines have the reboot lock') || undefined)
  // The machine goes down, and systemd ends the daemon.
  a.bus.answers.set('Manager.SystemState', ['s', 'stopping'])
  first.daemon.stop()
  await first.over
  t.equal(await semaphore(), '{"semaphore":0,"max":1,"holders":["a"]}', 'kept over the restart')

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
  await until(
    'b knows',
    () => waiting.lines.some(line => line.includes('1.5.0 was rolled back on a')) || undefined,
  )
  t.equal(b.isRestarting(), undefined)
  t.match(
    (await call('status')).out,
    /^Available: 1\nMax: 1\n\nFAILED VERSION .*\n1\.5\.0 +a +\S+ +etcd did not come up\n$/,
  )

  // The daemon is running, and would take a half-written file for an update without a version.
  await replaceFile(b.machine.files.need, '{"version":"1.5.1","slot":"b"}')
  await until('b restarts into the next version', b.isRestarting)
  t.match(await b.machine.holding(), { need: { version: '1.5.1' } })
  // Any earlier, this would let b restart into 1.5.0.
  t.match(await call('retry', '1.5.0'), { status: 0 })
  t.match((await call('status')).out, /^Available: 0\nMax: 1\n\nMACHINE ID\nb\n\nHELD SINCE .*\n.*b\n$/)
  waiting.daemon.stop()
  await waiting.over
}
