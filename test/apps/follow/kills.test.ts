// 50 kills of each of three versions of PostgreSQL, under pgbench with checkpoints and forced switches. Each time a
// backup and the log that has followed it start, have each row that was promised, and pass pg_amcheck.

import t from 'tap'
import { Random } from '../../lib/random.ts'
import { killOften } from './kills.ts'
import { NO_POSTGRES, programsOf } from './postgres.ts'

const KILLS = 50
const SEED = Number(process.env.ORLOP_SEED ?? 1)

t.setTimeout(0)
t.jobs = 3

for (const major of [15, 17, 18]) {
  const programs = await programsOf(major)
  const random = new Random(SEED + major)
  t.test(`PostgreSQL ${major}`, { skip: programs === undefined && NO_POSTGRES, timeout: 0 }, t =>
    killOften(t, programs, KILLS, random),
  )
}
