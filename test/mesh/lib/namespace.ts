// Network namespaces without root. They are linked only to one another, so no packet of theirs leaves the test.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { join, resolve } from 'node:path'
import type { Test } from 'tap'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../../build/cache/host/cache.ts'
import { findMirrors } from '../../../build/deb/host/apt.ts'
import { readLock } from '../../../build/deb/host/repository.ts'
import { Tools } from '../../../build/tools/host/tools.ts'
import { outputOf, type Tool } from '../../../daemons/mesh/kernel/host/tool.ts'
import type { ACTIONS } from './resident.ts'

type Actions = typeof ACTIONS

const OWN = ['--user', '--map-root-user', '--net']

export const canUnshare = spawnSync('unshare', [...OWN, 'true']).status === 0

/** `openNetworkTools` unpacks the image's own `ip` and `nft`. */
export async function openNetworkTools(): Promise<Tools> {
  const lock = await readLock(resolve(import.meta.dirname, '../../..'))
  const network = lock.groups.root!.filter(name => /^(lib|zlib|nftables$|iproute2$)/.test(name))
  const context = { cache: await Cache.open(), mirrors: findMirrors, progress: silent }
  return await Tools.open({ ...lock, groups: { network } }, context, 'network')
}

/** A `Namespace` ends with its test. */
export class Namespace {
  readonly #child: ChildProcess
  readonly #tools: Tools
  readonly #waiting = new Map<number, (result: unknown) => void>()
  #lastId = 0

  private constructor(child: ChildProcess, tools: Tools) {
    this.#child = child
    this.#tools = tools
    child.on('message', ({ id, result }: { id: number; result: unknown }) => this.#waiting.get(id)?.(result))
  }

  /** @param beside a namespace to which this one can be linked */
  static async open(t: Test, tools: Tools, beside?: Namespace): Promise<Namespace> {
    const [program, ...words] =
      beside === undefined
        ? ['unshare', ...OWN]
        : ['nsenter', '--user', '--preserve-credentials', `--target=${beside.#child.pid}`, 'unshare', '--net']
    const node = [
      process.execPath,
      '--disable-warning=ExperimentalWarning',
      join(import.meta.dirname, 'resident.ts'),
    ]
    const child = spawn(program!, [...words, ...node], { stdio: ['ignore', 'inherit', 'inherit', 'ipc'] })
    t.teardown(() => void child.kill())
    await once(child, 'message')
    const namespace = new Namespace(child, tools)
    await namespace.ip('link set lo up')
    return namespace
  }

  /** The words before a command that is to run in the namespace. */
  get entrance(): string[] {
    return ['nsenter', '--user', '--net', '--preserve-credentials', `--target=${this.#child.pid}`]
  }

  /** The folder with `ip` and `nft`. */
  get programs(): string {
    return this.#tools.programs
  }

  readonly tool: Tool = async (program, words, input = '') => {
    const { file, args, env } = this.#tools.command(program, words)
    const ended = await this.do('run', file, args, input, env)
    return { ...ended, stdout: Buffer.from(ended.stdout) }
  }

  do<Name extends keyof Actions>(
    action: Name,
    ...args: Parameters<Actions[Name]>
  ): ReturnType<Actions[Name]> {
    const id = ++this.#lastId
    this.#child.send({ id, action, args })
    return new Promise<unknown>(resolve => this.#waiting.set(id, resolve)) as ReturnType<Actions[Name]>
  }

  async ip(...lines: string[]): Promise<void> {
    await outputOf(this.tool, 'ip', ['-batch', '-'], `${lines.join('\n')}\n`)
  }

  async nft(script: string): Promise<void> {
    await outputOf(this.tool, 'nft', ['-f', '-'], `${script}\n`)
  }

  /** Links a card of this namespace to a card of another, which gets the addresses. */
  async link(card: string, other: Namespace, addresses: readonly string[], far = 'eth0'): Promise<void> {
    await this.ip(
      `link add ${card} type veth peer name ${far} netns ${other.#child.pid}`,
      `link set ${card} up`,
    )
    const lines = addresses.map(
      address => `address add ${address} dev ${far}${address.includes(':') ? ' nodad' : ''}`,
    )
    await other.ip(...lines, `link set ${far} up`)
  }
}
