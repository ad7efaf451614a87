// The second day of a real PostgreSQL: restarts, other settings, a backup machine that is away, and a damaged log.

import { cp, mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import t, { type Test } from 'tap'
import { openDatabase } from '../../../daemons/apps/backup/follow/host/database.ts'
import { until } from '../../fleet/lib/live.ts'
import { Random } from '../../lib/random.ts'
import { initdb, NO_POSTGRES, Postgres, programsOf } from './postgres.ts'
import { filesOf, PLACE, Rig } from './rig.ts'

const WAIT_MS_MAX = 120_000
const programs = await programsOf(18)
const options = () => ({ skip: programs === undefined && NO_POSTGRES, timeout: 600_000 })

t.setTimeout(0)

/** Returns a server with a table, whose log follows a backup. */
async function followed(t: Test, settings = {}) {
  const [stack, rig] = [new AsyncDisposableStack(), await Rig.open()]
  t.teardown(() => stack.disposeAsync())
  stack.use(rig)
  const start = async (name: string, more = {}) =>
    stack.use(await Postgres.start(programs, `${rig.folder}/${name}`, { ...settings, ...more }))
  await initdb(programs, `${rig.folder}/data`, ['--wal-segsize=1'])
  const server = await start('data')
  await server.sql('create table acks (n int primary key)')
  rig.follow(filesOf(server.folder))
  await rig.caughtUp()
  await add(server, 1)
  rig.begun++
  await server.copyTo(`${rig.folder}/point`)
  /** Returns the rows of a copy of the backup with the log, which must pass the check. */
  const restored = async (): Promise<number> => {
    await rm(`${rig.folder}/copy`, { recursive: true, force: true })
    await cp(`${rig.folder}/point`, `${rig.folder}/copy`, { recursive: true })
    await rig.restore(filesOf(`${rig.folder}/copy`), 1)
    await using copy = await start('copy')
    const [rows, last] = (await copy.sql('select count(*), max(n) from acks')).split('|').map(Number)
    t.strictSame([rows, await copy.check()], [last, ''], `${rows} rows`)
    return rows
  }
  return { rig, server, start, restored }
}

function add(server: Postgres, count: number): Promise<string> {
  return server.sql(
    `insert into acks select (select count(*) from acks) + n from generate_series(1, ${count}) n`,
  )
}

function refusalOf(folder: string): Promise<string> {
  return openDatabase(filesOf(folder), PLACE).then(
    database => database[Symbol.asyncDispose]().then(() => 'none'),
    error => error.message,
  )
}

t.test('a stream outlasts a shutdown, and ends at the next start', options(), async t => {
  const { rig, server, start, restored } = await followed(t)
  await add(server, 9)
  await server.stop()
  await rig.caughtUp()
  const minimal = await start('data', { wal_level: 'minimal', max_wal_senders: 0 })
  await add(minimal, 5)
  await until(() => rig.follower.state.kind === 'refused', WAIT_MS_MAX)
  t.strictSame(
    [rig.breaks, rig.follower.state.why],
    [['it has started again'], 'it runs with wal_level=minimal'],
  )
  t.equal(await restored(), 10)
  await minimal.kill()
  await start('data')
  await rig.caughtUp(after => after === 1)
})

t.test('the crash of a backend loses nothing', options(), async t => {
  const { rig, server, restored } = await followed(t)
  await add(server, 9)
  await server.sql("copy (select 1) to program 'kill -9 $PPID'").catch(() => {})
  await until(() => server.log.match(/ready to accept connections/g).length === 2, WAIT_MS_MAX)
  await add(server, 5)
  await rig.caughtUp()
  t.strictSame([await restored(), rig.breaks], [15, []])
})

t.test('a tablespace outside the data ends the stream before its record', options(), async t => {
  const { rig, server, restored } = await followed(t)
  await mkdir(`${rig.folder}/space`)
  await add(server, 9)
  await server.sql(
    `create tablespace space location '${rig.folder}/space'`,
    'alter table acks set tablespace space',
  )
  await until(() => rig.follower.state.kind === 'refused', WAIT_MS_MAX)
  t.equal(rig.follower.state.why, "it has a tablespace outside the app's data")
  await server.kill()
  await rm(`${rig.folder}/space`, { recursive: true })
  t.ok([1, 10].includes(await restored()))
})

t.test('a standby is followed once it is promoted, on its new timeline', options(), async t => {
  const { rig, server, start } = await followed(t)
  await rig.follower.stop()
  await server.stop()
  await writeFile(`${server.folder}/standby.signal`, '')
  const standby = await start('data')
  t.equal(await refusalOf(standby.folder), 'it is a standby')
  rig.follow(filesOf(standby.folder))
  await standby.sql('select pg_promote()', 'checkpoint')
  await rig.caughtUp()
  rig.begun++
  await standby.copyTo(`${rig.folder}/second`)
  await add(standby, 50_000)
  await rig.caughtUp()
  await rig.restore(filesOf(`${rig.folder}/second`))
  const copy = await start('second')
  t.equal(
    await copy.sql('select count(*) from acks', 'select timeline_id from pg_control_checkpoint()'),
    '50001\n2',
  )
})

t.test(
  'the database does not wait for a backup machine that is away, and a gap gives the sound backup',
  options(),
  async t => {
    const { rig, server, restored } = await followed(t, { max_wal_size: '4MB', min_wal_size: '4MB' })
    await add(server, 9)
    await rig.caughtUp()
    await rig.stopReceiver()
    for (let turn = 0; turn < 12; turn++) {
      await add(server, 20_000)
      await server.sql('select pg_switch_wal()', 'checkpoint')
    }
    await rig.startReceiver()
    await rig.caughtUp(after => after === 1)
    t.strictSame([...new Set(rig.breaks)], ['its log was overwritten before it was sent'])
    const rows = await restored()
    t.strictSame([rows % 20_000, rows < 240_000], [10, true])
  },
)

t.test('a log that is damaged or cut anywhere gives a sound database', options(), async t => {
  const { rig, server, restored } = await followed(t)
  for (let turn = 0; turn < 6; turn++) {
    await add(server, 2_000)
    await server.sql(turn % 2 === 0 ? 'checkpoint' : 'vacuum full acks')
    await rig.caughtUp()
  }
  await rig.follower.stop()
  const names = await readdir(`${rig.folder}/logs`, { recursive: true })
  const path = `${rig.folder}/logs/${names.find(name => name.endsWith('-1.log'))}`
  const [whole, random, counts] = [await readFile(path), new Random(1), [await restored()]]
  for (let part = 7; part >= 0; part--) {
    const at = Math.floor((whole.length * (part + random.next() * Math.min(part, 1))) / 8)
    await writeFile(
      path,
      part % 2 === 0 ? Buffer.from(whole).fill(whole[at] ^ 1, at, at + 1) : whole.subarray(0, at),
    )
    counts.push(await restored())
  }
  t.strictSame(
    [counts[0], counts.at(-1), counts, new Set(counts).size > 3],
    [12_001, 1, counts.toSorted((a, b) => b - a), true],
  )
})
