import { renameSync, writeFileSync } from 'node:fs'
import { connect } from 'node:http2'
import { join } from 'node:path'
import type { Test } from 'tap'
import { ClientAgent, type ClientTls, request } from '#lib/http/host/client.ts'
import { ownFolder, Place, type PlaceOptions, Program, until } from '../../etcd/lib/program.ts'
import type { Issued } from '../../lib/tls/authority.ts'
import { findOriginalsV3 } from './programs.ts'

const ASK_TIMEOUT_MS = 15_000
/** A message of gRPC that puts the key `k`. */
const PUT = Buffer.from([0, 0, 0, 0, 3, 0x0a, 1, 0x6b])

/** `Side` runs members of one of the two servers, each on an address of its own. */
export class Side {
  readonly isOurs: boolean
  readonly folder: string
  readonly #t: Test
  readonly #wrapper: string[]

  constructor(t: Test, folder: string, original: string | undefined) {
    this.#t = t
    this.folder = folder
    this.isOurs = original === undefined
    // The shell drops Node, its option and our module from the command line.
    this.#wrapper = original === undefined ? [] : ['/bin/sh', '-c', 'shift 3; exec "$0" "$@"', original]
  }

  place(name: string, options: PlaceOptions = {}): Place {
    return new Place(name, this.folder, options)
  }

  /** `file` writes or replaces a file in one step, and returns its path. */
  file(name: string, contents: string | Buffer): string {
    const path = join(this.folder, name)
    writeFileSync(`${path}.new`, contents)
    renameSync(`${path}.new`, path)
    return path
  }

  /** `pair` writes a certificate and its key, and returns the flags `--PREFIXcert-file` and `--PREFIXkey-file`. */
  pair(prefix: string, name: string, { cert, key }: Issued): string[] {
    return [
      `--${prefix}cert-file=${this.file(`${name}.pem`, cert)}`,
      `--${prefix}key-file=${this.file(`${name}.key`, key)}`,
    ]
  }

  run(args: readonly string[], env: Record<string, string> = {}): Program {
    return new Program(this.#t, 'daemons/etcd/main.ts', args, env, this.#wrapper)
  }

  /** `start` runs a member, which is a cluster of one unless the flags say otherwise. */
  start(place: Place, flags: readonly string[], env: Record<string, string> = {}): Program {
    const isFounded = flags.some(flag => flag.startsWith('--initial-cluster='))
    return this.run(
      [...place.flags, ...(isFounded ? [] : [`--initial-cluster=${place.entry}`]), ...flags],
      env,
    )
  }
}

/** `beside` runs the same steps with the original etcd 3.5 and with ours. */
export function beside(t: Test, name: string, steps: (t: Test, side: Side) => Promise<void>): void {
  for (const who of ['the original', 'ours'])
    t.test(`${name}: ${who}`, async t => {
      const original = who === 'ours' ? undefined : (await findOriginalsV3()).server
      await steps(t, new Side(t, await ownFolder(t), original))
    })
}

/** `serving` waits until members serve clients. */
export async function serving(...members: Program[]): Promise<void> {
  for (const member of members) await member.says(/serving (insecure )?client/)
}

/** `statusOf` asks on a new connection. It returns 0 if that is refused. */
export async function statusOf(
  url: string,
  tls: ClientTls = {},
  more: { method?: string; headers?: Record<string, string>; body?: string } = {},
): Promise<number> {
  const agent = new ClientAgent({ tls })
  const answer = await request({ url, agent, timeoutMs: ASK_TIMEOUT_MS, ...more }).catch(() => undefined)
  agent.close()
  return answer?.status ?? 0
}

/** `isServed` tells whether a GET succeeds. */
export async function isServed(url: string, tls: ClientTls = {}): Promise<boolean> {
  return (await statusOf(url, tls)) === 200
}

/** `turnsAway` waits until a client is refused. Ours looks at its files once a second. */
export async function turnsAway(url: string, tls: ClientTls): Promise<boolean> {
  return await until('a refusal', async () => !(await isServed(url, tls)), ASK_TIMEOUT_MS)
}

/** `mayPut` tells whether a put by gRPC succeeds. */
export function mayPut(url: string, tls: ClientTls = {}): Promise<boolean> {
  return new Promise(done => {
    const session = connect(url, tls).on('error', () => {})
    const headers = { ':method': 'POST', ':path': '/etcdserverpb.KV/Put', 'content-type': 'application/grpc' }
    const call = session.request({ ...headers, te: 'trailers' })
    call.on('error', () => {}) // 'close' follows.
    call.on('trailers', trailers => done(trailers['grpc-status'] === '0'))
    call.on('close', () => {
      done(false)
      session.destroy()
    })
    call.resume().end(PUT)
  })
}
