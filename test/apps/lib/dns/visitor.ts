import { Resolver } from 'node:dns/promises'
import { setTimeout as pause } from 'node:timers/promises'

interface Options {
  name: string
  dnsPort: number
  eachMs: number
  /** The length of a second of a TTL. */
  secondMs?: number
  /** Resolves with the status. */
  ask(address: string): Promise<number>
}

/** `Asked` has the status, or why there was no answer. */
export interface Asked {
  at: number
  address: string
  status: number | string
}

/**
 * `Visitor` is the least forgiving client that honours the TTL. It keeps each answer for the whole TTL, asks the name
 * server that lags most, sends each request to one address, and never tries again. It goes through all addresses of
 * its answer in turn, so it stands for the clients that have chosen any of them.
 */
export class Visitor {
  readonly #options: Options
  readonly #asked: Promise<Asked>[] = []
  readonly #ending = new AbortController()
  /** The requests that have ended. */
  readonly ended: Asked[] = []
  #cached = { addresses: [] as string[], until: 0 }

  constructor(options: Options) {
    this.#options = options
    void this.#run()
  }

  /** Returns all requests, when the last has ended. */
  async end(): Promise<Asked[]> {
    this.#ending.abort()
    return await Promise.all(this.#asked)
  }

  async #run(): Promise<void> {
    for (; !this.#ending.signal.aborted; await pause(this.#options.eachMs))
      this.#asked.push(this.#visit(this.#asked.length))
  }

  async #visit(number: number): Promise<Asked> {
    const asked: Asked = { at: Date.now(), address: '', status: 0 }
    try {
      const addresses = await this.#resolve()
      asked.address = addresses[number % addresses.length]!
      asked.status = await this.#options.ask(asked.address)
    } catch (error) {
      asked.status = `${error}`
    }
    this.ended.push(asked)
    return asked
  }

  async #resolve(): Promise<string[]> {
    const { name, dnsPort, secondMs = 1000 } = this.#options
    if (performance.now() >= this.#cached.until) {
      const records = await lookUp(name, dnsPort)
      const until = performance.now() + records[0]!.ttl * secondMs
      this.#cached = { addresses: records.map(({ address }) => address).sort(), until }
    }
    return this.#cached.addresses
  }
}

/** `lookUp` asks the second of a mock's name servers. */
export function lookUp(name: string, dnsPort: number): Promise<{ address: string; ttl: number }[]> {
  const resolver = new Resolver()
  resolver.setServers([`127.0.0.2:${dnsPort}`])
  return resolver.resolve4(name, { ttl: true })
}

/** `failuresOf` describes the requests that got no 200. */
export function failuresOf(asked: readonly Asked[]): string[] {
  return asked.flatMap(({ at, address, status }) =>
    status === 200 ? [] : `${new Date(at).toISOString()} ${address}: ${status}`,
  )
}
