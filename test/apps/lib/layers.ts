import { hash } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import { gunzipSync } from 'node:zlib'
import { extract, pack } from 'tar-stream'
import type { FakeImages } from './images.ts'

const digestOf = (bytes: Buffer): string => `sha256:${hash('sha256', bytes)}`

/** `FakeLayers` is the layer store of a fake Docker. Like the real one, it knows a layer only on top of its parents. */
export class FakeLayers {
  /** The size of each archive that was loaded. */
  readonly loads: number[] = []
  readonly #images: FakeImages
  readonly #configs = new Map<string, Buffer>()
  readonly #contents = new Map<string, Buffer>()

  constructor(images: FakeImages) {
    this.#images = images
  }

  /** Adds an image, as `docker build` would. */
  build(name: string, layers: readonly Buffer[], architecture = 'amd64'): void {
    for (const layer of layers) this.#contents.set(digestOf(layer), layer)
    const config = { Healthcheck: { Test: ['CMD', 'true'] } }
    const rootfs = { type: 'layers', diff_ids: layers.map(digestOf) }
    this.#add(name, Buffer.from(JSON.stringify({ os: 'linux', architecture, config, rootfs })))
  }

  async save(name: string): Promise<Buffer> {
    const image = this.#images.find(name)
    if (image?.RootFS?.Layers === undefined)
      throw new Error('Error response from daemon: reference does not exist')
    const tar = pack()
    const put = (bytes: Buffer): string => {
      const path = `blobs/${digestOf(bytes).replace(':', '/')}`
      tar.entry({ name: path }, bytes)
      return path
    }
    const Layers = image.RootFS.Layers.map(layer => put(this.#contents.get(layer)!))
    const Config = put(this.#configs.get(image.Id)!)
    tar.entry({ name: 'manifest.json' }, JSON.stringify([{ Config, RepoTags: [name], Layers }]))
    tar.finalize()
    return await buffer(tar as AsyncIterable<Uint8Array>)
  }

  async load(packed: Buffer): Promise<object> {
    const files = new Map<string, Buffer>()
    const tar = extract()
    tar.end(packed[0] === 0x1f ? gunzipSync(packed) : packed)
    for await (const entry of tar)
      files.set(entry.header.name, await buffer(entry as AsyncIterable<Uint8Array>))
    const [{ Config, RepoTags, Layers }] = JSON.parse(`${files.get('manifest.json')}`)
    const digests: string[] = JSON.parse(`${files.get(Config)}`).rootfs.diff_ids
    for (const [at, digest] of digests.entries()) {
      const chain = `${digests.slice(0, at + 1)}`
      if (this.#images.byName.values().some(({ RootFS }) => `${RootFS?.Layers}`.startsWith(chain))) continue
      const layer = files.get(Layers[at])
      if (layer === undefined) throw new Error(`open ${Layers[at]}: no such file or directory`)
      if (digestOf(layer) !== digest) throw new Error(`invalid diffID for layer ${at}`)
      this.#contents.set(digest, layer)
    }
    this.#add(RepoTags[0], files.get(Config)!)
    this.loads.push(packed.length)
    return {}
  }

  #add(name: string, bytes: Buffer): void {
    const { os: Os, architecture: Architecture, config: Config, rootfs } = JSON.parse(`${bytes}`)
    const Id = digestOf(bytes)
    this.#configs.set(Id, bytes)
    this.#images.name(
      { Id, Os, Architecture, Config, RepoDigests: [], RootFS: { Layers: rootfs.diff_ids } },
      name,
    )
  }
}
