// Kills a PostgreSQL under load again and again. Each restored copy is the next one to be killed.

import { rename, rm } from 'node:fs/promises'
import { setTimeout as pause } from 'node:timers/promises'
import type { Test } from 'tap'
import { until } from '../../fleet/lib/live.ts'
import type { Random } from '../../lib/random.ts'
import { initdb, Postgres } from './postgres.ts'
import { filesOf, Rig } from './rig.ts'

/** Small, so that checkpoints rename and remove segments all the time. */
const SETTINGS = { max_wal_size: '48MB', min_wal_size: '32MB', checkpoint_timeout: '30s' }
const SUMS =
  'select (select sum(abalance) from pgbench_accounts) = (select coalesce(sum(delta), 0) from pgbench_history)'
const SWITCHES = [
  ['select pg_switch_wal()', 'checkpoint'],
  ['checkpoint', 'select pg_switch_wal()'],
  ['checkpoint', 'select pg_switch_wal()', 'checkpoint'],
]
const DISTURBANCES = [
  ...SWITCHES,
  ['drop index if exists rich', 'create index rich on pgbench_accounts (abalance)'],
  ['vacuum full pgbench_tellers', 'vacuum pgbench_accounts'],
  ['drop table if exists late', 'create table late as select generate_series(1, 30000) n'],
  ['drop database if exists other', 'create database other'],
  ["select pg_logical_emit_message(true, 'long', repeat('x', 1500000))"],
]

interface Tally {
  lostMs: number[]
  fromLog: number
  checkpoints: number
  switches: number
  gaps: number
}

/** `killOften` asserts each restore, and ends with a comment that has the sums. */
export async function killOften(t: Test, programs: string, kills: number, random: Random): Promise<void> {
  const tally: Tally = { lostMs: [], fromLog: 0, checkpoints: 0, switches: 0, gaps: 0 }
  let version = ''
  // Small segments have more records that cross from one to the next.
  for (const [megabytes, count] of [
    [16, Math.ceil(kills / 2)],
    [1, Math.floor(kills / 2)],
  ] as const) {
    await using rig = await Rig.open()
    await initdb(programs, `${rig.folder}/data`, [`--wal-segsize=${megabytes}`])
    let server = await Postgres.start(programs, `${rig.folder}/data`, SETTINGS)
    try {
      version = await server.sql('show server_version', 'create table acks (n int primary key)')
      await server.run('pgbench', ['--initialize', '--quiet'])
      for (let kill = 0; kill < count; kill++) {
        const { times, first, atPoint, diedAt } = await loadAndKill(rig, server, tally, random)
        await rm(server.folder, { recursive: true })
        await rename(`${rig.folder}/point`, server.folder)
        const log = await rig.restore(filesOf(server.folder))
        server = await Postgres.start(programs, server.folder, SETTINGS)
        const [rows = 0, last] = (await server.sql('select count(*), max(n) from acks'))
          .split('|')
          .map(Number)
        const [restored, promised] = [rows - first + 1, times.filter(time => time < log!.time).length]
        t.strictSame(
          [
            rows === last,
            restored >= promised,
            promised > atPoint,
            await server.sql(SUMS),
            await server.check(),
          ],
          [true, true, true, 't', ''],
          `${restored} of ${times.length} rows; the backup had ${atPoint}, and the plan would promise ${promised}`,
        )
        tally.lostMs.push(restored < times.length ? Math.max(0, diedAt - times[restored]!) : 0)
        tally.fromLog += restored - atPoint
        await rig.store.prune('shop', { generation: 0, number: rig.begun + 1 })
      }
    } finally {
      await server.kill()
    }
    t.strictSame(rig.bugs, [])
  }
  const { lostMs, fromLog, checkpoints, switches, gaps } = tally
  lostMs.sort((a, b) => a - b)
  t.comment(
    `PostgreSQL ${version}: ${lostMs.length} kills, ${checkpoints} checkpoints, ${switches} switches, ${gaps} gaps; ` +
      `${fromLog} rows came from the log; lost ${lostMs[lostMs.length >> 1]} ms in the median, ${lostMs.at(-1)} ms at most`,
  )
}

/** The home dies as a whole: nothing is sent after the kill. */
async function loadAndKill(rig: Rig, server: Postgres, tally: Tally, random: Random) {
  const first = Number(await server.sql('select count(*) from acks')) + 1
  server.spawn('pgbench', ['--no-vacuum', '--client=2', '--rate=150', '--time=600'])
  const [times, follower] = [server.countRows(first), rig.follow(filesOf(server.folder))]
  const disturb = async (statements = random.pick(DISTURBANCES)): Promise<void> => {
    await server.sql(...statements)
    tally.checkpoints += statements.filter(one => one === 'checkpoint').length
    tally.switches += statements.filter(one => one.includes('switch')).length
  }
  let [atPoint, breaks] = [0, -1]
  // After a gap appd makes a new backup, and so does this.
  while (breaks < rig.breaks.length) {
    if (breaks >= 0) tally.gaps++
    await rig.caughtUp()
    breaks = rig.breaks.length
    rig.begun++
    await rm(`${rig.folder}/point`, { recursive: true, force: true })
    await server.copyTo(`${rig.folder}/point`)
    atPoint = times.length
    for (const statements of [undefined, random.pick(SWITCHES), undefined]) await disturb(statements)
    await until(() => times.length > atPoint + 1, 60_000)
    await rig.caughtUp()
  }
  const last = disturb().catch(() => {})
  await pause(random.below(600))
  const diedAt = Date.now()
  await Promise.all([follower.stop(), server.kill(), last])
  return { times, first, atPoint, diedAt }
}
