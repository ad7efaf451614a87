// A year of a small team's cluster, by the installed package and the manual's commands. Each test file has its own
// first and last day, so that it needs nothing of another and ends within two hours.

import type { Test } from 'tap'
import { inOrder } from '../servers/lib/steps.ts'
import { firstDay } from './first-day.ts'
import { lastDay } from './last-day.ts'
import { openYear, skip, type Year } from './scene.ts'

/** `liveThrough` runs these events, in their order, between the first day and the last. */
export async function liveThrough(
  t: Test,
  events: Readonly<Record<string, (t: Test, year: Year) => Promise<void>>>,
): Promise<void> {
  t.setTimeout(0)
  await t.test('on three servers', { timeout: 0, skip }, async t => {
    const year = await openYear(t)
    await inOrder(t, firstDay(t, year))
    if (!t.passing()) return
    // A failed check does not end the year, so that one run shows all. An error does.
    for (const [name, event] of Object.entries(events)) {
      let hasEnded = false
      await t.test(name, { timeout: 0 }, async t => {
        await event(t, year)
        hasEnded = true
      })
      if (!hasEnded) return
    }
    for (const [name, step] of Object.entries(lastDay(year))) await t.test(name, { timeout: 0 }, step)
  })
}
