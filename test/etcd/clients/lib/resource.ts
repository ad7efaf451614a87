import { setTimeout as pause } from 'node:timers/promises'
import type { LineResponse } from '#lib/http/host/client.ts'
import type { ApiServer, Item } from './kubernetes.ts'

/** `Change` is a write as its answer or a watch reports it. The version is etcd's revision. */
export interface Change {
  type: string
  name: string
  version: number
}

/** The writer leaves the processor to the servers for this long after each write. */
const WRITE_PAUSE_MS = 40
const PAGE_ITEMS = 5

/** `Resource` changes objects of one kind without end, and watches them as a controller does. */
export class Resource {
  readonly path: string
  readonly acknowledged: Change[] = []
  readonly heard: Change[] = []
  /** `errors` lists the failures of watches after which a controller would have to list again. */
  readonly errors: string[] = []
  readonly #server: ApiServer
  #watch: LineResponse | undefined
  #writing: Promise<void> | undefined
  #isWriting = true
  #isWatching = true

  constructor(server: ApiServer, kind: string) {
    this.#server = server
    this.path = `/api/v1/namespaces/default/${kind}`
  }

  /** `begin` lists the objects, watches from that version on, and starts to write. */
  async begin(): Promise<void> {
    const { metadata } = await this.#server.call('GET', this.path)
    void this.#follow(Number(metadata.resourceVersion)).catch(error => this.errors.push(`${error}`))
    this.#writing = this.#write()
  }

  async stopWriting(): Promise<void> {
    this.#isWriting = false
    await this.#writing
  }

  async close(): Promise<void> {
    this.#isWatching = false
    this.#watch?.close()
    await this.stopWriting()
  }

  /** `list` returns the version of each object, read in pages. */
  async list(): Promise<Map<string, number>> {
    const versions = new Map<string, number>()
    let next: string | undefined = ''
    while (next !== undefined) {
      const page = await this.#server.call('GET', `${this.path}?limit=${PAGE_ITEMS}&continue=${next}`)
      for (const { metadata } of page.items!) versions.set(metadata.name, Number(metadata.resourceVersion))
      next = page.metadata.continue
    }
    return versions
  }

  /** `replay` returns what `list` must return if the watch has lost nothing. */
  replay(): Map<string, number> {
    const versions = new Map<string, number>()
    for (const { type, name, version } of this.heard)
      if (type === 'DELETED') versions.delete(name)
      else versions.set(name, version)
    return versions
  }

  /** A watch may end at any time. It goes on from the last version that it reported. */
  async #follow(listed: number): Promise<void> {
    while (this.#isWatching) {
      this.#watch = await this.#server.watch(this.path, this.heard.at(-1)?.version ?? listed)
      for await (const line of this.#watch.lines) {
        const { type, object } = JSON.parse(line) as { type?: string; object?: Item }
        if (type === undefined || object!.code === 410) throw new Error(line)
        if (type !== 'ERROR') this.heard.push(changeOf(type, object!))
      }
      await pause(WRITE_PAUSE_MS)
    }
  }

  async #write(): Promise<void> {
    for (let number = 0; this.#isWriting; number++) {
      const name = `item-${number}`
      await this.#try('ADDED', 'POST', this.path, { metadata: { name } })
      await this.#try('MODIFIED', 'PUT', `${this.path}/${name}`, {
        metadata: { name, labels: { changed: 'yes' } },
      })
      if (number % 2 === 0) await this.#try('DELETED', 'DELETE', `${this.path}/${name}`)
    }
  }

  /** A write fails while its member is away, and may or may not have happened. */
  async #try(type: string, method: string, path: string, item?: object): Promise<void> {
    const answer = await this.#server.call(method, path, item).catch(() => undefined)
    // The answer to a deletion has no version.
    if (answer !== undefined && type !== 'DELETED') this.acknowledged.push(changeOf(type, answer))
    await pause(WRITE_PAUSE_MS)
  }
}

function changeOf(type: string, { metadata }: Item): Change {
  return { type, name: metadata.name, version: Number(metadata.resourceVersion) }
}
