// The lines, troubles and alerts of a builder's report.

import t from 'tap'
import { noticeLine } from '#lib/alerts/text.ts'
import { decodeReport } from '#lib/fixes/codec.ts'
import { describeFix, fixesLines, fixesTrouble, waitingFixes } from '#lib/fixes/judge.ts'
import { troublesOf } from '#lib/troubles/troubles.ts'
import { overviewOf } from '../../daemons/fleetctl/dashboard/overview.ts'
import { fixOf, HOUR_MS, NOW, RELEASE, reportWith } from '../lib/fixes.ts'
import { idOf, seenOf } from './seen.ts'

const ago = hours => NOW - hours * HOUR_MS
const FAILURE = { why: 'the mirror does not answer', since: ago(12) }
const WHOLE = reportWith({
  running: { step: 'build', since: ago(1) },
  failure: FAILURE,
  warnings: [{ key: 'node', what: 'Node 24.9.0 cannot be verified', why: 'its key is unknown' }],
  release: { version: RELEASE, madeAt: ago(36), unrehearsed: 'too little memory' },
  fixes: [fixOf({ release: RELEASE }), fixOf({ source: 'linux', cves: [], cveCount: 212, since: ago(13) })],
  memory: { lock: 'a\nb' },
})
const decoded = value => decodeReport(JSON.stringify(value))

/** `pathsOf` lists the path of each field, at any depth. */
function pathsOf(value) {
  if (typeof value !== 'object') return []
  return Object.entries(value).flatMap(([name, field]) => [
    [name],
    ...pathsOf(field).map(path => [name, ...path]),
  ])
}

t.test('a report is read whole, and any field of a wrong kind makes it damaged', async t => {
  t.strictSame(decoded({ ...WHOLE, later: 1 }), WHOLE)
  t.strictSame(decoded(reportWith()), reportWith())
  const accepted = pathsOf(WHOLE).flatMap(path =>
    [null, -1, false].flatMap(wrong => {
      const copy = structuredClone(WHOLE)
      path.slice(0, -1).reduce((parent, name) => parent[name], copy)[path.at(-1)] = wrong
      return decoded(copy) === undefined ? [] : `${path.join('.')} = ${wrong}`
    }),
  )
  t.strictSame(accepted, [])
  for (const text of [undefined, '', '{', 'null', '[]']) t.equal(decodeReport(text), undefined, `${text}`)
  for (const [name, more] of Object.entries({
    'a newer format': { format: 2 },
    'a time beyond any date': { ranAt: 1e16 },
    'no version': { release: { version: 'latest', madeAt: 1 } },
    'too many fixes': { fixes: Array(201).fill(fixOf()) },
    'too many CVEs': { fixes: [fixOf({ cves: Array(9).fill('CVE-1'), cveCount: 9 })] },
    'more CVEs than it counts': { fixes: [fixOf({ cveCount: 2 })] },
    'too many warnings': { warnings: Array(21).fill(WHOLE.warnings[0]) },
  }))
    t.equal(decoded(reportWith(more)), undefined, name)
  const { why } = decoded(reportWith({ failure: { why: `a\x1b[2J\n${'b'.repeat(999)}`, since: 1 } })).failure
  t.equal(why, `a [2J ${'b'.repeat(393)}…`)
})

t.test('a fix is described, and waits until each machine has its release', async t => {
  t.strictSame(
    [
      {},
      { cves: ['CVE-1'], cveCount: 1 },
      { cves: ['CVE-1', 'CVE-2'], cveCount: 2 },
      { cves: [], cveCount: 212 },
      { cves: [], cveCount: 0, from: '' },
      { cves: [], cveCount: 0, to: '' },
    ].map(more => describeFix(fixOf(more))),
    [
      'openssl 3.5.9-1 → 3.5.10-1, names CVE-2026-1, CVE-2026-2 and 3 more',
      'openssl 3.5.9-1 → 3.5.10-1, names CVE-1',
      'openssl 3.5.9-1 → 3.5.10-1, names CVE-1 and CVE-2',
      'openssl 3.5.9-1 → 3.5.10-1, names 212 CVEs',
      'openssl 3.5.10-1 is added',
      'openssl 3.5.9-1 is removed',
    ],
  )
  const waiting = (...versions) => waitingFixes(WHOLE, versions).map(({ source }) => source)
  t.strictSame(waiting(RELEASE, '2027.101.0'), ['linux'])
  t.strictSame(waiting(RELEASE, '2026.930.0'), ['linux', 'openssl'])
  t.strictSame(waiting(RELEASE, 'unknown'), ['linux', 'openssl'])
})

t.test('all signs of a stop are one trouble', async t => {
  const old = fixOf({ release: RELEASE, since: ago(73) })
  const many = ['a', 'b', 'c', 'd', 'e'].map(source => fixOf({ source, since: ago(80) }))
  for (const [more, expected] of [
    [{ ranAt: ago(30), fixes: [{ ...old, since: ago(72) }] }, undefined],
    [{ ranAt: ago(-23) }, undefined],
    [{ fixes: [{ ...old, release: '0.1.0' }] }, undefined],
    [{ failure: FAILURE }, 'warn | the nightly run on core-0 has failed | the mirror does not answer'],
    [
      { failure: { ...FAILURE, since: ago(73) } },
      'bad | the nightly run on core-0 has failed | the mirror does not answer',
    ],
    [
      { ranAt: ago(31) },
      'bad | the builder on core-0 has not finished a run since 2026-12-30 07:00 UTC | no fixes arrive without it',
    ],
    [
      { ranAt: ago(31), running: { step: 'build', since: ago(9) } },
      'bad | the builder on core-0 has not finished a run since 2026-12-30 07:00 UTC | a run has been at the step "build" since 05:00 UTC',
    ],
    [
      { ranAt: ago(-25) },
      'bad | the builder on core-0 reports a run in the future | a clock is wrong, since that run ended at 2027-01-01 15:00 UTC',
    ],
    [
      { fixes: [fixOf(), old] },
      'bad | the fix of openssl has waited since 2026-12-28 13:00 UTC | release 2026.1231.0 is missing on 1 of 2 machines',
    ],
    [
      { fixes: [fixOf({ since: ago(-48) })] },
      'bad | the fix of openssl has waited since 2027-01-02 14:00 UTC | no release is offered yet',
    ],
    [
      { fixes: many, failure: FAILURE },
      'bad | the fixes of a, b, c and 2 more have waited since 2026-12-28 06:00 UTC | the nightly run on core-0 has failed: the mirror does not answer',
    ],
  ]) {
    const trouble = fixesTrouble(reportWith(more), ['0.1.0', RELEASE], NOW)
    t.equal(trouble && [trouble.level, trouble.what, trouble.why].join(' | '), expected)
  }
})

t.test('people read of the last run, the release and what waits', async t => {
  t.strictSame(fixesLines(WHOLE, ['0.1.0', RELEASE], NOW), [
    'The last run of the builder on core-0 ended at 02:00 UTC',
    'Its runs have failed since 02:00 UTC: the mirror does not answer',
    'A run has been at the step "build" since 13:00 UTC',
    'Release 2026.1231.0 was made at 2026-12-30 02:00 UTC, and was not rehearsed: too little memory',
    '2 fixes wait:',
    '  linux 3.5.9-1 → 3.5.10-1, names 212 CVEs (since 01:00 UTC; no release is offered yet)',
    '  openssl 3.5.9-1 → 3.5.10-1, names CVE-2026-1, CVE-2026-2 and 3 more (since 02:00 UTC; release 2026.1231.0 is missing on 1 of 2 machines)',
  ])
  t.strictSame(fixesLines(reportWith({ hasRun: undefined }), [], NOW), [
    'The builder on core-0 was set up at 02:00 UTC, and has not finished a run yet',
    'No fix waits',
  ])
  const lines = fixesLines(reportWith({ fixes: Array(200).fill(fixOf()) }), [], NOW)
  t.strictSame([lines.length, lines.at(-1)], [13, '  and 190 more'])
})

t.test('the page has fixes only with a builder, and says whom it could not ask', async t => {
  const seen = seenOf(3)
  t.equal(overviewOf(seen, NOW).fixes, undefined)
  seen.listing.report = reportWith({ fixes: [fixOf({ release: RELEASE })] })
  seen.facts.delete(idOf(2))
  const { fixes, verdict } = overviewOf(seen, NOW)
  t.strictSame(fixes, {
    lines: ['The last run of the builder on core-0 ended at 02:00 UTC', '1 fix waits:'],
    waiting: [`${describeFix(fixOf())} (since 02:00 UTC; release 2026.1231.0 is missing on 2 of 2 machines)`],
    note: 'This leaves out 1 machine whose version is not known',
  })
  t.equal(verdict.level, 'good')
})

t.test('warnings and a damaged report are troubles, and an absent builder is named', async t => {
  const seen = seenOf(3)
  const lines = () =>
    troublesOf(seen, NOW).map(one => `${one.key.slice(0, 12)}: ${noticeLine({ since: NOW, ...one }, NOW)}`)
  seen.listing.report = WHOLE
  t.strictSame(lines(), [
    'fixes: the nightly run on core-0 has failed. The mirror does not answer: orlop cluster status',
    'builder node: Node 24.9.0 cannot be verified. Its key is unknown: orlop cluster status',
  ])
  seen.listing.report = 'unreadable'
  t.strictSame(lines(), [
    "fixes: the builder's report cannot be read. The key /_orlop/updates/report is damaged or of a newer release, so fixes may wait unnoticed: orlop cluster status",
  ])
  seen.listing.report = reportWith()
  seen.gone = [{ ...seen.machines.shift(), since: NOW }]
  const whys = () => troublesOf(seen, NOW).flatMap(({ why, alert }) => [why, alert.why])
  const role = 'It is the builder, so no fixes arrive'
  const advice = `${role}. If it is gone for good, orlop cluster remove core-0 replaces the builder`
  t.strictSame(whys(), [`fleet has lost its heartbeat. ${advice}`, advice])
  seen.listing.lockHolders = [idOf(0)]
  t.strictSame(whys(), [`it holds the reboot lock, so it is probably rebooting. ${role}`, advice])
})

t.test('"No fix waits" is said only if the builder can know it', async t => {
  const last = more => fixesLines(decoded(reportWith({ fixes: [], ...more })), [RELEASE], NOW).at(-1)
  const warned = key => last({ warnings: [{ key, what: 'what', why: 'why' }] })
  t.strictSame([last({}), warned('build-size')], Array(2).fill('No fix waits'))
  t.strictSame(
    [
      last({ failure: FAILURE }),
      last({ ranAt: ago(31) }),
      ...['node', 'suite-testing', 'stale-mirror'].map(warned),
    ],
    Array(5).fill('Fixes may wait that the builder has not seen'),
  )
})
