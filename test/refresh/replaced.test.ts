// A builder dies with the releases that the machines run. Its successor gets the only copy, which is half a year old.

import t from 'tap'
import { afterNodesFix, ORLOP } from './builder.ts'

t.test("the successor's channel and release are above those that the machines know", async t => {
  const { copy, served, night } = await afterNodesFix(t)
  const known = (await served.channel()).version
  await copy.rotate()
  t.ok((await copy.channel()).version > known)
  t.strictSame(await night(copy), ['good', ['2027.630.1'], undefined])
})

t.test("the successor does not take Node's fix back while Node's server is down", async t => {
  const { debian, copy, night } = await afterNodesFix(t)
  await copy.rotate()
  debian.fault.kind = 'node down'
  t.strictSame(await night(copy), [
    'again',
    [],
    'Node would go down from 24.25.1 in the lost release 2027.630.0. Node stays at 24.24.0: status 503',
  ])
  t.strictSame(await copy.offered(), ['2027.101.0'])
  debian.fault.kind = ''
  t.strictSame(await night(copy), ['good', ['2027.630.1'], undefined])
  t.equal((await copy.contentsOf('2027.630.1')).node, '24.25.1')
})

t.test('a successor with an older Orlop makes no release until it gets a newer one', async t => {
  const { copy, night } = await afterNodesFix(t)
  await copy.rotate()
  const why =
    'core-01 has an older Orlop than the last release, which has 0.2.0 with a lock of 2027-05-01T00:00:00Z; run `orlop cluster update` with that or a newer one'
  for (const older of [{ version: '0.1.9' }, { date: ORLOP.date - 1 }])
    t.strictSame(await night(copy, {}, { ...ORLOP, ...older }), ['again', [], why])
  t.strictSame(await night(copy, {}, { version: '0.2.1', date: 0 }), ['good', ['2027.630.1'], undefined])
})

t.test("a Node whose roll-out has halted does not hold Debian's fixes back", async t => {
  const { debian, served, night } = await afterNodesFix(t)
  debian.fault.kind = 'node down'
  debian.upload('sudo', debian.now, false)
  const fleet = { running: ['2027.101.0'], rollout: { version: '2027.630.0', state: 'halted' } }
  t.strictSame(await night(served, { fleet: async () => fleet }), ['good', ['2027.630.1'], undefined])
})
