import t from 'tap'
import { DB, revision, Scene } from '../../../../test/lib/apps/scene.ts'
import { headForRollback, headForUndeploy, touchedBy } from './begin.ts'
import { waitingFor } from './next.ts'

const STACK = {
  app: { count: 2, dependsOn: ['migrate'] },
  db: DB,
  migrate: { kind: 'job', dependsOn: ['db'] },
}
const changed = (number, names) =>
  revision(
    number,
    Object.fromEntries(
      Object.entries(STACK).map(([name, own]) => [
        name,
        { ...own, since: names.includes(name) ? number : 1 },
      ]),
    ),
  )

function running() {
  const scene = new Scene()
  scene.deploy(revision(1, STACK))
  return scene
}

t.test('a first deploy settles the home, and then goes by the dependencies', async t => {
  const scene = new Scene()
  t.equal(
    scene.deploy(revision(1, STACK)),
    '+home rolling +home +db.r1@1 +migrate.r1@1 -migrate.r1@1 +app.r1@1 +app.r1@2 watching running',
  )
  t.match(scene.app.head, { good: 1, home: { name: 'core' }, made: ['volume shop_db'] })
  t.strictSame(touchedBy(scene.app, changed(2, []), scene.view), [])
})

t.test('start-first replaces one instance at a time, and stop-first leaves a gap', async t => {
  t.equal(
    running().deploy(changed(2, ['app'])),
    'rolling +migrate.r1@1 -migrate.r1@1 +app.r2@1 -app.r1@2 +app.r2@2 -app.r1@1 watching running',
  )
  t.equal(running().deploy(changed(2, ['db'])), 'rolling -db.r1@1 +db.r2@1 watching running')
})

t.test('a failure takes all services back, and runs no job', async t => {
  const scene = running()
  scene.fate = name => (name.includes('app.r2') ? 'failed' : 'passed')
  t.equal(
    scene.deploy(changed(2, ['app', 'db'])),
    'rolling -db.r1@1 +db.r2@1 +migrate.r1@1 -migrate.r1@1 +app.r2@1 returning -app.r2@1 -db.r2@1 +db.r1@1 running',
  )
  t.match(scene.app.head, {
    good: 1,
    target: 1,
    failure: { revision: 2, service: 'app', machine: 'core', mayHaveChangedData: true },
  })
})

t.test('three endings are a failure, but not while another service starts for the first time', async t => {
  const scene = new Scene()
  scene.fate = () => 'starting'
  scene.deploy(revision(1, { a: {}, b: {} }))
  const end = () =>
    ['restarting', 'starting']
      .map(state => {
        scene.report('shop.a.r1@1.service', state)
        return scene.settle(1_000)
      })
      .join('')
  t.equal(end() + end() + end() + end(), '')
  scene.report('shop.b.r1@1.service', 'passed')
  t.strictSame([end(), end(), end()], ['', '', 'failed'])
  t.equal(scene.app.head.failure.reason, 'it exited 3 times')
})

t.test('a unit that never passes fails after ten minutes, and rollback does not wait for that', async t => {
  const [late, turned] = [running(), running()]
  for (const scene of [late, turned]) {
    scene.fate = name => (name.includes('db.r2') ? 'starting' : 'passed')
    scene.deploy(changed(2, ['db']))
  }
  t.equal(waitingFor(late.app, late.view), 'db')
  t.throws(() => late.deploy(changed(3, [])), /is rolling out revision 2/)
  t.equal(late.settle(500_000), '')
  t.equal(late.settle(200_000), 'returning -db.r2@1 +db.r1@1 running')
  turned.app.head = headForRollback(turned.app, undefined, turned.view)
  t.equal(turned.settle(), '-db.r2@1 +db.r1@1 running')
})

t.test('a failed restore leaves the recorded home as it was', async t => {
  const scene = running()
  scene.view.machines.set('n', { id: 'n', name: 'new', metadata: {} })
  scene.result = { error: 'no room' }
  t.equal(scene.deploy(changed(2, []), { home: { id: 'n', name: 'new' } }), 'returning running')
  t.match(scene.app.head, {
    home: { id: 'm' },
    newHome: undefined,
    made: ['volume shop_db'],
    failure: { reason: 'no room' },
  })
})

t.test('a running app gets its missing units back, but no job and no stopped unit', async t => {
  const scene = running()
  scene.view.units.get('shop.app.r1@1.service').desiredState = 'loaded'
  scene.view.units.delete('shop.app.r1@2.service')
  scene.view.states.clear()
  t.equal(scene.settle(), '+app.r1@2')
})

t.test('undeploy removes dependents first, and keeps the head while there is data', async t => {
  const scene = new Scene()
  scene.deploy(revision(1, { app: { dependsOn: ['db'] }, db: DB }))
  scene.app.head = headForUndeploy(scene.app, false, scene.view)
  t.equal(scene.settle(), '-app.r1@1 -db.r1@1 -home removed')
  t.throws(
    () => headForUndeploy(scene.app, true, { ...scene.view, machines: new Map() }),
    /core is unreachable/,
  )
  scene.app.head = headForUndeploy(scene.app, true, scene.view)
  t.equal(scene.settle(), 'gone')
})

t.test('a service stops first if either of its versions says so', async t => {
  for (const [old, fresh] of [
    ['it has data', ''],
    ['', 'it has data'],
  ]) {
    const scene = new Scene()
    scene.deploy(revision(1, { db: { stopsFirst: old } }))
    t.equal(
      scene.deploy(revision(2, { db: { stopsFirst: fresh } })),
      'rolling -db.r1@1 +db.r2@1 watching running',
    )
  }
})

t.test('undeploy remembers the home of a path of the system', async t => {
  const scene = new Scene()
  scene.result = { made: [] }
  const web = { isAtHome: true, container: { HostConfig: { Binds: ['/etc/keys:/keys:rw'] } } }
  scene.deploy({ ...revision(1, { web }), data: [] })
  scene.app.head = headForUndeploy(scene.app, false, scene.view)
  scene.settle()
  t.strictSame([scene.app?.head.phase, scene.app?.head.home.name], ['removed', 'core'])
})
