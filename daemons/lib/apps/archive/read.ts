import { createHash } from 'node:crypto'
import { extract, type Header } from 'tar-stream'
import { UserError } from '../../errors.ts'
import { jsonIn } from '../../object.ts'
import { printable } from '../../printable.ts'
import { bytewise, fingerprint, type Item, itemOf, readable, type Trailer } from './item.ts'
import {
  isPlainPath,
  MANIFEST_NAME,
  type Manifest,
  parseManifest,
  placeOf,
  TRAILER_NAME,
} from './manifest.ts'

type Bytes = AsyncIterable<Uint8Array>
/** `Member` is an entry of a tar. Its content must be read before the next one comes. */
export type Member = Bytes & { header: Header }

/** `Visit` gets an item with paths relative to its datum, `''` for the datum itself. It may leave `content` unread. */
export type Visit = (key: string, item: Item, content: Bytes) => Promise<void>

const JSON_BYTES_MAX = 4 << 20
const AGAIN = 'export the data again'

/** `readManifest` reads only the start of an archive. @throws UserError */
export async function readManifest(bytes: Bytes): Promise<Manifest> {
  for await (const member of membersOf(bytes)) return await manifestIn(member)
  throw notOurs()
}

/**
 * `checkArchive` reads a whole archive. Each item's parent is an earlier folder of the same datum, so no path leaves
 * the datum or leads through a link.
 *
 * @throws UserError, possibly after items were visited
 */
export async function checkArchive(
  bytes: Bytes,
  visit?: Visit,
): Promise<{ manifest: Manifest; skipped: string[] }> {
  const hash = createHash('sha256')
  let [manifest, trailer]: [Manifest?, Partial<Trailer>?] = []
  let places = new KnownFolders([])
  for await (const member of membersOf(bytes)) {
    if (trailer !== undefined) throw refusal(member.header.name, 'follows the end')
    if (manifest === undefined) {
      manifest = await manifestIn(member)
      places = new KnownFolders(manifest.data)
    } else if (member.header.name === TRAILER_NAME) trailer = (await readJson(member)) ?? {}
    else {
      const item = itemOf(member.header)
      if (item === undefined) throw refusal(member.header.name, 'is not a file, folder or link')
      hash.update(fingerprint(item))
      const content = (async function* () {
        for await (const chunk of member) {
          hash.update(chunk)
          yield chunk
        }
      })()
      const [key, relative] = places.admit(item)
      await visit?.(key, relative, content)
      for await (const _ of content);
    }
  }
  if (manifest === undefined) throw notOurs()
  if (trailer === undefined) throw new UserError('the archive is cut off', AGAIN)
  if (trailer.sha256 !== hash.digest('hex') || !places.isComplete)
    throw new UserError('the archive is damaged: its checksum differs', AGAIN)
  return { manifest, skipped: Array.isArray(trailer.skipped) ? trailer.skipped.map(String) : [] }
}

/** `KnownFolders` knows the folders of the datum that is being read. */
class KnownFolders {
  readonly #expected: Map<string, string>
  #folders = new Set<string>()
  #root = ''
  #key = ''

  constructor(keys: readonly string[]) {
    this.#expected = new Map(keys.map(key => [bytewise(placeOf(key)), key]))
  }

  get isComplete(): boolean {
    return this.#expected.size === 0
  }

  admit(item: Item): [key: string, relative: Item] {
    const { path, type, target } = item
    const key = this.#expected.get(path)
    if (key !== undefined && (type === 'directory' || (type === 'file' && key.startsWith('/')))) {
      this.#expected.delete(path)
      this.#folders = new Set()
      this.#root = path
      this.#key = key
    } else if (!this.#holds(path)) throw refusal(readable(path), 'is outside its data, or behind a link')
    if (type === 'link' && !this.#holds(target))
      throw refusal(readable(path), 'is a hard link that leaves its data')
    if (type === 'directory') this.#folders.add(path)
    const within = (whole: string): string => whole.slice(this.#root.length + 1)
    return [this.#key, { ...item, path: within(path), target: type === 'link' ? within(target) : target }]
  }

  #holds(path: string): boolean {
    return isPlainPath(path) && this.#folders.has(path.slice(0, Math.max(0, path.lastIndexOf('/'))))
  }
}

/** `membersOf` passes on the errors of `bytes` as they are, and turns those of tar into one line. */
export async function* membersOf(bytes: Bytes, advice = AGAIN): AsyncGenerator<Member> {
  const tar = extract()
  let sourceError: unknown
  const explain = (error: unknown): unknown =>
    sourceError ?? new UserError(`the archive is cut off or damaged (${(error as Error).message})`, advice)
  let wake = (): void => {}
  tar
    .on('drain', () => wake())
    .on('close', () => wake())
    .on('error', () => wake())
  void (async () => {
    for await (const chunk of bytes) {
      if (tar.destroying || tar.destroyed) return
      if (!tar.write(Buffer.from(chunk))) await new Promise<void>(resolve => (wake = resolve))
    }
    tar.end(undefined)
  })().catch(error => {
    sourceError = error
    tar.destroy(error)
  })
  async function* contentOf(entry: AsyncIterable<unknown>): AsyncGenerator<Uint8Array> {
    try {
      yield* entry as Bytes
    } catch (error) {
      throw explain(error)
    }
  }
  try {
    for await (const entry of tar) {
      entry.on('error', () => {}) // The reader of its content, or this loop, gets the error.
      yield Object.assign(contentOf(entry), { header: entry.header })
    }
  } catch (error) {
    throw explain(error)
  } finally {
    tar.destroy()
  }
}

async function manifestIn(member: Member): Promise<Manifest> {
  if (member.header.name !== MANIFEST_NAME) throw notOurs()
  return parseManifest(await readJson(member))
}

async function readJson(member: Member): Promise<object | undefined> {
  if (member.header.size > JSON_BYTES_MAX) throw refusal(member.header.name, 'is too large')
  const chunks: Uint8Array[] = []
  for await (const chunk of member) chunks.push(chunk)
  const value = jsonIn(Buffer.concat(chunks).toString())
  if (value === undefined) throw refusal(member.header.name, 'is not JSON')
  return value as object
}

function notOurs(): UserError {
  return new UserError(
    'this is not an archive of fleetctl export APP',
    'if it is compressed, decompress it first',
  )
}

function refusal(name: string, why: string): UserError {
  return new UserError(`the archive is refused: ${printable(name.slice(0, 200))} ${why}`, AGAIN)
}
