// Runs the same steps against our etcd and against the original 3.5, with the original's etcdctl as the client.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Test } from 'tap'
import { ownFolder, Place, Program, until } from '../../etcd/lib/program.ts'
import { patience } from '../../lib/pace.ts'
import { findOriginalsV3 } from './programs.ts'

const originals = await findOriginalsV3()
const READY = 'ready to serve client requests'
const CASE_MS_MAX = 150_000
const COMMAND_MS_MAX = 10_000

/** A `Side` is one of the two implementations. */
export interface Side {
  isOurs: boolean
  etcd(t: Test, words: readonly string[]): Program
  etcdutl(t: Test, words: readonly string[]): Program
}

export const OURS: Side = {
  isOurs: true,
  etcd: (t, words) => new Program(t, 'daemons/etcd/main.ts', words),
  etcdutl: (t, words) => new Program(t, 'daemons/etcdctl/host/etcdutl.ts', words),
}

const ORIGINAL: Side = {
  isOurs: false,
  etcd: (t, words) => native(t, originals.server, words),
  etcdutl: (t, words) => native(t, originals.etcdutl, words),
}

/** `native` runs a binary as a `Program`. The shell drops the three words that would start a module of ours. */
function native(t: Test, file: string, words: readonly string[]): Program {
  return new Program(t, '', words, {}, ['sh', '-c', 'shift 3; exec "$0" "$@"', file])
}

/** `onBothSides` runs a case once for each side. */
export function onBothSides(t: Test, name: string, run: (t: Test, side: Side) => Promise<void>): void {
  for (const side of [ORIGINAL, OURS])
    t.test(`${name}: ${side.isOurs ? 'ours' : 'the original'}`, { timeout: patience(CASE_MS_MAX) }, t =>
      run(t, side),
    )
}

/** A `Member` keeps its flags and its folder across restarts. */
export class Member extends Place {
  /** These follow the flags of the place, and so override them. */
  more: string[] = []
  program!: Program
  readonly #t: Test
  readonly #side: Side

  constructor(t: Test, side: Side, name: string, folder: string) {
    super(name, folder)
    this.#t = t
    this.#side = side
  }

  launch(): Program {
    this.program = this.#side.etcd(this.#t, [...this.flags, '--bcrypt-cost=4', ...this.more])
    return this.program
  }

  async serve(): Promise<void> {
    await this.launch().says(READY)
  }

  async stop(): Promise<void> {
    this.program.signal('SIGTERM')
    await this.program.ended()
  }

  /** `id` returns the member's id in hex. */
  async id(): Promise<string> {
    return (await must([this], 'endpoint', 'status')).split(', ')[1]!
  }
}

/** `found` starts a cluster with one member for each list of flags. */
export async function found(t: Test, side: Side, ...flags: string[][]): Promise<Member[]> {
  const folder = await ownFolder(t)
  const members = flags.map((_, at) => new Member(t, side, `n${at + 1}`, folder))
  const cluster = `--initial-cluster=${members.map(({ entry }) => entry).join()}`
  for (const [at, member] of members.entries()) member.more = [cluster, ...flags[at]!]
  await Promise.all(members.map(member => member.serve()))
  return members
}

/** `startEtcdctl` starts the original's client for a command that does not end. */
export function startEtcdctl(t: Test, members: readonly Place[], ...words: string[]): Program {
  return native(t, originals.etcdctl, [endpointsOf(members), ...words])
}

/** `etcdctl` runs the original's client. It returns the output, or the line that begins with `Error:`. */
export async function etcdctl(
  members: readonly Place[],
  words: readonly string[],
  input = '',
): Promise<string> {
  const limits = ['dial', 'command'].map(what => `--${what}-timeout=${patience(COMMAND_MS_MAX)}ms`)
  const child = spawn(originals.etcdctl, [endpointsOf(members), ...limits, ...words], { env: {} })
  child.stdin.on('error', () => {}) // Most commands end without reading.
  child.stdin.end(input)
  const [out, err, [status]] = await Promise.all([
    child.stdout.toArray(),
    child.stderr.toArray(),
    once(child, 'close'),
  ])
  if (status === 0) return out.join('').trim()
  return /^Error: .*/m.exec(err.join(''))?.[0] ?? `Error: ${err.join('')}`
}

/** `must` is `etcdctl` for a step that has to succeed. */
export async function must(members: readonly Place[], ...words: string[]): Promise<string> {
  const answer = await etcdctl(members, words)
  if (answer.startsWith('Error:')) throw new Error(`etcdctl ${words.join(' ')}: ${answer}`)
  return answer
}

/** `eventually` repeats a command that the cluster refuses for a while, such as a change of members after a start. */
export function eventually(members: readonly Place[], ...words: string[]): Promise<string> {
  return until(`etcdctl ${words.join(' ')}`, () => must(members, ...words))
}

function endpointsOf(members: readonly Place[]): string {
  return `--endpoints=${members.map(({ clientUrl }) => clientUrl).join()}`
}
