// The real leader and store on a simulated etcd. Each step before a unit is stopped, or data is touched, fails once.

import t from 'tap'
import { headForDeploy, headForRollback, headForUndeploy } from '#lib/apps/rollout/begin.ts'
import { statusOf } from '#lib/apps/status/status.ts'
import { UserError } from '#lib/errors.ts'
import { appTroubles } from '#lib/troubles/apps.ts'
import { Leader } from '../../daemons/apps/leader/leader.ts'
import { AppStore } from '../../daemons/apps/store/store.ts'
import { SiteAway } from '../../daemons/apps/world.ts'
import { TestFleet } from '../fleet/lib/fleet.ts'
import { DB, revision, Scene } from '../lib/apps/scene.ts'

const MINUTE_MS = 60_000
const DATA = ['volume shop_db']
const JOB = 'shop.migrate.r2@1.service'
const NEVER = () => new Promise(() => {})

/** `acts` logs what the leader does. A function in `before`, by the start of an act, runs once in its place or before it. */
async function cluster(t, services = { db: DB }, watchers = []) {
  const world = new TestFleet()
  const { clock } = world
  const [scene, acts, before, listeners] = [new Scene(), [], new Map(), new Set()]
  const prunedIn = []
  const endings = [new AbortController()]
  t.teardown(() => {
    for (const ending of endings) ending.abort()
    return world.close()
  })
  const act = async text => {
    const word = text.replaceAll(/shop\.|\.service/g, '')
    const [start, hook] = [...before].find(([start]) => word.startsWith(start)) ?? []
    before.delete(start)
    await hook?.()
    acts.push(word)
  }
  const step = async one => {
    await act(`${one.kind === 'launch' ? '+' : '-'}${one.unit}`)
    scene.step(one)
  }
  const fleet = {
    isAway: false,
    view: () => (fleet.isAway ? undefined : scene.view),
    onChange(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
    launch: (unit, text) => step({ kind: 'launch', unit, text }),
    destroy: unit => step({ kind: 'destroy', unit }),
    async restart(unit, machineId) {
      await act(`~${unit} on ${machineId}`)
      scene.setHealth(unit, undefined)
    },
    lastLines: async () => [`step ${Math.floor((clock.now() - beganAt) / MINUTE_MS)}`],
  }
  const siteOf = id => ({
    fetchImages: (_, names) => act(`pull ${names} on ${id}`),
    makePoint: () => act(`point on ${id}`).then(() => '7'),
    makeData: (_, made) => act(`make on ${id} but [${made}]`).then(() => DATA),
    deleteData: (_, made) => act(`delete [${made}] on ${id}`),
    transfer: (_, generation, name) =>
      act(`${name} ${generation} on ${id}`).then(() => ({ made: DATA, point: '8' })),
  })
  const open = (name, signal) => {
    const { client, link } = world.etcd.connect(name)
    const parts = { keys: client.keys, clock, log: () => {} }
    const store = new AppStore(parts)
    void store.run(signal)
    return { ...parts, store, link }
  }
  const lead = machineId => {
    const ending = new AbortController()
    endings.push(ending)
    const parts = open(machineId, ending.signal)
    const write = parts.store.write.bind(parts.store)
    parts.store.write = async (...args) => {
      const hook = before.get('write')
      before.delete('write')
      await hook?.()
      return await write(...args)
    }
    const prune = parts.store.prune.bind(parts.store)
    parts.store.prune = app => {
      prunedIn.push(app.head.phase)
      return prune(app)
    }
    void new Leader({ ...parts, fleet, siteOf, machineId, watchers }).run(ending.signal)
    return { link: parts.link, end: () => ending.abort() }
  }
  const user = open('user', endings[0].signal).store
  const app = () => user.apps().get('shop')
  const command = async (headOf, wanted) => {
    const now = await user.read('shop')
    await user.write('shop', now, headOf(now), wanted)
  }
  /** Returns the acts since the last call. */
  const pass = async (ms = 20_000) => {
    for (const listener of listeners) listener()
    await clock.advance(ms)
    return acts.splice(0).join(', ')
  }
  const deploy = (number, wanted, more = {}) => {
    const next = revision(number, wanted)
    return world.pass(command(now => ({ ...headForDeploy(now, next, scene.view), ...more }), next))
  }
  const beganAt = clock.now()
  const leader = lead('m')
  await deploy(1, services)
  const first = await pass()
  const order = headOf => world.pass(command(headOf))
  return { world, scene, fleet, before, leader, first, app, lead, command, order, pass, deploy, prunedIn }
}

function always(before, start, hook) {
  before.set(start, () => {
    always(before, start, hook)
    return hook()
  })
}

const refuse = () => Promise.reject(new UserError('no room'))
const turnBack = ({ command, scene }) => command(now => headForRollback(now, undefined, scene.view))

t.test('the old database stops only after its image, its backup and its data are there', async t => {
  const { first, deploy, pass, app } = await cluster(t)
  t.equal(first, '+apps, +home, pull db on m, make on m but [], +home, +db.r1@1')
  await deploy(2, { db: DB }, { needsPoint: true })
  t.equal(await pass(), 'pull db on m, point on m, make on m but [volume shop_db], -db.r1@1, +db.r2@1')
  t.match(app().head, { phase: 'running', good: 2, point: '7' })

  for (const [failing, done] of [
    ['pull', ''],
    ['point', 'pull db on m'],
    ['make', 'pull db on m, point on m'],
  ]) {
    const one = await cluster(t)
    one.before.set(failing, refuse)
    await one.deploy(2, { db: DB }, { needsPoint: true })
    t.equal(await one.pass(), done, failing)
    t.match(one.app().head, { phase: 'running', good: 1, failure: { reason: 'no room' } })
  }
})

t.test('a home that does not answer is asked again, and is given up after ten minutes', async t => {
  const { before, deploy, pass, app } = await cluster(t)
  const away = () => Promise.reject(new SiteAway('no answer'))
  before.set('point', away)
  await deploy(2, { db: DB }, { needsPoint: true })
  t.equal(
    await pass(),
    'pull db on m, pull db on m, point on m, make on m but [volume shop_db], -db.r1@1, +db.r2@1',
  )
  always(before, 'pull', away)
  await deploy(3, { db: DB })
  t.equal(await pass(11 * MINUTE_MS), '')
  t.match(app().head, { phase: 'running', good: 2, failure: { reason: /^it waited too long/ } })
})

t.test('a rollback during the pull makes no backup and no data', async t => {
  const one = await cluster(t)
  one.before.set('pull', () => turnBack(one).then(() => one.world.clock.sleep(5_000)))
  await one.deploy(2, { db: DB }, { needsPoint: true })
  t.equal(await one.pass(), 'pull db on m')
})

t.test('a unit is destroyed only after the head was rewritten, for each step anew', async t => {
  const one = await cluster(t, { a: { count: 3 } })
  const { before, scene, pass, order } = one
  always(before, 'write', refuse)
  await order(now => headForUndeploy(now, false, scene.view))
  t.equal(await pass(), '', 'etcd refuses')
  before.clear()
  before.set('-a.r1@1', () => one.command(now => ({ ...now.head, phase: 'failed' })))
  t.equal(await pass(), '-a.r1@1', 'somebody has changed the head after the first step')
})

t.test("a service's first units are launched side by side, and a refused one after the others", async t => {
  const { before, deploy, pass, world } = await cluster(t, { web: {} })
  before.set('+api.r2@1', () => world.clock.sleep(10_000)).set('+api.r2@2', refuse)
  await deploy(2, { web: { since: 1 }, api: { count: 3 } })
  t.equal(await pass(), '+api.r2@3, +api.r2@1, +api.r2@2')
})

t.test('a step that fails is not skipped', async t => {
  const { before, deploy, pass, scene } = await cluster(t, { web: {} })
  before.set('+web.r2', refuse).set('-web.r1', refuse)
  await deploy(2, { web: {} })
  t.equal(await pass(), '+web.r2@1, -web.r1@1')
  scene.stopsSlowly = () => true
  before.set('-web.r2', refuse)
  await deploy(3, { web: { stopsFirst: 'it has data' } })
  t.equal(await pass(), '-web.r2@1', 'the new version waits until the old one has ended')
})

t.test('an unhealthy container is restarted only after the head was rewritten, and once', async t => {
  const { before, scene, pass } = await cluster(t, { web: { stopsFirst: 'its update_config says so' } })
  always(before, 'write', refuse)
  scene.setHealth('shop.web.r1@1.service', 'stuck')
  t.equal(await pass(MINUTE_MS), '')
  before.clear()
  before.set('~', refuse)
  t.equal(await pass(), '~web.r1@1 on m')
  scene.setHealth('shop.web.r1@1.service', 'stuck again')
  t.equal(await pass(45_000), '', 'the next one has twice the time')
})

t.test('nothing is done without the lease, or without a view of fleet', async t => {
  const { world, fleet, leader, lead, scene, order, pass } = await cluster(t, { a: {} })
  fleet.isAway = true
  await order(now => headForUndeploy(now, false, scene.view))
  t.equal(await pass(), '')
  leader.end()
  fleet.isAway = false
  await world.pass(world.client.keys.set('/_orlop/lease/rollout', 'another'))
  lead('n')
  t.equal(await pass(MINUTE_MS), '')
  await world.pass(world.client.keys.delete('/_orlop/lease/rollout'))
  t.equal(await pass(MINUTE_MS), '-a.r1@1, -apps')
})

t.test('time without fleet does not count against a roll-out', async t => {
  const { fleet, scene, deploy, pass, app } = await cluster(t, { a: {} })
  scene.fate = () => 'starting'
  await deploy(2, { a: {} })
  t.equal(await pass(6 * MINUTE_MS), '+a.r2@1')
  fleet.isAway = true
  await pass()
  fleet.isAway = false
  t.equal(await pass(6 * MINUTE_MS), '')
  t.equal(await pass(5 * MINUTE_MS), '-a.r2@1')
  t.match(app().head.failure.lines, [/^step/])
})

t.test('an app that cannot be read keeps its units, and appd', async t => {
  const { world, pass } = await cluster(t)
  await world.pass(world.client.keys.set('/_orlop/apps/shop/head', '{"format":9}'))
  t.equal(await pass(MINUTE_MS), '')
})

t.test(
  'data is deleted only when asked for, after the last unit has ended, and is forgotten only then',
  async t => {
    const { before, scene, order, pass, app } = await cluster(t)
    scene.stopsSlowly = name => name.includes('.db.')
    await order(now => headForUndeploy(now, true, scene.view))
    t.equal(await pass(), '-db.r1@1')
    before.set('delete', refuse)
    scene.view.states.delete('shop.db.r1@1.service')
    t.equal(await pass(), '-home, -apps')
    t.match(app().head, {
      phase: 'removed',
      made: DATA,
      failure: { reason: 'the data is not deleted: no room' },
    })
    await order(now => headForUndeploy(now, false, scene.view))
    t.notMatch(await pass(), 'delete')
    await order(now => headForUndeploy(now, true, scene.view))
    t.match(await pass(), 'delete [volume shop_db] on m')
    t.equal(app(), undefined)
  },
)

t.test('a move asks each machine for its own step, and ends at the first that fails', async t => {
  const steps = ['copy 1 on m', 'unpack 1 on n', '-db.r1@1', 'save 1 on m', 'swap 1 on n']
  for (const failing of ['copy', 'unpack', 'save', 'swap', 'none']) {
    const { before, scene, order, pass, app } = await cluster(t)
    scene.setMachine('n')
    before.set(failing, refuse)
    const move = { newHome: { id: 'n', name: 'n' }, transfer: { kind: 'move', step: 'copy' }, generation: 1 }
    await order(now => ({ ...now.head, phase: 'preparing', touched: ['db'], ...move }))
    const done =
      failing === 'none'
        ? [...steps, '+home']
        : steps.slice(
            0,
            steps.findIndex(one => one.startsWith(failing)),
          )
    t.equal(await pass(), [...done, ...(done.includes('-db.r1@1') ? ['+db.r1@1'] : [])].join(', '))
    t.match(app().head, { phase: 'running', home: { id: failing === 'none' ? 'n' : 'm' } })
  }
})

t.test('a service that stops first leaves a drained machine only when the others have its image', async t => {
  const { before, scene, pass } = await cluster(t, { web: { stopsFirst: 'its update_config says so' } })
  scene.setMachine('n')
  scene.place = () => 'n'
  before.set('pull', refuse)
  scene.setMachine('m', { 'orlop.drained': 'yes' })
  t.equal(await pass(), '')
  const pull = Promise.withResolvers()
  before.set('pull', () => pull.promise)
  t.equal(await pass(2 * MINUTE_MS), '')
  pull.resolve()
  t.equal(await pass(), 'pull web on n, -web.r1@1, +web.r1@1')
})

t.test('a long job is shown with its time and its last line, and raises a trouble', async t => {
  const stack = { migrate: { kind: 'job' }, web: { dependsOn: ['migrate'] } }
  const { scene, leader, lead, deploy, pass, app } = await cluster(t, stack)
  const status = () => statusOf(app(), scene.view)
  scene.fate = name => (name === JOB ? 'working' : 'passed')
  await deploy(2, stack)
  t.equal(await pass(9.5 * MINUTE_MS), '+migrate.r2@1')
  t.strictSame(appTroubles(status(), 0), [])
  leader.end()
  lead('n')
  t.equal(await pass(4 * MINUTE_MS), '', 'another leader goes on counting')
  t.equal(status().waiting, 'migrate (running for 12 minutes on core: step 13)')
  t.equal(status().services[0].why, 'running for 12 minutes on core: step 13')
  t.strictSame(appTroubles(status(), 0), [
    {
      key: 'slow shop job migrate',
      level: 'warn',
      what: 'shop: migrate has been running for 12 minutes on core',
      why: 'It goes on until it is done, or you end it',
      lines: ['step 13'],
      command: 'fleetctl rollback shop',
      alert: { kind: 'urgent' },
    },
  ])
  scene.report(JOB, 'ended')
  t.equal(status().work, undefined, 'a note that a leader has left behind is not shown')
  t.equal(await pass(), '-migrate.r2@1, +web.r2@1, -web.r1@1')
  t.strictSame([app().head.good, app().head.work], [2, undefined])
})

t.test('a long stop and a long restore are shown too, each with the command that ends it', async t => {
  const { before, scene, deploy, order, pass, app } = await cluster(t)
  const troubles = () => appTroubles(statusOf(app(), scene.view), 0).map(one => `${one.what}: ${one.command}`)
  scene.stopsSlowly = name => name.includes('.r1@')
  await deploy(2, { db: DB })
  await pass(10.5 * MINUTE_MS)
  t.strictSame(troubles(), [
    'shop: db has been stopping for 10 minutes on core: fleetctl ssh m docker kill shop.db.r1.1',
  ])
  scene.view.states.delete('shop.db.r1@1.service')
  await pass()
  before.set('unpack', NEVER)
  const restore = { newHome: app().head.home, transfer: { kind: 'restore', step: 'unpack' }, generation: 1 }
  await order(now => ({ ...now.head, phase: 'preparing', touched: ['db'], ...restore }))
  await pass(10.5 * MINUTE_MS)
  t.strictSame(troubles(), ['shop: the restore has been running for 10 minutes: fleetctl rollback shop'])
})

t.test('the wait after a long task has its own ten minutes', async t => {
  const { world, before, scene, deploy, pass, app } = await cluster(t)
  scene.view.units.get('shop.db.r1@1.service').desiredState = 'loaded'
  before.set('pull', () => world.clock.sleep(11 * MINUTE_MS))
  await deploy(2, { db: { ...DB, since: 1 } })
  t.equal(await pass(12 * MINUTE_MS), 'pull db on m, make on m but [volume shop_db], -db.r1@1, +db.r1@1')
  t.strictSame([app().head.good, app().head.failure], [2, undefined])
})

t.test('a home that restarts after long work is asked again', async t => {
  const { world, before, deploy, pass, app } = await cluster(t)
  before.set('pull', () => world.clock.sleep(11 * MINUTE_MS).then(() => Promise.reject(new SiteAway('gone'))))
  await deploy(2, { db: DB })
  await pass(12 * MINUTE_MS)
  t.equal(app().head.good, 2)
})

t.test('a new home makes all its data, and revisions are pruned only at the end', async t => {
  const { scene, deploy, pass, prunedIn } = await cluster(t)
  scene.setMachine('n')
  await deploy(2, { db: DB }, { newHome: { id: 'n', name: 'n' } })
  t.equal(await pass(), 'pull db on n, make on n but [], +home, -db.r1@1, +db.r2@1')
  t.strictSame(prunedIn, ['running', 'running'])
})

t.test('after a step that fails or is slow, the next one waits', async t => {
  const { world, before, scene, order, pass } = await cluster(t, { a: { count: 2 } })
  before.set('-a.r1@1', refuse).set('-apps', () => world.clock.sleep(5_000))
  await order(now => headForUndeploy(now, false, scene.view))
  t.strictSame([await pass(4_000), await pass()], ['-a.r1@1, -a.r1@2', '-apps'])
})

t.test(
  "appd's unit stays while alerts or backups may need it, and a user's unit of that name stays",
  async t => {
    const watcher = { isWanted: () => undefined, onChange: () => () => {} }
    const { scene, order, pass } = await cluster(t, { a: {} }, [watcher])
    await order(now => headForUndeploy(now, false, scene.view))
    t.equal(await pass(), '-a.r1@1')
    watcher.isWanted = () => true
    t.equal(await pass(), '')
    scene.step({ kind: 'launch', unit: 'apps.service', text: '[Service]\nExecStart=/bin/true\n' })
    watcher.isWanted = () => false
    t.equal(await pass(), '')
  },
)
