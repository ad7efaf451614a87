// The rules in docs/apps-images.md, "Updates and data", in the simulation.

import t from 'tap'
import { failing } from '#lib/apps/rollout/failure.ts'
import { next } from '#lib/apps/rollout/next.ts'
import { Timers } from '#lib/apps/rollout/timers.ts'
import { statusOf } from '#lib/apps/status/status.ts'
import { appTroubles } from '#lib/troubles/apps.ts'
import { imageNews, imageTroubles } from '#lib/troubles/images.ts'
import { afterLook } from '../../daemons/apps/alerts/decide.ts'
import { NO_STATE } from '../../daemons/apps/alerts/state.ts'
import { after, volume } from '../lib/apps/revisions.ts'
import { MARKED, openWorld, waiting } from './auto-update-sim/stage.ts'
import { DAY, HOUR, MINUTE } from './auto-update-sim/world.ts'

const DATA = { volumes: [volume('db', '/data')] }
const postgres = (major, minor) => ({
  version: `${major}.${minor}`,
  Env: [`PG_MAJOR=${major}`, `PG_VERSION=${major}.${minor}`],
})
const labelled = version => ({ version, Labels: { 'org.opencontainers.image.version': version } })
const NFS = { name: 'nfs', driver_opts: { type: 'nfs', o: 'addr=192.0.2.1', device: ':/db' } }

/** Moves a tag, and lets a request, the wait and the update pass. */
async function move(world, name, build) {
  world.publish(name, build)
  await world.pass(2 * DAY + HOUR)
}

t.setTimeout(120_000)

t.test(
  "PostgreSQL's next minor version arrives after a backup, and its next major version is held",
  async t => {
    for (const isOlder of [false, true]) {
      const world = await openWorld(t)
      world.publish('db:1', postgres(17, 1))
      world.isOlder = isOlder
      await world.deploy({ db: { ...DATA, ...MARKED } })
      world.isOlder = false
      world.lead({ pollMs: 30 * MINUTE })
      await move(world, 'db:1', postgres(18, 0))
      await world.pass(3 * DAY)
      t.equal(
        await world.said(),
        'db:1: newer image since 2027-01-15; held, because it is another major version: PG_MAJOR is 18, and was 17',
      )
      t.strictSame([world.updates, world.pulls.filter(name => name === 'db:1').length], [[], 1])
      t.match(imageNews(await world.listing(), world.now), [{ why: 'db:1 (shop, held)' }])
      await move(world, 'db:1', postgres(17, 2))
      t.strictSame([world.runs('db'), world.updates.map(({ head }) => head.needsPoint)], ['17.2', [true]])
    }
  },
)

t.test('what else is held, and for which services', async t => {
  const web = { ...MARKED, image: 'x:1' }
  const apps = {
    data: { web: { ...web, ...DATA } },
    client: { db: DATA, api: { depends_on: after('db') }, web: { ...web, depends_on: after('api') } },
    nfs: { web: { ...web, volumes: [volume('nfs', '/data')] } },
    stateless: { db: DATA, web },
  }
  const outcomesOf = async (build, hasBackups = true) => {
    const world = await openWorld(t)
    world.publish('x:1', labelled('v2.9.1'))
    for (const [app, services] of Object.entries(apps))
      await world.deploy(services, { app, top: app === 'nfs' ? { volumes: { nfs: NFS } } : {} })
    world.hasBackups = hasBackups
    world.publish('x:1', build)
    world.lead({ pollMs: HOUR })
    await world.pass(DAY + 6 * HOUR)
    return (await world.listing()).apps.map(({ name, images: [{ newer }] }) => {
      const { head } = world.updates.find(({ app }) => app === name) ?? {}
      return head === undefined ? newer.why : head.needsPoint ? 'point' : 'updated'
    })
  }
  const major = now => `it is another major version: the version label is ${now}, and was 2`
  const unsaved = 'it can change data, and the app has no backups'
  t.strictSame(await outcomesOf(labelled('v2.10.0')), ['point', 'point', 'updated', 'updated'])
  t.strictSame(await outcomesOf(labelled('v2.10.0'), false), [unsaved, unsaved, 'updated', 'updated'])
  t.strictSame(await outcomesOf(labelled('v3.0.0')), [major(3), major(3), major(3), 'updated'])
  t.strictSame(await outcomesOf({}), [...Array(3).fill(major('not set')), 'updated'])
  const { Labels } = labelled('2')
  t.strictSame(
    await outcomesOf({ Labels, Volumes: { '/x': {} } }),
    Array(4).fill('its VOLUMEs are /x, and were none'),
  )
  t.strictSame(
    await outcomesOf({ Labels: { ...Labels, 'orlop.trusted': 'true' } }),
    Array(4).fill('it has the new label orlop.trusted'),
  )
})

t.test('a new image for another architecture restarts nothing, and is pulled once', async t => {
  const world = await openWorld(t, { web: MARKED })
  world.lead({ pollMs: HOUR })
  await move(world, 'web:1', { version: 'first', others: 'arm64' })
  await world.pass(2 * DAY)
  t.strictSame([world.updates, world.pulls], [[], ['web:1']])
  t.match(await world.said(), /up to date/)
})

t.test(
  'a broken image is tried once, also under another digest, and its successor has its full wait',
  async t => {
    const world = await openWorld(t, { web: MARKED })
    world.lead({ pollMs: 30 * MINUTE })
    await move(world, 'web:1', { version: 'broken', isBroken: true })
    world.etcd.delete('/_orlop/images')
    await world.deploy({ web: MARKED, other: {} })
    await world.redeploy({ web: 'another' })
    await world.rollback()
    await move(world, 'web:1', { version: 'broken', isBroken: true, others: 'arm64' })
    await world.pass(8 * DAY)
    t.strictSame([world.updates.length, world.runs('web')], [1, 'first'])
    t.match(await world.said(), 'held, because it has failed or was rolled back, and is not tried again')
    world.publish('web:1', { version: 'mended' })
    await world.pass(DAY)
    t.match(await world.said(), /its update waits until/)
    await world.pass(DAY)
    t.equal(world.runs('web'), 'mended')
  },
)

t.test('the next image of an app does not clear a failure before a person could read it', async t => {
  const world = await openWorld(t, { a: waiting('0'), b: waiting('0') })
  world.publish('a:1', { isBroken: true })
  world.publish('b:1', { version: 'second' })
  world.lead()
  await world.pass(DAY)
  t.strictSame(
    world.updates.map(({ at }) => Math.floor(at / HOUR)),
    [0, 20],
  )
})

t.test('an image that a person has rolled back stays away, whoever had installed it', async t => {
  const installers = {
    cluster: world => world.pass(2 * DAY + HOUR),
    redeploy: world => world.redeploy(),
    'a deploy without the mark': world => world.deploy({ web: {} }, { pull: true }),
  }
  for (const [name, install] of Object.entries(installers)) {
    const world = await openWorld(t, { web: name.includes('mark') ? {} : MARKED })
    world.lead({ pollMs: HOUR })
    world.publish('web:1', { version: 'second' })
    await install(world)
    t.equal(world.runs('web'), 'second')
    await world.rollback()
    // The revision that had it is forgotten.
    for (const n of '123456') await world.deploy({ web: { ...MARKED, environment: { n } } })
    await world.pass(4 * DAY)
    t.strictSame([world.runs('web'), world.apps.get('shop').revisions.has(2)], ['first', false], name)
  }
})

t.test(
  'an app follows a tag that its publisher takes back, and no answer from before its own pull',
  async t => {
    const world = await openWorld(t, { web: MARKED })
    world.lead({ pollMs: 30 * MINUTE })
    await move(world, 'web:1', { version: 'second' })
    await move(world, 'web:1', { version: 'first' })
    t.strictSame([world.updates.length, world.runs('web')], [2, 'first'])
    world.publish('web:1', { version: 'third' })
    await world.redeploy()
    t.notMatch(await world.said(), 'newer')
  },
)

t.test("a person's last revision is kept through any number of updates, and no longer", async t => {
  const world = await openWorld(t, { web: waiting('0') })
  const kept = () => [...world.apps.get('shop').revisions.keys()]
  world.lead({ pollMs: HOUR })
  for (const version of '23456789') await move(world, 'web:1', { version })
  t.strictSame(kept(), [1, 5, 6, 7, 8, 9])
  world.publish('web:1', { isBroken: true })
  await world.redeploy()
  await move(world, 'web:1', { version: '11' })
  t.strictSame(kept(), [1, 7, 8, 9, 10, 11], 'one that has failed does not take its place')
  await world.deploy({ web: waiting('0'), other: {} })
  for (const version of 'abcdef') await move(world, 'web:1', { version })
  t.strictSame(kept(), [12, 14, 15, 16, 17, 18])
  await world.rollback(12)
  t.equal(world.runs('web'), '11')
  await world.rollback(18)
  for (const version of 'ghijk') await move(world, 'web:1', { version })
  t.strictSame(kept(), [12, 19, 20, 21, 22, 23], 'a rollback to an automatic one does not end that')
})

t.test('an update goes no further without its backup, and its failure names the restore', async t => {
  const world = await openWorld(t, { db: DATA, web: { ...waiting('0'), depends_on: after('db') } })
  world.publish('web:1', { version: 'second' })
  world.lead()
  await world.pass(10 * MINUTE + 1_000)
  const [app, { view }] = [world.apps.get('shop'), world]
  const afterTask = task => next(app, view, Object.assign(new Timers(app, 0), { task })).head
  const { made } = app.head
  t.match(afterTask({ made }), { phase: 'returning', failure: { reason: 'it made no backup of the data' } })
  const head = afterTask({ made, point: '7' })
  t.match(head, { phase: 'rolling', point: '7' })

  view.units.set('shop.web.r2@1.service', { desiredState: 'launched' })
  const failed = failing({ ...app, head }, view, { service: 'web', reason: 'it exited, '.repeat(40) }).head
  t.equal(failed.transfer, undefined, 'nothing is restored')
  const troubles = appTroubles(statusOf({ ...app, head: { ...failed, phase: 'running' } }, view), 0)
  const look = { troubles, unseen: [], minutes: 0, now: 0, minuteMs: MINUTE, hooks: [], isMuted: false }
  t.match(afterLook(NO_STATE, look).troubles[0].notice, {
    what: 'shop: the automatic update to revision 2 failed, rolled back to revision 1',
    why: /unless you run fleetctl restore shop 7, data is not rolled back$/,
  })
})

t.test("a person's redeploy restarts nothing for another architecture, and ends the notice", async t => {
  const world = await openWorld(t, { web: {} })
  world.publish('web:1', { version: 'first', others: 'arm64' })
  world.lead({ pollMs: 6 * HOUR })
  await world.pass(8 * DAY)
  t.match(await world.said(), 'newer image')
  await world.redeploy({ web: '1' })
  t.strictSame([world.apps.get('shop').head.last, await world.said()], [1, ''])
})

t.test('images of one publisher and tag are held together, and a mismatch is a trouble', async t => {
  const [ML, SERVER] = ['r.example/photos/ml:release', 'r.example/photos/server:release']
  const outcomeOf = async (ml, server) => {
    const world = await openWorld(t)
    for (const name of [ML, SERVER]) world.publish(name, labelled('1.0'))
    await world.deploy({
      ml: { ...MARKED, image: ML },
      server: { ...MARKED, ...DATA, image: SERVER },
      web: MARKED,
    })
    world.publish(ML, ml)
    world.publish(SERVER, server)
    world.lead({ pollMs: HOUR })
    await move(world, 'web:1', { version: 'second' })
    const troubles = imageTroubles(await world.listing(), world.now).map(({ what }) => what)
    return [...['ml', 'server', 'web'].map(name => world.runs(name)), ...troubles]
  }
  const broken = { ...labelled('1.1'), isBroken: true }
  t.strictSame(await outcomeOf(labelled('1.1'), labelled('1.1')), ['1.1', '1.1', 'second'])
  t.strictSame(await outcomeOf(labelled('2.0'), labelled('2.0')), ['1.0', '1.0', 'second'])
  t.strictSame(await outcomeOf(labelled('1.1'), broken), ['1.0', '1.0', 'second'])
  t.strictSame(await outcomeOf(broken, labelled('1.1')), [
    '1.0',
    '1.1',
    'second',
    `shop: ${ML} and ${SERVER} may not match`,
  ])
})

t.test('images that share only a registry or its library do not hold each other', async t => {
  for (const prefix of ['', 'r.example:5000/', 'r.example/library/']) {
    const world = await openWorld(t)
    const [db, web] = [`${prefix}db:1`, `${prefix}web:1`]
    world.publish(db, postgres(17, 1))
    await world.deploy({ db: { ...MARKED, ...DATA, image: db }, web: { ...MARKED, image: web } })
    world.publish(db, postgres(18, 0))
    world.lead({ pollMs: HOUR })
    await move(world, web, { version: 'second' })
    t.strictSame([world.runs('db'), world.runs('web')], ['17.1', 'second'], prefix)
  }
})
