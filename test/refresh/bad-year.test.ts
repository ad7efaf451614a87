import t from 'tap'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { BadYear } from './bad-year.ts'
import { FAST } from './year.ts'

const WINDOWS = ['03:00-06:00', '03:00-03:30', 'Sun 03:00-05:00', 'Sun 03:00-04:00', 'Sun 03:00-03:30']
const HELD = [
  ...['linux: rollout', 'linux: rehearsal', 'linux: back', 'node: rehearsal', 'pcre2: rehearsal'],
  ...['jq: withdrawn', 'vim: build', 'containerd: dependencies'],
]

t.setTimeout(0)
for (const [at, window] of WINDOWS.entries())
  await t.test(`a year with bad uploads, and the window ${window}`, { timeout: 0 }, async t => {
    const year = new BadYear(window, Number(process.env.SEED ?? 1) + at)
    const waits = await year.live(await temporaryFolder(t, FAST, 'orlop-year-'))
    const period = window.startsWith('Sun') ? 7 : 1
    t.strictSame([...year.broken], [])
    t.strictSame(
      HELD.filter(one => !year.held.has(one)),
      [],
      'each flaw has led to a hold',
    )
    // A fix whose roll-out a machine has stopped has lost that window, and needs the next.
    for (const [hasShared, daysMax] of [
      [false, period + 2],
      [true, 2 * period + 2],
    ]) {
      const own = waits.filter(one => one.hasShared === hasShared).sort((a, b) => b.days - a.days)
      const kind = hasShared ? 'of a stopped roll-out' : 'other'
      t.strictSame(
        own.filter(({ days }) => days > daysMax),
        [],
        `${kind}: at most ${daysMax} days`,
      )
      if (own.length > 0)
        console.log(
          `# ${window}: ${own.length} fixes (${kind}) waited up to ${own[0].days.toFixed(1)} days: ${own[0].name}`,
        )
    }
  })
