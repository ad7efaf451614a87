import { accessSync, constants } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { Test } from 'tap'
import { ask } from '../../../cluster/lib/ask.ts'
import { Member } from '../../../cluster/lib/member.ts'
import { ServerProcess } from '../../../cluster/lib/process.ts'
import { findServer } from '../../../cluster/lib/programs.ts'
import { until } from '../../../cluster/lib/until.ts'
import { testCertificate } from '../../../lib/tls/certificates.ts'
import { ownAddress, ownFolder } from '../../lib/program.ts'

/** Waits end as soon as they succeed, so this is only a limit. Some of these clients are slow to start on a busy host. */
export const TIMEOUT_MS = 120_000
/** Each probe costs a client processor time, and some ask their own database. */
const POLL_MS = 200
const LOG_SHOWN = 3_000
const SECURE_PORT = 2381

/** `TlsFiles` holds the paths of an authority, and of a certificate that serves members and clients alike. */
export type TlsFiles = Record<'ca' | 'cert' | 'key', string>

/**
 * `Stage` is a cluster with the programs that use it, for the time of a test. ORLOP_ETCD_SERVER names another etcd than
 * ours, to check the test itself.
 */
export class Stage {
  readonly folder: string
  readonly tls: TlsFiles
  readonly members: Member[] = []
  readonly #clients: { name: string; process: ServerProcess }[] = []

  private constructor(folder: string) {
    this.folder = folder
    this.tls = { ca: join(folder, 'ca.pem'), cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') }
  }

  /** `open` resolves when the members have agreed on their version, and so serve v3. */
  static async open(t: Test, size: number): Promise<Stage> {
    const stage = new Stage(await ownFolder(t))
    t.teardown(async () => {
      await Promise.all(stage.#clients.map(({ process }) => process.kill()))
      await Promise.all(stage.members.map(member => member.remove()))
    })
    await stage.#found(Array.from({ length: size }, ownAddress))
    for (const member of stage.members) await stage.#ready(member)
    return stage
  }

  get clientUrls(): string[] {
    return this.members.map(({ clientUrl }) => clientUrl)
  }

  /** `accidents` lists the members that exited by themselves, with their logs. */
  get accidents(): string[] {
    return this.members.flatMap(({ accidents }) => accidents)
  }

  /** `roles` resolves when all running members name the same one of them as their leader. */
  async roles(): Promise<{ leader: Member; followers: Member[] }> {
    return await this.until('a leader', async () => {
      const running = this.members.filter(({ isRunning }) => isRunning)
      const statuses = await Promise.all(running.map(member => member.status()))
      const leader = running.find(({ name }) => statuses.every(status => status.leader === name))
      return leader && { leader, followers: running.filter(member => member !== leader) }
    })
  }

  /** `start` starts a client of the cluster. */
  async start(name: string, command: [string, ...string[]], cwd = this.folder): Promise<ServerProcess> {
    const process = await ServerProcess.start({ name, command, env: {}, isOurs: false }, [], cwd)
    this.#clients.push({ name, process })
    return process
  }

  /** `until` polls until `probe` returns a value. On timeout it throws with the logs of all programs. */
  async until<T>(
    what: string,
    probe: () => Promise<T | undefined | false> | T | undefined | false,
  ): Promise<T> {
    let probes = 0
    const slowly = async () => {
      if (probes++ > 0) await pause(POLL_MS)
      return await probe()
    }
    return await until(what, TIMEOUT_MS, slowly).catch((error: Error) => {
      const logs = [
        ...this.members,
        ...this.#clients.map(({ name, process }) => ({ name, log: process.log })),
      ]
      throw new Error(
        [error.message, ...logs.map(({ name, log }) => `--- ${name}\n${log.slice(-LOG_SHOWN)}`)].join('\n'),
      )
    })
  }

  /**
   * `killEach` kills the leader and then each other member, one at a time, so that every client loses the member that it
   * talks to. Each stays away until `meanwhile` resolves.
   */
  async killEach(meanwhile: (round: number) => Promise<unknown>): Promise<void> {
    const { leader, followers } = await this.roles()
    for (const [round, member] of [leader, ...followers].entries()) {
      await member.kill()
      await meanwhile(round)
      await member.start()
      await this.#ready(member)
    }
  }

  async #found(addresses: readonly string[]): Promise<void> {
    const program = await findServer(process.env)
    const certificate = testCertificate('etcd', { hosts: addresses })
    for (const part of ['ca', 'cert', 'key'] as const) await writeFile(this.tls[part], certificate[part])
    for (const [at, address] of addresses.entries()) {
      const [name, clientUrl, peerUrl] = [`m${at}`, `http://${address}:2379`, `http://${address}:2380`]
      const folder = join(this.folder, name)
      const flags = Object.entries({
        name,
        'data-dir': join(folder, 'data'),
        'listen-client-urls': `${clientUrl},${secureUrlOf({ clientUrl })}`,
        'advertise-client-urls': clientUrl,
        'listen-peer-urls': peerUrl,
        'initial-advertise-peer-urls': peerUrl,
        'initial-cluster': addresses.map((address, at) => `m${at}=http://${address}:2380`).join(','),
        'cert-file': this.tls.cert,
        'key-file': this.tls.key,
        'trusted-ca-file': this.tls.ca,
        'client-cert-auth': 'true',
      }).map(([flag, value]) => `--${flag}=${value}`)
      const member = new Member({ name, folder, clientUrl, flags, program })
      this.members.push(member)
      await mkdir(folder)
      await member.start()
    }
  }

  async #ready(member: Member): Promise<void> {
    await member.ready(TIMEOUT_MS)
    await this.until(`${member.name} to know the cluster's version`, async () => {
      const { text } = await ask(member.clientUrl, { path: '/version', timeoutMs: TIMEOUT_MS })
      const { etcdserver, etcdcluster } = JSON.parse(text) as Record<string, string>
      return etcdcluster === etcdserver!.replace(/\d+$/, '0')
    })
  }
}

/** `secureUrlOf` returns the other client URL of a member, which demands the certificate. */
export function secureUrlOf({ clientUrl }: Pick<Member, 'clientUrl'>): string {
  return `https://${new URL(clientUrl).hostname}:${SECURE_PORT}`
}

/** `findProgram` returns the path of a program on PATH, or undefined. */
export function findProgram(name: string): string | undefined {
  const folders = (process.env.PATH ?? '').split(delimiter).filter(folder => folder !== '')
  return folders.map(folder => join(folder, name)).find(isExecutable)
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}
