import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Test } from 'tap'
import type { TlsFiles } from '#lib/etcd/host/transport.ts'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { isError } from '#lib/etcd/v3/failure.ts'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import { Maintenance } from '#lib/etcd/v3/generated/maintenance_pb.js'
import { Permission_Type } from '#lib/etcd/v3/generated/permission_pb.js'
import { V3Client } from '#lib/etcd/v3/host/client.ts'
import { prefixRange, ZERO } from '#lib/etcd/v3/keys.ts'
import { Member } from '../../cluster/lib/member.ts'
import type { ServerProgram } from '../../cluster/lib/programs.ts'
import { until } from '../../cluster/lib/until.ts'
import { findOriginalsV3 } from '../../compat/lib/programs.ts'
import { ownAddress, ownFolder } from '../../etcd/lib/program.ts'
import { testCertificate } from '../tls/certificates.ts'

/** Waits end as soon as they succeed, so this is only a limit. */
const TIMEOUT_MS = 60_000
const CALL_MS = 3_000
const ROOT = { username: 'root', password: 'root-secret' }

export interface OriginalOptions {
  /** Default 1. */
  size?: 1 | 3
  /** Clients need TLS and a certificate. */
  tls?: boolean
  /** Enables authentication, with a user who may read and write only keys with these prefixes. */
  user?: { username: string; password: string; prefixes: readonly string[] }
  /** More flags for each member, such as `--max-txn-ops=16`. */
  flags?: readonly string[]
}

/** A `Disturbance` goes on in the background. Its counts grow as it does. */
export interface Disturbance {
  readonly compactions: number
  readonly leaderChanges: number
  /** Resolves after at least one compaction and one change of leader, with all members running. */
  stop(): Promise<void>
}

/** `OriginalCluster` is a cluster of the original etcd 3.5 without the v2 API, for the time of a test. */
export class OriginalCluster {
  readonly members: Member[] = []
  /** The files of an authority, and of a certificate for members and clients alike. They exist with `tls`. */
  readonly tlsPaths: Record<'ca' | 'cert' | 'key', string>
  readonly #clients = new Map<Member, V3Client>()
  #tls: TlsFiles | undefined
  #client: V3Client | undefined
  #stopDisturbing: (() => Promise<unknown>) | undefined

  private constructor(folder: string) {
    const pem = (name: string): string => join(folder, `${name}.pem`)
    this.tlsPaths = { ca: pem('ca'), cert: pem('cert'), key: pem('key') }
  }

  /** `start` resolves when every member serves. */
  static async start(t: Test, options: OriginalOptions = {}): Promise<OriginalCluster> {
    const folder = await ownFolder(t)
    const cluster = new OriginalCluster(folder)
    t.teardown(() => cluster.#remove())
    await cluster.#found(folder, options)
    cluster.#connect(undefined)
    for (const member of cluster.members) await cluster.#ready(member)
    if (options.user !== undefined) await cluster.#enableAuth(options.user)
    return cluster
  }

  get endpoints(): string[] {
    return this.members.map(({ clientUrl }) => clientUrl)
  }

  /** `client` has all rights and all endpoints. */
  get client(): V3Client {
    return this.#client!
  }

  /** `compact` drops all history before the current revision, and returns that revision. */
  async compact(): Promise<number> {
    const { revision } = (await this.client.call(KV.method.range, { key: ZERO })).header!
    await this.client.call(KV.method.compact, { revision }, { isRepeatable: true }).catch(error => {
      if (!isError(error, ERRORS.compacted)) throw error
    })
    return Number(revision)
  }

  /** `leader` resolves when a running member, other than `former`, says that it leads. */
  async leader(former?: Member): Promise<Member> {
    const candidates = (): Member[] => this.members.filter(member => member.isRunning && member !== former)
    return await until('a leader', TIMEOUT_MS, async () => {
      for (const member of candidates()) {
        const { header, leader } = await this.#status(member)
        if (leader === header!.memberId) return member
      }
      return undefined
    })
  }

  /** `moveLeader` hands the lead to another member. It needs three. */
  async moveLeader(): Promise<void> {
    const former = await this.leader()
    const heir = this.members.find(member => member.isRunning && member !== former)!
    const targetID = (await this.#status(heir)).header!.memberId
    await until('the lead to move', TIMEOUT_MS, async () => {
      const leader = await this.leader()
      if (leader === former)
        await this.#clients.get(former)!.call(Maintenance.method.moveLeader, { targetID })
      return leader !== former
    })
  }

  /** `killLeader` kills the leader, and starts it again once another leads, or at once if it is alone. */
  async killLeader(): Promise<void> {
    const former = await this.leader()
    await former.kill()
    if (this.members.length > 1) await this.leader(former)
    await former.start()
    await this.#ready(former)
  }

  /** `disturb` compacts and changes the leader again and again. By default it moves and kills the leader in turn. */
  disturb(options: { compactMs?: number; leaderMs?: number; leader?: 'move' | 'kill' } = {}): Disturbance {
    const { compactMs = 500, leaderMs = 3_000, leader } = options
    const ending = new AbortController()
    const repeat = async (ms: number, step: () => Promise<void>): Promise<void> => {
      do {
        await pause(ms, undefined, { signal: ending.signal }).catch(() => undefined)
        await step()
      } while (!ending.signal.aborted)
    }
    const done = Promise.allSettled([
      repeat(compactMs, async () => {
        await until('a compaction', TIMEOUT_MS, () => this.compact())
        disturbance.compactions++
      }),
      repeat(leaderMs, async () => {
        const moves = leader === undefined ? disturbance.leaderChanges % 2 === 0 : leader === 'move'
        await (moves && this.members.length > 1 ? this.moveLeader() : this.killLeader())
        disturbance.leaderChanges++
      }),
    ])
    const end = (): typeof done => {
      ending.abort()
      return done
    }
    const stop = async (): Promise<void> => {
      for (const result of await end()) if (result.status === 'rejected') throw result.reason
    }
    const disturbance = { compactions: 0, leaderChanges: 0, stop }
    this.#stopDisturbing = end
    return disturbance
  }

  async #found(folder: string, { size = 1, tls = false, flags = [] }: OriginalOptions): Promise<void> {
    const { server } = await findOriginalsV3()
    const program: ServerProgram = { name: 'original', command: [server], env: {}, isOurs: false }
    const addresses = Array.from({ length: size }, ownAddress)
    const { ca, cert, key } = this.tlsPaths
    const secure = { 'cert-file': cert, 'key-file': key, 'trusted-ca-file': ca, 'client-cert-auth': true }
    if (tls) {
      // A member's gateway connects to the member itself, from the first loopback address.
      this.#tls = testCertificate('etcd', { hosts: [...addresses, '127.0.0.1'] })
      for (const part of ['ca', 'cert', 'key'] as const)
        await writeFile(this.tlsPaths[part], this.#tls[part]!)
    }
    for (const [at, address] of addresses.entries()) {
      const name = `m${at}`
      const clientUrl = `${tls ? 'https' : 'http'}://${address}:2379`
      const own = Object.entries({
        name,
        'data-dir': join(folder, name, 'data'),
        'listen-client-urls': clientUrl,
        'advertise-client-urls': clientUrl,
        'listen-peer-urls': `http://${address}:2380`,
        'initial-advertise-peer-urls': `http://${address}:2380`,
        'initial-cluster': addresses.map((address, at) => `m${at}=http://${address}:2380`).join(','),
        'bcrypt-cost': 4,
        ...(tls ? secure : {}),
      }).map(([flag, value]) => `--${flag}=${value}`)
      const member = new Member({
        name,
        folder: join(folder, name),
        clientUrl,
        flags: [...own, ...flags],
        program,
      })
      this.members.push(member)
      await mkdir(member.folder)
      await member.start()
    }
  }

  #connect(credentials: typeof ROOT | undefined): void {
    this.#disconnect()
    const options = { tls: this.#tls, credentials, timeoutMs: CALL_MS }
    this.#client = new V3Client({ ...options, endpoints: this.endpoints, timeoutMs: TIMEOUT_MS })
    for (const member of this.members)
      this.#clients.set(member, new V3Client({ ...options, endpoints: [member.clientUrl] }))
  }

  #disconnect(): void {
    for (const client of [this.#client, ...this.#clients.values()]) client?.close()
  }

  #status(member: Member) {
    return this.#clients.get(member)!.call(Maintenance.method.status, {})
  }

  async #ready(member: Member): Promise<void> {
    const read = () => this.#clients.get(member)!.call(KV.method.range, { key: ZERO })
    await until(`${member.name} to serve`, TIMEOUT_MS, read).catch((error: Error) => {
      throw new Error(`${error.message}\n${member.log}`)
    })
  }

  async #enableAuth(user: NonNullable<OriginalOptions['user']>): Promise<void> {
    const { client } = this
    for (const { username: name, password } of [ROOT, user]) {
      await client.call(Auth.method.userAdd, { name, password })
      await client.call(Auth.method.roleAdd, { name })
      await client.call(Auth.method.userGrantRole, { user: name, role: name })
    }
    for (const prefix of user.prefixes) {
      const perm = { permType: Permission_Type.READWRITE, ...prefixRange(prefix) }
      await client.call(Auth.method.roleGrantPermission, { name: user.username, perm })
    }
    await client.call(Auth.method.authEnable, {})
    this.#connect(ROOT)
  }

  async #remove(): Promise<void> {
    await this.#stopDisturbing?.()
    this.#disconnect()
    await Promise.all(this.members.map(member => member.remove()))
  }
}
