import { randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { namesIn } from '#lib/host/files.ts'
import {
  countSigners,
  decodeEnvelope,
  type Envelope,
  encodeEnvelope,
} from '../../../update-engine/release/envelope.ts'
import {
  decodeRoot,
  ROLE_NAMES,
  ROOT_TYPE,
  type RoleName,
  type Root,
  type RootText,
} from '../../../update-engine/release/root.ts'
import { encodeKeyFile } from '../keyfile.ts'
import { changeRoot, firstRootText } from '../roots.ts'
import { documentBytes, type Signer, signEnvelope } from '../signing.ts'
import { DAY_MS, timeText } from '../time.ts'
import { DRAFT, FOLDERS, KEY_ENDING, Keyring, makePrivateFolder, readDraft } from './keyring.ts'
import { generateKeys, newSeals, writeKeys } from './newkeys.ts'
import type { Passphrases } from './passphrase.ts'

/** Development keys last long, so that their expiry never blocks anyone. */
const DEVELOPMENT_DAYS = 3650

export interface Beginning {
  rootKeys: number
  /** The number of root keys that must sign a new root. */
  threshold: number
  days: number
}

/** Makes the keys of an operator and the first root. @throws UserError when there are some */
export async function beginKeys(
  folder: string,
  { rootKeys, threshold, days }: Beginning,
  passphrases: Passphrases,
): Promise<Keyring> {
  if ((await Keyring.read(folder)) !== undefined)
    throw new UserError(`${folder} has keys already`, '`npm run orlop -- keys show` lists them')
  if (threshold > rootKeys)
    throw new UserError(
      `a threshold of ${threshold} exceeds the number of root keys, ${rootKeys}`,
      'lower --threshold',
    )
  const passphrase = await passphrases.choose('the keys')
  const roles: RoleName[] = [...Array<RoleName>(rootKeys).fill('root'), 'release', 'channel']
  const made = await generateKeys(folder, roles)
  const named = made.map(key => key.named)
  const text = firstRootText(named, { threshold, expires: inDays(days), isForDevelopment: false })
  await writeKeys(folder, made, passphrase)
  const signers = made.slice(0, rootKeys).map(({ signer }) => signer)
  await writeRoot(folder, '1.json', encodeEnvelope(signEnvelope(rootDocument(text), signers)))
  return (await Keyring.read(folder))!
}

/**
 * Makes three new keys, and a root that no former key signs. A machine follows it only when root has stored it there.
 * The folder keeps all that it has.
 *
 * @param former the keys that it replaces, if anything is known of them
 */
export async function beginChain(
  folder: string,
  former: Keyring | undefined,
  { version, days }: { version: number; days: number },
  passphrases: Passphrases,
): Promise<void> {
  const isForDevelopment = former?.root.isForDevelopment === true
  const passphrase = isForDevelopment ? undefined : await passphrases.choose('the keys')
  const taken = Object.values(former?.text.keys ?? {}).flatMap(({ name }) => name ?? [])
  const made = await generateKeys(folder, ROLE_NAMES, taken)
  const named = made.map(key => key.named)
  const text = firstRootText(named, { threshold: 1, expires: inDays(days), isForDevelopment })
  await writeKeys(folder, made, passphrase)
  const envelope = signEnvelope(rootDocument({ ...text, version, first: version }), [made[0]!.signer])
  await writeRoot(folder, `${version}.json`, encodeEnvelope(envelope))
}

/**
 * Opens the keys in a folder. If there are none, it uses development keys, which it creates when missing.
 *
 * @param others folders with further private keys
 */
export async function openKeys(folder: string, others: readonly string[] = []): Promise<Keyring> {
  const own = await Keyring.read(folder, others)
  if (own !== undefined) return own
  // The owner of these keys would get images that trust keys without a passphrase.
  if ((await namesIn(join(folder, FOLDERS.private))).some(name => name.endsWith(KEY_ENDING)))
    throw new UserError(
      `${folder} has private keys but no root document`,
      `restore ${join(folder, FOLDERS.root)}, or name another folder in ORLOP_KEYS`,
    )
  const development = join(folder, FOLDERS.development)
  const before = await Keyring.read(development)
  if (before !== undefined) return before
  try {
    await makeDevelopmentKeys(development)
  } catch (error) {
    if (!(error instanceof Error) || !['EACCES', 'EROFS', 'EPERM'].includes(errorCode(error) ?? ''))
      throw error
    const hint = 'name another folder in ORLOP_KEYS'
    throw new UserError(`cannot create development keys in ${folder}`, hint, { cause: error })
  }
  return (await Keyring.read(development))!
}

/** Creates the keys in a sibling folder first, so that two concurrent builds end up with the same keys. */
async function makeDevelopmentKeys(folder: string): Promise<void> {
  const work = `${folder}.${randomBytes(6).toString('hex')}`
  try {
    const made = await generateKeys(work, ROLE_NAMES)
    const named = made.map(key => key.named)
    const expires = inDays(DEVELOPMENT_DAYS)
    const text = firstRootText(named, { threshold: 1, expires, isForDevelopment: true })
    await writeKeys(work, made, undefined)
    await writeRoot(work, '1.json', encodeEnvelope(signEnvelope(rootDocument(text), [made[0]!.signer])))
    await rename(work, folder)
    await syncDirectory(dirname(folder))
  } catch (error) {
    if (!existsSync(join(folder, FOLDERS.root))) throw error
  } finally {
    await rm(work, { recursive: true, force: true })
  }
}

/** The result of a key change, which is either in effect or waiting for signatures. */
export interface Outcome {
  keyring: Keyring
  /** Names of new keys. */
  added: string[]
  version: number
  /** The number of signatures still needed; 0 when the new root is in effect. */
  missing: number
}

export interface Wish {
  /** Roles that get a new key each. */
  add?: readonly RoleName[]
  /** Names or ids of the keys to revoke. */
  remove?: readonly string[]
  threshold?: number | undefined
  days: number
}

/** Makes the next root and signs it with the keys at hand. */
export async function changeKeys(
  keyring: Keyring,
  { add = [], remove = [], threshold, days }: Wish,
  passphrases: Passphrases,
): Promise<Outcome> {
  const { folder, text, root } = keyring
  if ((await readDraft(folder)) !== undefined)
    throw new UserError(
      `${join(folder, FOLDERS.root, DRAFT)} waits for signatures`,
      '`npm run orlop -- keys sign` adds them; delete the file to discard that change',
    )
  const taken = Object.values(text.keys).flatMap(({ name }) => name ?? [])
  const made = await generateKeys(folder, add, taken)
  const next = changeRoot(text, {
    add: made.map(({ named }) => named),
    remove,
    expires: inDays(days),
    threshold,
  })
  // The keys are opened before anything is written, so that a forgotten passphrase leaves everything unchanged.
  const signers = await openRootKeys(keyring, [root], passphrases)
  if (made.length > 0) {
    const passphrase = root.isForDevelopment ? undefined : await passphrases.choose('the new key')
    await writeKeys(folder, made, passphrase)
  }
  const own = made.filter(({ named }) => named.role === 'root').map(({ signer }) => signer)
  const envelope = signEnvelope(rootDocument(next), [...signers, ...own])
  const missing = await storeNext(keyring, envelope)
  return {
    keyring: (await Keyring.read(folder))!,
    added: made.map(({ named }) => named.name),
    version: next.version,
    missing,
  }
}

/** Adds the signatures of the root keys at hand to the root that waits for them. */
export async function signDraft(keyring: Keyring, passphrases: Passphrases): Promise<Outcome> {
  const draft = await readDraft(keyring.folder)
  if (draft === undefined) throw new UserError('no root waits for signatures')
  const { version } = draft.root
  if (version !== keyring.root.version + 1)
    throw new UserError(
      `${join(keyring.folder, FOLDERS.root, DRAFT)} is version ${version}, and ${keyring.root.version + 1} comes next`,
      'delete it, and make the change again',
    )
  const signers = await openRootKeys(keyring, [keyring.root, draft.root], passphrases)
  const envelope = signEnvelope(decodeEnvelope(draft.bytes, DRAFT), signers)
  const missing = await storeNext(keyring, envelope)
  return { keyring: (await Keyring.read(keyring.folder))!, added: [], version, missing }
}

/** Re-encrypts private keys with another passphrase. */
export async function closeAnew(
  keyring: Keyring,
  names: readonly string[],
  passphrases: { old: Passphrases; new: Passphrases },
): Promise<string[]> {
  const chosen = [...keyring.keys.values()].filter(
    ({ key }) => names.length === 0 || names.includes(key.name) || names.includes(key.keyid),
  )
  if (chosen.length < Math.max(1, names.length))
    throw new UserError(`not all of ${names.join(', ') || 'the keys'} are in ${keyring.folder}`)
  const opened: { signer: Signer; name: string; file: string }[] = []
  for (const { key, file } of chosen)
    opened.push({ signer: await passphrases.old.open(key, file), name: key.name, file })
  const passphrase = await passphrases.new.choose(opened.map(({ name }) => name).join(', '))
  const seal = newSeals(passphrase)
  for (const { signer, name, file } of opened)
    await replaceFile(file, encodeKeyFile(name, signer.key, seal()), { mode: 0o600 })
  return opened.map(({ name }) => name)
}

/** Writes the next root under its number, or as a draft while it lacks signatures. Returns how many it lacks. */
async function storeNext({ folder, root }: Keyring, envelope: Envelope): Promise<number> {
  const next = decodeRoot(envelope.payload, 'the new root')
  const lacks = (by: Root) => by.roles.root.threshold - countSigners(envelope, by.roles.root)
  const missing = Math.max(0, lacks(root), lacks(next))
  const text = encodeEnvelope(envelope)
  await writeRoot(folder, missing > 0 ? DRAFT : `${next.version}.json`, text)
  if (missing === 0) await rm(join(folder, FOLDERS.root, DRAFT), { force: true })
  return missing
}

async function openRootKeys(
  { keys, folder }: Keyring,
  roots: readonly Root[],
  passphrases: Passphrases,
): Promise<Signer[]> {
  const ids = new Set(roots.flatMap(({ roles }) => [...roles.root.keys.keys()]))
  const here = [...ids].flatMap(id => keys.get(id) ?? [])
  if (here.length === 0)
    throw new UserError(`${folder} has no private root key`, 'name the folder that has one with --with')
  const signers: Signer[] = []
  for (const { key, file } of here) signers.push(await passphrases.open(key, file))
  return signers
}

function rootDocument(text: RootText): Pick<Envelope, 'payloadType' | 'payload'> {
  return { payloadType: ROOT_TYPE, payload: documentBytes(text) }
}

async function writeRoot(folder: string, name: string, text: string): Promise<void> {
  const place = join(folder, FOLDERS.root)
  await makePrivateFolder(place)
  await replaceFile(join(place, name), text)
}

function inDays(days: number): string {
  return timeText(Date.now() + days * DAY_MS)
}
