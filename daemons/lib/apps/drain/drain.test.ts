import t from 'tap'
import { DB, revision, Scene } from '../../../../test/lib/apps/scene.ts'
import { decodeAbsence, encodeAbsence, heldServices, runningAtHome } from './holds.ts'
import { DrainWatch, drainPlan } from './plan.ts'

const [WEB, SECOND, SPARE] = [1, 2, 2].map(index => `shop.web.r1@${index}.service`)
const DATABASE = 'shop.db.r1@1.service'
const DRAINED = { 'orlop.drained': 'yes' }
const MOVED = '+web.r1@2 -web.r1@1 +web.r1@1 -web.r1@2'
const HOUR_MS = 3_600_000

/** All runs on m, and what is launched from now on goes to n. */
function running(services) {
  const scene = new Scene()
  const whole = Object.entries(services).map(([name, own]) => [name, { image: { name }, ...own }])
  scene.deploy(revision(1, Object.fromEntries(whole)))
  scene.setMachine('n')
  scene.place = () => 'n'
  return scene
}

function drained(services) {
  const scene = running(services)
  scene.setMachine('m', DRAINED)
  const watch = new DrainWatch('m')
  const pending = () => watch.pending([scene.app], scene.view).join()
  const stays = () =>
    drainPlan('m', [scene.app], scene.view)
      .map(one => one.stays ?? 'moves')
      .join()
  return { scene, pending, stays }
}

t.test('an instance stops only when the spare serves, and the drain waits for its return', async t => {
  const { scene, pending, stays } = drained({ web: {} })
  scene.fate = () => 'starting'
  t.strictSame([stays(), pending(), scene.settle(HOUR_MS)], ['moves', 'shop.web', '+web.r1@2'])
  t.match(scene.view.units.get(SPARE).options.at(-1), { name: 'Temporary', value: 'true' })
  scene.report(SPARE, 'passed')
  t.strictSame([scene.settle(), pending()], ['-web.r1@1 +web.r1@1', 'shop.web'])
  scene.report(WEB, 'passed')
  t.strictSame([scene.settle(), pending(), stays()], ['-web.r1@2', '', ''])
})

t.test('what cannot move is named, and is not waited for', async t => {
  const writes = { container: { HostConfig: { Binds: ['/etc/letsencrypt:/data:rw'] } } }
  for (const [why, web] of [
    ['its data is here', DB],
    ['it has restart: "no", and would run again', { unit: '[Service]\nExecStart=/bin/true\nRestart=no\n' }],
    ['it writes to a path of this machine', writes],
    [
      'no other machine meets its constraints, or has its ports free',
      { unit: '[X-Fleet]\nMachineMetadata=disk=ssd\n' },
    ],
  ]) {
    const { scene, pending, stays } = drained({ web })
    t.strictSame([stays(), pending(), scene.settle(HOUR_MS)], [why, '', ''])
  }
  const { scene, pending, stays } = drained({ web: {} })
  scene.view.units.get(WEB).desiredState = 'loaded'
  t.strictSame(
    [stays(), pending(), scene.settle()],
    ['it does not run', '', ''],
    'a stopped instance is not started',
  )
})

t.test('a broken app holds up no restart', async t => {
  const broken = drained({ web: {} })
  broken.scene.fate = () => 'restarting'
  broken.scene.report(WEB, 'restarting')
  t.strictSame([broken.pending(), broken.scene.settle(), broken.pending()], ['', '-web.r1@1 +web.r1@1', ''])

  const { scene, pending, stays } = drained({ web: {} })
  scene.fate = () => 'failed'
  t.strictSame([pending(), scene.settle(), pending()], ['shop.web', '+web.r1@2', ''])
  t.equal(stays(), 'its replacement fails on n')
})

t.test('a service that stops first does so only when the others have its image', async t => {
  const { scene } = drained({ web: { stopsFirst: 'its update_config says so' } })
  scene.fetched = 'failed'
  t.equal(scene.settle(90_000), '?web n ?web n')
  scene.fetched = 'done'
  t.equal(scene.settle(60_000), '?web n -web.r1@1 +web.r1@1')
})

t.test('an instance that fleet puts back is not moved again and again', async t => {
  const { scene } = drained({ web: {} })
  scene.place = name => (name === SPARE ? 'n' : 'm')
  t.equal(
    scene.settle(9 * 60_000),
    '+web.r1@2 -web.r1@1 +web.r1@1',
    'the spare stays, to serve during the restart',
  )
})

t.test('the next instance stops only when one that fleet has put back serves again', async t => {
  const { scene } = drained({ web: { count: 2 } })
  scene.place = name => (name.includes('@3') ? 'n' : 'm')
  scene.fate = name => (name === WEB ? 'starting' : 'passed')
  t.equal(scene.settle(), '+web.r1@3 -web.r1@1 +web.r1@1')
  scene.report(WEB, 'passed')
  t.equal(scene.settle(), '-web.r1@2 +web.r1@2')
})

t.test(
  'a drain that ends takes its spare along, and a roll-out of another service holds no move up',
  async t => {
    const { scene } = drained({ web: {} })
    scene.fate = () => 'starting'
    scene.settle()
    scene.setMachine('m')
    t.equal(scene.settle(), '-web.r1@2')
    scene.fate = name => (name.includes('api') ? 'starting' : 'passed')
    t.equal(scene.deploy(revision(2, { web: { since: 1 }, api: {} })), 'rolling +api.r2@1')
    scene.setMachine('m', DRAINED)
    t.equal(scene.settle(), MOVED)
  },
)

t.test('instances that share one machine are moved apart, ever more rarely if there is no room', async t => {
  const scene = running({ web: { count: 2 } })
  scene.place = () => 'm'
  t.equal(scene.settle(55_000), '')
  t.equal(scene.settle(HOUR_MS).split('+').length - 1, 5)
  scene.place = () => 'n'
  t.equal(scene.settle(HOUR_MS), '+web.r1@3 -web.r1@2 +web.r1@2 -web.r1@3')
  t.equal(scene.view.units.get(SECOND).machineID, 'n')
})

t.test('requests wait from the restart of the home until its services have passed', async t => {
  const scene = running({ db: DB, api: { dependsOn: ['db'] }, web: { dependsOn: ['api'] }, pictures: {} })
  const absence = decodeAbsence(encodeAbsence(runningAtHome('m', [scene.app], scene.view)))
  const held = (absences = new Map([['m', absence]])) =>
    heldServices(absences, [scene.app], scene.view).join()
  scene.setMachine('m', { 'orlop.restarting': 'boot' })
  t.equal(held(new Map()), '', 'not during the drain')
  t.equal(held(), 'shop.db,shop.api,shop.web')
  scene.view.machines.delete('m')
  t.equal(held(), 'shop.db,shop.api,shop.web')
  t.equal(held(new Map()), '', 'not for a home that has died')
  scene.setMachine('m')
  scene.report(DATABASE, 'starting')
  t.equal(held(), 'shop.db,shop.api,shop.web')
  scene.setHealth(WEB, 'no database')
  t.equal(scene.settle(HOUR_MS), '', 'nor is an instance replaced for want of its database')
  scene.report(DATABASE, 'passed')
  t.equal(held(), '')

  const silent = running({ db: DB, web: {} })
  silent.view.machines.delete('m')
  t.strictSame(
    heldServices(new Map([['m', absence]]), [silent.app], silent.view),
    ['shop.db', 'shop.web'],
    'without depends_on',
  )
  for (const text of ['', '{"format":2,"services":[]}', '{"format":1,"services":[1]}'])
    t.equal(decodeAbsence(text), undefined)
})

t.test('an unhealthy instance is restarted in place when no machine takes a spare', async t => {
  const { scene } = drained({ web: {} })
  scene.setMachine('n', DRAINED)
  scene.setHealth(WEB, 'stuck')
  t.equal(scene.settle(60_000), '~web.r1@1')
})

t.test('a drain waits for a roll-out, and for an old instance until it has stopped', async t => {
  const { scene, pending } = drained({ web: {} })
  scene.stopsSlowly = () => true
  t.strictSame(
    [scene.deploy(revision(2, { web: {} })), pending()],
    ['rolling +web.r2@1 -web.r1@1', 'the roll-out of shop'],
  )
  scene.view.states.delete(WEB)
  t.equal(pending(), '')
})

t.test('a drain waits for a service in trouble until it serves from elsewhere', async t => {
  const { scene, pending } = drained({ web: { count: 2 } })
  scene.report(SECOND, 'restarting')
  t.equal(pending(), 'shop.web')
  scene.view.units.get(SECOND).machineID = 'n'
  scene.report(SECOND, 'passed')
  scene.report(WEB, 'restarting')
  t.equal(pending(), '')
})
