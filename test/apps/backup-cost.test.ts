// The off-site interval and the upload of a month, with the real engine on a fake restic.

import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { OFFSITE } from './backup-sim/cluster.ts'
import { BLOB_BYTES } from './backup-sim/restic.ts'
import { begin, live, namesIn, type Story } from './backup-sim/scenes.ts'
import { DAY, HOUR, MINUTE, trueNow } from './backup-sim/time.ts'

/** The first backup is of 00:02 UTC, and goes off-site at once. */
async function withInterval(t, interval: string, { size = 2, every = '' } = {}): Promise<Story> {
  const story = await begin(t, { size, days: 0 })
  await story.cluster.ask('/settings', { every, 'offsite-every': interval })
  await live(story.cluster, 0, 'maker', 'keeper')
  return story
}

async function run({ cluster }: Story, ms: number, stepMs = 15 * MINUTE): Promise<void> {
  for (let passed = 0; passed < ms; passed += stepMs) await live(cluster, stepMs, 'maker', 'keeper')
}

const timesIn = store => [...new Set(store.listed().map(({ time }) => time.slice(11, 16)))].sort()
const rowOf = async ({ cluster }: Story) => (await cluster.ask('')).apps[0]
/** Each backup has one new blob. The first also has the picture and the manifest. */
const copies = ({ world }: Story): number => world.offsite.added / BLOB_BYTES - 2

t.test('the last backup of each interval goes off-site, and the others never do', async t => {
  const story = await withInterval(t, '6h')
  await run(story, DAY)
  t.strictSame(timesIn(story.world.offsite), ['00:02', '05:47', '11:47', '17:47', '23:47'])
  for (let day = 0; day < 2; day++) {
    story.cluster.keeper.restart()
    await run(story, DAY)
  }
  t.equal(copies(story), 1 + 3 * 4)
  const [own, offsite] = [namesIn(story.cluster.keeper.stores.get('shop')), namesIn(story.world.offsite)]
  for (const name of ['96g0', '192g0'])
    t.ok(own.includes(name) && offsite.includes(name), `both keep ${name}, the last of its day`)
  t.strictSame([story.world.violations, await story.cluster.troubles()], [[], {}])
})

t.test('a backup by hand and the first after a restore go at once', async t => {
  const story = await withInterval(t, '24h')
  const { cluster, world } = story
  await run(story, HOUR)
  t.match(await cluster.ask('/apps/shop/point', {}), { last: { number: 6 }, offsite: { number: 6 } })
  t.strictSame(namesIn(world.offsite), ['1g0', '6g0'])
  await run(story, HOUR)
  t.equal(await cluster.transfer('restore', { point: '3' }), undefined)
  await run(story, HOUR)
  t.strictSame(namesIn(world.offsite), ['1g0', '6g0', '10g0', '11g1', '12g2'])
})

t.test('the last backup of a dead home goes when its interval ends', async t => {
  const story = await withInterval(t, '6h')
  await run(story, HOUR)
  story.cluster.home.isUp = false
  await run(story, 4 * HOUR)
  t.strictSame(namesIn(story.world.offsite), ['1g0'])
  await run(story, HOUR)
  t.strictSame(namesIn(story.world.offsite), ['1g0', '5g0'])
})

t.test('off-site is overdue an hour after its interval, and then catches up', async t => {
  const story = await withInterval(t, '6h')
  await run(story, 6 * HOUR)
  story.world.offsite.fault = 'down'
  await run(story, 6.5 * HOUR)
  t.strictSame(await story.cluster.troubles(), {})
  await run(story, 15 * MINUTE)
  t.strictSame(await story.cluster.troubles(), { 'backup offsite': 'off-site does not answer' })
  await run(story, 6 * HOUR)
  story.world.offsite.fault = undefined
  await run(story, HOUR)
  t.strictSame(timesIn(story.world.offsite), ['00:02', '05:47', '11:47', '17:47'])
  t.strictSame(await story.cluster.troubles(), {})
})

t.test(
  'a new backup machine sends nothing that was passed over, and a new place gets each interval',
  async t => {
    const story = await withInterval(t, '6h', { size: 3 })
    const { cluster, world } = story
    await run(story, 8 * HOUR)
    const former = cluster.keeper
    await cluster.ask('/policy', { on: 'core-03' })
    await run(story, 6 * HOUR)
    t.strictSame([cluster.keeper.name, former.stores.has('shop')], ['core-03', false])
    t.strictSame(timesIn(world.offsite), ['00:02', '05:47', '11:47'])
    const { upload } = await rowOf(story)
    await cluster.ask('/offsite', { offsite: { ...OFFSITE, url: `${OFFSITE.url}2` } })
    await cluster.runTasks('keeper')
    t.strictSame(timesIn(world.offsiteAt(`${OFFSITE.url}2`).get('shop')), ['05:47', '11:47', '14:02'])
    t.strictSame((await rowOf(story)).upload, upload, 'filling it is no upload of each month')
  },
)

t.test('a wrong clock on either machine never holds the copies up', async t => {
  for (const who of ['home', 'keeper'])
    for (const skewMs of [-70 * DAY, -5 * HOUR, 5 * HOUR, 70 * DAY]) {
      const story = await withInterval(t, '2h')
      let lagMs = 0
      for (const skew of [skewMs, 0]) {
        story.cluster[who].skewMs = skew
        for (let step = 0; step < 20; step++) {
          await run(story, 15 * MINUTE)
          const { number } = (await rowOf(story)).offsite
          lagMs = Math.max(lagMs, trueNow() - story.world.made[number - 1].at)
        }
      }
      t.ok(lagMs <= 2 * HOUR + 15 * MINUTE, `${who}, ${skewMs / HOUR} h: ${lagMs / MINUTE} minutes behind`)
    }
})

t.test('a full backup machine deletes nothing that was passed over until off-site has it', async t => {
  const story = await withInterval(t, '168h', { every: '6h' })
  const { cluster, world } = story
  await run(story, 2 * DAY, 6 * HOUR)
  const full = cluster.keeper
  t.strictSame(namesIn(world.offsite), ['1g0'])
  full.freePart = 0.1
  await run(story, 2 * DAY, 6 * HOUR)
  t.strictSame([full.stores.has('shop'), world.violations], [false, []])
  t.match(await rowOf(story), { isDirect: true, offsite: { number: 17 } })
  t.equal(namesIn(world.offsite).length, 17)
})

t.test('a single machine sends each backup, and is measured and overdue by that', async t => {
  const story = await withInterval(t, '6h', { size: 1 })
  await run(story, 2 * HOUR)
  const row = await rowOf(story)
  t.equal(copies(story), 9)
  t.match(row, { isDirect: true, offsiteEveryMs: 6 * HOUR, offsiteOverdueAt: row.overdueAt })
  t.equal(row.upload.monthBytes, 30 * 96 * BLOB_BYTES)
})

t.test('the upload leaves out the first copy, and begins anew with other settings', async t => {
  const story = await withInterval(t, '')
  await run(story, 45 * MINUTE)
  t.equal((await rowOf(story)).upload, undefined)
  await run(story, 15 * MINUTE)
  t.strictSame((await rowOf(story)).upload, {
    monthBytes: 30 * 96 * BLOB_BYTES,
    isProjected: true,
    measuredBytes: 4 * BLOB_BYTES,
    measuredMs: HOUR,
  })
  await story.cluster.ask('/settings', { 'offsite-every': '6h' })
  t.equal((await rowOf(story)).upload, undefined)
  await run(story, 2 * DAY)
  t.equal((await rowOf(story)).upload.monthBytes, 30 * 4 * BLOB_BYTES)
  await story.cluster.ask('/offsite', {})
  t.equal((await rowOf(story)).upload, undefined)
})

t.test('a measurement that fails costs no copy', async t => {
  const story = await withInterval(t, '')
  story.world.beforeStep = step => {
    if (step === 'cat at off-site') throw new UserError('no index')
  }
  await run(story, 2 * HOUR)
  const { upload, problems, offsite } = await rowOf(story)
  t.strictSame([upload, problems, offsite.number], [undefined, {}, 9])
  t.match(story.world.lines.at(-1), 'an upload is not measured: no index')
})
