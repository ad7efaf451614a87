// The last day: all that works without the owner still does, and the owner was told nothing else.

import type { AlertsBody } from '#lib/alerts/shapes.ts'
import type { BackupsBody } from '#lib/apps/backup/shapes.ts'
import { typed } from '../../lib/manual.ts'
import { slowly } from '../builder/scene.ts'
import { JOB_EACH_MS, psql, WITH_DATA } from './apps.ts'
import { untilProtected } from './first-day.ts'
import { enter, LOGIN_EACH_MS, linesOf, output, untilJson } from './owner.ts'
import type { Steps, Year } from './scene.ts'

const RUNS = psql('select (extract(epoch from at) * 1000)::bigint from runs order by at')

/** `lastDay` returns the steps. */
export const lastDay = (year: Year): Steps => ({
  async 'the timed job still runs, and has run for no time twice'(t) {
    const runs = await slowly('a run of the timed job', LOGIN_EACH_MS, async () => {
      const all = (await output(year, RUNS)).trim().split('\n').map(Number)
      return all.at(-1)! > Date.now() - JOB_EACH_MS ? all : undefined
    })
    const times = runs.map(at => Math.floor(at / JOB_EACH_MS))
    t.strictSame(times, [...new Set(times)], `${runs.length} runs for ${times.at(-1)! - times[0]! + 1} times`)
    await enter(year, 'orlop apps reader')
  },
  async 'the data has tested backups in both places, and can fail over'(t) {
    const { apps } = await untilJson<BackupsBody>(year, 'orlop backups', 'the restore tests', ({ apps }) =>
      apps.every(({ test, offsite }) => test && offsite),
    )
    for (const name of WITH_DATA)
      t.equal(apps.find(one => one.name === name)!.test!.services.db, 'passed', name)
    await untilProtected(year)
    t.match(await enter(year, 'orlop backups'), /^protected: /m)
  },
  async 'no trouble is open, and no message was needless'(t) {
    const { open, ping } = await untilJson<AlertsBody>(
      year,
      'orlop alerts',
      'the last message',
      ({ pending, to, sender }) => sender !== undefined && pending.length === 0 && to[0]!.queued === 0,
    )
    const lines = await linesOf(year)
    t.comment(`${year.accounts.join('\n')}\nall messages:\n${lines.join('\n')}`)
    t.strictSame([open, ping!.failure], [[], undefined])
    t.strictSame(
      lines.filter((_, at) => !year.expectedLines.has(at)),
      [],
      'a step has expected each line',
    )
    // A check for updates that has timed out on a busy machine is a problem until the next one.
    year.allowChecks()
    const status = await slowly('a cluster without problems', LOGIN_EACH_MS, () =>
      enter(year, typed('production.md', 'orlop cluster status')),
    )
    t.match(status, /^firewall: on/m)
  },
})
