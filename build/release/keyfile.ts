import {
  createCipheriv,
  createDecipheriv,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  scryptSync,
} from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import { keyIdOf, publicKeyOf } from '../../update-engine/release/envelope.ts'
import { Fields } from '../../update-engine/release/fields.ts'
import { parseStrict } from '../../update-engine/release/json.ts'

/**
 * A private key as a file, JSON:
 *
 *   {"name":"release-1","spki":PUBLIC,"scrypt":{"N":131072,"r":8,"p":1,"salt":…},"nonce":…,"sealed":…}
 *
 * `sealed` is the key (PKCS #8) under AES-256-GCM with its tag behind it; the public key is authenticated with it, so
 * that nobody can put another one in its place. Keys for development have `plain` instead: they protect nothing.
 */
export interface KeyFile {
  name: string
  keyid: string
  spki: string
  secret: { plain: Buffer } | { scrypt: Cost; salt: Buffer; nonce: Buffer; sealed: Buffer }
}

/** The scrypt parameters, which set the cost of guessing the passphrase. */
interface Cost {
  N: number
  r: number
  p: number
}

/** 128 MiB and a third of a second for each guess. */
const COST: Cost = { N: 2 ** 17, r: 8, p: 1 }
/** The most memory that a key file's scrypt parameters may demand. */
const MEMORY_BYTES_MAX = 512 * 1024 ** 2
const CIPHER = 'aes-256-gcm'
const KEY_BYTES = 32
const TAG_BYTES = 16
const BASE64 = /^[A-Za-z0-9+/]{1,200}={0,2}$/
/** Valid key names, such as `release-1`. */
export const KEY_NAME = /^[a-z][a-z0-9-]{0,40}$/

/** Bytes of the salt, which files of one passphrase may share, and of the nonce, which has to be new for each. */
export const RANDOM_BYTES = { salt: 32, nonce: 12 } as const

export interface Seal {
  passphrase: string
  salt: Uint8Array
  nonce: Uint8Array
}

/** The file of a private key; without a seal anybody who reads it has the key. */
export function encodeKeyFile(name: string, key: KeyObject, seal: Seal | undefined): string {
  const secret = key.export({ type: 'pkcs8', format: 'der' })
  const spki = spkiOf(createPublicKey(key))
  if (seal === undefined)
    return `${JSON.stringify({ name, spki, plain: secret.toString('base64') }, undefined, 1)}\n`
  const { salt, nonce } = seal
  const cipher = createCipheriv(CIPHER, stretch(seal.passphrase, salt, COST), nonce)
  cipher.setAAD(Buffer.from(spki))
  const sealed = Buffer.concat([cipher.update(secret), cipher.final(), cipher.getAuthTag()])
  const text = (bytes: Uint8Array) => Buffer.from(bytes).toString('base64')
  const scrypt = { ...COST, salt: text(salt) }
  return `${JSON.stringify({ name, spki, scrypt, nonce: text(nonce), sealed: text(sealed) }, undefined, 1)}\n`
}

/** Reads the file without opening the key. @throws UserError */
export function decodeKeyFile(bytes: Uint8Array, file: string): KeyFile {
  const fields = new Fields(parseStrict(bytes, file), file)
  const binary = (from: Fields, name: string) =>
    Buffer.from(from.text(name, BASE64, 'bytes in base64'), 'base64')
  const spki = fields.text('spki', BASE64, 'a public key in base64')
  const named = {
    name: fields.text('name', KEY_NAME, 'the name of a key'),
    keyid: keyIdOf(publicKeyOf(spki, `${file}: spki`)),
    spki,
  }
  if (fields.has('plain')) return { ...named, secret: { plain: binary(fields, 'plain') } }
  const cost = fields.object('scrypt')
  const scrypt = {
    N: cost.integer('N', 2, 2 ** 20),
    r: cost.integer('r', 1, 32),
    p: cost.integer('p', 1, 16),
  }
  return {
    ...named,
    secret: {
      scrypt,
      salt: binary(cost, 'salt'),
      nonce: binary(fields, 'nonce'),
      sealed: binary(fields, 'sealed'),
    },
  }
}

/** The private key, or undefined when the passphrase is wrong. @throws UserError when it is not the file's key */
export function openKeyFile(
  { secret, spki, name }: KeyFile,
  passphrase: string,
  file: string,
): KeyObject | undefined {
  const bytes = 'plain' in secret ? secret.plain : unseal(secret, spki, passphrase)
  if (bytes === undefined) return undefined
  try {
    const key = createPrivateKey({ key: bytes, format: 'der', type: 'pkcs8' })
    if (spkiOf(createPublicKey(key)) === spki) return key
  } catch {
    // The error is thrown below.
  }
  throw new UserError(`${file}: the private key does not match the public key of ${name}`)
}

/** A public key as documents have it. */
export function spkiOf(key: KeyObject): string {
  return key.export({ type: 'spki', format: 'der' }).toString('base64')
}

function unseal(
  { scrypt, salt, nonce, sealed }: Exclude<KeyFile['secret'], { plain: Buffer }>,
  spki: string,
  passphrase: string,
): Buffer | undefined {
  try {
    const decipher = createDecipheriv(CIPHER, stretch(passphrase, salt, scrypt), nonce)
    decipher.setAAD(Buffer.from(spki))
    decipher.setAuthTag(sealed.subarray(-TAG_BYTES))
    return Buffer.concat([decipher.update(sealed.subarray(0, -TAG_BYTES)), decipher.final()])
  } catch {
    return undefined
  }
}

/** Keys that were made together share a salt, so one key derivation encrypts or decrypts all of them. */
let last: { name: string; key: Buffer } | undefined

function stretch(passphrase: string, salt: Uint8Array, cost: Cost): Buffer {
  const text = passphrase.normalize('NFC')
  const name = JSON.stringify([text, Buffer.from(salt).toString('hex'), cost])
  if (last?.name !== name)
    last = { name, key: scryptSync(text, salt, KEY_BYTES, { ...cost, maxmem: MEMORY_BYTES_MAX }) }
  return last.key
}
