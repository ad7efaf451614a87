import { mkdir, readFile } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { namesIn, readIfThere } from '#lib/host/files.ts'
import { decodeEnvelope, type Role } from '../../../update-engine/release/envelope.ts'
import { rootPath } from '../../../update-engine/release/places.ts'
import {
  decodeRoot,
  firstRoot,
  nextRoot,
  type Root,
  type RootText,
} from '../../../update-engine/release/root.ts'
import { decodeKeyFile, type KeyFile } from '../keyfile.ts'
import { chainOf } from '../roots.ts'
import type { Signer } from '../signing.ts'
import type { Passphrases } from './passphrase.ts'

/**
 * The folder of an operator's keys:
 *
 *   root/1.json root/2.json …   who may sign, each signed by the one before: public, in every image and release folder
 *   root/next.json              the next one, while it lacks signatures
 *   private/root-1.key …        private keys, which may as well be on other media
 *   development/                the same layout, used until the operator makes keys
 */
export const FOLDERS = { root: 'root', private: 'private', development: 'development' } as const
/** A root that lacks signatures. */
export const DRAFT = 'next.json'
export const KEY_ENDING = '.key'

/** Folder of this user's keys: `ORLOP_KEYS`, else `XDG_CONFIG_HOME/orlop/keys`, else `~/.config/orlop/keys`. */
export function keysFolder(environment: NodeJS.ProcessEnv = process.env): string {
  if (environment.ORLOP_KEYS) return environment.ORLOP_KEYS
  return join(environment.XDG_CONFIG_HOME || join(homedir(), '.config'), 'orlop/keys')
}

/** A root document as it is published. */
export interface RootFile {
  root: Root
  bytes: Uint8Array
}

/** A private key that is available locally and not yet decrypted. */
export interface FoundKey {
  key: KeyFile
  file: string
}

/** Root documents, and the private keys that are at hand. */
export class Keyring {
  readonly folder: string
  /** From the first to the newest. */
  readonly roots: readonly RootFile[]
  /** By their ids. */
  readonly keys: ReadonlyMap<string, FoundKey>

  private constructor(folder: string, roots: readonly RootFile[], keys: ReadonlyMap<string, FoundKey>) {
    this.folder = folder
    this.roots = roots
    this.keys = keys
  }

  /**
   * Reads a folder; undefined when it has no root document.
   *
   * @param others folders with further private keys
   */
  static async read(folder: string, others: readonly string[] = []): Promise<Keyring | undefined> {
    const roots = await readRoots(join(folder, FOLDERS.root))
    if (roots.length === 0) return undefined
    const keys = new Map<string, FoundKey>()
    for (const found of await findKeys(join(folder, FOLDERS.private))) keys.set(found.key.keyid, found)
    for (const other of others) {
      const there = [...(await findKeys(other)), ...(await findKeys(join(other, FOLDERS.private)))]
      if (there.length === 0) throw new UserError(`${other} has no private keys (*${KEY_ENDING})`)
      for (const found of there) keys.set(found.key.keyid, found)
    }
    return new Keyring(folder, roots, keys)
  }

  /** Returns these keys with the later roots of a release folder, which another host has published. @throws UserError */
  async followed(folder: string): Promise<Keyring> {
    const roots = [...this.roots]
    for (;;) {
      const { root } = roots.at(-1)!
      const file = join(folder, rootPath(root.version + 1))
      const bytes = await readIfThere(file)
      if (bytes === undefined) return new Keyring(this.folder, roots, this.keys)
      roots.push({ root: nextRoot(root, bytes, file), bytes })
    }
  }

  /** The root document that is in effect. */
  get newest(): RootFile {
    return this.roots.at(-1)!
  }

  get root(): Root {
    return this.newest.root
  }

  /** The newest root in its written form, from which the next one is derived. */
  get text(): RootText {
    return textOf(this.newest.bytes)
  }

  /** Returns the display name of a key. */
  nameOf(id: string): string {
    return this.text.keys[id]?.name ?? this.keys.get(id)?.key.name ?? id.slice(0, 8)
  }

  /** Opens as many of a role's keys as its threshold requires. @throws UserError naming the missing keys */
  async signers(role: Role, what: string, passphrases: Passphrases): Promise<Signer[]> {
    const here = [...role.keys.keys()].flatMap(id => this.keys.get(id) ?? [])
    if (here.length < role.threshold) {
      const names = [...role.keys.keys()].map(id => this.nameOf(id)).join(', ')
      throw new UserError(
        `${what} has to be signed by ${role.threshold} of ${names}, and ${here.length} of them are in ${this.folder}`,
        'name the folder that has them with --with',
      )
    }
    const signers: Signer[] = []
    for (const { key, file } of here.slice(0, role.threshold)) signers.push(await passphrases.open(key, file))
    return signers
  }
}

/** Returns the document from an envelope that has already been checked. */
export function textOf(envelope: Uint8Array): RootText {
  return JSON.parse(Buffer.from(decodeEnvelope(envelope, 'root').payload).toString('utf8')) as RootText
}

/**
 * The roots in a folder. Each must follow from the one before, or say that it begins a new chain.
 *
 * @throws UserError naming the file
 */
export async function readRoots(folder: string): Promise<RootFile[]> {
  const numbers = (await namesIn(folder))
    .flatMap(name => /^([1-9]\d{0,8})\.json$/.exec(name)?.[1] ?? [])
    .map(Number)
    .sort((a, b) => a - b)
  const roots: RootFile[] = []
  for (const number of numbers) {
    const file = join(folder, `${number}.json`)
    const bytes = await readFile(file)
    const before = roots.at(-1)
    const isFirst = before === undefined || chainOf(bytes, file) === number
    const root = isFirst ? firstRoot(bytes, file) : nextRoot(before.root, bytes, file)
    if (root.version !== number) throw new UserError(`${file} holds version ${root.version}`)
    roots.push({ root, bytes })
  }
  return roots
}

/** The draft of a root that waits for signatures. */
export async function readDraft(folder: string): Promise<RootFile | undefined> {
  const file = join(folder, FOLDERS.root, DRAFT)
  const bytes = await readIfThere(file)
  return bytes && { bytes, root: decodeRoot(decodeEnvelope(bytes, file).payload, file) }
}

async function findKeys(folder: string): Promise<FoundKey[]> {
  const files = (await namesIn(folder)).filter(name => name.endsWith(KEY_ENDING))
  return await Promise.all(
    files.map(async name => {
      const file = join(folder, name)
      return { file, key: decodeKeyFile(await readFile(file), file) }
    }),
  )
}

/** Makes a folder that only its owner may look into. */
export async function makePrivateFolder(folder: string): Promise<void> {
  await mkdir(folder, { recursive: true, mode: 0o700 })
}
