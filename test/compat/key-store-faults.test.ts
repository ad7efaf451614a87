// KeyStore on the original without v2: wrong settings, TLS, users, and members that fail.

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { copyFile, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import t from 'tap'
import {
  ClusterError,
  EndpointError,
  EtcdError,
  hasCode,
  isUnreachable,
  storeSentence,
} from '#lib/etcd/errors.ts'
import { nextEvents } from '#lib/etcd/store.ts'
import { ownAddress, ownFolder, until } from '../etcd/lib/program.ts'
import { codeOf, connect, linesOf, Relay } from '../lib/etcd/key-store.ts'
import { OriginalCluster } from '../lib/etcd/original.ts'
import { patience } from '../lib/pace.ts'
import { testCertificate } from '../lib/tls/certificates.ts'

t.setTimeout(patience(120_000))
const cluster = await OriginalCluster.start(t, { size: 3 })
const { keys: direct } = await connect(t, 3, cluster.endpoints)
const ALL = { recursive: true, quorum: true }
const REFUSED = { name: 'ClusterError', message: /certificate|reset by peer|broken pipe/ }
const BRISK = { headerTimeoutMs: patience(700) }
const sentenceOf = (work: Promise<unknown>) => work.then(() => 'no error', storeSentence)

t.test('an etcd without the chosen API gets a line that names the setting', async t => {
  const [url] = cluster.endpoints
  const { keys } = await connect(t, 2, [url!])
  for (const work of [() => keys.get('/x'), () => keys.delete('/x'), () => keys.watch('/x').next()])
    t.equal(await sentenceOf(work()), `etcd at ${url} does not serve the v2 API; set --etcd-api to 3`)
  const old = createServer((_, response) => response.end())
  await once(old.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => old.close())
  const [oldUrl, nobody] = [
    `http://127.0.0.1:${(old.address() as AddressInfo).port}`,
    `http://${ownAddress()}:2379`,
  ]
  const { keys: v3 } = await connect(t, 3, [nobody, oldUrl])
  t.match(
    await sentenceOf(v3.create('/x', '')),
    `etcd at ${oldUrl} does not serve the v3 API; set --etcd-api to 2`,
  )
  const error = await (await connect(t, 3, [nobody])).keys.set('/x', '').catch(error => error)
  t.ok(error instanceof ClusterError && isUnreachable(error))
})

t.test('only API 3 loads the code of v3', async t => {
  const loads = (api: number): string => {
    const script = `let loaded = false
      const load = (url, context, next) => ((loaded ||= /etcd.v3.|protobuf/.test(url)), next(url, context))
      process.getBuiltinModule('node:module').registerHooks({ load })
      const { openKeyStore } = await import('#lib/etcd/host/open.ts')
      await openKeyStore({ api: ${api}, apiSetting: '', endpoints: ${JSON.stringify(cluster.endpoints)} })
      process.stdout.write(String(loaded))`
    return execFileSync(process.execPath, ['--input-type=module', '-e', script], {
      cwd: import.meta.dirname,
    }).toString()
  }
  t.strictSame([loads(2), loads(3)], ['false', 'true'])
})

t.test('a tunnel leads to the members', async t => {
  const path = join(await ownFolder(t), 'socket')
  await Relay.open(t, cluster.endpoints[0]!, path)
  const members = await (
    await connect(t, 3, [`http://${ownAddress()}:2379`], { socketOf: () => path })
  ).members()
  t.strictSame(members.flatMap(({ clientURLs }) => clientURLs).sort(), cluster.endpoints.toSorted())
})

t.test('a user with one prefix can do everything there, with a certificate that was renewed', async t => {
  const credentials = { username: 'fleet', password: 'secret' }
  const secure = await OriginalCluster.start(t, { tls: true, user: { ...credentials, prefixes: ['/f'] } })
  const folder = await ownFolder(t)
  const tlsPaths = { ca: secure.tlsPaths.ca, cert: join(folder, 'cert'), key: join(folder, 'key') }
  const unsigned = testCertificate('stranger', { isUnsigned: true })
  for (const part of ['cert', 'key'] as const) await writeFile(tlsPaths[part], unsigned[part])
  const { keys, followTlsFiles } = await connect(t, 3, secure.endpoints, { tlsPaths, credentials })
  const lines: string[] = []
  followTlsFiles(line => lines.push(line))
  const renewals = (count: number) =>
    until('a renewal', () => lines.filter(line => line.includes('from now on')).length === count || undefined)
  await t.rejects(keys.get('/f'), REFUSED)
  for (const part of ['cert', 'key'] as const) await copyFile(secure.tlsPaths[part], tlsPaths[part])
  await renewals(1)
  const { index } = await keys.create('/f/owner', 'me', { ttlSeconds: 600 })
  await keys.refresh('/f/owner', 600)
  t.equal(await codeOf(keys.create('/f/owner', '', { ttlSeconds: 600 })), 105)
  const options = { livesWith: '/f/owner' }
  const answers = await keys.setAll!([
    { key: '/f/a', value: '1', options },
    { key: '/f/b', value: '2', options },
  ])
  t.notOk(answers!.some(answer => answer instanceof EtcdError))
  t.strictSame(linesOf((await keys.get('/f', ALL)).node), ['a=1', 'b=2', 'owner=me'])
  t.ok((await keys.get('/f/a', { withTtl: true })).node.ttl > 0)
  const watcher = keys.watch('/f', { afterIndex: index, recursive: true })
  t.equal((await nextEvents(watcher)).length, 2)
  const denied = [
    keys.get('/g'),
    keys.set('/g', ''),
    keys.set('/g', '', { ttlSeconds: 9 }),
    keys.watch('/g').next(),
  ]
  t.strictSame(await Promise.all(denied.map(codeOf)), [110, 110, 110, 110])
  const mixed = await keys.setAll!(['/f/c', '/g'].map(key => ({ key, value: '' })))
  t.strictSame(
    mixed!.map(answer => answer instanceof EtcdError && answer.code),
    [false, 110],
  )
  await watcher.next()
  await secure.killLeader()
  await keys.delete('/f', { recursive: true })
  t.equal((await nextEvents(watcher)).length, 4, 'after a restart has voided the token')
  for (const wrong of [{ ...credentials, password: 'wrong' }, undefined]) {
    const other = await connect(t, 3, secure.endpoints, { tlsPaths, credentials: wrong })
    t.equal(await codeOf(other.keys.get('/f')), 110)
  }
  for (const part of ['cert', 'key'] as const) await writeFile(tlsPaths[part], unsigned[part])
  await renewals(2)
  await t.rejects(keys.get('/f'), REFUSED, 'a call after a renewal uses a new connection')
})

t.test('calls and watches leave a member that hangs', async t => {
  const leader = await cluster.leader()
  const hanging = cluster.members.find(member => member !== leader)!
  const { keys } = await connect(t, 3, [hanging.clientUrl, leader.clientUrl], BRISK)
  const watcher = keys.watch('/h', { afterIndex: (await keys.set('/h', '0')).index })
  await keys.set('/h', '1')
  await watcher.next()
  await hanging.pause()
  t.teardown(() => hanging.resume())
  const next = watcher.next(AbortSignal.timeout(patience(5_000)))
  await keys.set('/h', '2', { prevValue: '1' })
  t.equal((await next).node.value, '2')
})

t.test('a write whose answer is lost is not taken for a refusal, and keeps its lease', async t => {
  const relay = await Relay.open(t, cluster.endpoints[0]!)
  /** `losing` returns a store that loses the answer to its transaction of this number, and then finds another member. */
  const losing = async (number: number) => {
    let seen = 0
    relay.losesAnswers = false
    const trace = (line: string): void => {
      if (line.endsWith('Txn') && ++seen === number) relay.losesAnswers = true
    }
    return (await connect(t, 3, [relay.url, cluster.endpoints[1]!], { ...BRISK, trace })).keys
  }
  const error = await (await losing(1)).create('/u', 'first', { ttlSeconds: 600 }).catch(error => error)
  t.ok(error instanceof EndpointError && !isUnreachable(error), 'a create is not sent again')
  t.equal((await direct.get('/u', ALL)).node.value, 'first')
  const swap = (await losing(2)).set('/u', 'second', { prevValue: 'first', ttlSeconds: 900 })
  t.equal(await codeOf(swap), 101, 'a swap is, as with v2')
  t.equal((await direct.get('/u', ALL)).node.value, 'second')
})

t.test('a watch notices another cluster behind its endpoint, though that has more revisions', async t => {
  const before = await OriginalCluster.start(t)
  const relay = await Relay.open(t, before.endpoints[0]!)
  const { keys } = await connect(t, 3, [relay.url])
  const watcher = keys.watch('/r', { afterIndex: 1 })
  await keys.set('/r', '')
  await watcher.next()
  for (const value of ['1', '2', '3']) await direct.set('/r', value)
  relay.target = cluster.endpoints[0]!
  relay.cut()
  await t.rejects(watcher.next(), { code: 401, message: /restored or replaced/ })
})

t.test('a counter, a heartbeat and a copy stay right under compactions and changes of leader', async t => {
  const { keys } = await connect(t, 3, cluster.endpoints, { headerTimeoutMs: patience(2_000) })
  await keys.set('/s/count', '0')
  await keys.create('/beat', 'me', { ttlSeconds: 60 })
  const disturbance = cluster.disturb({ compactMs: 300, leaderMs: 1_000 })
  const tally = { sure: 0, unsure: 0, refused: [] as unknown[], gaps: 0, events: 0 }
  const count = async (): Promise<void> => {
    while (disturbance.leaderChanges < 4) {
      try {
        await keys.refresh('/beat', 60, { prevValue: 'me' })
        const { node } = await keys.get('/s/count', ALL)
        await keys.set('/s/count', `${Number(node.value) + 1}`, { prevIndex: node.modifiedIndex })
        tally.sure++
      } catch (error) {
        if (error instanceof ClusterError || hasCode(error, 101)) tally.unsure++
        else tally.refused.push(error)
      }
    }
    await disturbance.stop()
    await until('the last write', () => keys.set('/s/end', ''))
  }
  const follow = async (): Promise<number> => {
    const { node, index } = await keys.get('/s', ALL)
    const watcher = keys.watch('/s', { afterIndex: index, recursive: true })
    let value = Number(node.nodes![0]!.value)
    while (node.nodes!.length === 1) {
      const event = await watcher.next()
      if (event.node.key === '/s/end') break
      if (Number(event.node.value) !== ++value) tally.gaps++
      tally.events++
    }
    return value
  }
  const [last] = await Promise.all([until('the copy', follow, patience(90_000)), count()])
  t.strictSame([tally.gaps, tally.refused], [0, []])
  t.equal(`${last}`, (await keys.get('/s/count', ALL)).node.value)
  t.ok(tally.events > 0 && last >= tally.sure && last <= tally.sure + tally.unsure, JSON.stringify(tally))
  t.ok(disturbance.compactions >= 4)
})

t.test('a watch leaves a member that hangs by itself, and one that nobody reads loses nothing', async t => {
  const leader = await cluster.leader()
  const hanging = cluster.members.find(member => member !== leader)!
  const { keys } = await connect(t, 3, [hanging.clientUrl, leader.clientUrl], BRISK)
  const { keys: writer } = await connect(t, 3, [leader.clientUrl])
  const afterIndex = (await writer.set('/p', '0')).index
  const watchers = [keys, writer].map(store => store.watch('/p', { afterIndex }))
  await writer.set('/p', '1')
  for (const watcher of watchers) await watcher.next()
  await hanging.pause()
  t.teardown(() => hanging.resume())
  await writer.set('/p', '2')
  // The first waits for a ping to fail, and meanwhile the stream of the second ends.
  for (const watcher of watchers) t.equal((await watcher.next()).node.value, '2')
  await writer.set('/p', '3')
  for (const watcher of watchers) t.equal((await watcher.next()).node.value, '3')
})
