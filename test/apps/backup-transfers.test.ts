// A machine's steps in a restore and a move, with the real engine on a fake restic.

import t from 'tap'
import { PICTURE, ROWS, reasonOf } from './backup-sim/cluster.ts'
import {
  addSurplus,
  begin,
  checkNow,
  damagePicture,
  failEachStep,
  live,
  namesIn,
} from './backup-sim/scenes.ts'
import { DAY, MINUTE } from './backup-sim/time.ts'

const own = ({ cluster }) => cluster.keeper.stores.get('shop')

t.test(
  'whichever step of a restore fails, the app has the backup or its own data, and neither is lost',
  async t => {
    const prepare = async () => {
      const story = await begin(t, { hasOffsite: false })
      story.cluster.write(ROWS)
      return { ...story, before: story.cluster.home.data }
    }
    const steps = await failEachStep(
      prepare,
      ({ cluster }) => cluster.transfer('restore', { point: '1' }),
      async ({ world, cluster, before }, step, failure) => {
        t.strictSame(cluster.home.data, failure ? before : world.made[0].files, step)
        await cluster.ask('/policy', { every: '' })
        await live(cluster, MINUTE)
        t.strictSame([world.violations, step || cluster.home.old.length], [[], step || 0])
      },
    )
    t.strictSame(
      steps.filter(step => /^(restore|note|backup|swap)/.test(step)),
      [
        'restore at core-02',
        'note unpacked on core-01',
        'backup at core-02',
        'note saved on core-01',
        'swap data on core-01',
      ],
    )
  },
)

t.test('whichever step of a move fails, no write is lost', async t => {
  await failEachStep(
    () => begin(t, { size: 3, days: 1, hasOffsite: false }),
    async story => {
      const { world, cluster } = story
      const fail = world.beforeStep
      world.beforeStep = step => {
        if (step.startsWith('note unpacked')) cluster.write(ROWS)
        story.last = cluster.machines[0].data
        fail(step)
      }
      return await cluster.transfer('move', { home: 'core-03' })
    },
    ({ world, cluster, last }, step, failure) =>
      t.strictSame(
        [cluster.home.name, cluster.home.data, world.violations],
        [failure ? 'core-01' : 'core-03', last, []],
        step,
      ),
  )
})

t.test('nothing is saved or swapped under a running container', async t => {
  for (const [verb, request] of Object.entries({ restore: { point: '1' }, move: { home: 'core-02' } })) {
    const { world, cluster } = await begin(t)
    const { data } = cluster.home
    world.stopFails = true
    t.match(await cluster.transfer(verb, request), 'a container of shop still runs on core-01')
    t.strictSame([cluster.home.data, cluster.home.savedIn, world.violations], [data, undefined, []])
  }
})

t.test('a container that starts during the last backup fails a move', async t => {
  const { world, cluster } = await begin(t)
  world.beforeStep = step =>
    void (step.startsWith('backup at') && Object.assign(cluster.home, { runs: true }))
  t.match(await cluster.transfer('move', { home: 'core-02' }), 'a container of shop has started again')
  t.equal(cluster.home.savedIn, undefined)
})

t.test('an order that the head does not ask for is refused', async t => {
  const { world, cluster } = await begin(t)
  const [[home, other], { head }] = [cluster.machines, cluster.app]
  const { data } = home
  await cluster.ask('/apps/shop/restore', (await cluster.ask('/apps/shop/restore', { point: '1' })).order)
  const order = (machine, generation, step) =>
    reasonOf(() => machine.ask('/site/shop/transfer', { generation, step }))
  home.runs = false
  for (const words of [
    [home, 1, 'swap'],
    [home, 0, 'unpack'],
    [other, 1, 'unpack'],
  ])
    t.match(await order(...words), 'does not ask for this work')
  cluster.setHead({ ...cluster.app.head, transfer: { ...cluster.app.head.transfer, step: 'swap' } })
  world.beforeStep = step => void (step.startsWith('note unpacked') && cluster.setHead(head))
  t.match(
    await order(home, 1, 'swap'),
    'does not ask for this work',
    'also if it is turned back just before the swap',
  )
  t.strictSame(home.data, data)
})

t.test('a plan changes nothing, and is not carried out if it is old or has a refusal', async t => {
  const { cluster } = await begin(t)
  const { order } = await cluster.ask('/apps/shop/restore', {})
  t.equal(cluster.app.head.transfer, undefined)
  cluster.setHead(cluster.app.head)
  t.match(await reasonOf(() => cluster.ask('/apps/shop/restore', order)), 'has changed since the plan')
  const fresh = (await cluster.ask('/apps/shop/restore', {})).order
  cluster.home.refusals = ['core-01 has no room']
  t.match(await reasonOf(() => cluster.ask('/apps/shop/restore', fresh)), 'core-01 has no room')
  cluster.home.refusals = []
  await cluster.ask('/apps/shop/restore', fresh)
  cluster.home.refusals = ['core-01 has no room']
  t.match(await cluster.lead(), 'core-01 has no room', 'the machine checks again')
})

t.test('with the home dead and the near copy damaged, one restore takes the sound one', async t => {
  const harms = {
    'a bit': damagePicture,
    'the index': (_, store) => (store.isIndexDamaged = true),
    'the manifest': (_, store) => store.damage(store.listed().at(-1).files['/orlop-point.json']),
  }
  for (const [name, harm] of Object.entries(harms)) {
    const story = await begin(t)
    const { world, cluster } = story
    const store = own(story)
    harm(story, store)
    cluster.home.isUp = false
    t.strictSame(
      [await cluster.transfer('restore'), cluster.home.data],
      [undefined, world.made[2].files],
      name,
    )
    await cluster.runTasks('tester')
    t.match((await cluster.troubles())['backup damage shop'], /healed/, 'and a check follows at once')
  }
})

t.test('a move reads all files from the next place after a try that has failed', async t => {
  const story = await begin(t, { size: 3 })
  const { world, cluster } = story
  world.beforeStep = async step => {
    if (!step.startsWith('note saved')) return
    // A second machine has the last backup too.
    const { cluster: _, ...store } = own(story)
    cluster.machines[0].stores.set('shop', Object.assign(Object.create(own(story)), structuredClone(store)))
    damagePicture(story, cluster.machines[0].stores.get('shop'))
  }
  const { data } = cluster.home
  t.strictSame([await cluster.transfer('move', { home: 'core-03' }), cluster.home.data], [undefined, data])
})

t.test('a backup that is damaged everywhere names its files, and is restored only on request', async t => {
  const story = await begin(t, { hasOffsite: false })
  const { world, cluster } = story
  const { data } = cluster.home
  damagePicture(story, own(story))
  t.match(
    await cluster.transfer('restore'),
    /^backup 3 cannot be restored from any place \(core-02: \/volumes\/shop_db\/picture is damaged\); a check begins .*; fleetctl restore shop 3 --allow-damaged restores the other files; fleetctl restore shop 2 restores the backup of /,
  )
  t.strictSame(cluster.home.data, data)
  t.match(await reasonOf(() => cluster.ask('/apps/shop/unpack', {})), 'picture is damaged', 'an export too')
  t.equal(await cluster.transfer('restore', { point: '1', allowsDamage: true }), undefined)
  t.strictSame(cluster.home.data, {
    [ROWS]: world.made[0].files[ROWS],
    [`${PICTURE}.orlop-damaged`]: 'zeros',
  })
  t.strictSame((await cluster.ask('/machines', {}))[0].lost, { shop: [PICTURE] })

  // The backup of the data that was replaced shares the damaged file.
  await cluster.ask('/policy', { every: '' })
  await live(cluster, MINUTE, 'maker', 'verify', 'cleanUp')
  t.strictSame(
    [cluster.home.old.map(({ files }) => files), world.violations],
    [[data], []],
    'so that data stays',
  )
  t.equal((await cluster.ask('/machines', {}))[0].old[0].isHeld, false)
})

t.test('the plan says that a newer backup may be unreadable', async t => {
  const story = await begin(t, { hasOffsite: false })
  own(story).listed().at(-1).isUnreadable = true
  t.match((await story.cluster.ask('/apps/shop/restore', {})).notes[0], 'too damaged to be listed')
})

t.test('the plan says what is known to be damaged', async t => {
  const story = await begin(t, { hasOffsite: false })
  own(story).damage(story.world.made[2].files[ROWS])
  await checkNow(story)
  t.match(
    (await story.cluster.ask('/apps/shop/restore', {})).notes[0],
    /^backup 3 is damaged at core-02, .* fleetctl restore shop 2 restores/,
  )
})

t.test('the backup of a later restore does not vouch for the old data of an earlier one', async t => {
  const story = await begin(t, { hasOffsite: false })
  const { world, cluster } = story
  cluster.write(ROWS)
  const { data } = cluster.home
  for (const point of ['1', '2']) await cluster.transfer('restore', { point })
  own(story).damage(data[ROWS])
  await cluster.ask('/policy', { every: '' })
  await live(cluster, MINUTE, 'maker', 'verify', 'cleanUp')
  t.strictSame([cluster.home.old.map(({ files }) => files), world.violations], [[data], []])
})

t.test('old data stays if its backup lacks what is skipped', async t => {
  const { cluster } = await begin(t)
  await cluster.ask('/policy', { app: 'shop', skip: ['db'], every: '15m' })
  await cluster.transfer('restore', { point: '1' })
  await live(cluster, MINUTE)
  t.equal(cluster.home.old.length, 1)
})

t.test('a restore that takes days and fills the disk keeps its backup', async t => {
  const story = await begin(t, { size: 1, hasOffsite: false })
  const [{ world, cluster }, point] = [story, await addSurplus(story)]
  const before = namesIn(own(story))
  world.beforeStep = async step => {
    if (!step.startsWith('restore at')) return
    world.beforeStep = undefined
    cluster.home.freePart = 0.21
    for (let days = 0; days < 3; days++) await live(cluster, DAY, 'keeper', 'tester')
    t.strictSame(namesIn(own(story)), before)
  }
  t.strictSame([await cluster.transfer('restore', { point }), world.beforeStep], [undefined, undefined])
})

t.test('a deploy gets its backup, or is stopped', async t => {
  const story = await begin(t)
  const { cluster } = story
  cluster.setHead({ ...cluster.app.head, phase: 'preparing', needsPoint: true })
  const guard = () => cluster.home.ask('/site/shop/guard', { revision: 1 })
  own(story).fault = 'down'
  t.match(await reasonOf(guard), /^no backup of the data could be made: .*--no-backup/)
  own(story).fault = undefined
  t.match(await guard(), { point: '5' })
})
