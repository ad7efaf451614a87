import t from 'tap'
import { DB, revision, Scene } from '../../../../test/lib/apps/scene.ts'
import { statusOf } from '../status/status.ts'
import { headForAgain, touchedBy } from './begin.ts'

const [WEB, SPARE] = ['shop.web.r1@1.service', 'shop.web.r1@2.service']
const REPLACED = '+web.r1@2 ~web.r1@1 -web.r1@2'
const HOUR_MS = 3_600_000
const NEVER = { unit: '[Service]\nExecStart=/bin/true\nRestart=no\n' }

function running(web = {}, fate = () => 'passed') {
  const scene = new Scene()
  scene.fate = fate
  scene.deploy(revision(1, { web: { image: { name: 'web' }, ...web } }))
  scene.fate = () => 'passed'
  return scene
}

function rowOf({ app, view }) {
  const [{ ready, wanted, why, isDone }] = statusOf(app, view).services
  return `${isDone ? 'done' : `${ready}/${wanted}`} ${why}`.trim()
}

t.test('an instance that stays unhealthy is replaced, start first, with a back-off', async t => {
  const scene = running()
  for (const patienceMs of [30_000, 60_000, 120_000]) {
    scene.setHealth(WEB, 'no database')
    t.equal(rowOf(scene), '0/1 unhealthy on core: no database')
    t.equal(scene.settle(patienceMs - 2_000), '')
    t.equal(scene.settle(3_000), REPLACED)
    t.equal(rowOf(scene), '1/1')
  }
  scene.now += 3 * HOUR_MS
  scene.setHealth(WEB, 'again')
  t.equal(scene.settle(31_000), REPLACED, 'after a calm time the back-off starts over')
})

t.test('one that recovers in time stays, and so does one whose spare does not get healthy', async t => {
  const scene = running()
  scene.setHealth(WEB, 'slow')
  scene.settle(25_000)
  scene.setHealth(WEB, undefined)
  t.equal(scene.settle(60_000), '')
  scene.fate = () => 'starting'
  scene.setHealth(WEB, 'no database')
  t.equal(scene.settle(40_000), '+web.r1@2')
  scene.setHealth(SPARE, 'no database')
  t.equal(scene.settle(HOUR_MS), '')
  t.strictSame(touchedBy(scene.app, scene.app.revisions.get(1), scene.view), [], 'a deploy has nothing to do')
  scene.setHealth(WEB, undefined)
  t.equal(scene.settle(), '-web.r1@2')
})

t.test('what is starting, has data, or has restart: no is never restarted for its health', async t => {
  const writes = Source => ({ container: { HostConfig: { Binds: [`${Source}:/data:rw`] } } })
  const nfs = {
    volumes: [{ name: 'far', options: { type: 'nfs' } }],
    container: { HostConfig: { Mounts: [{ Type: 'volume', Source: 'far', Target: '/far' }] } },
  }
  for (const [what, web] of Object.entries({
    data: DB,
    'a path': writes('/etc/letsencrypt'),
    nfs,
    NEVER,
    starting: {},
  })) {
    const scene = running(web)
    if (what === 'starting') scene.report(WEB, 'starting')
    scene.setHealth(WEB, 'recovering')
    t.equal(scene.settle(2 * HOUR_MS), '', what)
    t.match(rowOf(scene), /^0\/1 .*: recovering$/)
  }
})

t.test('a service that stops first, and a global one, get no spare', async t => {
  for (const web of [{ stopsFirst: 'Docker publishes its ports' }, { kind: 'global' }]) {
    const scene = running(web)
    scene.setHealth(WEB, 'stuck')
    t.equal(scene.settle(HOUR_MS), '~web.r1@1')
  }
})

t.test('a new version that turns unhealthy while it is watched rolls back at the deadline', async t => {
  const scene = running()
  scene.fate = name => {
    if (name.includes('r2')) scene.setHealth(name, 'bad page')
    return 'passed'
  }
  t.equal(scene.deploy(revision(2, { web: {} })), 'rolling +web.r2@1')
  t.match(scene.settle(11 * 60_000), /^returning -web.r2@1 running$/)
  t.equal(scene.app.head.failure.reason, 'it has not become healthy in 10 minutes: its check says: bad page')
})

t.test('a new service does not wait for a dependency that runs and stays unhealthy', async t => {
  for (const [startsAfter, wanted] of [
    [['one'], '+two.r1@1'],
    [undefined, ''],
  ]) {
    const scene = new Scene()
    scene.fate = () => 'starting'
    t.equal(
      scene.deploy(revision(1, { one: {}, two: { dependsOn: ['one'], startsAfter } })),
      'rolling +one.r1@1',
    )
    scene.setHealth('shop.one.r1@1.service', 'two is unknown')
    t.equal(scene.settle(), wanted)
  }
})

t.test('a one-off service that has ended is done, until it changes or is asked for', async t => {
  const scene = running(NEVER, () => 'ended')
  t.strictSame([scene.app.head.done, [...scene.view.units.keys()], rowOf(scene)], [[WEB], [], 'done'])
  t.strictSame(touchedBy(scene.app, scene.app.revisions.get(1), scene.view), [])
  scene.app = { ...scene.app, head: headForAgain(scene.app, 'web') }
  t.equal(scene.settle(), '+web.r1@1')
  scene.report(WEB, 'ended')
  t.equal(scene.settle(15_000), '', 'its machine may be shutting down')
  t.equal(scene.settle(), '-web.r1@1')
  scene.fate = () => 'failed'
  t.equal(scene.deploy(revision(2, { web: NEVER })), 'rolling +web.r2@1 returning -web.r2@1 running')
  scene.fate = () => 'passed'
  t.equal(scene.deploy(revision(3, { web: NEVER })), 'rolling +web.r3@1 watching running')
  t.equal(scene.app.head.done, undefined)
})

t.test('a new home that starts empty has its one-off services run again, and a restore has not', async t => {
  for (const isRestore of [false, true]) {
    const scene = running({ ...NEVER, ...DB }, () => 'ended')
    scene.view.machines.set('n', { id: 'n', name: 'other', metadata: {} })
    const options = { home: { id: 'n', name: 'other' }, seed: isRestore ? { isRestore } : undefined }
    const log = scene.deploy(revision(2, { web: { ...NEVER, ...DB, since: 1 } }), options)
    t.equal(log.includes('+web.r1@1'), !isRestore, log)
  }
})

t.test('a server that has ended with 0 is down, and not done', async t => {
  const scene = running({ readyPorts: [80] }, () => 'ended')
  t.equal(scene.settle(HOUR_MS), '')
  t.equal(rowOf(scene), '0/1 exited with status 0 on core; fleetctl start shop web starts it')
})
