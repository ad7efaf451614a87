// Each way in which a backup machine removes something, with the real engine on a fake restic.

import { once } from 'node:events'
import { mkdir, readdir } from 'node:fs/promises'
import { createServer } from 'node:http'
import t from 'tap'
import { SiteAway } from '../../daemons/apps/world.ts'
import { KIT, OFFSITE, PICTURE, ROWS, reasonOf } from './backup-sim/cluster.ts'
import {
  addSurplus,
  begin,
  checkNow,
  damagePicture,
  failEachStep,
  live,
  namesIn,
} from './backup-sim/scenes.ts'
import { DAY, HOUR, MINUTE, pass } from './backup-sim/time.ts'

const THREE = ['1g0', '2g0', '3g0']
const own = ({ cluster }) => cluster.keeper.stores.get('shop')
const keptAside = ({ root }) => readdir(`${root}/var/lib/backups/damaged/shop`).catch(() => [])

t.test('damage with a dead home and no other copy costs nothing, and is listed', async t => {
  const story = await begin(t, { hasOffsite: false })
  const { cluster } = story
  damagePicture(story, own(story))
  cluster.home.isUp = false
  const packs = [...own(story).packs.keys()]
  for (let day = 0; day < 30; day++) await live(cluster, DAY)
  t.strictSame([namesIn(own(story)), [...own(story).packs.keys()]], [['1g0!', '2g0!', '3g0!'], packs])
  t.equal(
    (await cluster.troubles())['backup damage shop'],
    'a check found damage at core-02. 3 of 3 backups there are damaged, and are kept until fleetctl backups shop --delete-damaged. Nothing is repaired while no other place has these backups, and the home is unreachable. Check its disk',
  )
  t.match((await cluster.ask('/apps/shop/points', {})).points[0], {
    places: ['core-02'],
    damaged: ['core-02'],
  })
})

t.test('a backup that reads all files heals the older ones', async t => {
  const story = await begin(t, { hasOffsite: false })
  const { cluster } = story
  await cluster.ask('/policy', { every: '168h' })
  damagePicture(story, own(story))
  await checkNow(story)
  t.equal((await keptAside(cluster.keeper)).length, 1, 'the damaged pack is kept aside')
  await live(cluster, MINUTE)
  t.strictSame(namesIn(own(story)), [...THREE, '4g0'])
  t.match(
    (await cluster.troubles())['backup damage shop'],
    '3 of 4 backups there were damaged, and are healed',
  )
  await live(cluster, MINUTE)
  t.equal(cluster.records.get('home.shop').last.number, 4, 'once')
  await live(cluster, DAY)
  t.strictSame([await cluster.troubles(), await keptAside(cluster.keeper)], [{}, []])
})

t.test('each place is healed from the other, whichever step fails', async t => {
  for (const storeOf of [own, ({ world }) => world.offsite]) {
    const prepare = async () => {
      const story = await begin(t, { days: 2 })
      damagePicture(story, storeOf(story))
      story.cluster.home.isUp = false
      await story.cluster.keeper.ask('/site/shop/suspect', {})
      return story
    }
    const steps = await failEachStep(
      prepare,
      ({ cluster }) => cluster.runTasks('tester'),
      async (story, step) => {
        if (step !== undefined) await checkNow(story)
        const store = storeOf(story)
        const isSound = store
          .listed()
          .every(({ files }) => Object.values(files).every(blob => store.reads(blob)))
        t.strictSame([story.world.violations, namesIn(store), isSound], [[], ['1g0', '2g0'], true], step)
      },
    )
    t.ok(steps.some(step => step.startsWith('repair packs')))
  }
})

t.test('two damaged copies heal each other, and a lost pack or index is no obstacle', async t => {
  const story = await begin(t)
  const { world, cluster } = story
  const [local, rows] = [own(story), world.made.map(({ files }) => files[ROWS])]
  local.packs.delete(local.index.get(rows[2]))
  damagePicture(story, world.offsite)
  world.offsite.isIndexDamaged = true
  cluster.home.isUp = false
  await checkNow(story)
  t.strictSame([namesIn(local), namesIn(world.offsite), local.reads(rows[2])], [THREE, THREE, true])
})

t.test('backups that keep failing bring a check, which rebuilds the index', async t => {
  const story = await begin(t)
  await story.cluster.ask('/policy', { every: '' })
  own(story).isIndexDamaged = true
  for (let count = 0; count < 4; count++) await live(story.cluster, 15 * MINUTE)
  t.strictSame(namesIn(own(story)), [...THREE, '7g0'])
})

t.test('a place that returns garbage for a while is not repaired', async t => {
  const story = await begin(t)
  const packs = [...own(story).packs.keys()]
  own(story).fault = 'garbage'
  await checkNow(story)
  t.strictSame([[...own(story).packs.keys()], namesIn(own(story))], [packs, THREE])
  t.match((await story.cluster.troubles())['backup damage shop'], 'other bytes at each read')
})

t.test('damage stays on record while its place does not answer', async t => {
  const story = await begin(t)
  damagePicture(story, story.world.offsite)
  await checkNow(story)
  story.world.offsite.fault = 'down'
  await live(story.cluster, DAY, 'tester')
  t.ok((await story.cluster.troubles())['backup damage shop'])
  t.equal((await keptAside(story.cluster.keeper)).length, 1)
})

t.test('a damaged backup does not keep newer ones from going off-site', async t => {
  const story = await begin(t)
  const { world, cluster } = story
  await cluster.ask('/policy', { every: '' })
  for (let count = 0; count < 3; count++) await live(cluster, 15 * MINUTE, 'maker')
  own(story).damage(world.made[4].files[ROWS])
  await cluster.runTasks('keeper')
  t.strictSame(namesIn(world.offsite), [...THREE, '4g0', '6g0'])
  t.match(await cluster.ask(''), {
    apps: [{ offsite: { number: 6 }, problems: { offsite: { why: /ciphertext/ } } }],
  })
})

t.test('the user deletes damaged copies, and no others', async t => {
  const story = await begin(t, { hasOffsite: false })
  own(story).damage(story.world.made[1].files[ROWS])
  await checkNow(story)
  story.world.isJudging = false
  t.strictSame(await story.cluster.ask('/delete-damaged', { app: 'shop' }), ['shop: core-02: 1 deleted'])
  t.strictSame([namesIn(own(story)), await story.cluster.troubles()], [['1g0', '3g0'], {}])
})

t.test('pruning waits for whatever may make it wrong', async t => {
  const obstacles = {
    'a hold': async ({ cluster }) => {
      await cluster.keeper.ask('/site/shop/hold', { id: 'x' })
      return () => cluster.keeper.ask('/site/shop/release', { id: 'x' })
    },
    'a reader that has died': async ({ cluster }) =>
      void (await cluster.keeper.ask('/site/shop/hold', { id: 'x' })),
    'a transfer': ({ cluster }) => {
      const { head } = cluster.app
      cluster.setHead({ ...head, transfer: { kind: 'restore', step: 'unpack' } })
      return () => cluster.setHead(head)
    },
    'a new daemon, which knows no holds': ({ cluster }) => cluster.keeper.restart(),
    'no quorum': ({ cluster }) => {
      cluster.hasQuorum = false
      return () => (cluster.hasQuorum = true)
    },
    'a clock that jumps': ({ cluster }) => void Object.assign(cluster.keeper, { skewMs: 2 * DAY }),
  }
  for (const [name, raise] of Object.entries(obstacles)) {
    const story = await begin(t)
    const surplus = await addSurplus(story)
    const has = () => [own(story), story.world.offsite].map(store => namesIn(store).includes(surplus))
    await pass(DAY)
    const lift = await raise(story)
    await story.cluster.runTasks('keeper')
    t.strictSame(has(), [true, true], name)
    await lift?.()
    await live(story.cluster, DAY, 'keeper')
    t.strictSame([has(), story.world.violations], [[false, false], []], 'and then goes on')
  }
})

t.test('an export holds its backup, and nothing is pruned during a check', async t => {
  const readers = {
    restore: ({ cluster }, point) => cluster.home.ask('/apps/shop/unpack', { point }),
    check: checkNow,
  }
  for (const [verb, read] of Object.entries(readers)) {
    const story = await begin(t)
    const [{ world, cluster }, surplus] = [story, await addSurplus(story)]
    world.beforeStep = async step => {
      if (!step.startsWith(`${verb} at`)) return
      world.beforeStep = undefined
      await live(cluster, DAY, 'keeper')
    }
    await read(story, surplus)
    t.strictSame([world.beforeStep, namesIn(own(story)).includes(surplus)], [undefined, true], verb)
    await live(cluster, HOUR, 'keeper')
    t.notOk(namesIn(own(story)).includes(surplus), 'and then it goes')
  }
})

t.test('a full disk costs no backup; the next go to another machine, or off-site', async t => {
  for (const [size, hasOffsite, place] of [
    [3, false, 'core-03'],
    [2, true, 'off-site'],
    [2, false, undefined],
  ]) {
    const story = await begin(t, { size, hasOffsite, days: 6 })
    const { cluster } = story
    cluster.keeper.freePart = 0.21
    await live(cluster, HOUR)
    t.match((await cluster.troubles())['backup room core-02'], 'will soon take no new backups')
    cluster.keeper.freePart = 0.1
    for (let hours = 0; hours < 5; hours++) await live(cluster, HOUR)
    t.equal(namesIn(own(story)).length, 6)
    const failure = await reasonOf(() => cluster.ask('/apps/shop/point', {}))
    for (let hours = 0; hours < 3; hours++) await live(cluster, HOUR)
    if (place === 'off-site') {
      t.match((await cluster.troubles())['backup room core-02'], 'new backups go off-site only')
      t.ok(cluster.machines[1].stores.has('shop'), 'the second copy stays for a day')
      await live(cluster, DAY)
    }
    const { points } = await cluster.ask('/apps/shop/points', {})
    t.strictSame(
      [failure, points.map(({ places }) => `${places}`)],
      place ? [undefined, Array(7).fill(place)] : ['core-02 has no room', Array(6).fill('core-02')],
    )
  }
})

const changeKeeper = async (options = {}) => {
  const story = await begin(t, { size: 3, hasOffsite: false, ...options })
  const [, former, next] = story.cluster.machines
  await story.cluster.ask('/policy', { on: 'core-03' })
  await story.cluster.ask('/apps/shop/point', {})
  await former.runTasks('keeper')
  await pass(10 * MINUTE)
  return { ...story, former, next }
}

t.test('a former backup machine deletes its repository only after each step has succeeded', async t => {
  const steps = await failEachStep(
    changeKeeper,
    ({ former }) => former.runTasks('keeper'),
    async ({ world, former, next }, step) => {
      // A copy that fails is tried again, backup by backup.
      const isMended =
        step === undefined || (namesIn(next.stores.get('shop')).length === 4 && /^[67]:/.test(step))
      t.strictSame([world.violations, former.stores.has('shop')], [[], !isMended], step)
      await pass(HOUR)
      await former.runTasks('keeper')
      t.strictSame([former.stores.has('shop'), namesIn(next.stores.get('shop'))], [false, [...THREE, '4g0']])
    },
  )
  t.strictSame(
    steps.filter(step => /^(copy|check|delete)/.test(step)),
    ['copy at core-03', 'check at core-03', 'delete at core-02'],
  )
})

t.test('a former backup machine keeps its repository on any doubt', async t => {
  const during = (verb: string, change) => story => {
    story.world.beforeStep = step => void (step.startsWith(verb) && change(story))
  }
  const doubts = {
    'the copy fails with status 0': ({ next }) => (next.stores.get('shop').fault = 'mute'),
    'the new repository is damaged in a shared file': story =>
      damagePicture(story, story.next.stores.get('shop')),
    'a snapshot cannot be read': ({ former }) => (former.stores.get('shop').listed()[0].isUnreadable = true),
    'a backup is damaged here, and nowhere else': ({ former }) =>
      former.stores.get('shop').listed()[0].tags.push('damaged=1'),
    'the other machine has a release that reads nothing back': ({ next }) => {
      const ask = next.ask.bind(next)
      next.ask = (path, body) => ask(path, body).then(answer => (path.endsWith('collect') ? {} : answer))
    },
    'somebody reads': ({ former }) => former.ask('/site/shop/hold', { id: 'x' }),
    'a backup is being written here': during('check', ({ former }) =>
      former.stores.get('shop').save({
        time: '2027-01-01T00:00:00Z',
        tree: '',
        tags: ['number=9', 'generation=0', 'revision=1'],
        files: {},
      }),
    ),
    'it is the backup machine again': during('check', ({ cluster, former: { id, name, ip } }) =>
      cluster.records.put('home.shop', { ...cluster.records.get('home.shop'), on: { id, name, ip } }),
    ),
  }
  for (const [name, raise] of Object.entries(doubts)) {
    const story = await changeKeeper()
    await raise(story)
    await story.former.runTasks('keeper')
    t.ok(story.former.stores.has('shop'), name)
  }
})

t.test(
  'a former backup machine heals the present one, and an older release is not told to delete',
  async t => {
    const story = await changeKeeper()
    const { cluster, former, next } = story
    damagePicture(story, next.stores.get('shop'))
    cluster.home.isUp = false
    t.match(
      await reasonOf(() => next.ask('/site/shop/collect', { from: { id: former.id } })),
      'so those on core-02 stay',
    )
    for (let days = 0; days < 3; days++) await live(cluster, DAY)
    t.strictSame([namesIn(next.stores.get('shop')), former.stores.has('shop')], [[...THREE, '4g0'], false])
  },
)

t.test(
  'backups are not handed over to the disk of the data, and a short absence changes nothing',
  async t => {
    const { cluster } = await begin(t, { hasOffsite: false })
    const [home, other] = cluster.machines
    await cluster.ask('/policy', { every: '' })
    other.isUp = false
    await live(cluster, 15 * MINUTE)
    t.equal(cluster.keeper, other)
    await live(cluster, 31 * MINUTE)
    await cluster.ask('/policy', { every: 'off' })
    other.isUp = true
    for (let hours = 0; hours < 3; hours++) await live(cluster, HOUR)
    t.strictSame([cluster.keeper === home, namesIn(other.stores.get('shop'))], [true, THREE])
  },
)

t.test('a place that fails with status 0 is not believed', async t => {
  const story = await begin(t)
  const { world, cluster } = story
  await addSurplus(story)
  await cluster.runTasks('keeper')
  world.offsite.fault = 'mute'
  t.match(
    (await cluster.ask('/apps/shop/point', {})).problems.offsite.why,
    /backup 10 has not arrived at off-site/,
  )
  t.not((await cluster.ask('')).apps[0].offsite.number, 10)
  await live(cluster, DAY, 'keeper')
  t.strictSame(await cluster.troubles(), {})
  await live(cluster, 3 * DAY, 'keeper')
  t.strictSame(await cluster.troubles(), { 'backup prune shop': 'off-site refuses to delete' })
  own(story).fault = 'mute'
  t.equal(await reasonOf(() => cluster.ask('/apps/shop/point', {})), 'core-02 has not stored the tag whole')
})

t.test('an off-site repository that is gone is not made anew', async t => {
  const { world, cluster } = await begin(t)
  world.offsiteAt(OFFSITE.url).delete('shop')
  t.match((await cluster.ask('/apps/shop/point', {})).problems.offsite.why, /is gone from off-site/)
  t.equal(world.offsite, undefined)
})

t.test('an emptied volume is a trouble, and the backup before it stays', async t => {
  const story = await begin(t)
  const { cluster } = story
  await cluster.ask('/policy', { every: '', keep: '1h' })
  cluster.home.data = {}
  for (let hours = 0; hours < 6; hours++) await pass(11 * HOUR).then(() => cluster.runTasks())
  t.match(await cluster.troubles(), {
    'backup shrunk shop':
      'volume shop_db had 8.2 kB in backup 3, and is empty now. If that is a mistake: fleetctl restore shop 3g0',
  })
  t.equal(await cluster.transfer('restore', { point: '3g0' }), undefined)
  await cluster.runTasks()
  t.strictSame([await cluster.troubles(), Object.keys(cluster.home.data)], [{}, [PICTURE, ROWS]])
})

t.test('missing data and a former home make no backup', async t => {
  const { world, cluster } = await begin(t, { size: 3 })
  const [former] = cluster.machines
  const { data } = former
  former.data = undefined
  t.match(await reasonOf(() => cluster.ask('/apps/shop/point', {})), 'is missing on core-01')
  former.data = data
  await cluster.ask('/policy', { every: '' })
  const stale = cluster.store.apps()
  await cluster.transfer('move', { home: 'core-03' })
  await cluster.runTasks('maker')
  const count = world.made.length
  Object.assign(former, { data })
  cluster.store.apps = () => stale
  await pass(HOUR)
  await former.runTasks('maker')
  t.equal(world.made.length, count)
})

t.test('no backup is made of data that is being deleted', async t => {
  const story = await begin(t)
  const { world, cluster } = story
  world.beforeStep = step =>
    void (
      step.startsWith('backup at') &&
      cluster.setHead({ ...cluster.app.head, phase: 'removing', deletesData: true })
    )
  t.match(await reasonOf(() => cluster.ask('/apps/shop/point', {})), 'is being deleted')
  t.strictSame(namesIn(own(story)), THREE)
})

t.test('--delete deletes in all places, or in none', async t => {
  const story = await begin(t)
  const { world, cluster } = story
  const remove = () => reasonOf(() => cluster.ask('/apps/shop/delete', {}))
  const [keeper, { head }] = [cluster.keeper, cluster.app]
  keeper.ask = () => Promise.reject(new SiteAway('away'))
  t.match(await remove(), 'does not answer')
  delete keeper.ask
  world.offsite.fault = 'down'
  t.match(await remove(), 'does not answer')
  world.offsite.fault = undefined
  cluster.setHead({ ...head, transfer: { kind: 'restore', step: 'unpack' } })
  t.match(await remove(), 'nothing is deleted while a restore')
  cluster.setHead(head)
  t.strictSame([namesIn(own(story)), namesIn(world.offsite)], [THREE, THREE])
  for (const machine of cluster.machines) machine.restart()
  t.strictSame(await cluster.ask('/apps/shop/delete', {}), ['core-02', 'off-site'], 'also in a new daemon')
  t.strictSame([keeper.stores.has('shop'), namesIn(world.offsite)], [false, []])
})

t.test("the cluster's keys are checked and pruned by the same rules, and yield to a successor", async t => {
  const { world, cluster } = await begin(t)
  const [holder, second] = cluster.machines
  await mkdir(`${holder.root}/run`, { recursive: true })
  const fleet = createServer((_, response) => response.end('{}')).listen(`${holder.root}/run/fleet.sock`)
  t.teardown(() => fleet.close())
  await once(fleet, 'listening')
  await cluster.ask('/policy', { every: 'off', keep: '1d' })
  const stores = () =>
    [holder.stores, second.stores, world.offsiteAt(KIT.offsite.url)].map(one => one.get('_cluster'))
  const wait = (ms: number) => pass(ms).then(() => holder.runTasks('cluster'))
  for (let days = 0; days < 4; days++) await wait(DAY)
  t.strictSame(stores().map(namesIn), Array(3).fill(['3g0', '4g0']))
  const [, , offsite] = stores()
  offsite.listed().at(-1).tags.push('generation=1')
  const before = [...offsite.snapshots.keys()]
  await wait(DAY)
  t.strictSame([...offsite.snapshots.keys()], before)
  await cluster.ask('/apps/shop/point', {})
  t.strictSame(namesIn(world.offsite), THREE)
})
