import { execFileSync } from 'node:child_process'
import { closeSync, constants, mkdirSync, openSync, rmSync, writeFileSync } from 'node:fs'
import { join, relative, resolve } from 'node:path'
import type { Test } from 'tap'
import { ownFolder, Place, Program, until } from './program.ts'

const ROOT = resolve(import.meta.dirname, '../../..')
const PRELOAD = import.meta.resolve('./mishaps.ts')

/** `Timed` holds what an answer says about a key's time. */
export interface Timed {
  ttl: number
  expiration: string
}

/** `Unlucky` is a member whose disk can hang and whose clock can step (`mishaps.ts`). */
export class Unlucky extends Place {
  program!: Program
  readonly #control: string
  #flags: readonly string[] = []

  constructor(name: string, folder: string) {
    super(name, folder)
    this.#control = join(folder, `${name}.mishaps`)
    mkdirSync(this.#control)
    writeFileSync(join(this.#control, 'clock'), '0')
  }

  /** `found` starts a cluster, with each member from its folder of sources, and resolves when all serve clients. */
  static async found(t: Test, sources: readonly (string | undefined)[]): Promise<Unlucky[]> {
    const folder = await ownFolder(t)
    const members = sources.map((_, at) => new Unlucky(`n${at + 1}`, folder))
    const initial = members.map(({ entry }) => entry).join(',')
    for (const member of members) member.#flags = ['--initial-cluster', initial, '--election-timeout', '1000']
    await Promise.all(members.map((member, at) => member.run(t, sources[at])))
    return members
  }

  /** `run` starts the member and resolves when it serves clients. */
  async run(t: Test, sources = ROOT): Promise<void> {
    const module = relative(ROOT, join(sources, 'daemons/etcd/main.ts'))
    const env = { NODE_OPTIONS: `--import=${PRELOAD}`, ORLOP_TEST_MISHAPS: this.#control }
    this.program = new Program(t, module, [...this.flags, ...this.#flags], env)
    await this.program.says('ready to serve client requests')
  }

  async stop(): Promise<number | NodeJS.Signals> {
    this.program.signal('SIGTERM')
    return await this.program.ended()
  }

  /** `hang` blocks a call from now on. The returned function lets it go on. */
  hang(call: 'fdatasync' | 'write' | 'unlink' = 'fdatasync'): () => void {
    const gate = join(this.#control, call)
    execFileSync('mkfifo', [gate])
    return () => {
      const descriptor = openSync(gate, constants.O_RDWR)
      rmSync(gate)
      closeSync(descriptor)
    }
  }

  async setClock(aheadMs: number): Promise<void> {
    const from = this.program.log.length
    writeFileSync(join(this.#control, 'clock'), `${aheadMs}`)
    this.program.signal('SIGUSR2')
    await until('the step', () => this.program.log.includes(`test: the clock is ${aheadMs} ms`, from))
  }

  /** `healthIs` resolves once `/health` gives that answer. */
  async healthIs(isHealthy: boolean): Promise<{ status: number; body: string }> {
    return await until(`health ${isHealthy} of ${this.name}`, async () => {
      const answer = await this.ask('GET', '/health')
      return answer.body.includes(`"${isHealthy}"`) ? answer : undefined
    })
  }

  /** `timed` reads a key with a TTL, or writes it if `ttl` is given. */
  async timed(key: string, ttl?: number): Promise<Timed | undefined> {
    const { body } = await (ttl === undefined
      ? this.ask('GET', `/v2/keys${key}?quorum=true`)
      : this.ask('PUT', `/v2/keys${key}`, `value=x&ttl=${ttl}`))
    const { node, errorCode } = JSON.parse(body) as { node?: Timed; errorCode?: number }
    if (node === undefined && errorCode !== 100) throw new Error(body)
    return node
  }
}

/** `leaderOf` resolves once one of these members leads. */
export function leaderOf(members: readonly Unlucky[]): Promise<Unlucky> {
  return until('a leader', async () => {
    for (const member of members)
      if ((await member.ask('GET', '/v2/stats/self')).body.includes('StateLeader')) return member
    return undefined
  })
}

/** `writeLease` writes a key of fifty minutes, and returns a check that members give it its true remaining time. */
export async function writeLease(
  t: Test,
  writer: Unlucky,
  key: string,
): Promise<(what: string, members: readonly Unlucky[]) => Promise<void>> {
  const ttl = 3000
  const sentMs = performance.now()
  await writer.timed(key, ttl)
  const writtenMs = performance.now()
  return async (what, members) => {
    for (const member of members) {
      const most = ttl + 2 - (performance.now() - writtenMs) / 1000
      const left = (await member.timed(key))?.ttl ?? 0
      const least = ttl - 2 - (performance.now() - sentMs) / 1000
      t.ok(left >= least && left <= most, `${what}: ${member.name} gives ${key} ${left} s`)
    }
  }
}
