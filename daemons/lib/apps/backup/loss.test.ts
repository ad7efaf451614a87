import t from 'tap'
import { type Backoff, backoffAfter, needsPoint, placeText, secondText } from './follow.ts'
import { lossText } from './loss.ts'
import { NO_KEEPER } from './records.ts'
import { backupsOf } from './status.ts'
import { backupTroubles } from './troubles.ts'

const MINUTE = 60_000
const NOW = Date.parse('2026-03-04T14:25:30Z')
const home = { id: 'b', name: 'core-02' }
const last = { generation: 2, number: 7, revision: 1, at: NOW - 4 * MINUTE }
const db = { place: 'volume shop_db/18/docker', state: 'following' }
const other = { place: '/srv/stats', state: 'following' }

function said(
  record: object,
  { policy = { follows: true } as object, kept = {}, phase = 'running' } = {},
): string[] {
  const all = {
    settings: { since: NOW, all: {}, apps: { shop: policy } },
    'home.shop': {
      home,
      since: NOW,
      generation: 2,
      triedAt: NOW,
      tookMs: 0,
      failures: 0,
      notes: [],
      last,
      ...record,
    },
    'keeper.shop': { ...NO_KEEPER, ...kept },
  }
  const app = { name: 'shop', head: { home, phase, good: 1, made: ['volume shop_db'] }, revisions: new Map() }
  const body = backupsOf({ get: name => all[name], apps: () => ['shop'] }, [app], MINUTE, NOW)
  const [{ loss, notes }] = body.apps
  const troubles = backupTroubles({ apps: body.apps }, NOW).map(
    ({ level, what, why }) => `${level}: ${what}: ${why}`,
  )
  return [loss && lossText(loss, NOW), ...notes, ...troubles]
}

t.test('an app would lose what its furthest database lacks', async t => {
  t.strictSame(said({ log: [db, { ...other, state: 'stopped' }] }), [
    'under 3 s of PostgreSQL, and 4 min of other data',
  ])
  const behind = (ms: number) => ({
    log: [db, { ...other, state: 'behind', since: NOW - ms, why: 'it is away' }],
  })
  t.strictSame(said(behind(40_000)), ['40 s of PostgreSQL, and 4 min of other data'])
  t.strictSame(said(behind(61_000)), [
    '61 s of PostgreSQL, and 4 min of other data',
    "warn: PostgreSQL's log of shop is behind: it is away",
  ])
  t.equal(said(behind(9 * MINUTE))[0], '4 min of PostgreSQL, and 4 min of other data', 'the backup has more')
  t.strictSame(said({ log: [db, { ...other, state: 'refused', why: 'it is a standby' }] }), [
    '4 min',
    'PostgreSQL in /srv/stats is not followed, because it is a standby',
  ])
  const waiting = (ms: number) => ({
    log: [{ ...db, state: 'waiting', since: NOW - ms, why: 'it has started again' }],
  })
  const note =
    'PostgreSQL in shop_db/18/docker is followed from the next backup on, because it has started again'
  t.strictSame(said(waiting(MINUTE)), ['4 min', note])
  t.strictSame(said({ ...waiting(21 * MINUTE), problem: { why: 'no room' } }), [
    '4 min',
    note,
    "warn: PostgreSQL's log of shop is behind: it waits for a backup: no room",
  ])
})

t.test("a home's word counts only while its log arrives, and is wanted", async t => {
  const silence = { point: '7g2', at: NOW - 90_000, isHomeUp: false }
  const stale = '90 s of PostgreSQL, and 4 min of other data'
  t.strictSame(said({ log: [db] }, { kept: { silence } }), [stale])
  t.strictSame(said({ log: [db] }, { kept: { silence: { ...silence, isHomeUp: true } } }), [
    stale,
    "warn: PostgreSQL's log of shop is behind: appd on core-02 sends nothing",
  ])
  t.match(
    said({ log: [db] }, { kept: { silence: { ...silence, point: '6g2' } } })[0],
    /^4 min of PostgreSQL/,
    'the log of an older backup',
  )
  t.strictSame(said({ log: [db], home: { id: 'a' } }), ['4 min'], 'a former home')
  t.strictSame(said({ log: [db] }, { policy: { failoverMs: MINUTE, follows: false } }), ['4 min'])
  t.strictSame(said({ log: [] }, { policy: { failoverMs: MINUTE } }), ['4 min'])
  t.strictSame(said({ log: [] }), ['4 min', 'no PostgreSQL was found in its data, so --follow has no effect'])
  t.equal(said({ log: [db] }, { phase: 'removed' })[0], undefined)
  t.strictSame(said({ last: undefined }), [undefined])
})

t.test('a stream asks for a backup that it serves, of this revision, and before it is too long', async t => {
  const asks = (stream: object, points = {}, revision = 1) =>
    needsPoint({ generation: 2, after: 6, bytes: 0, ...stream }, { last, number: 7, ...points }, revision)
  t.strictSame(
    [asks({}), asks({ after: 7 }), asks({ generation: 3 }), asks({}, {}, 2), asks({ bytes: 2 ** 31 })],
    [false, true, true, true, true],
  )
  t.strictSame(
    [asks({ after: 7 }, { number: 8, begunAt: NOW }), asks({ after: 8 }, { number: 8, begunAt: NOW })],
    [false, true],
  )
})

t.test('backups for a database that restarts all the time become rare', async t => {
  let rest: Backoff | undefined
  const minutes = [0, 0, 0, 0, 0, 0, 16].map(calm => {
    const now = (rest?.until ?? 0) + calm * MINUTE
    rest = backoffAfter(rest, now, now, MINUTE)
    return (rest.until - now) / MINUTE
  })
  t.strictSame(minutes, [1, 2, 4, 8, 15, 15, 1])
  t.equal(backoffAfter(undefined, 0, 10 * MINUTE, MINUTE).until, 60 * MINUTE)
  t.strictSame(
    [placeText('volume shop_db'), secondText(NOW, NOW), secondText(NOW, 0)],
    ['shop_db', '14:25:30 UTC', '2026-03-04 14:25:30 UTC'],
  )
})
