// The messages about fixes, from what is seen to what is posted, in simulated time.

import t from 'tap'
import { troublesOf, unseenOf } from '#lib/troubles/troubles.ts'
import { afterLook, afterTry, isDue } from '../../daemons/apps/alerts/decide.ts'
import { postOf } from '../../daemons/apps/alerts/message.ts'
import { arrivalOf } from '../../daemons/apps/alerts/news.ts'
import { decodeState, encodeState, NO_STATE } from '../../daemons/apps/alerts/state.ts'
import { fixOf, HOUR_MS, NOW, RELEASE, reportWith } from '../lib/fixes.ts'
import { idOf, seenOf } from './seen.ts'

const MINUTE_MS = 60_000
const OPENSSL = 'openssl 3.5.9-1 → 3.5.10-1, names CVE-2026-1, CVE-2026-2 and 3 more'
const offered = (more = {}) =>
  reportWith({ release: { version: RELEASE, madeAt: NOW }, fixes: [fixOf({ release: RELEASE })], ...more })

/** `Watched` is a cluster of three on 0.1.0 and its sender, whose state passes through its text at each look. */
class Watched {
  seen = { ...seenOf(3), health: { mesh: [], etcd: [], lockMinutes: {} } }
  text = encodeState(NO_STATE)
  now = NOW
  isDown = false
  outboxes = []

  constructor(report) {
    this.seen.listing.report = report
    this.seen.health.mesh = this.seen.machines.map(({ id }, at) => ({ id, name: `core-${at}`, isDown: true }))
  }

  /** Looks once a minute, and returns the text of each message. */
  pass(minutes) {
    const texts = []
    for (const end = this.now + minutes * MINUTE_MS; this.now < end; this.now += MINUTE_MS) {
      const { seen, now } = this
      const found = { troubles: troublesOf(seen, now), unseen: unseenOf(seen, now), arrival: arrivalOf(seen) }
      const look = { ...found, now, minutes: 1, minuteMs: MINUTE_MS, hooks: ['h'], isMuted: false }
      const state = afterLook(decodeState(this.text), look)
      const outbox = state.outboxes.h
      if (isDue(outbox, false)) {
        if (!this.isDown) texts.push(postOf('text', 'shop', outbox, now).body)
        this.outboxes.push(outbox)
        state.outboxes.h = afterTry(outbox, this.isDown ? 'down' : undefined, now)
      }
      this.text = encodeState(state)
    }
    return texts
  }

  run(version, ...places) {
    for (const at of places) this.seen.facts.set(idOf(at), { facts: { version } })
  }

  /** Returns the function that brings the machine back. */
  lose(at) {
    const { machines } = this.seen
    this.seen.machines = machines.filter(({ id }) => id !== idOf(at))
    return () => Object.assign(this.seen, { machines })
  }
}

t.test('a roll-out gives no alert, and one message when its last boot is good', async t => {
  const cluster = new Watched(offered())
  t.strictSame(cluster.pass(120), [])
  for (const at of [0, 1, 2]) {
    cluster.seen.listing.lockHolders = [idOf(at)]
    const bringBack = cluster.lose(at)
    t.strictSame(cluster.pass(5), [])
    bringBack()
    cluster.run(RELEASE, at)
    t.strictSame(cluster.pass(5), [])
  }
  cluster.seen.listing.lockHolders = []
  const text = `All 3 machines run 2026.1231.0: ${OPENSSL}`
  t.strictSame(cluster.pass(2), [text])
  const post = kind => postOf(kind, 'shop', cluster.outboxes[0], NOW)
  t.match(post('text').headers, { Title: 'shop: release 2026.1231.0', Priority: 'default' })
  t.strictSame(JSON.parse(post('json').body), {
    cluster: 'shop',
    text,
    opened: [],
    closed: [],
    releases: [RELEASE],
  })
  cluster.seen.facts.delete(idOf(1))
  t.strictSame(cluster.pass(10), [])
  cluster.run(RELEASE, 1)
  cluster.seen.listing.report.ranAt = NOW + 20 * HOUR_MS
  t.strictSame(cluster.pass(26 * 60), [], 'it is neither repeated nor closed')
})

t.test(
  'there is no news of a release that came before the alerts, or that an absent machine may lack',
  async t => {
    const early = new Watched(offered())
    early.run(RELEASE, 0, 1, 2)
    t.strictSame(early.pass(10), [])
    const short = new Watched(offered())
    short.pass(1)
    short.run(RELEASE, 0, 1, 2)
    short.lose(2)
    t.match(short.pass(10).join(), /^core-2 has been unreachable[^\n,]*$/)
  },
)

t.test('news outlasts a URL that is down, and has the fixes of a release that was passed over', async t => {
  const cluster = new Watched(offered())
  cluster.pass(1)
  cluster.isDown = true
  cluster.run(RELEASE, 0, 1, 2)
  cluster.pass(10)
  const later = (source, release, cveCount) => fixOf({ source, release, cves: [], cveCount })
  const fixes = [
    fixOf({ release: RELEASE }),
    later('a', '2027.101.0', 0),
    later('b', '2027.102.0', 1),
    later('c', undefined, 1),
  ]
  cluster.seen.listing.report = offered({ release: { version: '2027.102.0', madeAt: NOW }, fixes })
  cluster.run('2027.103.0', 0, 1, 2)
  cluster.isDown = false
  t.strictSame(cluster.pass(60), [
    `All 3 machines run 2026.1231.0: ${OPENSSL}
All 3 machines run 2027.102.0: b 3.5.9-1 → 3.5.10-1, names 1 CVE; a 3.5.9-1 → 3.5.10-1`,
  ])
})

t.test('news of 200 fixes fits a message, and yields its room to troubles', async t => {
  const cluster = new Watched(offered({ fixes: Array(200).fill(fixOf({ release: RELEASE })) }))
  cluster.pass(1)
  cluster.run(RELEASE, 0, 1, 2)
  t.strictSame(cluster.pass(5), [`All 3 machines run 2026.1231.0: ${`${OPENSSL}; `.repeat(21)}and 179 more`])
  const [outbox] = cluster.outboxes
  const trouble = {
    kind: 'opened',
    notice: { key: 'a', level: 'bad', what: 'w'.repeat(400), why: '', since: 1 },
  }
  const { body } = postOf('text', 'shop', { ...outbox, changes: [trouble, ...outbox.changes] }, NOW)
  t.equal(body, `${trouble.notice.what}\nAll 3 machines run 2026.1231.0`)
})

t.test('an overdue fix opens at once, and stays open while its machine cannot be asked', async t => {
  const cluster = new Watched(offered({ patienceMs: 13 * HOUR_MS }))
  cluster.run(RELEASE, 0, 1)
  t.strictSame(cluster.pass(61), [])
  const what = 'the fix of openssl has waited since 02:00 UTC'
  t.strictSame(cluster.pass(2), [
    `${what}. Release 2026.1231.0 is missing on 1 of 3 machines: orlop cluster status`,
  ])
  cluster.seen.facts.delete(idOf(2))
  t.strictSame(cluster.pass(30), [])
  cluster.run(RELEASE, 2)
  t.strictSame(cluster.pass(10), [`All 3 machines run 2026.1231.0: ${OPENSSL}`, `Resolved: ${what}`])
})

t.test('a dead builder gives one alert, and its restart hides no overdue fix', async t => {
  const cluster = new Watched(offered({ ranAt: NOW - 29 * HOUR_MS, patienceMs: 14 * HOUR_MS }))
  cluster.lose(0)
  t.strictSame(cluster.pass(180), [
    'core-0 has been unreachable since 14:00 UTC. It is the builder, so no fixes arrive. If it is gone for good, orlop cluster remove core-0 replaces the builder',
  ])
  cluster.seen.health.mesh.shift()
  delete cluster.seen.listing.names[idOf(0)]
  t.match(
    cluster.pass(2),
    [/^the fix of openssl has waited .* has not finished a run/],
    'once removed, it explains nothing',
  )
  const restarting = new Watched(offered({ patienceMs: HOUR_MS }))
  restarting.lose(0)
  restarting.seen.listing.lockHolders = [idOf(0)]
  t.match(restarting.pass(2), [/^the fix of openssl has waited/])
})

t.test("a wrong clock or a damaged report does not resolve the builder's warnings", async t => {
  const warnings = [{ key: 'end-of-node', what: 'The support of Node ends', why: 'Update Orlop.' }]
  for (const wrong of [reportWith({ warnings, ranAt: NOW + 72 * HOUR_MS }), 'unreadable']) {
    const cluster = new Watched(reportWith({ warnings }))
    t.match(cluster.pass(15), [/^The support of Node ends/])
    const texts = [wrong, reportWith({ warnings })].flatMap(report => {
      cluster.seen.listing.report = report
      return cluster.pass(20)
    })
    t.notMatch(texts.join('\n'), /support of Node/i)
    cluster.seen.listing.report = reportWith({})
    t.match(cluster.pass(10), [/^Resolved: the support of Node ends/i])
  }
})
