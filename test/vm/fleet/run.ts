import type { Test } from 'tap'
import { keptCluster } from '../lib/kept.ts'
import { DEFAULT_TTL_SECONDS, type Fleet, type FleetTest, type Store } from './lab.ts'
import { onOurs, type WithStore } from './stores.ts'

/** Tests of a fleet, each with units of its own. */
export interface FleetTests {
  /** These tests can run concurrently, so one works while another waits. */
  together?: readonly FleetTest[]
  /** These tests change state that other tests depend on. */
  alone?: readonly FleetTest[]
  /** Heartbeat TTL. */
  ttlSeconds?: number
}

/** `JOBS` limits concurrent tests. With more, the guests have no CPU time left for the store. */
const JOBS = 2

/** Runs tests on three machines that have booted once. */
export async function testFleet(
  t: Test,
  { together = [], alone = [], ttlSeconds = DEFAULT_TTL_SECONDS }: FleetTests,
  withStore: WithStore = onOurs,
): Promise<void> {
  t.setTimeout(0)
  const { openFleet } = await keptCluster(t)
  const fleet = await openFleet()
  t.teardown(() => fleet.close())
  await withStore(t, fleet, async store => {
    await fleet.configure(ttlSeconds)
    if (together.length > 0) await t.test('together', t => runTests(t, fleet, store, together, JOBS))
    if (alone.length > 0) await t.test('alone', t => runTests(t, fleet, store, alone, 1))
  })
}

async function runTests(
  t: Test,
  fleet: Fleet,
  store: Store,
  tests: readonly FleetTest[],
  jobs: number,
): Promise<void> {
  t.jobs = jobs
  const runs = tests.map(([name, prefix, run], at) =>
    t.test(name, { buffered: jobs > 1 }, async t => {
      const own = fleet.only(prefix, jobs > 1 ? fleet.members[at % fleet.members.length]! : fleet.via)
      try {
        await run(t, own, store)
      } finally {
        await own.clean()
      }
    }),
  )
  await Promise.all(runs)
  await fleet.untilClean()
}
