// The fleet daemons run on Debian's etcd here, to show that they need no more than the original's v2 API.

import t from 'tap'
import { ErrorCode, hasCode } from '#lib/etcd/errors.ts'
import { EtcdClient } from '#lib/etcd/host/client.ts'
import { isKept, listedStates } from '#lib/fleet/registry/keeping.ts'
import { Keys } from '#lib/fleet/registry/keys.ts'
import { demonstrate } from '../fleet/lib/demonstration.ts'
import { LiveFleet, until } from '../fleet/lib/live.ts'
import { patience } from '../lib/pace.ts'
import { findOriginals } from './lib/programs.ts'

const UNIT = '[Service]\nExecStart=/bin/sleep 1000\n'
/** Tests wait for `TTL_MS` to pass. It cannot be shorter, since a machine that is late by half of it is lost. */
const TTL_MS = patience(5_000)
const { server } = await findOriginals(process.env)

t.test('units over the etcd of Debian', async t => {
  const f = await LiveFleet.open({ server: { file: server, flags: ['--enable-v2'] }, ttlMs: TTL_MS })
  t.teardown(() => f.close())
  for (const letter of ['a', 'b', 'c']) await f.add(letter)
  const files = { 'u@.service': UNIT, 'g.service': `${UNIT}\n[X-Fleet]\nGlobal=true\n` }
  const names = [1, 2, 3, 4, 5, 6].map(n => `u@${n}.service`)
  t.match(await f.fleetctl(['start', ...names], { files }), { status: 0, err: '' })
  t.strictSame(
    f.machines.map(({ systemd }) => systemd.running.length),
    [2, 2, 2],
  )
  await f.fleetctl(['start', 'g.service'], { files })
  await until(() => f.machines.every(({ systemd }) => systemd.running.length === 3))
  t.match(await f.fleetctl(['restart', 'u@1']), { status: 0 })
  // Wait longer than any key's TTL: all keys are renewed, and no watcher gets an event.
  await new Promise(resolve => setTimeout(resolve, TTL_MS + 1_000))
  t.strictSame(
    f.machines.map(({ systemd }) => systemd.running.length),
    [3, 3, 3],
  )
  t.equal((await f.fleetctl(['list-machines', '--no-legend'])).out.split('\n').length, 4)
  t.equal((await f.fleetctl(['list-units', '--no-legend'])).out.match(/active\trunning/g)?.length, 9)
  // One machine dies without notice. Its units run elsewhere when its keys have expired.
  const lost = f.machines.find(({ node }) => node.engine?.isLeader === false)!
  await lost.node.kill()
  const rest = f.machines.filter(machine => machine !== lost)
  await until(() => rest.reduce((sum, { systemd }) => sum + systemd.running.length, 0) === 8)
  t.pass('six units and the global one on two machines')
})

t.test('states that the leader keeps in the etcd of Debian', async t => {
  const f = await LiveFleet.open({ server: { file: server, flags: ['--enable-v2'] }, ttlMs: TTL_MS })
  t.teardown(() => f.close())
  for (const letter of ['a', 'b']) await f.add(letter)
  const files = { 'u@.service': UNIT }
  t.match(await f.fleetctl(['start', 'u@1', 'u@2'], { files }), { status: 0 })
  const client = new EtcdClient({ endpoints: [f.etcd] })
  t.teardown(() => client.close())
  const keys = new Keys('/_coreos.com/fleet/')
  const states = async (): Promise<ReturnType<typeof listedStates>> =>
    listedStates((await client.keys.get(keys.states, { recursive: true })).node)
  await until(async () => (await states()).every(({ node }) => isKept(node)), 60_000)
  t.equal((await states()).length, 2)
  // One machine is lost. The leader removes its states, and listings omit them even before that.
  const lost = f.machines.find(({ node }) => node.engine?.isLeader === false)!
  await lost.node.kill()
  for (const driver of ['API', 'etcd'] as const) {
    const list = async (): Promise<string> =>
      (await f.fleetctl(['list-units', '--full', '--no-legend'], { driver })).out
    await until(async () => !(await list()).includes(lost.id), 60_000)
  }
  await until(async () => (await states()).every(({ machineId }) => machineId !== lost.id), 60_000)
  // Nobody is left.
  for (const { node } of f.machines) await node.kill()
  const isGone = async (): Promise<boolean> =>
    await states().then(
      () => false,
      (error: unknown) => hasCode(error, ErrorCode.keyNotFound),
    )
  await until(isGone, 60_000)
  t.pass('and what all have said is gone')
})

t.test('fleetctl at the registry in the etcd of Debian', async t => {
  const f = await LiveFleet.open({ server: { file: server, flags: ['--enable-v2'] } })
  t.teardown(() => f.close())
  await demonstrate(t, f, 'etcd')
})
