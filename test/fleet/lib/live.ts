import { randomUUID } from 'node:crypto'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { type KeyConnection, openKeyStore } from '#lib/etcd/host/open.ts'
import { Keys } from '#lib/fleet/registry/keys.ts'
import type { LocalUnits } from '../../../daemons/fleet/api/backend.ts'
import { ApiServer } from '../../../daemons/fleet/api/host/server.ts'
import { NodeBackend } from '../../../daemons/fleet/backend.ts'
import { systemClock } from '../../../daemons/fleet/host/clock.ts'
import { type Log, SILENT } from '../../../daemons/fleet/log.ts'
import { FleetNode } from '../../../daemons/fleet/node.ts'
import { processIo } from '../../../daemons/fleetctl/host/process.ts'
import type { Io } from '../../../daemons/fleetctl/io.ts'
import { runProgram } from '../../../daemons/fleetctl/program.ts'
import { patience } from '../../lib/pace.ts'
import { olderStore } from './older.ts'
import { originalApi, originalStore } from './original.ts'
import { type LiveStore, startChosenStore, startMember } from './stores.ts'
import { FakeSystemd } from './systemd.ts'

/** `TTL_MS` is long because these tests check output: a host that stalls for a second must not lose a machine. */
const TTL_MS = 30_000
/** As fleetd's timeout, on a host that may be busy. */
const REQUEST_MS = patience(5_000)
const CLOSE_GRACE_MS = 100
/** Commands poll `HASTE` times as often as in real use. */
const HASTE = 5

/** `Result` holds a command's output and exit status. */
export interface Result {
  status: number
  out: string
  err: string
  /** Programs that it ran: ssh, systemctl, journalctl. */
  ran: string[]
}

/** `CommandOptions` says how fleetctl is run. */
export interface CommandOptions {
  /** On its disk, by path. */
  files?: Record<string, string | Uint8Array>
  env?: Record<string, string>
  /** `machineId` identifies the machine on which fleetctl runs. */
  machineId?: string
  /** Status of ssh, systemctl and journalctl, which are not really run. */
  programStatus?: number
  /** `out` receives the output as it is printed. */
  out?: (text: string) => void
  /** `etcd` reads and writes the registry; else the API of the first machine does, `original` as the original has it. */
  driver?: 'API' | 'etcd' | 'original'
}

/** `LiveFleetOptions` configures a `LiveFleet`. */
export interface LiveFleetOptions {
  /** An etcd to start with its flags; ours when not given. */
  server?: { file: string; flags: readonly string[] }
  /** A store that runs already, in place of `server`. The fleet stops it. */
  store?: LiveStore
  /** The log of all daemons. */
  log?: Log
  /** `ttlMs` sets the heartbeat's TTL, for tests that wait for its expiry or renewal. */
  ttlMs?: number
}

/** A machine whose systemd is in memory; all else is real. */
export interface LiveMachine {
  id: string
  ip: string
  systemd: FakeSystemd
  node: FleetNode
  api: ApiServer
  url: string
}

/** Machines of a fleet over a real etcd, in real time, with APIs on loopback. */
export class LiveFleet {
  readonly machines: LiveMachine[] = []
  readonly store: LiveStore
  /** The URLs of the store, with commas between them. */
  readonly etcd: string
  /** `etcdPid` is the process ID of etcd. */
  readonly etcdPid: number
  readonly folder: string
  readonly #ttlMs: number
  readonly #log: Log
  readonly #closing: (() => Promise<void> | void)[] = []

  private constructor(store: LiveStore, folder: string, { ttlMs = TTL_MS, log = SILENT }: LiveFleetOptions) {
    this.store = store
    this.etcd = store.endpoints.join(',')
    this.etcdPid = store.pid
    this.folder = folder
    this.#ttlMs = ttlMs
    this.#log = log
  }

  static async open(options: LiveFleetOptions = {}): Promise<LiveFleet> {
    const { server } = options
    const store =
      options.store ?? (await (server === undefined ? startChosenStore() : startMember(2, server)))
    return new LiveFleet(store, await mkdtemp(join(tmpdir(), 'orlop-fleet-')), options)
  }

  /** Opens a connection to the store, which the caller closes. */
  async connect(): Promise<KeyConnection> {
    const { endpoints, api } = this.store
    return await openKeyStore({ endpoints, api, apiSetting: 'etcd_api', headerTimeoutMs: REQUEST_MS })
  }

  /**
   * A machine whose ID is that letter many times.
   *
   * @param own.isOriginal its daemon knows no more than the original's
   * @param own.systemd of a machine that has run another daemon before
   */
  async add(
    letter: string,
    metadata: Record<string, string> = {},
    own: { isOriginal?: boolean; systemd?: FakeSystemd; ip?: string } = {},
  ): Promise<LiveMachine> {
    const id = letter.repeat(32)
    const ip = own.ip ?? `10.0.0.${this.machines.length + 1}`
    const systemd = own.systemd ?? new FakeSystemd()
    const client = await this.connect()
    const keys = new Keys('/_coreos.com/fleet/')
    let url = ''
    const node = new FleetNode({
      store:
        own.isOriginal === true ? originalStore(olderStore(client.keys, keys, id), systemClock) : client.keys,
      keys,
      systemd,
      files: systemd,
      clock: systemClock,
      log: this.#log,
      machineId: id,
      describe: async () => ({
        id,
        ip,
        metadata,
        version: 'v1',
        capacity: { memoryBytes: 1 << 30, cpuMillis: 2000 },
        boot: id,
        api: url,
      }),
      agentTtlMs: this.#ttlMs,
      engineIntervalMs: 500,
      disableEngine: false,
      rebalanceMax: 0,
    })
    const backend = new NodeBackend(node, id, { clock: systemClock, log: SILENT, nextId: () => randomUUID() })
    const api = new ApiServer({ backend, local: localUnits(systemd, letter), log: SILENT, tokenLimit: 100 })
    await api.listen({ path: this.socketOf(letter) })
    const bound = await api.listen({ host: '127.0.0.1', port: 0 })
    url = 'port' in bound ? `http://127.0.0.1:${bound.port}` : ''
    node.onReturn = () => backend.reread()
    node.start()
    this.#closing.push(async () => {
      await node.kill()
      backend.close()
      await api.close(CLOSE_GRACE_MS)
      client.close()
    })
    const machine = { id, ip, systemd, node, api, url }
    this.machines.push(machine)
    await until(() => node.presence.trouble === undefined)
    return machine
  }

  socketOf(letter: string): string {
    return join(this.folder, `${letter}.sock`)
  }

  /** Runs fleetctl against the first machine, with these files on its disk. */
  async fleetctl(words: readonly string[], options: CommandOptions = {}): Promise<Result> {
    const result: Result = { status: 0, out: '', err: '', ran: [] }
    const real = processIo()
    const io: Io = {
      ...real,
      out: text => {
        result.out += text
        options.out?.(text)
      },
      err: text => {
        result.err += text
      },
      env: options.env ?? this.#env(options.driver ?? 'API'),
      readFile: async path => {
        const file = options.files?.[path]
        return typeof file === 'string' ? Buffer.from(file) : file
      },
      run: async (program, args) => {
        result.ran.push([program, ...args].join(' '))
        return options.programStatus ?? 0
      },
      machineId: async () => options.machineId ?? '',
      connect: async where =>
        options.driver === 'original' ? originalApi(await real.connect(where)) : await real.connect(where),
      isTerminal: false,
      sleep: ms => pause(ms / HASTE),
    }
    result.status = await runProgram(words, io)
    return result
  }

  #env(driver: NonNullable<CommandOptions['driver']>): Record<string, string> {
    const api = { FLEETCTL_ENDPOINT: `unix://${this.socketOf('a')}`, HOME: this.folder }
    const etcd = {
      FLEETCTL_DRIVER: 'etcd',
      FLEETCTL_ENDPOINT: this.etcd,
      FLEETCTL_ETCD_API: `${this.store.api}`,
    }
    return driver !== 'etcd' ? api : { ...api, ...etcd }
  }

  async close(): Promise<void> {
    await Promise.all(this.#closing.map(end => end()))
    await this.store.stop()
    await rm(this.folder, { recursive: true, force: true })
  }
}

/** `until` waits until the condition holds. */
export async function until(condition: () => boolean | Promise<boolean>, maxMs = 15_000): Promise<void> {
  const waitMs = patience(maxMs)
  const end = performance.now() + waitMs
  while (!(await condition())) {
    if (performance.now() > end) throw new Error(`not so after ${waitMs} ms: ${condition}`)
    await pause(25)
  }
}

function localUnits(systemd: FakeSystemd, letter: string): LocalUnits {
  return {
    status: async name => ({
      output: `${name} on ${letter}: ${systemd.units.get(name)?.active}\n`,
      status: 0,
    }),
    async *journal(name, { lines }) {
      for (let line = 1; line <= lines; line++) yield `${name} line ${line} on ${letter}`
    },
  }
}
