// A builder dies with the releases that the machines run. Its successor gets the only copy, which is half a year old.

import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { decodeReport } from '#lib/fixes/codec.ts'
import { silent } from '#lib/progress.ts'
import { Releases } from '../../build/cluster/host/releases.ts'
import { runNight } from '../../build/cluster/nightly/host/night.ts'
import { openKeys } from '../../build/release/host/keeper.ts'
import { Passphrases } from '../../build/release/host/passphrase.ts'
import { DAY_MS } from '../../build/release/time.ts'
import { MadeUpDebian } from './debian.ts'

const ORLOP = { version: '0.2.0', date: Date.UTC(2027, 4, 1) / 1000 }

/** The first release has Node 24.24.0, and the second one, 2027.630.0, has a fix of it. */
async function afterNodesFix(t) {
  const top = t.testdir()
  const debian = new MadeUpDebian(Date.UTC(2027, 0, 1))
  t.capture(Date, 'now', () => debian.now)
  const keys = (await openKeys(join(top, 'keys'))).folder
  const plan = { keys, history: [], shown: String, settings: { variant: 'default', extensions: [] } }
  const [copy, served] = ['copy', 'served'].map(
    name => new Releases(plan, new Passphrases(), silent, { keys, path: join(top, name) }),
  )
  await copy.make(debian.builder, { isQuick: true })
  await copy.offer()
  await cp(copy.path, served.path, { recursive: true })
  let report: string | undefined
  /** A new update server knows no machine yet. */
  const night = async (releases, { fleet = { running: [] }, orlop = ORLOP } = {}) => {
    const targets = []
    const outcome = await runNight(
      { name: 'core-01', stamp: releases.path, patienceMs: DAY_MS, orlop },
      {
        ...{ releases, builder: debian.builder, signal: new AbortController().signal, note: () => {} },
        rehearse: async () => ({ kind: 'passed' }),
        fleet: async () => fleet,
        rollOut: async version => targets.push(version),
        readReport: async () => decodeReport(report),
        writeReport: async next => (report = JSON.stringify(next)),
        freeBytes: async () => 9e9,
      },
    )
    return [outcome, targets, decodeReport(report).failure?.why]
  }
  debian.now += 180 * DAY_MS
  debian.node = '24.25.1'
  t.strictSame(await night(served), ['good', ['2027.630.0'], undefined])
  debian.now += 3_600_000
  return { debian, copy, served, night }
}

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
    t.strictSame(await night(copy, { orlop: { ...ORLOP, ...older } }), ['again', [], why])
  t.strictSame(await night(copy, { orlop: { version: '0.2.1', date: 0 } }), [
    'good',
    ['2027.630.1'],
    undefined,
  ])
})

t.test("a Node whose roll-out has halted does not hold Debian's fixes back", async t => {
  const { debian, served, night } = await afterNodesFix(t)
  debian.fault.kind = 'node down'
  debian.upload('sudo', debian.now, false)
  const fleet = { running: ['2027.101.0'], rollout: { version: '2027.630.0', state: 'halted' } }
  t.strictSame(await night(served, { fleet }), ['good', ['2027.630.1'], undefined])
})
