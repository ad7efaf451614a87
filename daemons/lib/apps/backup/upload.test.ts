import t from 'tap'
import type { HomeRecord, UploadTally } from './records.ts'
import { tallied, type UploadScene, uploadOf } from './upload.ts'

const [MINUTE, HOUR, DAY] = [60_000, 3_600_000, 86_400_000]
const SCENE: UploadScene = { policy: {}, home: { tookMs: 0 } as HomeRecord, minuteMs: MINUTE }

function after(tally: UploadTally | undefined, days: number, bytes: number): UploadTally {
  let last = tally
  for (let count = 0; count < days * 96; count++) last = tallied(last, { bytes, ms: 15 * MINUTE }, SCENE)
  return last!
}

t.test('it is a projection for 30 days, and then forgets older days', async t => {
  const young = after(undefined, 29, 39e6)
  t.match(uploadOf(young, SCENE), { monthBytes: 112_320e6, isProjected: true, measuredMs: 29 * DAY })
  const old = after(after(young, 300, 39e9), 31.5, 1e6)
  t.match(uploadOf(old, SCENE), { monthBytes: 2_880e6, isProjected: false })
  t.equal(old.days.length, 31)
  t.ok(JSON.stringify(after(old, 31, 1e12)).length < 1_500)
})

t.test('a copy after an outage, or across a jump of the clock, does not count', async t => {
  const tally = after(undefined, 1, 1e6)
  for (const ms of [-DAY, 0, 3 * DAY]) t.strictSame(tallied(tally, { bytes: 5e6, ms }, SCENE), tally)
})

t.test('a first interval that is cut short is not multiplied', async t => {
  const scene = { ...SCENE, policy: { offsiteEveryMs: DAY } }
  const first = tallied(undefined, { bytes: 40e6, ms: 2 * HOUR }, scene)
  t.equal(uploadOf(first, scene), undefined)
  t.equal(uploadOf(tallied(first, { bytes: 40e6, ms: DAY }, scene), scene)?.monthBytes, 1_200e6)
})
