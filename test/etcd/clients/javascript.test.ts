// npm's etcd3, which stands on @grpc/grpc-js, against three members.

import { once } from 'node:events'
import { Etcd3, type IOptions, type Watcher } from 'etcd3'
import t, { type Test } from 'tap'
import { Stage } from './lib/stage.ts'

t.setTimeout(0)

const stage = await Stage.open(t, 3)
const { leader, followers } = await stage.roles()

/** Clients talk to a follower unless told otherwise, because it has to pass writes and renewals on. */
function connect(t: Test, options: Partial<IOptions> = {}): Etcd3 {
  const client = new Etcd3({ hosts: followers[0]!.clientUrl, ...options })
  t.teardown(() => client.close())
  return client
}

function record(watcher: Watcher): string[] {
  const events: string[] = []
  watcher.on('put', ({ key, value }, before) => events.push(`put ${key} ${before?.value ?? '-'} ${value}`))
  watcher.on('delete', ({ key }, before) => events.push(`delete ${key} ${before?.value ?? '-'}`))
  return events
}

await t.test('keys', async t => {
  const keys = connect(t).namespace('keys/')
  for (const name of ['b', 'c', 'a']) await keys.put(name).value(name.repeat(2))
  t.strictSame(await keys.getAll().strings(), { a: 'aa', b: 'bb', c: 'cc' })
  t.strictSame(await keys.getAll().sort('Create', 'Descend').keys(), ['a', 'c', 'b'])
  const large = Buffer.alloc(1_000_000, 'large')
  await keys.put('large').value(large)
  t.ok(large.equals((await keys.get('large').buffer())!), 'a value larger than the windows of HTTP/2')
  await t.rejects(keys.put('huge').value(Buffer.alloc(1_600_000)).exec(), /etcdserver: request is too large/)
  t.equal((await keys.delete().all()).deleted, '4')
})

await t.test('transaction', async t => {
  const client = connect(t)
  const create = (value: string) =>
    client.if('txn', 'Create', '==', 0).then(client.put('txn').value(value)).else(client.get('txn')).commit()
  t.equal((await create('first')).succeeded, true)
  const second = await create('second')
  t.strictSame([second.succeeded, `${second.responses[0]!.response_range.kvs[0]!.value}`], [false, 'first'])

  const clients = stage.clientUrls.map(hosts => connect(t, { hosts }))
  const count = (one: Etcd3) =>
    one
      .stm({ retries: 100 })
      .transact(async tx => tx.put('counter').value(((await tx.get('counter').number()) ?? 0) + 1))
  await Promise.all([...clients, ...clients, ...clients].map(count))
  t.equal(await client.get('counter').number(), 9, 'no increment is lost among rivals on all members')
})

await t.test('watch', async t => {
  const [client, writer] = [connect(t), connect(t, { hosts: leader.clientUrl })]
  const watcher = await client.watch().prefix('watch/').withPreviousKV().create()
  const events = record(watcher)
  const { header } = await writer.put('watch/a').value('1')
  await writer.put('watch0').value('beside the prefix')
  await writer.put('watch/a').value('2')
  await writer.delete().key('watch/a')
  await stage.until('three events', () => events.length >= 3)
  t.strictSame(events, ['put watch/a - 1', 'put watch/a 1 2', 'delete watch/a 2'])

  const past = client.watch().prefix('watch/').startRevision(header.revision).only('put').watcher()
  const history = record(past)
  await stage.until('the history', () => history.length >= 2)
  await watcher.cancel()
  await writer.put('watch/b').value('3')
  await stage.until('the next event', () => history.length >= 3)
  t.strictSame(history, ['put watch/a - 1', 'put watch/a - 2', 'put watch/b - 3'])
  t.equal(events.length, 3, 'a cancelled watch hears nothing')
  await past.cancel()
})

await t.test('lease', async t => {
  const client = connect(t)
  const [kept, left] = [client.lease(5), client.lease(6, { autoKeepAlive: false })]
  await kept.put('lease/kept').value('x')
  await left.put('lease/left').value('x')
  await stage.until('the expiry', async () => !(await client.get('lease/left').exists()))
  t.ok(await client.get('lease/kept').exists(), 'a shorter lease lives on, because it is renewed')
  await t.rejects(left.keepaliveOnce(), /is expired or revoked/)
  await kept.revoke()
  t.notOk(await client.get('lease/kept').exists())
})

await t.test('lock', async t => {
  const [one, other] = [connect(t), connect(t, { hosts: leader.clientUrl })]
  const held = await one.lock('lock').acquire()
  await t.rejects(other.lock('lock').acquire(), /Failed to acquire a lock/)
  await held.release()
  t.equal(await other.lock('lock').do(() => 'mine'), 'mine')
})

await t.test('election', async t => {
  const [one, other, observing] = stage.clientUrls.map(hosts => connect(t, { hosts }).election('chair'))
  const observer = await observing!.observe()
  const leads = (value: string) => stage.until(`${value} to lead`, () => observer.leader() === value)
  const first = await one!.campaign('first').wait()
  await leads('first')
  const second = other!.campaign('second')
  const elected = once(second, 'elected')
  await first.proclaim('still first')
  await leads('still first')
  t.equal(await other!.leader(), 'still first')
  await first.resign()
  await elected
  await leads('second')
  t.equal(await one!.leader(), 'second')
  await observer.cancel()
  await second.resign()
})

await t.test('a watch goes on while each member is killed', async t => {
  const client = connect(t, { hosts: stage.clientUrls })
  const watcher = await client.watch().prefix('killed/').create()
  const events = record(watcher)
  await stage.killEach(async round => {
    const writer = connect(t, { hosts: (await stage.roles()).leader.clientUrl })
    await writer.put(`killed/${round}`).value('x')
    await stage.until(`event ${round}`, () => events.length > round)
  })
  t.strictSame(events, ['put killed/0 - x', 'put killed/1 - x', 'put killed/2 - x'])
  await watcher.cancel()
})

await t.test('password', async t => {
  const nobody = connect(t)
  await (await nobody.user('root').create('secret')).addRole(await nobody.role('root').create())
  const role = await nobody.role('app').create()
  await role.grant({ permission: 'Readwrite', range: nobody.range({ prefix: 'app/' }) })
  await (await nobody.user('app').create('word')).addRole(role)
  await nobody.auth.authEnable()

  const as = (username: string, password: string) => connect(t, { auth: { username, password } })
  const app = as('app', 'word')
  const watcher = await app.watch().prefix('app/').create()
  const events = record(watcher)
  await app.put('app/key').value('1')
  await stage.until('the event', () => events.length > 0)
  t.strictSame(events, ['put app/key - 1'])
  await watcher.cancel()
  await t.rejects(app.put('other').value('1').exec(), /etcdserver: permission denied/)
  await t.rejects(nobody.get('app/key').string(), /user name is empty/)
  await t.rejects(as('app', 'wrong').get('app/key').string(), /etcdserver: authentication failed/)

  const root = as('root', 'secret')
  await root.user('app').setPassword('word')
  t.equal(await app.get('app/key').string(), '1', 'the client replaces a token that has become invalid')
  await root.auth.authDisable()
  t.equal(await nobody.get('app/key').string(), '1')
})

t.strictSame(stage.accidents, [])
