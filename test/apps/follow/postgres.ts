// A real PostgreSQL in namespaces of its own, as in a container. Its files belong to whoever runs the test.

import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { createInterface } from 'node:readline'
import { isThere } from '#lib/host/files.ts'
import { runTool, tryTool } from '#lib/host/run.ts'
import { until } from '../../fleet/lib/live.ts'
import { fromConda } from '../../lib/offsite.ts'

export const NO_POSTGRES = "needs Debian's postgresql, or micromamba"
/** PostgreSQL refuses to run as root. */
const AS_USER = ['--map-user=1000', '--map-group=1000']
const WAIT_MS_MAX = 120_000

/** `programsOf` returns the folder with the programs of a major version. */
export async function programsOf(major: number): Promise<string | undefined> {
  const debian = `/usr/lib/postgresql/${major}/bin`
  if (await isThere(`${debian}/pg_amcheck`)) return debian
  const path = await fromConda(`postgresql=${major}`, 'postgres')
  return path && dirname(path)
}

/** `initdb` makes a database. Its user has a name, since the one in the namespace has none. */
export async function initdb(programs: string, folder: string, flags: string[] = []): Promise<void> {
  const words = ['-D', folder, '-U', 'postgres', '-A', 'trust', '--locale=C', '--no-sync', ...flags]
  await runTool('unshare', ['--map-user=65534', '--map-group=65534', `${programs}/initdb`, ...words])
}

/** `Postgres` is a server that runs. */
export class Postgres {
  log = ''
  readonly folder: string
  readonly #programs: string
  readonly #sockets: string
  readonly #process: ChildProcess
  readonly #exit: Promise<unknown>
  readonly #clients: ChildProcess[] = []

  private constructor(programs: string, folder: string, sockets: string, settings: object) {
    this.folder = folder
    this.#programs = programs
    this.#sockets = sockets
    const all = {
      listen_addresses: '',
      dynamic_shared_memory_type: 'sysv',
      shared_buffers: '32MB',
      ...settings,
    }
    const flags = Object.entries(all).flatMap(([name, value]) => ['-c', `${name}=${value}`])
    const container = ['unshare', ...AS_USER, '--ipc', '--pid', '--fork', '--kill-child']
    const words = ['--pdeathsig', 'KILL', ...container, `${programs}/postgres`, '-D', folder, '-k', sockets]
    this.#process = spawn('setpriv', [...words, ...flags], { stdio: ['ignore', 'ignore', 'pipe'] })
    this.#process.stderr!.on('data', text => (this.log += text))
    this.#exit = once(this.#process, 'close')
  }

  /** Returns when it has recovered. */
  static async start(programs: string, folder: string, settings = {}): Promise<Postgres> {
    const server = new Postgres(programs, folder, await mkdtemp(join(tmpdir(), 'pg-')), settings)
    const isUp = () => /ready to accept (read.only )?connections/.test(server.log)
    await until(() => isUp() || server.#process.exitCode !== null, WAIT_MS_MAX)
    if (!isUp()) throw new Error(`PostgreSQL does not start: ${server.log}`)
    return server
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill()
  }

  /** Runs each statement in a transaction of its own, and returns their rows. */
  async sql(...statements: string[]): Promise<string> {
    const flags = ['-XAtq', '-v', 'ON_ERROR_STOP=1', ...statements.flatMap(one => ['-c', one])]
    return `${await this.run('psql', flags)}`.trim()
  }

  sqlAtOnce(statement: string): void {
    execFileSync(`${this.#programs}/psql`, ['-Xqc', statement], { env: this.#env() })
  }

  run(program: string, flags: string[]): Promise<Buffer> {
    // Linux shares a busy processor between sessions, so in this one a client would compete with the follower alone.
    return runTool('setsid', ['--wait', `${this.#programs}/${program}`, ...flags], { env: this.#env() })
  }

  /** Starts a client that ends with the server. */
  spawn(program: string, flags: string[]): ChildProcess {
    const client = spawn(`${this.#programs}/${program}`, flags, {
      env: this.#env(),
      stdio: ['pipe', 'pipe', 'ignore'],
    })
    client.stdin.on('error', () => {})
    this.#clients.push(client)
    return client
  }

  /** Adds rows to the table `acks` until the server ends. The list gets the time at which each was acknowledged. */
  countRows(first: number): number[] {
    const [times, client] = [[] as number[], this.spawn('psql', ['-XAt', '-v', 'ON_ERROR_STOP=1'])]
    const insert = () => client.stdin!.write(`insert into acks values (${first + times.length});\n`)
    createInterface({ input: client.stdout! }).on('line', () => {
      times.push(Date.now())
      setTimeout(insert, 10)
    })
    insert()
    return times
  }

  /** Returns what pg_amcheck has found in all tables and indexes of all databases. */
  async check(): Promise<string> {
    const flags = ['--all', '--install-missing', '--heapallindexed']
    const { status, stdout, stderr } = await tryTool(`${this.#programs}/pg_amcheck`, flags, {
      env: this.#env(),
    })
    return status === 0 ? `${stdout}` : `${status} ${stdout}${stderr}`
  }

  /** The postmaster's ID, as this test sees it. */
  async pid(): Promise<number> {
    return (await childrenOf(this.#process.pid!))[0]!
  }

  /** Copies its files as they are at one instant. */
  async copyTo(folder: string): Promise<void> {
    const postmaster = await this.pid()
    await signalAll([postmaster], 'SIGSTOP')
    const children = await childrenOf(postmaster)
    await signalAll(children, 'SIGSTOP')
    await runTool('cp', ['-a', this.folder, folder]).finally(() =>
      signalAll([...children, postmaster], 'SIGCONT'),
    )
  }

  /** Shuts it down in order. */
  async stop(): Promise<void> {
    process.kill(await this.pid(), 'SIGINT')
    await this.#exit
    await this.kill()
  }

  /** Ends all of its processes at once, with their namespace. */
  async kill(): Promise<void> {
    this.#process.kill('SIGKILL')
    await this.#exit
    for (const client of this.#clients) client.kill('SIGKILL')
    await rm(this.#sockets, { recursive: true, force: true })
  }

  #env(): NodeJS.ProcessEnv {
    return { PATH: process.env.PATH, PGHOST: this.#sockets, PGUSER: 'postgres' }
  }
}

async function childrenOf(pid: number): Promise<number[]> {
  return (await readFile(`/proc/${pid}/task/${pid}/children`, 'utf8')).split(' ').filter(Boolean).map(Number)
}

/** A process stops only when its system call has returned. */
async function signalAll(pids: number[], signal: 'SIGSTOP' | 'SIGCONT'): Promise<void> {
  for (const pid of pids)
    try {
      process.kill(pid, signal)
    } catch {
      // A backend may have ended.
    }
  const isStill = async (pid: number) =>
    /\) [TZ] /.test(await readFile(`/proc/${pid}/stat`, 'utf8').catch(() => ') Z '))
  if (signal === 'SIGSTOP') for (const pid of pids) await until(() => isStill(pid), WAIT_MS_MAX)
}
