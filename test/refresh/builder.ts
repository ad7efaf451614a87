// A builder that has run for half a year, and the copy of its first release on the user's computer.

import { cp } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import { decodeReport } from '#lib/fixes/codec.ts'
import { silent } from '#lib/progress.ts'
import { Releases } from '../../build/cluster/host/releases.ts'
import { type NightlyIo, runNight } from '../../build/cluster/nightly/host/night.ts'
import { firstReport, type Order } from '../../build/cluster/order.ts'
import { openKeys } from '../../build/release/host/keeper.ts'
import { Passphrases } from '../../build/release/host/passphrase.ts'
import { DAY_MS } from '../../build/release/time.ts'
import { MadeUpDebian } from './debian.ts'

export const ORLOP = { version: '0.2.0', date: Date.UTC(2027, 4, 1) / 1000 }

/** The first release has Node 24.24.0, and the second one, 2027.630.0, has a fix of it. */
export async function afterNodesFix(t: Test) {
  const top = t.testdir()
  const debian = new MadeUpDebian(Date.UTC(2027, 0, 1))
  t.capture(Date, 'now', () => debian.now)
  const keys = (await openKeys(join(top, 'keys'))).folder
  const plan = { keys, history: [], shown: String, settings: { id: '', variant: 'default', extensions: [] } }
  const open = (name: string) =>
    new Releases(plan, new Passphrases(undefined, undefined), silent, { keys, path: join(top, name) })
  const [copy, served] = [open('copy'), open('served')]
  await copy.make(debian.builder, { isQuick: true })
  await copy.offer()
  await cp(copy.path, served.path, { recursive: true })
  const first = { name: 'core-01', stamp: served.path, patienceMs: DAY_MS, orlop: ORLOP } as Order
  let report = JSON.stringify(firstReport(first, debian.now, true))
  /** Returns the outcome, the roll-outs that it has started, and its failure. */
  const night = async (releases: Releases, works: Partial<NightlyIo> = {}, orlop = ORLOP) => {
    const targets: string[] = []
    const order = { name: 'core-01', stamp: releases.path, patienceMs: DAY_MS, orlop } as Order
    const outcome = await runNight(order, {
      ...{ releases, builder: debian.builder, signal: new AbortController().signal, note: () => {} },
      rehearse: async () => ({ kind: 'passed' }),
      // A new update server knows no machine yet.
      fleet: async () => ({ running: [], rollout: undefined }),
      rollOut: async version => void targets.push(version),
      readReport: async () => decodeReport(report),
      async writeReport(next) {
        report = JSON.stringify(next)
      },
      freeBytes: async () => 9e9,
      emptyCache: async () => {},
      ...works,
    })
    return [outcome, targets, decodeReport(report)?.failure?.why]
  }
  debian.now += 180 * DAY_MS
  debian.node = '24.25.1'
  t.strictSame(await night(served), ['good', ['2027.630.0'], undefined])
  debian.now += 3_600_000
  return { debian, copy, served, night }
}
