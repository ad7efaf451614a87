// Backups are restored on the host by plain restic, and judged by their database's own check.

import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Kit } from '#lib/apps/backup/offsite.ts'
import { parsePoints } from '#lib/apps/backup/points.ts'
import { runTool, tryTool } from '#lib/host/run.ts'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { openOriginals } from '../../compat/lib/programs.ts'
import { resticTools } from '../../lib/offsite.ts'
import { numbersOf, POSTGRES_PROGRAMS, TALLY } from './rows.ts'

const AMCHECK = `create extension amcheck;
select 'checked ' || count(*) from (select bt_index_parent_check(indexrelid, true, true) from pg_index) as checks;
select 'damaged ' || count(*) from pg_class, verify_heapam(oid) where relkind = 'r';
select 'tally ' || concat_ws('|', a, b, c) from (${TALLY.slice(0, -1)}) as tally(a, b, c);
`

/** `PlainRestic` knows nothing but the kit. */
export class PlainRestic {
  readonly #program: string
  readonly #env: NodeJS.ProcessEnv

  private constructor(program: string, env: NodeJS.ProcessEnv) {
    this.#program = program
    this.#env = env
  }

  static async open(kit: string, folder: string): Promise<PlainRestic> {
    const { password, offsite } = JSON.parse(await readFile(kit, 'utf8')) as Kit
    const url = `${offsite!.url.replace(HOST_FROM_GUEST, '127.0.0.1')}/${folder}`
    const env = { ...offsite!.variables, RESTIC_PASSWORD: password, RESTIC_REPOSITORY: url }
    return new PlainRestic(join((await resticTools()).programs, 'restic'), env)
  }

  /** Restores the whole backup of this number into an empty folder. */
  async restore(number: number, folder: string): Promise<void> {
    const run = (...args: string[]) =>
      runTool(this.#program, ['--no-cache', '--no-lock', ...args], { env: this.#env })
    const point = parsePoints(`${await run('snapshots', '--json')}`).find(
      one => one.number === number && one.isWhole,
    )
    if (point === undefined) throw new Error(`there is no whole backup ${number}`)
    await rm(folder, { recursive: true, force: true })
    await run('restore', point.id, '--target', folder)
  }
}

/** `checkPostgres` recovers a folder, reads all its tables and indexes by amcheck, and returns the `TALLY`. */
export async function checkPostgres(folder: string): Promise<number[]> {
  const tools = await openOriginals('container-postgres')
  const program = `${POSTGRES_PROGRAMS}/postgres`
  const { file, args, env } = tools.command(program, [
    '--single',
    '-F',
    '-D',
    folder,
    '-c',
    'exit_on_error=on',
    'postgres',
  ])
  // The file names a process of the container. PostgreSQL finds its own files by the path that it is called by.
  await rm(join(folder, 'postmaster.pid'), { force: true })
  const words = args.with(args.indexOf('--argv0') + 1, tools.path(program))
  const { status, stdout, stderr } = await tryTool(file, words, { env, input: AMCHECK })
  const [checked, damaged, tally] = ['checked', 'damaged', 'tally'].map(
    word => new RegExp(`"${word} (.*?)"`).exec(`${stdout}`)?.[1],
  )
  if (status !== 0 || !(Number(checked) > 100) || damaged !== '0')
    throw new Error(`PostgreSQL: ${stdout}${stderr}`)
  return numbersOf(tally!)
}

/** `checkSqlite` returns the `TALLY` of a database that passes its integrity check. */
export async function checkSqlite(file: string): Promise<number[]> {
  const { stdout } = await (await resticTools()).run('sqlite3', [file, `pragma integrity_check; ${TALLY}`])
  if (!stdout.startsWith('ok\n')) throw new Error(`SQLite: ${stdout}`)
  return numbersOf(stdout.slice('ok\n'.length))
}
