import { once } from 'node:events'
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net'
import type { Test } from 'tap'
import type { EtcdApi } from '#lib/etcd/api.ts'
import { EtcdError } from '#lib/etcd/errors.ts'
import { type KeyConnection, type KeyStoreOptions, openKeyStore } from '#lib/etcd/host/open.ts'
import type { EtcdNode } from '#lib/etcd/types.ts'
import { ownFolder, Place, until } from '../../etcd/lib/program.ts'
import { patience } from '../pace.ts'

/** `connect` opens a `KeyStore` for the time of a test. */
export async function connect(
  t: Test,
  api: EtcdApi,
  endpoints: readonly string[],
  options: Partial<KeyStoreOptions> = {},
): Promise<KeyConnection> {
  const usual = { api, apiSetting: '--etcd-api', endpoints, headerTimeoutMs: patience(5_000) }
  const connection = await openKeyStore({ ...usual, ...options })
  t.teardown(() => connection.close())
  return connection
}

/** `startOurs` starts one member of our etcd, and returns its endpoints once it serves both APIs. */
export async function startOurs(t: Test, flags: readonly string[] = []): Promise<string[]> {
  const place = new Place('ours', await ownFolder(t))
  place.start(t, ['--initial-cluster', place.entry, ...flags])
  const { keys } = await connect(t, 3, [place.clientUrl])
  await until('our etcd to serve v3', () => keys.get('/', { quorum: true }))
  return [place.clientUrl]
}

/** `codeOf` returns the code of a refusal, or 0 for success. */
export async function codeOf(work: Promise<unknown>): Promise<number> {
  try {
    await work
    return 0
  } catch (error) {
    if (error instanceof EtcdError) return error.code
    throw error
  }
}

/** `linesOf` lists the nodes below a directory, as `PATH/` and `PATH=VALUE`. */
export function linesOf({ key, nodes }: EtcdNode, root = key): string[] {
  return (nodes ?? []).flatMap(node => {
    const name = node.key.slice(root.length + 1)
    return node.dir ? [`${name}/`, ...linesOf(node, root)] : [`${name}=${node.value}`]
  })
}

/** A `Relay` stands between a client and a member, to lose answers and connections. */
export class Relay {
  /** New connections go here. */
  target: string
  /** While this is true, requests arrive and answers do not. */
  losesAnswers = false
  /** The number of pieces that members have sent. */
  answers = 0
  readonly #sockets: Socket[] = []
  readonly #server = createServer(socket => this.#join(socket))

  private constructor(target: string) {
    this.target = target
  }

  /** `open` listens on a free port, or on a unix socket. */
  static async open(t: Test, target: string, path?: string): Promise<Relay> {
    const relay = new Relay(target)
    await once(
      relay.#server.listen(path === undefined ? { port: 0, host: '127.0.0.1' } : { path }),
      'listening',
    )
    t.teardown(() => {
      relay.cut()
      relay.#server.close()
    })
    return relay
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  /** `cut` ends all present connections. */
  cut(): void {
    for (const socket of this.#sockets.splice(0)) socket.destroy()
  }

  #join(client: Socket): void {
    const { hostname, port } = new URL(this.target)
    const member = createConnection(Number(port), hostname)
    this.#sockets.push(client, member)
    for (const end of [client, member]) end.on('error', () => client.destroy())
    client.pipe(member)
    member.on('data', bytes => {
      this.answers++
      if (!this.losesAnswers) client.write(bytes)
    })
  }
}
