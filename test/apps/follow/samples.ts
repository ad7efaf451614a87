// Writes test/fixtures/postgres-logs.json from real servers. Run it when a version is added, and format the file.

import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { tryTool } from '#lib/host/run.ts'
import { initdb, Postgres, programsOf } from './postgres.ts'

const SEGMENT = '000000010000000000000001'
const SEGMENT_BYTES = 16 << 20

const samples: object[] = []
for (const version of [13, 14, 15, 16, 17, 18]) {
  const [programs, folder] = [(await programsOf(version))!, await mkdtemp(join(tmpdir(), 'sample-'))]
  await initdb(programs, folder)
  await using server = await Postgres.start(programs, folder, { autovacuum: 'off' })
  const start = await server.sql(
    'create table notes (text text)',
    'checkpoint',
    'select checkpoint_lsn from pg_control_checkpoint()',
  )
  const rows = "insert into notes select repeat('a row ', n * 9) from generate_series(1, 20) n"
  await server.sql(
    rows,
    "select pg_logical_emit_message(true, 'long', repeat('x', 9000))",
    'select pg_switch_wal()',
  )
  await server.kill()
  const { stdout } = await tryTool(`${programs}/pg_waldump`, [
    '--start',
    start,
    `${folder}/pg_wal/${SEGMENT}`,
  ])
  const starts = [...`${stdout}`.matchAll(/lsn: 0\/(\w+), prev/g)].map(([, hex]) => Number.parseInt(hex!, 16))
  const log = (await readFile(`${folder}/pg_wal/${SEGMENT}`)).subarray(
    starts[0]! - SEGMENT_BYTES,
    starts.at(-1)! - SEGMENT_BYTES + 64,
  )
  const control = (await readFile(`${folder}/global/pg_control`)).toString('base64', 0, 512)
  samples.push({ version, control, log: gzipSync(log).toString('base64'), starts })
  await rm(folder, { recursive: true })
}
const text = `[\n${samples.map(one => JSON.stringify(one)).join(',\n')}\n]\n`
await writeFile(new URL('../../fixtures/postgres-logs.json', import.meta.url), text)
