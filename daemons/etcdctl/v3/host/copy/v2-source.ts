import { ClusterError, ErrorCode, EtcdError, hasCode, ProtocolError } from '#lib/etcd/errors.ts'
import { EtcdClient } from '#lib/etcd/host/client.ts'
import type { EtcdNode } from '#lib/etcd/types.ts'
import { parseEndpoint } from '../../../etcdctl-flags.ts'
import { messageOf } from '../../../exit.ts'
import { type CopyError, type Entry, keyOf, type Life, type Name, nameOf } from '../../copy/entry.ts'
import { HiddenNames } from '../../copy/hidden.ts'
import type { Plan } from '../../copy/plan.ts'
import type { Source } from '../../copy/sides.ts'
import { failureAt, inWaves, type Link, loginAdvice, REQUESTS_MAX, reachAdvice } from './link.ts'

/** A node as it was at `readMs`, from which its TTL counts. */
interface Seen {
  name: Name
  node: EtcdNode
  readMs: number
}

interface Listing extends Seen {
  children: Seen[]
}

/** `V2Source` reads the keys of a plan by the v2 API, which has no pages: one directory at a time. */
export class V2Source implements Source {
  protected readonly link: Link
  protected readonly plan: Plan
  protected readonly client: EtcdClient
  protected readonly hidden: HiddenNames

  /** @throws Error for an invalid endpoint */
  constructor(link: Link, plan: Plan) {
    this.link = link
    this.plan = plan
    const scheme = link.tls === undefined ? '' : 'https://'
    const endpoints = link.endpoints.map(one => parseEndpoint(one.includes('://') ? one : scheme + one))
    this.client = new EtcdClient({ ...link, endpoints, headerTimeoutMs: link.timeoutMs })
    this.hidden = new HiddenNames([plan.fleet, `${plan.prefix}_config`, `${plan.prefix}_state`])
  }

  async open(): Promise<number> {
    const signal = this.link.openTimeoutMs > 0 ? AbortSignal.timeout(this.link.openTimeoutMs) : undefined
    try {
      return (await this.client.keys.get(pathOf(this.plan.prefix), { quorum: true }, signal)).index
    } catch (error) {
      if (hasCode(error, ErrorCode.keyNotFound)) return error.index
      throw this.explain(error)
    }
  }

  async *read(): AsyncGenerator<Entry> {
    const top = await this.#list(this.plan.prefix || '/')
    if (top === undefined) return
    let life: Life | undefined
    for (const parent of await this.parents()) life = shorter(life, lifeOf(parent))
    for await (const entry of this.#walk(top, life)) {
      // The directories above the prefix do not travel, so their TTL becomes that of the top.
      if (entry.name !== '/')
        yield entry.name === top.name ? { ...entry, ownEndMs: entry.life?.endMs } : entry
    }
  }

  close(): void {
    this.client.close()
  }

  /** `parents` returns the directories above the prefix that exist, from the top down and without the root. */
  protected async parents(): Promise<Seen[]> {
    const { path = '' } = this.plan
    const names = [...path.matchAll(/(?<=.)\//g)].map(({ index }) => path.slice(0, index))
    return (await inWaves(names, name => this.find(name))).filter(seen => seen !== undefined)
  }

  protected async find(name: Name): Promise<Seen | undefined> {
    try {
      const { node } = await this.client.keys.get(pathOf(name), { quorum: true })
      return seenOf(node, performance.now())
    } catch (error) {
      if (hasCode(error, ErrorCode.keyNotFound) || hasCode(error, ErrorCode.notDirectory)) return undefined
      throw this.explain(error)
    }
  }

  protected explain(error: unknown): CopyError {
    const { link } = this
    if (hasCode(error, ErrorCode.unauthorized))
      return failureAt(link, `refuses (${error.summary}); ${loginAdvice(link)}`, 'refused')
    if (error instanceof EtcdError) return failureAt(link, `refuses (${error.message})`, 'refused')
    if (error instanceof ProtocolError)
      return failureAt(link, `does not speak v2; check the URL, or give --${link.flag}-api 3`, 'other API')
    const why = (error instanceof ClusterError ? error.errors : [error]).map(messageOf).join(', ')
    return failureAt(link, `does not answer (${why}); ${reachAdvice(link)}`)
  }

  async #list(name: Name): Promise<Listing | undefined> {
    const seen = await this.find(name)
    if (seen === undefined) return undefined
    const listed = (seen.node.nodes ?? []).map(node => seenOf(node, seen.readMs))
    const hidden = await inWaves(seen.node.dir ? this.hidden.within(seen.name) : [], one => this.find(one))
    const children = [...listed, ...hidden.filter(one => one !== undefined)]
    return { ...seen, children: children.sort((a, b) => (a.name < b.name ? -1 : 1)) }
  }

  async *#walk(listing: Listing, inherited: Life | undefined): AsyncGenerator<Entry> {
    const { children } = listing
    const entry = entryOf(listing, inherited)
    yield { ...entry, isFilled: children.length > 0 }
    for (let at = 0; at < children.length; at += REQUESTS_MAX) {
      const wave = children.slice(at, at + REQUESTS_MAX)
      const listings = await inWaves(wave, async ({ name, node }) =>
        node.dir ? await this.#list(name) : undefined,
      )
      for (const [index, child] of wave.entries()) {
        const below = listings[index]
        if (!child.node.dir) yield entryOf(child, entry.life)
        else if (below?.node.dir) yield* this.#walk(below, entry.life)
      }
    }
  }
}

/** `pathOf` returns the key of v2 for a name. */
export function pathOf(name: Name): string {
  return keyOf(name.replace(/\/$/, '')).toString() || '/'
}

function seenOf(node: EtcdNode, readMs: number): Seen {
  return { name: nameOf(node.dir ? `${node.key.replace(/\/$/, '')}/` : node.key), node, readMs }
}

function lifeOf({ name, node, readMs }: Seen): Life | undefined {
  return node.expiration === undefined ? undefined : { id: name, endMs: readMs + node.ttl * 1000 }
}

function shorter(inherited: Life | undefined, own: Life | undefined): Life | undefined {
  return own !== undefined && own.endMs < (inherited?.endMs ?? Infinity) ? own : inherited
}

function entryOf(seen: Seen, inherited: Life | undefined): Entry {
  const { name, node } = seen
  const own = lifeOf(seen)
  const life = shorter(inherited, own)
  return {
    name,
    value: Buffer.from(node.value),
    stamp: node.modifiedIndex,
    created: node.createdIndex,
    life,
    ownEndMs: own?.endMs,
  }
}
