// Clients that write rows 1, 2, 3, … to a database, and count those that it has acknowledged.

import { type ChildProcess, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { runTool, tryTool } from '#lib/host/run.ts'
import { freePort } from '../../bench/etcd/host/stage.ts'
import { openOriginals } from '../../compat/lib/programs.ts'
import type { Lab } from '../apps/lab.ts'
import { ROOT } from '../lib/image.ts'

export const PASSWORD = 'hush-hush'
export const POSTGRES_PROGRAMS = 'usr/lib/postgresql/17/bin'
const ACCOUNTS = 2000
const RETRY_MS = 1_000

/** The accounts add up to 0, on many pages. So half of a transaction shows, as well as a lost one. */
export const TABLES = `create table if not exists rows (id integer primary key, pad text);
create table if not exists accounts (id integer primary key, balance integer, pad text);
create index if not exists by_balance on accounts (balance);
insert into accounts with recursive n(id) as (select 1 union all select id + 1 from n where id < ${ACCOUNTS})
  select id, 0, '${'x'.repeat(200)}' from n where true on conflict do nothing;`
/** It prints the number of rows, the highest, and the sum of the accounts. */
export const TALLY = 'select count(*), coalesce(max(id), 0), (select sum(balance) from accounts) from rows;'

export const POSTGRES_SERVICE = {
  image: 'postgres:17',
  restart: 'always',
  environment: { POSTGRES_PASSWORD: PASSWORD },
  volumes: ['db:/var/lib/postgresql/data'],
  healthcheck: { test: 'pg_isready -h 127.0.0.1', interval: '60s', timeout: '60s', start_period: '10m' },
  deploy: { update_config: { monitor: '1s' } },
}

interface Dialect {
  tables: string
  /** It prints `row ID` after its commit. */
  transaction(id: number): string
}

/** `Writer` sends one transaction after the other. After a lost connection it sends the last one again. */
export class Writer {
  acknowledged = 0
  /** The longest time between two acknowledgements, since it was last set. */
  longestGapMs = 0
  /** When each row was acknowledged. */
  readonly times: number[] = []
  readonly #dialect: Dialect
  readonly #connect: () => ChildProcess
  readonly #restMs: number
  #client: ChildProcess | undefined
  #running: Promise<void> | undefined
  #isStopped = true

  /** @param connect starts a shell of the database that ends at its first error */
  constructor(
    connect: () => ChildProcess,
    restMs: number,
    dialect: Dialect = { tables: TABLES, transaction },
  ) {
    this.#dialect = dialect
    this.#connect = connect
    this.#restMs = restMs
  }

  /** Returns when the database has taken a few rows. */
  async start(): Promise<this> {
    this.#isStopped = false
    this.#running = this.#run()
    await this.more(3)
    return this
  }

  async more(rows: number): Promise<void> {
    for (const wanted = this.acknowledged + rows; this.acknowledged < wanted;) await pause(100)
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#client?.kill()
    await this.#running
  }

  async #run(): Promise<void> {
    let lastAt: number | undefined
    for (; !this.#isStopped; await pause(RETRY_MS)) {
      const client = this.#connect()
      this.#client = client
      const send = (): void => void client.stdin!.write(this.#dialect.transaction(this.acknowledged + 1))
      client.stdin!.on('error', () => {}).write(this.acknowledged === 0 ? `${this.#dialect.tables}\n` : '')
      send()
      for await (const line of createInterface({ input: client.stdout! })) {
        if (line !== `row ${this.acknowledged + 1}`) continue
        this.acknowledged++
        this.times.push(performance.now())
        this.longestGapMs = Math.max(this.longestGapMs, performance.now() - (lastAt ?? performance.now()))
        await pause(this.#restMs)
        lastAt = performance.now()
        send()
      }
    }
  }
}

function transaction(id: number): string {
  const [from, to] = [(id * 7919) % ACCOUNTS, (id * 104_729 + 1) % ACCOUNTS].map(at => at + 1)
  return `begin; insert into rows values (${id}, '${'y'.repeat(500)}') on conflict do nothing;
update accounts set balance = balance - ${id} where id = ${from}; update accounts set balance = balance + ${id} where id = ${to};
commit;\nselect 'row ${id}';\n`
}

/** `Postgres` reaches the service `db` of `shop` by its name, through a machine, wherever it runs. */
export class Postgres {
  readonly #words: string[]
  readonly #env: NodeJS.ProcessEnv

  private constructor(words: string[], env: NodeJS.ProcessEnv) {
    this.#words = words
    this.#env = env
  }

  static async through(lab: Lab, machine: string): Promise<Postgres> {
    const port = await freePort()
    const forward = `127.0.0.1:${port}:db.shop.cluster.internal:5432`
    lab.orlop.open('ssh', machine, '--', '-N', '-o', 'ControlPath=none', '-L', forward)
    const flags = ['-XAtq', '-v', 'ON_ERROR_STOP=1', '-h', '127.0.0.1', '-p', `${port}`, '-U', 'postgres']
    const { file, args, env } = (await openOriginals('container-postgres')).command(
      `${POSTGRES_PROGRAMS}/psql`,
      flags,
    )
    return new Postgres([file, ...args], {
      ...env,
      PGPASSWORD: PASSWORD,
      PGCONNECT_TIMEOUT: '30',
      PGSSLMODE: 'disable',
      PGGSSENCMODE: 'disable',
    })
  }

  writer(restMs = 100): Writer {
    const [file, ...args] = this.#words
    return new Writer(() => spawn(file!, args, { env: this.#env, stdio: ['pipe', 'pipe', 'ignore'] }), restMs)
  }

  /** Reads all tables and indexes by Debian's pg_amcheck, and returns its status and words. */
  async amcheck(): Promise<string> {
    const [file, ...args] = this.#words.map(word => word.replace(/\/psql$/, '/pg_amcheck'))
    const flags = args.toSpliced(
      args.indexOf('-XAtq'),
      3,
      '--install-missing',
      '--heapallindexed',
      '--parent-check',
      '--progress',
    )
    const { status, stdout, stderr } = await tryTool(file!, [...flags, '-d', 'postgres'], { env: this.#env })
    return `${status} ${stdout}${`${stderr}`.trim().split('\n').at(-1)}`
  }

  /** Returns the numbers of `TALLY`, once the database answers. */
  async tally(triesMax = 300): Promise<number[]> {
    const [file, ...args] = this.#words
    for (let tries = 1; ; tries++, await pause(RETRY_MS)) {
      const ask = runTool(file!, [...args, '-c', TALLY], { env: this.#env })
      const said = await ask.catch(error => (tries < triesMax ? undefined : Promise.reject(error)))
      if (said !== undefined) return numbersOf(`${said}`)
    }
  }
}

/** `sqliteWriter` writes to `/data/db` of a service by its write-ahead log, whose index is mapped into memory. */
export function sqliteWriter(lab: Lab, app: string, restMs = 100): Writer {
  const shell = [
    'sqlite3',
    '-bail',
    '-cmd',
    'pragma journal_mode=wal',
    '-cmd',
    'pragma wal_autocheckpoint=50',
    '/data/db',
  ]
  const words = [join(ROOT, 'build/cli/main.ts'), 'fleetctl', 'exec', app, 'lite', ...shell]
  const connect = (): ChildProcess => {
    const child = spawn(process.execPath, words, { env: lab.env, stdio: ['pipe', 'pipe', 'inherit'] })
    // The end of its input ends the shell in the container too.
    return Object.assign(child, { kill: () => Boolean(child.stdin.end()) })
  }
  return new Writer(connect, restMs)
}

/** `numbersOf` reads a line of `TALLY`. */
export function numbersOf(text: string): number[] {
  return text.trim().split('|').map(Number)
}
