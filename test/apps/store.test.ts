import { randomBytes } from 'node:crypto'
import t from 'tap'
import { headForDeploy } from '#lib/apps/rollout/begin.ts'
import { AppStore } from '../../daemons/apps/store/store.ts'
import { TestFleet } from '../fleet/lib/fleet.ts'

const VIEW = { units: new Map(), states: new Map(), machines: new Map() }

function setUp(t) {
  const world = new TestFleet()
  const ending = new AbortController()
  t.teardown(() => {
    ending.abort()
    return world.close()
  })
  const open = name => {
    const { client, link } = world.etcd.connect(name)
    const store = new AppStore({ keys: client.keys, clock: world.clock, log: () => {} })
    void store.run(ending.signal)
    return { store, link }
  }
  const deploy = (store, app, before, mark = '') => {
    const revision = { app, number: (before?.head.last ?? 0) + 1, services: [], mark }
    const head = { ...headForDeploy(before, revision, VIEW), phase: 'running' }
    return world.pass(store.write(app, before, { ...head, good: head.target, before: 1 }, revision))
  }
  const names = async key => (await world.pass(world.client.keys.get(key))).node.nodes ?? []
  return { world, open, deploy, names }
}

t.test('of two deploys at once one wins, whole, also if it needs several keys', async t => {
  const { world, open, deploy, names } = setUp(t)
  const [a, b] = [open('a').store, open('b').store]
  const large = randomBytes(1 << 20).toString('base64')
  const won = await deploy(a, 'shop', undefined, large)
  await t.rejects(deploy(b, 'shop', undefined, 'other'), /shop has changed meanwhile/)
  t.ok(await world.clock.until(() => b.apps()?.get('shop')?.revisions.get(1).mark === large, 5_000))
  t.equal((await names('/_orlop/apps/shop/revisions')).length, 4)
  await world.pass(a.prune(won))
  t.equal((await names('/_orlop/apps/shop/revisions')).length, 3)
})

t.test('the last five revisions and those in use are kept; a removed app leaves no key', async t => {
  const { world, open, deploy, names } = setUp(t)
  const [a, b] = [open('a').store, open('b').store]
  let app = await deploy(a, 'shop', undefined)
  for (let count = 1; count < 9; count++) app = await deploy(a, 'shop', app)
  await world.pass(a.prune(app))
  t.strictSame([...(await world.pass(b.read('shop'))).revisions.keys()], [1, 5, 6, 7, 8, 9])
  t.equal((await names('/_orlop/apps/shop/revisions')).length, 6)
  await world.pass(a.remove(app))
  t.strictSame(await names('/_orlop/apps'), [])
  await deploy(a, 'shop', undefined, 'again')
  t.equal((await world.pass(b.read('shop'))).revisions.get(1).mark, 'again')
})

t.test('an unreadable key hides no other app, and a lost etcd is noticed', async t => {
  const { world, open, deploy } = setUp(t)
  const { store, link } = open('a')
  await deploy(store, 'shop', undefined)
  await world.pass(world.client.keys.set('/_orlop/apps/bad/head', '{'))
  await world.pass(world.client.keys.set('/_orlop/apps/new/head', '{"format":2}'))
  await world.clock.until(() => store.unreadable().size === 2, 5_000)
  t.match(Object.fromEntries(store.unreadable()), { bad: /is damaged/, new: /by a newer release/ })
  t.strictSame([...store.apps().keys()], ['shop'])
  link.isCut = true
  t.ok(await world.clock.until(() => store.apps() === undefined, 100_000))
  link.isCut = false
  t.ok(await world.clock.until(() => store.apps()?.has('shop') === true, 100_000))
})

t.test('an app that vanishes was not undeployed', async t => {
  const { world, open, deploy } = setUp(t)
  const { store } = open('one')
  await deploy(store, 'lost')
  await world.pass(world.client.keys.delete('/_orlop/apps/lost/head'))
  await world.pass(store.read('lost'))
  const app = await deploy(store, 'shop')
  await world.pass(store.remove({ ...app, head: { ...app.head, phase: 'removing' } }))
  t.strictSame([store.wasUndeployed('lost'), store.wasUndeployed('shop')], [false, true])
  await deploy(store, 'shop')
  t.equal(store.wasUndeployed('shop'), false)
})
