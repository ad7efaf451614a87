// `recover`, and a drill that is made real, with the real engine on a fake restic.

import t from 'tap'
import { KIT, OFFSITE, ROWS, reasonOf } from './backup-sim/cluster.ts'
import { begin, failEachStep, live, namesIn } from './backup-sim/scenes.ts'
import { DAY, HOUR, pass } from './backup-sim/time.ts'

const request = { kit: KIT, homes: {}, isTrial: false, isPlan: false }
const drilledOffsite = ({ offsite }) =>
  offsite.listed().filter(({ files }) => files[ROWS].startsWith('drill'))
const filesAt = world =>
  [...world.offsiteAt(OFFSITE.url).values()].flatMap(({ snapshots }) => [...snapshots.keys()])

/** A drill runs for two days. Meanwhile the real cluster makes a backup, if it `goesOn`. */
async function drilled(size: number, goesOn = true) {
  const story = await begin(t, { days: 2 })
  const { world, cluster } = story
  cluster.saveKeys()
  const drill = world.addCluster(size)
  await drill.recover(true)
  for (let days = 0; days < 2; days++) await live(drill, DAY)
  cluster.write(ROWS)
  if (goesOn) await cluster.ask('/apps/shop/point', {})
  return { ...story, drill, newest: world.made.at(-1).files }
}

t.test('a plan and a drill write nothing off-site', async t => {
  const { world, cluster } = await begin(t)
  cluster.saveKeys()
  const [before, drill] = [filesAt(world), world.addCluster(2)]
  await drill.ask('/recover', { ...request, isPlan: true })
  t.strictSame([drill.app, drill.records.get('settings')], [undefined, undefined])
  t.strictSame([await drill.recover(true), drill.home.data], [undefined, world.made[2].files])
  await drill.ask('/policy', { keep: '1h' })
  for (let days = 0; days < 3; days++) await live(drill, DAY)
  await drill.ask('/apps/shop/delete', {})
  t.strictSame(filesAt(world), before)
})

t.test('recover refuses a cluster that has apps', async t => {
  const { cluster } = await begin(t)
  cluster.saveKeys()
  t.match(await cluster.recover(false), 'needs a cluster without apps')
})

t.test('a drill that is made real gets the newer data, and none of its backups goes off-site', async t => {
  for (const size of [1, 2]) {
    const { world, cluster, drill, newest } = await drilled(size)
    world.destroy(cluster)
    t.match(await drill.ask('/recover', { ...request, isPlan: true }), {
      lines: [/keys/, /^shop will be restored to .*backup 3.*its present data/],
      isStillTrial: true,
    })
    t.strictSame([await drill.recover(false), drill.home.data], [undefined, newest])
    for (let hours = 0; hours < 4; hours++) await live(drill, 12 * HOUR)
    t.strictSame([drilledOffsite(world), world.violations], [[], []])
    t.strictSame(namesIn(world.offsite).slice(0, 3), ['1g0', '2g0', '3g0'])
    t.equal((await drill.ask('')).apps[0].offsite.number, drill.records.get('home.shop').last.number)
    t.match(await drill.recover(true), 'has taken the backups over already')
  }
})

t.test('whichever step of that fails, it stays a drill until it has the real data', async t => {
  await failEachStep(
    () => drilled(1),
    ({ drill }) => drill.recover(false),
    async ({ world, drill, newest }, step) => {
      if (!drill.records.get('settings').isTrial) t.strictSame(drill.home.data, newest, step)
      await live(drill, HOUR)
      t.equal(await drill.recover(false), undefined, 'the same command goes on')
      await live(drill, HOUR)
      t.notOk(drill.records.get('settings').isTrial)
      t.ok(
        drill.records.get('settings').recovery.read.shop.point === '3g0' && drill.app.head.transferredIn > 1,
      )
      t.strictSame(world.violations, [])
    },
  )
})

t.test('without newer backups it keeps its data, unless an older release has begun it', async t => {
  for (const isOlder of [false, true]) {
    const { world, drill, newest } = await drilled(2, false)
    const { data } = drill.home
    if (isOlder) delete drill.records.get('settings').recovery.read
    t.strictSame([await drill.recover(false), drill.home.data], [undefined, isOlder ? newest : data])
    await drill.runTasks('keeper')
    t.strictSame(drilledOffsite(world), [])
  }
})

t.test("the real cluster's backup is meant if one of the drill has its name", async t => {
  const { world, cluster, drill } = await drilled(1, false)
  await cluster.transfer('restore', { point: '1' })
  cluster.write(ROWS)
  await cluster.ask('/apps/shop/point', {})
  t.ok(namesIn(drill.home.stores.get('shop')).includes(namesIn(world.offsite).at(-1)), 'the names clash')
  t.strictSame([await drill.recover(false), drill.home.data], [undefined, cluster.home.data])
})

t.test('a drill cannot be pointed at the real place', async t => {
  const { world, drill } = await drilled(1)
  const to = (url?: string) => reasonOf(() => drill.ask('/offsite', { offsite: url && { ...OFFSITE, url } }))
  t.match(await to(OFFSITE.url), 'is a trial')
  t.match(await to(OFFSITE.url.replace('offsite', 'OFFSITE')), 'has the backups of another cluster')
  t.equal(await to(), undefined)
  t.match(await to(OFFSITE.url), 'has the backups of another cluster')
  t.strictSame(
    [await to(`${OFFSITE.url}-staging`), await to(`${OFFSITE.url}-staging`)],
    [undefined, undefined],
  )
  t.strictSame([await drill.recover(false), drill.home.data], [undefined, world.made[2].files])
})

t.test('recover passes over damaged keys, and offers the older backup of an app', async t => {
  const { world, cluster } = await begin(t)
  cluster.saveKeys()
  cluster.saveKeys()
  for (const store of world.offsiteAt(OFFSITE.url).values()) {
    const newest = store.listed().at(-1)
    newest.files = { ...newest.files, '/orlop-point.json': 'a blob that is gone' }
  }
  const fresh = world.addCluster(1)
  t.match(await fresh.ask('/recover', request), {
    notes: [/^the cluster's backup of .* is damaged/],
    failures: [/^shop: its backup 3 cannot be read: .*fleetctl restore shop 2 restores/],
  })
  t.strictSame(
    [await fresh.transfer('restore', { point: '2' }), fresh.home.data],
    [undefined, world.made[1].files],
  )
})

t.test('recover says that a newer backup may be unreadable', async t => {
  const { world, cluster } = await begin(t)
  cluster.saveKeys()
  world.offsite.listed().at(-1).isUnreadable = true
  const { lines, notes } = await world.addCluster(1).ask('/recover', { ...request, isPlan: true })
  t.match([lines[1], notes[0]], [/backup 2/, /^shop: a backup at off-site is too damaged to be listed/])
})

t.test('recover doubts a kit whose place has had no backup for days', async t => {
  const { world, cluster } = await begin(t)
  cluster.saveKeys()
  const notes = async () => (await world.addCluster(1).ask('/recover', { ...request, isPlan: true })).notes
  await pass(DAY)
  t.strictSame(await notes(), [])
  await pass(2 * DAY + HOUR)
  t.match((await notes()).join(), /^this backup is 3 days old.* look for a newer kit/)
})

t.test('a place that loses its protection is a trouble, until that is mended or accepted', async t => {
  const { world, cluster } = await begin(t, { days: 0 })
  const troubleAfter = async (...kinds: string[]) => {
    for (const kind of kinds) {
      world.protection = { kind, why: `it is ${kind}` }
      await live(cluster, DAY + HOUR, 'protection')
    }
    return (await cluster.troubles())['backup protection']
  }
  t.equal(await troubleAfter('deletable'), undefined, 'it never was protected')
  t.equal(await troubleAfter('protected', 'unknown'), undefined)
  t.match(await troubleAfter('deletable', 'deletable'), /^it is deletable\. Mend the storage/)
  t.equal(await troubleAfter('protected'), undefined)
  t.ok(await troubleAfter('deletable'))
  await cluster.ask('/offsite', { offsite: OFFSITE })
  t.equal(await troubleAfter('deletable'), undefined)
})

t.test('a login that expires is refused', async t => {
  const { cluster } = await begin(t, { days: 0 })
  const variables = { AWS_ACCESS_KEY_ID: 'a', AWS_SECRET_ACCESS_KEY: 'b', AWS_SESSION_TOKEN: 'c' }
  for (const path of ['/kit', '/offsite'])
    t.match(
      await reasonOf(() => cluster.ask(path, { offsite: { url: 's3:https://s3.test/shop', variables } })),
      /^AWS_SESSION_TOKEN is set/,
    )
})
