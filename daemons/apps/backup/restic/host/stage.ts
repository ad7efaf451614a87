// A repository on this machine that takes a pass in place of the real one, so that a paused app waits for no network.
// It has the real one's key, chunker, index and folders, but none of its data. So restic writes only what is new to it,
// and `restic copy` later reads only that. docs/protocols/apps-backup.md, "One instant"

import { hash, randomBytes, scryptSync } from 'node:crypto'
import { copyFile, link, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { namesIn, unlessAbsent } from '#lib/host/files.ts'
import { type Key, keyOf, NONCE_BYTES, seal, unseal } from '../seal.ts'
import { Repository } from './repository.ts'

/** A key's derivation delays each start of restic, and so lengthens the pause. A random password needs no slow one. */
const SCRYPT = { N: 1024, r: 1, p: 1 }
const ID = /^[0-9a-f]{64}$/

interface Index {
  packs: { id: string; blobs: { type: 'data' | 'tree' }[] }[]
}

/** `StagingRepository` is removed when it is disposed of. */
export class StagingRepository implements AsyncDisposable {
  readonly repository: Repository
  readonly #real: Repository
  readonly #folder: string
  readonly #id = randomBytes(32).toString('hex')

  /** @param folder is the stage's alone: what it holds is deleted */
  constructor(real: Repository, folder: string) {
    this.#real = real
    this.#folder = folder
    const env = { RESTIC_REPOSITORY: folder, RESTIC_PASSWORD: randomBytes(32).toString('hex') }
    this.repository = new Repository({ place: 'this machine', env, options: ['--no-cache'] })
  }

  /** `fill` makes the stage ready for a pass whose parent is this snapshot of the real repository. @throws UserError */
  async fill(parent: string): Promise<void> {
    const ask = async <T>(what: string): Promise<T> =>
      JSON.parse(await this.#real.text(['cat', '--no-lock', what]))
    await rm(this.#folder, { recursive: true, force: true })
    await mkdir(this.#folder, { recursive: true, mode: 0o700 })
    // Counting the parent's files brings the index and all its folders into restic's cache.
    const [key, config] = await Promise.all([
      ask<Key>('masterkey'),
      ask<{ id: string }>('config'),
      this.#real.run(['stats', '--no-lock', parent]),
    ])
    await this.#put('config', seal(key, randomBytes(NONCE_BYTES), { ...config, id: this.#id }))
    await this.#putKey(key)
    const cache = `${this.#real.access.env.RESTIC_CACHE_DIR}/${config.id}`
    if (!(await this.#take(cached(cache, 'snapshots', parent), `snapshots/${parent}`)))
      throw new UserError(`restic has no cache in ${dirname(cache)}`, 'make room on STATE')
    for (const part of await namesIn(`${cache}/index`))
      for (const id of await namesIn(`${cache}/index/${part}`))
        if (ID.test(id)) await this.#putIndex(key, cache, id)
  }

  /** `upload` copies a whole snapshot to the real repository, and returns its ID there. @throws UserError */
  async upload(id: string): Promise<string> {
    const staged = (await this.repository.points()).find(point => point.id === id)
    // For `copy` this flag concerns the source only.
    await this.#real.locking(['copy', '--no-lock', id], { from: this.repository })
    // It ends with 0 also when it has failed.
    const copy = (await this.#real.points()).find(
      ({ isWhole, tree, number }) => isWhole && tree === staged?.tree && number === staged?.number,
    )
    if (copy === undefined)
      throw new UserError(`backup ${staged?.number} has not arrived at ${this.#real.access.place}`)
    return copy.id
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await rm(this.#folder, { recursive: true, force: true })
    // `copy` makes a cache for its source too.
    await rm(`${this.#real.access.env.RESTIC_CACHE_DIR}/${this.#id}`, { recursive: true, force: true })
  }

  async #putKey(master: Key): Promise<void> {
    const salt = randomBytes(64)
    const key = keyOf(scryptSync(this.repository.access.env.RESTIC_PASSWORD!, salt, 64, SCRYPT))
    const data = seal(key, randomBytes(NONCE_BYTES), master).toString('base64')
    const file = Buffer.from(
      JSON.stringify({ kdf: 'scrypt', ...SCRYPT, salt: salt.toString('base64'), data }),
    )
    await this.#put(`keys/${hash('sha256', file)}`, file)
  }

  /** `copy` reads each folder of its snapshot from the stage. So the index must not claim one that the stage lacks. */
  async #putIndex(key: Key, cache: string, id: string): Promise<void> {
    const packs: Index['packs'] = []
    for (const pack of unseal<Index>(key, await readFile(cached(cache, 'index', id))).packs) {
      const hasFolders = pack.blobs.some(({ type }) => type === 'tree')
      if (!hasFolders || (await this.#take(cached(cache, 'data', pack.id), cached('.', 'data', pack.id))))
        packs.push(pack)
    }
    const file = seal(key, randomBytes(NONCE_BYTES), { packs })
    await this.#put(`index/${hash('sha256', file)}`, file)
  }

  async #put(name: string, content: Buffer): Promise<void> {
    await writeFile(await this.#pathOf(name), content, { mode: 0o600 })
  }

  /** `#take` tells whether the cache has the file. A link takes no room, where it is possible. */
  async #take(source: string, name: string): Promise<boolean> {
    const path = await this.#pathOf(name)
    const taking = link(source, path).catch(error =>
      error.code === 'EEXIST' ? undefined : copyFile(source, path),
    )
    return (await unlessAbsent(taking.then(() => true))) ?? false
  }

  async #pathOf(name: string): Promise<string> {
    const path = `${this.#folder}/${name}`
    await mkdir(dirname(path), { recursive: true })
    return path
  }
}

function cached(cache: string, kind: string, id: string): string {
  return `${cache}/${kind}/${id.slice(0, 2)}/${id}`
}
