// locksmith by the v3 API.

import { writeFile } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import t from 'tap'
import { storeSentence } from '#lib/etcd/errors.ts'
import { isHolder, LockError } from '../../daemons/locksmith/core/semaphore.ts'
import { lockOf } from '../../daemons/locksmith/host/store.ts'
import { ownFolder, Place, Program, until } from '../etcd/lib/program.ts'
import { OriginalCluster } from '../lib/etcd/original.ts'
import { patience } from '../lib/pace.ts'
import { KEY, restartTwo, setUpMachine } from '../locksmith/machines.ts'
import { keysAt, onEachStore } from './lib/v3-stores.ts'

t.setTimeout(patience(300_000))

const CONTEST_MS = 6_000
/** Longer than it takes another to lock, so that holders overlap. */
const HOLD_MS = 600
const NEED = '{"version":"1.5.0","slot":"b"}'

/** Returns a function that runs locksmithctl with these variables. */
function callerOf(t, endpoints, more = { LOCKSMITHCTL_ETCD_API: '3' }) {
  return async (...words) => {
    const env = { LOCKSMITHCTL_ENDPOINT: endpoints.join(), ...more }
    const program = new Program(t, 'daemons/locksmith/main.ts', words, env)
    return { status: await program.ended(), out: program.out, err: program.log }
  }
}

onEachStore(t, 'locksmithctl and locksmithd', async (t, { endpoints, keys, disturbed }) => {
  const call = callerOf(t, endpoints)
  const semaphore = () => until('the lock', async () => (await keys.get(KEY, { quorum: true })).node.value)
  t.strictSame(await call('lock', 'b'), { status: 0, out: '', err: '' })
  t.strictSame(await call('lock', 'a'), { status: 1, out: '', err: 'Error locking: semaphore is at 0\n' })
  t.equal(await semaphore(), '{"semaphore":0,"max":1,"holders":["b"]}')
  t.match(
    (await call('status')).out,
    /^Available: 0\nMax: 1\n\nMACHINE ID\nb\n\nHELD SINCE +BY\n\S+Z {2}b\n$/,
  )
  t.equal((await call('-group', 'x y', 'set-max', '2')).out, 'Old-Max: 1\nMax: 2\n')
  t.equal((await call('unlock', 'b')).status, 0)

  // A write that meets a change of leader may fail, and may have been executed. An operator would look again.
  const insist = async (...words) => {
    const first = await call(...words)
    if (!first.err.includes('etcd does not answer')) return first
    const again = await insist(...words)
    return again.err.includes('no failure is recorded') ? { status: 0 } : again
  }
  await disturbed(() => restartTwo(t, { settings: { endpoints, api: 3 }, call: insist, semaphore }))
})

onEachStore(t, 'no more than two of six have a lock for two', async (t, { endpoints, keys, disturbed }) => {
  await lockOf({ keys }, { group: '' }).setMax(2)
  const inside = new Set()
  const turns = new Map()
  let most = 0
  /** Repeats `change` until the lock shows its effect, as the daemon does. */
  const reach = async (lock, id, holds, change) => {
    for (;;) {
      try {
        if (isHolder(await lock.read(), id) === holds) return
        await change()
      } catch (error) {
        if (!(error instanceof LockError) && storeSentence(error) === undefined) throw error
        await pause(Math.random() * 40)
      }
    }
  }
  const contend = async id => {
    const lock = lockOf({ keys: await keysAt(t, endpoints) }, { group: '' })
    for (const end = performance.now() + CONTEST_MS; performance.now() < end; await pause(50)) {
      await reach(lock, id, true, () => lock.lock(id, 'now'))
      most = Math.max(most, inside.add(id).size)
      turns.set(id, (turns.get(id) ?? 0) + 1)
      await pause(HOLD_MS)
      inside.delete(id)
      await reach(lock, id, false, () => lock.unlock(id))
    }
  }
  await disturbed(async () => void (await Promise.all([...'abcdef'].map(contend))))
  t.equal(most, 2, `turns: ${[...turns.values()]}`)
  t.equal((await keys.get(KEY, { quorum: true })).node.value, '{"semaphore":2,"max":2,"holders":[]}')
})

t.test('an etcd without v2 gets a line that names the setting', async t => {
  const { endpoints } = await OriginalCluster.start(t)
  const lacks = `etcd at ${endpoints[0]} does not serve the v2 API`
  t.strictSame(await callerOf(t, endpoints, {})('status'), {
    status: 1,
    out: '',
    err: `Error getting value: ${lacks}; set -etcd-api to 3\n`,
  })
  const { machine, start, isRestarting } = await setUpMachine(t, 'a', { endpoints })
  await writeFile(machine.files.need, NEED)
  const { lines } = await start()
  await until('a line', () => lines.length > 0)
  t.strictSame([lines, isRestarting()], [[`${lacks}; set LOCKSMITHD_ETCD_API to 3`], undefined])
})

t.test('TLS and a user who has only the prefix of the lock', async t => {
  const user = { username: 'lock', password: 'pw', prefixes: ['/coreos.com/updateengine/rebootlock/'] }
  const { endpoints, tlsPaths } = await OriginalCluster.start(t, { tls: true, user })
  const call = (password, ...words) =>
    callerOf(t, endpoints, {
      LOCKSMITHCTL_ETCD_CAFILE: tlsPaths.ca,
      LOCKSMITHCTL_ETCD_CERTFILE: tlsPaths.cert,
      LOCKSMITHCTL_ETCD_KEYFILE: tlsPaths.key,
      LOCKSMITHCTL_ETCD_USERNAME: user.username,
      LOCKSMITHCTL_ETCD_PASSWORD: password,
    })('--etcd-api=3', ...words)
  t.strictSame(await call('pw', 'lock', 'a'), { status: 0, out: '', err: '' })
  t.match((await call('pw', 'status')).out, /^Available: 0\n.*HELD SINCE/s)
  t.match(await call('wrong', 'status'), { status: 1, err: /^Error getting value: etcd refuses: 110: .*\n$/ })
})

t.test('a lock is freed by the API that took it, after the setting has changed', async t => {
  const place = new Place('n1', await ownFolder(t))
  await place.start(t, []).says('published')
  const endpoints = [place.clientUrl]
  const keys = await keysAt(t, endpoints)
  const { machine, start, bootComplete } = await setUpMachine(t, 'a', { endpoints })
  await until('the lock', () => keys.set(KEY, '{"semaphore":0,"max":1,"holders":["a"]}'))
  const store = {
    endpoints,
    api: 3,
    caFile: '',
    certFile: '',
    keyFile: '',
    username: '',
    password: '',
    group: '',
  }
  await machine.setHolding({ boot: 'earlier', at: 't', isByHand: true, outcomeBefore: '', store })
  await writeFile(bootComplete, '')
  await (await start()).over
  t.equal((await keys.get(KEY)).node.value, '{"semaphore":1,"max":1,"holders":[]}')
  t.equal(await place.get(KEY), undefined)
})
