import t from 'tap'
import { DB, revision, Scene } from '../../../../test/lib/apps/scene.ts'
import { DrainWatch } from '../drain/plan.ts'
import { workNeeding } from '../drain/work.ts'
import { headForDeploy, headForRollback, headForUndeploy } from './begin.ts'

const MINUTE_MS = 60_000
const DAY_MS = 24 * 60 * MINUTE_MS
const [JOB, OLD_DB, NEW_DB] = ['migrate.r2', 'db.r1', 'db.r2'].map(name => `shop.${name}@1.service`)
const STACK = {
  db: DB,
  migrate: { kind: 'job', dependsOn: ['db'] },
  web: { dependsOn: ['migrate'] },
  api: {},
}

function running() {
  const scene = new Scene()
  scene.deploy(revision(1, STACK))
  return scene
}

/** Deploys a change of some services, each with further fields. */
function change(scene, changes) {
  const services = Object.entries(STACK).map(([name, own]) => [
    name,
    { ...own, since: name in changes ? 2 : 1, ...changes[name] },
  ])
  return scene.deploy(revision(2, Object.fromEntries(services)))
}

function migrating(changes = {}) {
  const scene = running()
  scene.fate = name => (name === JOB ? 'working' : 'passed')
  change(scene, { migrate: {}, web: {}, ...changes })
  return scene
}

function transfer(scene, kind, step) {
  const head = headForDeploy(scene.app, scene.app.revisions.get(1), scene.view)
  scene.app.head = {
    ...head,
    touched: kind === 'move' ? ['db'] : Object.keys(STACK),
    newHome: { id: 'm', name: 'core' },
    transfer: { kind, step },
  }
}

t.test('no deadline ends a job, and the ten minutes of the next service begin at its end', async t => {
  const scene = migrating()
  t.equal(scene.settle(DAY_MS, MINUTE_MS), '')
  scene.fate = () => 'starting'
  scene.report(JOB, 'ended')
  t.equal(scene.settle(8 * MINUTE_MS), '-migrate.r2@1 +web.r2@1')
  t.equal(scene.settle(3 * MINUTE_MS), 'returning -web.r2@1 running')
})

t.test('rollback ends a job, and so does the limit of its label', async t => {
  const turned = migrating()
  turned.app.head = headForRollback(turned.app, undefined, turned.view)
  t.equal(turned.settle(), '-migrate.r2@1 running')

  const limited = migrating({ migrate: { container: { Labels: { 'orlop.timeout': '30m' } } } })
  t.equal(limited.settle(29 * MINUTE_MS), '')
  t.equal(limited.settle(MINUTE_MS), 'returning -migrate.r2@1 running')
  t.match(limited.app.head.failure, {
    service: 'migrate',
    reason: 'it has run for longer than its label orlop.timeout allows',
    mayHaveChangedData: true,
  })
  for (const text of ['0', 'soon'])
    t.equal(migrating({ migrate: { container: { Labels: { 'orlop.timeout': text } } } }).settle(), '', text)
})

t.test('a job that finds no machine is not at work', async t => {
  const scene = migrating()
  scene.view.states.delete(JOB)
  t.equal(scene.settle(11 * MINUTE_MS), 'returning -migrate.r2@1 running')
})

t.test("another service's failure waits for a job, unless the job needs that service", async t => {
  const beside = migrating({ api: {} })
  beside.report('shop.api.r2@1.service', 'failed')
  t.equal(beside.settle(DAY_MS, MINUTE_MS), '')
  beside.report(JOB, 'ended')
  t.equal(beside.settle(), 'returning -migrate.r2@1 -api.r2@1 +api.r1@1 running')

  const below = migrating({ db: {} })
  below.report(NEW_DB, 'failed')
  t.equal(below.settle(), 'returning -migrate.r2@1 -db.r2@1 +db.r1@1 running')
})

t.test('a long stop fails neither a roll-out, nor a rollback, nor a move', async t => {
  const begin = {
    rolling: scene => change(scene, { db: {} }),
    returning: scene => (scene.app.head = { ...scene.app.head, phase: 'returning', touched: ['db'] }),
    preparing: scene => transfer(scene, 'move', 'save'),
  }
  for (const [phase, act] of Object.entries(begin)) {
    const scene = running()
    scene.stopsSlowly = name => name === OLD_DB
    if (phase === 'returning') scene.step({ kind: 'destroy', unit: OLD_DB })
    act(scene)
    scene.settle(DAY_MS, MINUTE_MS)
    t.equal(scene.app.head.phase, phase)
    scene.view.states.delete(OLD_DB)
    scene.settle()
    t.strictSame([scene.app.head.phase, scene.app.head.failure], ['running', undefined])
  }
})

t.test('a long pull fails nothing, but a unit that is created again and again does', async t => {
  const scene = running()
  scene.fate = () => 'creating'
  change(scene, { db: {} })
  t.equal(scene.settle(DAY_MS, MINUTE_MS), '')
  scene.app.head = headForRollback(scene.app, undefined, scene.view)
  for (let tries = 0; tries < 8; tries++) {
    scene.settle(3 * MINUTE_MS)
    scene.report(OLD_DB, 'restarting')
    scene.settle(0)
    scene.report(OLD_DB, 'creating')
  }
  t.equal(scene.app.head.phase, 'failed')
})

t.test('no deadline ends a task', async t => {
  const begin = [
    scene => change(scene, { db: {} }),
    scene => (scene.app.head = headForUndeploy(scene.app, true, scene.view)),
    ...['copy', 'unpack', 'save', 'swap'].map(step => scene => transfer(scene, 'move', step)),
    scene => transfer(scene, 'restore', 'save'),
  ]
  for (const act of begin) {
    const scene = running()
    scene.result = 'running'
    act(scene)
    const before = scene.app.head
    scene.settle(2 * DAY_MS, 60 * MINUTE_MS)
    t.equal(scene.app.head, before)
  }
})

t.test(
  'a restart of the home or of its own machine would cut a job off, and any restart a transfer',
  async t => {
    const scene = running()
    for (const id of ['n', 'o']) scene.setMachine(id)
    const needs = () => ['m', 'n', 'o'].map(id => workNeeding(id, [scene.app], scene.view).join())
    t.strictSame(needs(), ['', '', ''])
    scene.place = () => 'n'
    scene.fate = name => (name === JOB ? 'creating' : 'starting')
    change(scene, { migrate: {}, api: {} })
    scene.report('shop.api.r2@1.service', 'creating')
    for (const state of ['creating', 'working']) {
      scene.report(JOB, state)
      t.strictSame(needs(), ['the job shop.migrate', 'the job shop.migrate', ''])
    }
    scene.report(JOB, 'ended')
    t.strictSame(needs(), ['', '', ''])
    scene.app.head.phase = 'running'
    transfer(scene, 'restore', 'unpack')
    t.strictSame(needs(), Array(3).fill('the restore of shop'))
    t.strictSame(new DrainWatch('o').pending([scene.app], scene.view), ['the restore of shop'])
  },
)

t.test(
  'a job holds up a machine whose instance waits for the roll-out, and so cannot be drained',
  async t => {
    const scene = new Scene()
    for (const id of ['n', 'o']) scene.setMachine(id)
    scene.place = name => (name.includes('.web.') ? 'n' : name.includes('.api.') ? 'o' : 'm')
    scene.deploy(revision(1, STACK))
    scene.fate = name => (name === JOB ? 'working' : 'passed')
    change(scene, { migrate: {}, web: {} })
    t.strictSame(workNeeding('n', [scene.app], scene.view), ['the job shop.migrate'])
    t.strictSame(workNeeding('o', [scene.app], scene.view), [], 'api is not changed, so it moves')
  },
)
