import { createHash, generateKeyPairSync, type KeyObject, sign } from 'node:crypto'
import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { ChunkedImage } from '../../../build/release/diff.ts'
import { patchesOfInitrd, patchesOfRoot } from '../../../build/release/diff2.ts'
import { ARCH, CHANNEL_TYPE, type Channel, type Offered } from '../../../update-engine/release/channel.ts'
import { type Chunk, CUT_RULE, Cutter } from '../../../update-engine/release/chunks.ts'
import { encodeEnvelope, keyIdOf, signedBytes } from '../../../update-engine/release/envelope.ts'
import { encodeIndex } from '../../../update-engine/release/pages.ts'
import { channelPath, RELEASE_FILE, releaseFolder, rootPath } from '../../../update-engine/release/places.ts'
import {
  PRODUCT,
  RELEASE_TYPE,
  type Release,
  type ReleaseExtension,
  type ReleasePatch,
  type ReleaseRoot,
} from '../../../update-engine/release/release.ts'
import { ROLE_NAMES, ROOT_TYPE } from '../../../update-engine/release/root.ts'
import { describeBootFile } from '../../../update-engine/release/sums.ts'
import { VerityHasher } from '../../../update-engine/slots/verity.ts'

export interface TestKey {
  id: string
  publicKey: KeyObject
  privateKey: KeyObject
}

const YEAR_MS = 365 * 86_400_000
const SALT = '5a'.repeat(32)

/** A new key. */
export function makeKey(): TestKey {
  const { privateKey, publicKey } = generateKeyPairSync('ed25519')
  return { privateKey, publicKey, id: keyIdOf(publicKey) }
}

/** A document in its envelope. */
export function seal(payloadType: string, document: object, keys: readonly TestKey[]): Buffer {
  const payload = Buffer.from(JSON.stringify(document))
  const signed = signedBytes(payloadType, payload)
  const signatures = keys.map(({ id, privateKey }) => ({ keyid: id, sig: sign(null, signed, privateKey) }))
  return Buffer.from(encodeEnvelope({ payloadType, payload, signatures }))
}

export interface Content {
  version: string
  /** The length must be a multiple of the block size. */
  root: Buffer
  vmlinuz?: Buffer
  initrd?: Buffer
  /** The release gets the patches for this system that are worth it. */
  before?: { root: Buffer; rootHash: string; initrd?: Buffer } | undefined
  /** File systems of extensions, by name. */
  extensions?: Record<string, Buffer>
}

/** A folder of releases such as a web server gives out, small and made in milliseconds. */
export class Mirror {
  readonly folder: string
  readonly key: TestKey = makeKey()
  channelVersion = 0
  /** Of all that it writes from now on. A `change` alters only the document, not its place. */
  arch: string = ARCH

  constructor(folder: string) {
    this.folder = folder
  }

  /** The root document with this number. */
  rootDocument(version = 1, keys: readonly TestKey[] = [this.key], change: object = {}): Buffer {
    const spki = ({ publicKey }: TestKey): string =>
      publicKey.export({ type: 'spki', format: 'der' }).toString('base64')
    const role = { keyids: keys.map(({ id }) => id), threshold: 1 }
    const document = {
      type: 'root',
      version,
      expires: new Date(Date.now() + YEAR_MS).toISOString(),
      keys: Object.fromEntries(keys.map(key => [key.id, { alg: 'ed25519', spki: spki(key) }])),
      roles: Object.fromEntries(ROLE_NAMES.map(name => [name, role])),
      ...change,
    }
    return seal(ROOT_TYPE, document, [...new Set([this.key, ...keys])])
  }

  async writeRoot(version: number, bytes: Buffer): Promise<void> {
    await this.write(rootPath(version), bytes)
  }

  /** `release` writes a release and returns its channel entry. */
  async release(content: Content, change: Partial<Release> = {}): Promise<Offered> {
    const { version, root, vmlinuz = Buffer.from('kernel'), initrd = Buffer.from('initrd') } = content
    const folder = releaseFolder(version, this.arch)
    const extensions: ReleaseExtension[] = []
    for (const [name, bytes] of Object.entries(content.extensions ?? {})) {
      const image = await this.#image(folder, name, bytes)
      const rest = { arch: this.arch, summary: name, units: [], packages: [] }
      extensions.push({
        image,
        extension: { type: 'extension', name, version, verity: image.verity, ...rest },
      })
    }
    const bootFile = async (name: string, bytes: Buffer) => {
      const { file, sums } = describeBootFile(name, bytes)
      await this.write(`${folder}/${name}`, bytes)
      await this.write(`${folder}/${file.sums.name}`, sums)
      return file
    }
    const patches = content.before && (await this.#patches(folder, content.before, root, initrd))
    const release: Release = {
      type: 'release',
      product: PRODUCT,
      arch: this.arch,
      version,
      rollbackIndex: 1,
      created: new Date().toISOString(),
      bootInterface: 1,
      words: ['console=ttyS0'],
      root: await this.#image(folder, 'root', root),
      boot: { vmlinuz: await bootFile('vmlinuz', vmlinuz), initrd: await bootFile('initrd', initrd) },
      ...(patches && { patches }),
      signatures: undefined,
      extensions,
      notes: '',
      ...change,
    }
    await this.write(`${folder}/${RELEASE_FILE}`, seal(RELEASE_TYPE, release, [this.key]))
    return {
      version,
      sha256: sha256(Buffer.from(JSON.stringify(release))),
      rollbackIndex: release.rollbackIndex,
    }
  }

  async #patches(
    folder: string,
    before: NonNullable<Content['before']>,
    root: Buffer,
    initrd: Buffer,
  ): Promise<ReleasePatch[]> {
    const files = [
      ...(await patchesOfRoot(chunked(before.root), before.rootHash, chunked(root))),
      ...(await patchesOfInitrd(before.initrd ?? initrd, initrd)),
    ]
    for (const { entry, bytes } of files) await this.write(`${folder}/${entry.name}`, bytes)
    return files.map(({ entry }) => entry)
  }

  /** Writes a file system with its index. */
  async #image(folder: string, name: string, bytes: Buffer): Promise<ReleaseRoot> {
    const { head, file } = encodeIndex(chunked(bytes).chunks)
    const hasher = new VerityHasher(SALT)
    hasher.update(bytes)
    const { rootHash, dataBlocks } = hasher.finish()
    await this.write(`${folder}/${name}.img`, bytes)
    await this.write(`${folder}/${name}.idx`, file)
    return {
      name: `${name}.img`,
      size: bytes.length,
      verity: { rootHash, salt: SALT, dataBlocks },
      index: { name: `${name}.idx`, size: file.length, headBytes: head.length, headSha256: sha256(head) },
    }
  }

  /** Writes the channel `stable`. */
  async channel(releases: readonly Offered[], change: Partial<Channel> = {}): Promise<void> {
    const now = Date.now()
    const document = {
      type: 'channel',
      version: ++this.channelVersion,
      channel: 'stable',
      arch: this.arch,
      created: new Date(now - 1000).toISOString(),
      expires: new Date(now + 7 * 86_400_000).toISOString(),
      minRollbackIndex: 0,
      releases,
      revoked: [],
      ...change,
    }
    await this.write(channelPath(document.channel, this.arch), seal(CHANNEL_TYPE, document, [this.key]))
  }

  async write(path: string, bytes: Uint8Array): Promise<void> {
    const file = join(this.folder, path)
    await mkdir(dirname(file), { recursive: true })
    await writeFile(file, bytes)
  }
}

/** `chunked` cuts an image that is in memory. */
export function chunked(bytes: Buffer): ChunkedImage {
  const chunks: Chunk[] = []
  const cutter = new Cutter(CUT_RULE, chunk => chunks.push(chunk))
  cutter.update(bytes)
  cutter.finish()
  return { chunks, read: async (offset, length) => bytes.subarray(offset, offset + length) }
}

function sha256(bytes: Buffer): string {
  return createHash('sha256').update(bytes).digest('hex')
}
