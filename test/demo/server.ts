import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { promisify } from 'node:util'
import { request } from '#lib/http/host/client.ts'
import type { Group, MachineLife, Policy } from '../../update-engine/server/api.ts'
import { ROOT } from '../vm/lib/image.ts'

const ORLOP = ['--disable-warning=ExperimentalWarning', join(ROOT, 'build/cli/main.ts')]

/** The server looks into its folder each half minute. */
const LOOK_MS = 1000
const LOOKS_MAX = 300

async function runOrlop(words: string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [...ORLOP, ...words])).stdout
}

/** `DemoServer` runs and queries an update server as an operator would. */
export class DemoServer {
  readonly url: string
  readonly #child: ChildProcess
  readonly #token: string

  private constructor(url: string, child: ChildProcess, token: string) {
    this.url = url
    this.#child = child
    this.#token = token
  }

  /** @param orlop types an `orlop` command, and gives what it printed */
  static async start(
    folder: string,
    releases: string,
    orlop: (words: string[]) => Promise<string> = runOrlop,
  ): Promise<DemoServer> {
    const token = (await orlop(['serve', 'token', 'demo', '--role', 'admin', '--data', folder])).trim()
    const words = ['serve', '--data', folder, '--release', releases, '--listen', '127.0.0.1:0']
    const child = spawn(process.execPath, [...ORLOP, ...words], { stdio: ['ignore', 'ignore', 'pipe'] })
    for await (const line of createInterface(child.stderr)) {
      const url = /^answers at (\S+)$/.exec(line)?.[1]
      if (url === undefined) continue
      child.stderr.resume()
      return new DemoServer(url, child, token)
    }
    throw new Error('orlop serve did not start')
  }

  /** Machines use this URL as SERVER. It has the host's address in QEMU's user network. */
  get forMachines(): string {
    return this.url.replace('127.0.0.1', '10.0.2.2')
  }

  async group(): Promise<Group> {
    return (await this.#ask('GET', 'groups/stable')) as Group
  }

  /** `machine` looks up a machine and its history by display name. */
  async machine(name: string): Promise<MachineLife> {
    const { machines } = (await this.#ask('GET', `machines?search=${name}`)) as { machines: MachineLife[] }
    return (await this.#ask('GET', `machines/${machines[0]!.id}`)) as MachineLife
  }

  /**
   * `hurry` updates one machine first, then all as soon as that one is healthy, so that the demo does not take hours.
   *
   * @param parts machines of each stage, out of 10,000
   */
  async hurry(parts: readonly number[] = [100, 10_000]): Promise<void> {
    const policy = (await this.#ask('GET', 'groups/stable/policy')) as Policy
    const stages = parts.map(permyriad => ({ permyriad, soakMinutes: 0 }))
    await this.#ask('PUT', 'groups/stable/policy', { ...policy, stages })
  }

  /** `takes` sets the target version. It returns false until the server's folder scan (every 30 s) has found it. */
  async takes(version: string): Promise<boolean> {
    return await this.target(version).then(
      () => true,
      () => false,
    )
  }

  async target(version: string): Promise<void> {
    await this.#ask('POST', 'groups/stable/rollout', { action: 'target', version })
  }

  /** `targetWhenFound` sets the target version as soon as the server has found it. */
  async targetWhenFound(version: string): Promise<void> {
    for (let left = LOOKS_MAX; !(await this.takes(version)); left--) {
      if (left === 0) throw new Error(`the server does not see version ${version}`)
      await new Promise(resolve => setTimeout(resolve, LOOK_MS))
    }
  }

  async command(action: 'pause' | 'resume' | 'halt' | 'back'): Promise<void> {
    await this.#ask('POST', 'groups/stable/rollout', { action })
  }

  /** `hanging` runs `work` while the server accepts connections and answers none. */
  async hanging<T>(work: () => Promise<T>): Promise<T> {
    this.#child.kill('SIGSTOP')
    try {
      return await work()
    } finally {
      this.#child.kill('SIGCONT')
    }
  }

  async close(): Promise<void> {
    this.#child.kill()
    await once(this.#child, 'exit')
  }

  async #ask(method: string, path: string, body?: object): Promise<unknown> {
    const answer = await request({
      url: `${this.url}/api/v1/${path}`,
      method,
      headers: { Authorization: `Bearer ${this.#token}` },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      timeoutMs: 30_000,
    })
    if (answer.status !== 200) throw new Error(`${method} ${path}: ${answer.body.toString('utf8')}`)
    return JSON.parse(answer.body.toString('utf8'))
  }
}
