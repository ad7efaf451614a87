/** A client URL of a member, as the proxy knows it. */
export interface Endpoint {
  readonly url: string
  /** It is asked last before that time, by the clock of the caller. */
  badUntilMs: number
  /** The count of its answers, by which a caller sees whether it has answered anybody meanwhile. */
  answers?: number
}

/** `Director` picks endpoints: all that have not failed recently, in random order. It has no I/O and no clock. */
export class Director {
  #endpoints: Endpoint[] = []
  readonly #failureWaitMs: number
  readonly #random: () => number

  /** @param random uniform in [0, 1) */
  constructor(failureWaitMs: number, random: () => number) {
    this.#failureWaitMs = failureWaitMs
    this.#random = random
  }

  /** The URLs of all endpoints, including failed ones. */
  get urls(): readonly string[] {
    return this.#endpoints.map(({ url }) => url)
  }

  /** `has` tells whether the endpoint is still in the list. */
  has(endpoint: Endpoint): boolean {
    return this.#endpoints.includes(endpoint)
  }

  /** `update` replaces the endpoints, and keeps the state of those that remain. */
  update(urls: readonly string[]): void {
    const known = new Map(this.#endpoints.map(endpoint => [endpoint.url, endpoint]))
    this.#endpoints = [...new Set(urls)].map(url => known.get(url) ?? { url, badUntilMs: 0 })
  }

  /** `turn` returns the endpoints to try, in order. It is empty if all have failed recently. */
  turn(nowMs: number): Endpoint[] {
    return this.#shuffle(this.#endpoints.filter(({ badUntilMs }) => badUntilMs <= nowMs))
  }

  /** `reserve` returns the endpoints that have failed recently. They are tried when no other one serves. */
  reserve(nowMs: number): Endpoint[] {
    return this.#shuffle(this.#endpoints.filter(({ badUntilMs }) => badUntilMs > nowMs))
  }

  /** `failed` marks an endpoint as unreachable for a while. */
  failed(endpoint: Endpoint, nowMs: number): void {
    endpoint.badUntilMs = nowMs + this.#failureWaitMs
  }

  /** `answered` ends the ban of an endpoint. */
  answered(endpoint: Endpoint): void {
    endpoint.badUntilMs = 0
    endpoint.answers = (endpoint.answers ?? 0) + 1
  }

  #shuffle(endpoints: Endpoint[]): Endpoint[] {
    for (let last = endpoints.length - 1; last > 0; last--) {
      const other = Math.floor(this.#random() * (last + 1))
      const endpoint = endpoints[last]!
      endpoints[last] = endpoints[other]!
      endpoints[other] = endpoint
    }
    return endpoints
  }
}
