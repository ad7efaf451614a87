import { generateKeyPairSync, randomBytes } from 'node:crypto'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { replaceFile } from '#lib/host/durable.ts'
import { namesIn } from '#lib/host/files.ts'
import type { RoleName } from '../../../update-engine/release/root.ts'
import { encodeKeyFile, RANDOM_BYTES, type Seal, spkiOf } from '../keyfile.ts'
import { type NamedKey, nextName } from '../roots.ts'
import { type Signer, signerOf } from '../signing.ts'
import { FOLDERS, KEY_ENDING, makePrivateFolder } from './keyring.ts'

export interface NewKey {
  named: NamedKey
  signer: Signer
}

/** Makes a key for each role, with names that nothing in the folder has. */
export async function generateKeys(
  folder: string,
  roles: readonly RoleName[],
  taken: readonly string[] = [],
): Promise<NewKey[]> {
  const names = [...taken, ...(await fileNames(folder))]
  return roles.map(role => {
    const name = nextName(role, names)
    names.push(name)
    const { publicKey, privateKey } = generateKeyPairSync('ed25519')
    return { named: { role, name, spki: spkiOf(publicKey) }, signer: signerOf(privateKey) }
  })
}

/** Writes private keys, each to a file of its own; without a passphrase they are not encrypted. */
export async function writeKeys(
  folder: string,
  keys: readonly NewKey[],
  passphrase: string | undefined,
): Promise<void> {
  const place = join(folder, FOLDERS.private)
  await makePrivateFolder(place)
  const seals = passphrase === undefined ? undefined : newSeals(passphrase)
  for (const { named, signer } of keys) {
    const file = join(place, `${named.name}${KEY_ENDING}`)
    if (existsSync(file)) throw new Error(`${file} is there already`)
    await replaceFile(file, encodeKeyFile(named.name, signer.key, seals?.()), { mode: 0o600 })
  }
}

/** Returns a function that makes seals for one passphrase. */
export function newSeals(passphrase: string): () => Seal {
  const salt = randomBytes(RANDOM_BYTES.salt)
  return () => ({ passphrase, salt, nonce: randomBytes(RANDOM_BYTES.nonce) })
}

async function fileNames(folder: string): Promise<string[]> {
  const files = await namesIn(join(folder, FOLDERS.private))
  return files.map(name => name.slice(0, -KEY_ENDING.length))
}
