import { once } from 'node:events'
import { cp, readFile, writeFile } from 'node:fs/promises'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import type { Test } from 'tap'
import { silent } from '#lib/progress.ts'
import { APPLICATIONS } from '../../../build/vm/registry/applications.ts'
import { applicationRegistry } from '../../../build/vm/registry/host/applications.ts'
import { registryServer } from '../../../build/vm/registry/host/folder.ts'
import { digestOf } from '../../../build/vm/registry/image.ts'
import { WORDPRESS_IMAGES } from '../apps/wordpress-images.ts'
import { openLaboratory, ROOT } from '../lib/image.ts'
import { LOOPBACK } from '../servers/lib/uplink.ts'

/** `Registry` has the images of both apps under any tag, and takes new ones. */
export class Registry {
  readonly #folder: string
  readonly #index: Record<string, string> = {}
  readonly #server = createServer((request, response) => this.#current.emit('request', request, response))
  /** It reads the index once, so each push replaces it. */
  #current!: Server

  private constructor(folder: string) {
    this.#folder = folder
  }

  static async start(t: Test, folder: string): Promise<Registry> {
    const registry = new Registry(folder)
    const { tools, cache } = await openLaboratory()
    for (const images of [APPLICATIONS, WORDPRESS_IMAGES]) {
      const built = await applicationRegistry(
        tools,
        { root: ROOT, cache, progress: silent },
        undefined,
        images,
      )
      await cp(join(built, 'blobs'), join(folder, 'blobs'), { recursive: true })
      Object.assign(registry.#index, JSON.parse(await readFile(join(built, 'index.json'), 'utf8')))
    }
    await registry.#publish()
    await once(registry.#server.listen(0, LOOPBACK), 'listening')
    t.teardown(() => registry.#server.close().closeAllConnections())
    return registry
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  /** Points a tag at an image that has these variables, and is otherwise the repository's first. */
  async push(repository: string, tag: string, variables: Record<string, string>): Promise<void> {
    const manifest = await this.#read(this.#index[`${repository}:*`]!)
    const settings = await this.#read(manifest.config.digest)
    settings.config.Env = [
      ...settings.config.Env.filter((line: string) => !(line.split('=')[0]! in variables)),
      ...Object.entries(variables).map(pair => pair.join('=')),
    ]
    Object.assign(manifest.config, await this.#store(settings))
    this.#index[`${repository}:${tag}`] = (await this.#store(manifest)).digest
    await this.#publish()
  }

  async #read(digest: string) {
    return JSON.parse(await readFile(join(this.#folder, 'blobs', digest), 'utf8'))
  }

  async #store(value: object): Promise<{ digest: string; size: number }> {
    const bytes = Buffer.from(JSON.stringify(value))
    await writeFile(join(this.#folder, 'blobs', digestOf(bytes)), bytes)
    return { digest: digestOf(bytes), size: bytes.length }
  }

  async #publish(): Promise<void> {
    await writeFile(join(this.#folder, 'index.json'), JSON.stringify(this.#index))
    this.#current = registryServer(this.#folder)
  }
}
