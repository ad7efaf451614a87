// The programs as processes of their own, against a real etcd.

import { writeFile } from 'node:fs/promises'
import t from 'tap'
import { ownFolder, Place, Program, until } from '../etcd/lib/program.ts'
import { KEY, restartTwo, setUpMachine } from './machines.ts'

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
