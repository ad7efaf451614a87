import { execFile } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { chown, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { Test } from 'tap'
import { request } from '#lib/http/host/client.ts'
import type { ServerProcess } from '../../../cluster/lib/process.ts'
import { ownAddress, ownFolder } from '../../lib/program.ts'
import { hasModules, PYTHON } from './debian.ts'
import { type Stage, TIMEOUT_MS } from './stage.ts'

/** The lease of the primary. Patroni takes no shorter one, and wants `loop_wait + 2 * retry_timeout` within it. */
export const TTL_SECONDS = 20

const VERSIONS = '/usr/lib/postgresql'
/** PostgreSQL refuses to run as root. */
const NOBODY = process.getuid!() === 0 ? 65_534 : undefined
const API_PORT = 8008
/** A PostgreSQL of the host may listen on the usual port of every address. */
const DATABASE_PORT = 15_432
const PASSWORD = randomUUID()

const programs = (existsSync(VERSIONS) ? readdirSync(VERSIONS) : [])
  .map(version => join(VERSIONS, version, 'bin'))
  .find(folder => existsSync(join(folder, 'postgres')))

/** `patroniIsMissing` says why Patroni cannot run here, or false. */
export const patroniIsMissing: string | false =
  (programs === undefined || !hasModules('patroni', 'etcd')) &&
  "needs Debian's packages patroni, python3-etcd and postgresql"

/** `PatroniNode` is one Patroni with its PostgreSQL. */
export class PatroniNode {
  readonly name: string
  readonly #address = ownAddress()
  readonly #folder: string
  #process: ServerProcess | undefined

  private constructor(name: string, folder: string) {
    this.name = name
    this.#folder = folder
  }

  static async start(t: Test, stage: Stage, name: string): Promise<PatroniNode> {
    const folder = await ownFolder(t)
    const node = new PatroniNode(name, folder)
    // Patroni gives PostgreSQL a session of its own, so it would outlive an interrupted test.
    process.on('exit', () => node.#stopDatabase())
    t.teardown(() => node.kill())
    const file = join(folder, 'patroni.yml')
    await writeFile(file, JSON.stringify(node.#settings(stage)))
    const command: [string, ...string[]] = [PYTHON, '-m', 'patroni', file]
    if (NOBODY !== undefined) {
      for (const path of [folder, file]) await chown(path, NOBODY, NOBODY)
      command.unshift('setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups', '--reset-env')
    }
    node.#process = await stage.start(name, command, folder)
    return node
  }

  get log(): string {
    return this.#process?.log ?? ''
  }

  /** `api` asks Patroni's REST API. */
  async api(method: string, path: string, sent?: object): Promise<Record<string, unknown>> {
    const url = `http://${this.#address}:${API_PORT}${path}`
    const { status, body } = await request({
      url,
      method,
      timeoutMs: TIMEOUT_MS,
      ...(sent && { body: JSON.stringify(sent) }),
    })
    if (status !== 200) throw new Error(`${method} ${url}: ${status} ${body}`)
    return JSON.parse(body.toString())
  }

  /** `isPrimary` tells whether PostgreSQL takes writes. Patroni asks it again for each of these requests. */
  async isPrimary(): Promise<boolean> {
    const status = await this.api('GET', '/patroni').catch(() => undefined)
    return status?.state === 'running' && (status.role === 'master' || status.role === 'primary')
  }

  async sql(statement: string): Promise<string> {
    const words = ['-XAt', '-h', this.#folder, '-p', `${DATABASE_PORT}`, '-U', 'postgres', '-c', statement]
    const { stdout } = await promisify(execFile)(join(programs!, 'psql'), words, {
      env: {},
      timeout: TIMEOUT_MS,
    })
    return stdout.trim()
  }

  /** `kill` ends both programs without a word to etcd, as a power cut would. */
  async kill(): Promise<void> {
    this.#process?.signal('SIGKILL')
    this.#stopDatabase()
    await this.#process?.ended
  }

  /** PostgreSQL's immediate shutdown also ends its children, frees its shared memory and removes the file of its id. */
  #stopDatabase(): void {
    try {
      const pid = Number.parseInt(readFileSync(join(this.#folder, 'data/postmaster.pid'), 'utf8'), 10)
      if (pid > 0) process.kill(pid, 'SIGQUIT')
    } catch (error) {
      if (!['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code!)) throw error
    }
  }

  #settings(stage: Stage): object {
    const [api, database] = [API_PORT, DATABASE_PORT].map(port => `${this.#address}:${port}`)
    return {
      scope: 'test',
      name: this.name,
      etcd3: { hosts: stage.clientUrls.map(url => new URL(url).host) },
      restapi: { listen: api, connect_address: api },
      watchdog: { mode: 'off' },
      bootstrap: {
        dcs: { ttl: TTL_SECONDS, loop_wait: 2, retry_timeout: 9 },
        initdb: ['no-sync', { locale: 'C' }],
      },
      postgresql: {
        listen: database,
        connect_address: database,
        bin_dir: programs,
        data_dir: join(this.#folder, 'data'),
        pgpass: join(this.#folder, 'pgpass'),
        authentication: {
          superuser: { username: 'postgres', password: PASSWORD },
          replication: { username: 'replicator', password: PASSWORD },
        },
        pg_hba: [
          'local all all trust',
          'host all all 127.0.0.0/8 md5',
          'host replication all 127.0.0.0/8 md5',
        ],
        parameters: { unix_socket_directories: this.#folder, shared_buffers: '16MB', fsync: 'off' },
        basebackup: [{ checkpoint: 'fast' }, 'no-sync'],
      },
    }
  }
}
