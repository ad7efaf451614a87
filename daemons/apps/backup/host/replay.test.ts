import t from 'tap'
import { UserError } from '#lib/errors.ts'
import { planReplay, replayFrom } from './replay.ts'

const AT = Date.parse('2020-03-04T14:15:00Z')
const point = { generation: 2, number: 7, at: AT }
const [DB, STATS] = ['volume shop_db/18/docker', '/srv/stats']
const siteOf = (number: number, logs?: string[]) => ({
  id: `${number}`,
  name: `core-0${number}`,
  ip: '',
  state: 'ready',
  logs,
})
const logOf = (place: string, seconds: number, more = {}) => ({
  stream: { place },
  time: AT + seconds * 1000,
  bytes: 100,
  ...more,
})

/** @param logs by the ID of a machine, its answer */
function around(logs: Record<string, object[] | Error>) {
  const records = {
    settings: { all: { follows: true }, apps: {}, password: '' },
    'home.shop': { log: [DB, STATS].map(place => ({ place, state: 'following' })) },
  }
  const ask = async ({ id }) => (logs[id] instanceof Error ? Promise.reject(logs[id]) : logs[id])
  return [{ records: { get: name => records[name] }, log: () => {} }, { ask }] as const
}

function plan(
  logs: Record<string, object[] | Error>,
  { target = siteOf(1, []), data = ['volume shop_db', '/srv'] } = {},
) {
  const sites = [target, siteOf(2, ['shop']), siteOf(3, ['shop'])]
  return planReplay(...around(logs), {
    point,
    word: '7',
    manifest: { app: 'shop', data },
    sites,
    homeId: '1',
  })
}

t.test('the plan has both times, from the machine whose log reaches furthest', async t => {
  t.strictSame(await plan({ 2: [logOf(DB, 9), logOf(STATS, 9)], 3: [logOf(DB, 452), logOf(STATS, 451)] }), {
    log: { machine: { id: '3', name: 'core-03', ip: '' }, at: AT + 451_000 },
    bytes: 200,
    lines: [
      "PostgreSQL's log then brings shop_db/18/docker to 2020-03-04 14:22:32 UTC, and /srv/stats to 2020-03-04 14:22:31 UTC, or later if more of it arrives.",
      'All other data is of 2020-03-04 14:15 UTC, so rows may name files that are missing. fleetctl restore shop 7 restores the backup without the log.',
    ],
    notes: [],
  })
})

t.test('it names each log that is left out', async t => {
  const damaged = await plan({
    2: new UserError('it is away'),
    3: [logOf(DB, 0, { time: 0, isDamaged: true })],
  })
  t.equal(damaged.log.at, AT)
  t.strictSame(damaged.notes, [
    "PostgreSQL's log on core-02 is left out: it is away",
    'no log of PostgreSQL in /srv/stats follows this backup, so that database is as old as the backup',
    'the log of shop_db/18/docker is damaged on core-03, and is replayed up to the damage',
  ])
  const logs = { 2: [], 3: [logOf(DB, 5), logOf(STATS, 5)] }
  t.strictSame(await plan(logs, { target: siteOf(1) }), {
    bytes: 0,
    lines: [],
    notes: [
      "core-01 has a release that restores the backup without PostgreSQL's log. Update it first, or choose another machine",
    ],
  })
  t.equal(
    (await plan(logs, { data: ['volume shop_up'] })).log,
    undefined,
    'the backup has skipped the databases',
  )
})

t.test('a restore gets no less than its plan has promised', async t => {
  const files = { paths: new Map([['volume shop_db', '/no/such/folder']]), mounts: [] }
  const replay = (logs: object[]) =>
    replayFrom(...around({ 3: logs }), { machine: siteOf(3), at: AT + 9000 }, { app: 'shop', point, files })
  await t.rejects(replay([]), /it is gone from core-03/)
  await t.rejects(replay([logOf(DB, 5, { isDamaged: true })]), /it is damaged on core-03/)
  await t.rejects(replay([logOf(DB, 0, { time: 0, isDamaged: true })]), /it is damaged on core-03/)
})
