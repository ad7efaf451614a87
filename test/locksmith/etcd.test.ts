// The programs as processes of their own, against a real etcd.

import { writeFile } from 'node:fs/promises'
import t from 'tap'
import { RebootLock } from '../../daemons/locksmith/core/lock.ts'
import { Places } from '../../daemons/locksmith/core/places.ts'
import { MachineHealth } from '../../daemons/locksmith/host/health.ts'
import { connectStore } from '../../daemons/locksmith/host/store.ts'
import { ownFolder, Place, Program, until } from '../etcd/lib/program.ts'
import { KEY, restartTwo, setUpMachine, storeOf } from './machines.ts'

/** An etcd, and a way to call `locksmithctl` with it. */
async function startEtcd(t, flags = []) {
  const place = new Place('n1', await ownFolder(t))
  const etcd = place.start(t, flags)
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

async function clientOf(t, { clientUrl }) {
  const client = await connectStore(storeOf({ endpoints: [clientUrl] }))
  t.teardown(() => client.close())
  return client
}

t.test("the alarm of etcd's quota does not keep the lock", async t => {
  const { place, call } = await startEtcd(t, ['--quota-backend-bytes', '1000000'])
  const body = JSON.stringify({ key: btoa('k'), value: btoa('x'.repeat(500_000)) })
  await until('the alarm', async () => {
    await place.ask('POST', '/v3/kv/put', body)
    return (await place.ask('GET', '/health')).body.includes('ALARM NOSPACE')
  })
  const units = ['active', 'inactive'].map(state => ({ state, hasJob: false }))
  const health = new MachineHealth({}, { bootComplete: '/', etcd: [] }, async () => ({
    isStarting: false,
    units,
  }))
  t.equal(await health.trouble('m1', await clientOf(t, place)), undefined)
  t.match([await call('lock', 'a'), await call('unlock', 'a')], [{ status: 0 }, { status: 0 }])
})

t.test(
  'a failure that may have had another cause gives way to a certain one, but not the other way',
  async t => {
    const { place, call } = await startEtcd(t)
    const lock = new RebootLock((await clientOf(t, place)).keys, new Places(''))
    await lock.fail('1.5.0', { machine: 'm', at: 'then', reason: 'no link', willRetry: true })
    t.match((await call('status')).out, /\(it tries again\) no link\n$/)
    await lock.fail('1.5.0', { machine: 'm', at: 'later', reason: 'no driver' })
    await lock.fail('1.5.0', { machine: 'n', at: 'now', reason: 'no link', willRetry: true })
    t.match((await call('status')).out, /m +later +no driver\n$/)
  },
)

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

t.test('locksmithd: two machines, one after the other, and a version that falls back', async t => {
  const { place, call } = await startEtcd(t)
  await restartTwo(t, { settings: { endpoints: [place.clientUrl] }, call, semaphore: () => place.get(KEY) })
})

t.test('locksmithd that is stopped gives the lock back, and says once that etcd is away', async t => {
  const { place, etcd } = await startEtcd(t)
  const { machine, bus, start } = await setUpMachine(t, 'a', { endpoints: [place.clientUrl] })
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
