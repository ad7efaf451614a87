// `recover --before`, and a place that is append-only, with the real engine on a fake restic.

import t from 'tap'
import { isUsersKey } from '../../daemons/apps/backup/keys.ts'
import { KIT, OFFSITE, ROWS, reasonOf } from './backup-sim/cluster.ts'
import { addSurplus, begin, failEachStep, live, namesIn } from './backup-sim/scenes.ts'
import { DAY, HOUR, MINUTE, pass, trueNow } from './backup-sim/time.ts'

const NEW = { ...OFFSITE, url: `${OFFSITE.url}-2` }
const snapshotsAt = (world, { url }) =>
  [...world.offsiteAt(url).values()].flatMap(store => [...store.snapshots.keys()])

/** The intruder comes after backup 3, and makes backup 4. */
async function brokenInto() {
  const story = await begin(t)
  const { world, cluster } = story
  cluster.saveKeys()
  await pass(MINUTE)
  const request = { kit: KIT, homes: {}, before: trueNow(), from: OFFSITE, to: NEW }
  await pass(MINUTE)
  cluster.write(ROWS)
  await cluster.ask('/apps/shop/point', {})
  const fresh = world.addCluster(2)
  const plan = (more = {}, on = fresh) => on.ask('/recover-before', { ...request, ...more, isPlan: true })
  const carryOut = ({ digest }) =>
    reasonOf(async () => {
      await fresh.ask('/offsite', { offsite: NEW })
      const { failures } = await fresh.ask('/recover-before', { ...request, digest, isPlan: false })
      return failures[0] ?? (await fresh.lead())
    })
  const recover = () => reasonOf(async () => await carryOut(await plan()))
  return { ...story, fresh, plan, carryOut, recover }
}

t.test(
  'it takes the last backup before the time, keeps its own password, and only reads the old place',
  async t => {
    const { world, fresh, plan, recover } = await brokenInto()
    const old = snapshotsAt(world, OFFSITE)
    t.match(
      (await plan()).notes.join('\n'),
      /^--from is the place that the intruder.*\nshop has later backups/,
    )
    t.strictSame(snapshotsAt(world, NEW), [], 'a plan writes nothing')
    t.strictSame([await recover(), fresh.home.data], [undefined, world.made[2].files])
    t.strictSame(namesIn(world.offsiteAt(NEW.url).get('shop')), ['3g0'])
    for (let days = 0; days < 2; days++) await live(fresh, DAY)
    t.strictSame(snapshotsAt(world, OFFSITE), old)
    t.match(fresh.records.get('settings'), { password: fresh.name, offsite: { url: NEW.url } })
    t.match((await plan()).lines[0], /^An earlier call .* and that stays/)
  },
)

t.test('whichever step fails, the same command goes on', async t => {
  await failEachStep(
    brokenInto,
    ({ recover }) => recover(),
    async ({ world, fresh, recover }, step) =>
      void t.strictSame([await recover(), fresh.home.data], [undefined, world.made[2].files], step),
  )
})

t.test('a backup that is forged after the plan is not taken', async t => {
  const { world, fresh, plan, carryOut } = await brokenInto()
  const shown = await plan()
  const [, , sound] = world.offsite.listed()
  world.offsite.save({ ...sound, tags: ['number=9', 'generation=0', 'revision=1', 'whole'] })
  t.match(await carryOut(shown), 'the backups have changed since the plan')
  t.equal(fresh.app, undefined)
})

t.test('it needs a new cluster, and a backup of that time', async t => {
  const { world, cluster, plan } = await brokenInto()
  const [drill, used] = [world.addCluster(1), await world.addCluster(1).deploy({ hasOffsite: false })]
  await drill.recover(true)
  for (const one of [cluster, drill])
    t.match(await reasonOf(() => plan({}, one)), 'has the password of the old backups')
  t.match(await reasonOf(() => plan({}, used)), 'needs a cluster without apps')
  t.match(await reasonOf(() => plan({ before: 1 })), 'has no whole backup of a cluster from before 1970')
  t.match(await reasonOf(() => plan({ before: undefined })), 'must be a time in the past')
})

t.test("a forged key cannot reach fleet's or our own by a detour", async t => {
  const names = [
    '/a/b',
    '/a/',
    '/a/../_orlop/backup/settings',
    '//_coreos.com/fleet/job/x',
    '_orlop/logins/x',
    '/../auth',
  ]
  t.strictSame(
    names.filter(name => isUsersKey(name, '/_coreos.com/fleet', 2)),
    ['/a/b', '/a/'],
  )
})

t.test('an append-only place is found within a day, and is then left to its owner', async t => {
  const story = await begin(t)
  const { world, cluster } = story
  const surplus = await addSurplus(story)
  await cluster.runTasks('protection')
  world.protection = { kind: 'protected', why: 'it is simulated', isAppendOnly: true }
  await live(cluster, HOUR, 'protection')
  t.equal((await cluster.ask('')).protection.kind, 'deletable')
  const steps = []
  world.beforeStep = step => void steps.push(step)
  for (let days = 0; days < 5; days++) await live(cluster, DAY, 'protection', 'keeper')
  t.strictSame([(await cluster.ask('')).protection.kind, await cluster.troubles()], ['protected', {}])
  t.notOk(namesIn(cluster.keeper.stores.get('shop')).includes(surplus), 'the backup machine prunes')
  world.isJudging = false
  t.strictSame(await cluster.ask('/apps/shop/delete', {}), ['core-02'])
  t.strictSame(
    steps.filter(step => /^(forget|prune) at off-site/.test(step)),
    [],
  )
})
