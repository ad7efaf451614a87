import t from 'tap'
import { Scene } from '../../../test/lib/update/scene.ts'
import { eventOf } from '../../omaha/events.ts'
import { CODES } from '../../release/failure.ts'
import { Fleet } from './fleet.ts'
import { isTurnSoon } from './passed.ts'

const STAGES = [1, 10_000].map(permyriad => ({ permyriad, soakMinutes: 30 }))
const fellBack = nextVersion => [eventOf('failed', { errorCode: CODES.fellBack, nextVersion })]

/** `m0` runs 1.1.0, which has soaked for `minutes`. */
function tried(minutes = 35, policy = {}) {
  const scene = new Scene(4, { stages: STAGES, ...policy })
  const first = version => {
    scene.target(version)
    scene.check('m0', { isOnDemand: true })
    scene.install('m0')
    scene.check('m0', { isOnDemand: false })
  }
  first('1.1.0')
  scene.restart('m0')
  scene.pass(minutes)
  const rollout = () => scene.server.rollout
  return { scene, first, rollout }
}

t.test('a version that has passed its first stage is offered through later roll-outs', t => {
  const { scene, first, rollout } = tried()
  scene.install('m1')
  for (const version of ['1.2.0', '1.3.0', '1.3.0']) {
    first(version)
    t.strictSame([scene.check('m1'), scene.check('m2')], ['1.1.0', '1.1.0'])
  }
  t.equal(scene.restart('m1'), 'stage')
  t.strictSame(
    [scene.tally.underWay, scene.tally.good, rollout().goodAt],
    [1, 0, 0],
    'it proves nothing of 1.3.0',
  )
  scene.restart('m0')
  scene.pass(35)
  t.equal(scene.check('m2'), '1.3.0')
  t.end()
})

t.test('a version has not passed', t => {
  const offered = (change, minutes = 35) => {
    const { scene, first } = tried(minutes)
    change(scene)
    first('1.2.0')
    return scene.check('m3')
  }
  const order = action => scene => scene.server.command({ action })
  t.equal(
    offered(() => {}),
    '1.1.0',
  )
  t.equal(
    offered(() => {}, 20),
    'stage',
    'before the end of its soak',
  )
  t.equal(offered(order('pause')), 'stage')
  t.equal(offered(order('halt')), 'stage')
  t.equal(offered(order('back')), 'stage')
  const fails = scene => {
    scene.install('m1')
    scene.restart('m1', '1.0.0', fellBack('1.1.0'))
  }
  t.equal(offered(fails), 'stage', 'after a failure that has not halted it')
  const { scene } = tried()
  scene.target('1.0.5')
  t.equal(scene.server.rollout.passed, undefined, 'if a lower one is set')
  t.end()
})

t.test('the first failure or silence ends the offers, and halts nothing', t => {
  for (const isSilent of [false, true]) {
    const { scene, first, rollout } = tried()
    first('1.2.0')
    scene.install('m1')
    scene.install('m2')
    const stored = rollout()
    if (isSilent) scene.says.delete('m1')
    else scene.restart('m1', '1.0.0', fellBack('1.1.0'))
    scene.pass(isSilent ? 65 : 0)
    t.strictSame([scene.check('m2'), rollout().state], ['stage', 'running'])
    // An older server does not know the field, and may leave it in the database.
    const { groups, machines } = scene.server.fleet
    const loaded = new Fleet({ machine() {}, group() {}, news() {} })
    loaded.load([{ ...groups.get('stable'), rollout: stored }], machines.values(), scene.now)
    t.strictSame([stored.passed, loaded.groups.get('stable').rollout.passed], ['1.1.0', undefined])
  }
  t.end()
})

t.test('a halt by the server leaves the offer, and one by a person does not', t => {
  const { scene, first } = tried()
  first('1.2.0')
  t.equal(scene.restart('m0', '1.1.0', fellBack('1.2.0')), 'halted')
  t.equal(scene.check('m1'), '1.1.0')
  const other = tried().scene
  other.target('1.2.0')
  other.check('m2', { isOnDemand: true })
  other.install('m2')
  other.restart('m2', '1.0.0', fellBack('1.2.0'))
  t.strictSame(
    [other.check('m2'), other.machine('m2').state],
    ['halted', 'failed'],
    'the failure stays in view',
  )
  scene.server.command({ action: 'halt' })
  t.equal(scene.check('m1'), 'halted')
  t.end()
})

t.test('limits, pins and revocations apply', t => {
  const { scene, first } = tried(35, { concurrentMax: 2 })
  first('1.2.0')
  t.equal(scene.check('m3', { pin: '1.2.' }), 'stage')
  t.strictSame([scene.check('m1'), scene.check('m2'), scene.check('m1')], ['1.1.0', 'stage', '1.1.0'])
  scene.server.fleet.setObstacles((_, version) => (version === '1.1.0' ? 'it is revoked' : undefined))
  t.equal(scene.check('m1'), 'stage')
  t.end()
})

t.test('only the machines of a small group are told to ask often', t => {
  const { scene } = tried(0)
  const group = scene.server.fleet.groups.get('stable')
  const waits = { reason: { code: 'stage', text: '' } } as const
  t.strictSame([isTurnSoon(waits, group, 100), isTurnSoon(waits, group, 101)], [true, false])
  t.end()
})
