import type { Test } from 'tap'
import { slowly } from '../builder/scene.ts'
import { JOB_EACH_MS, psql } from './apps.ts'
import { enter, LOGIN_EACH_MS, output } from './owner.ts'
import type { Year } from './scene.ts'

const RUNS = psql('select (extract(epoch from at) * 1000)::bigint from runs order by at')

/** `jobRunsOn` checks by the job's own rows that it has run after `since`, and never more often than its schedule says. */
export async function jobRunsOn(t: Test, year: Year, since: number): Promise<void> {
  const runs = await slowly('a run of the timed job', LOGIN_EACH_MS, async () => {
    const all = (await output(year, RUNS)).trim().split('\n').map(Number)
    return all.at(-1)! > since ? all : undefined
  })
  await enter(year, 'orlop apps reader')
  const turns = runs.map(at => Math.floor(at / JOB_EACH_MS))
  t.strictSame(turns, [...new Set(turns)], `${runs.length} runs for ${turns.at(-1)! - turns[0]! + 1} times`)
}
