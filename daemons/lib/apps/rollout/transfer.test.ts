import t from 'tap'
import { DB, revision, Scene } from '../../../../test/lib/apps/scene.ts'
import { busyReason, headForDeploy, headForRollback } from './begin.ts'

const OLD = { id: 'm', name: 'core', ip: '', metadata: {} }

/** An app whose home has died. `web` runs elsewhere, and keeps exiting without its database. */
function homeless() {
  const scene = new Scene()
  scene.setMachine('n')
  scene.place = name => (name.includes('.web.') ? 'n' : 'm')
  scene.deploy(revision(1, { db: DB, web: { dependsOn: ['db'] } }))
  scene.view.machines.delete('m')
  scene.view.states.delete('shop.db.r1@1.service')
  scene.report('shop.web.r1@1.service', 'restarting')
  scene.fate = () => 'restarting'
  return scene
}

function restore(scene, step) {
  scene.app.head = {
    ...headForDeploy(scene.app, scene.app.revisions.get(1), scene.view),
    touched: ['db', 'web'],
    newHome: { id: 'n', name: 'n' },
    transfer: { kind: 'restore', step, point: '1' },
    generation: 1,
  }
}

t.test(
  'a restore that fails while the home is dead ends at once, and the old home can still serve',
  async t => {
    for (const [step, steps] of [
      ['unpack', 'returning running'],
      ['swap', '-db.r1@1 -web.r1@1 returning running +db.r1@1 +web.r1@1'],
    ]) {
      const scene = homeless()
      restore(scene, step)
      scene.result = { error: 'the backup is damaged' }
      t.equal(scene.settle(2_000), steps)
      t.equal(busyReason(scene.app), undefined)
      t.match(scene.app.head, {
        phase: 'running',
        good: 1,
        home: { id: 'm' },
        made: ['volume shop_db'],
        failure: { reason: 'the backup is damaged' },
      })
      t.match(scene.view.units.get('shop.home.service').options.at(-1), { name: 'MachineID', value: 'm' })
      scene.view.machines.set('m', OLD)
      t.equal(scene.settle(), '')
      t.ok(scene.view.units.has('shop.db.r1@1.service'))
    }
  },
)

t.test('so does one that is cancelled', async t => {
  const scene = homeless()
  restore(scene, 'unpack')
  scene.result = 'running'
  t.equal(scene.settle(), '')
  scene.app.head = headForRollback(scene.app, undefined, scene.view)
  t.equal(scene.settle(0), 'running')
})

t.test('a rollback without the home still replaces a serving instance before it stops it', async t => {
  const scene = homeless()
  scene.report('shop.web.r1@1.service', 'passed')
  scene.fate = () => 'passed'
  scene.deploy(revision(2, { db: { ...DB, since: 1 }, web: {} }))
  scene.app.head = { ...scene.app.head, phase: 'rolling', touched: ['db', 'web'] }
  t.equal(scene.settle(), '+web.r2@1 -web.r1@1')
  scene.app.head = headForRollback(scene.app, undefined, scene.view)
  t.equal(scene.settle(), '+web.r1@1 -web.r2@1 running')
})

t.test(
  'a home that returns during a failover makes no backup, after which its data could be deleted',
  async t => {
    for (const [failover, step] of [
      [undefined, 'save'],
      [{ generation: 0 }, 'save'],
      [{ generation: 1 }, 'swap'],
    ]) {
      const scene = homeless()
      restore(scene, 'save')
      scene.app.head = { ...scene.app.head, failover }
      scene.view.machines.set('m', OLD)
      scene.result = 'running'
      scene.settle()
      t.equal(scene.app.head.transfer.step, step)
    }
  },
)
