import { generateKeyPairSync, type KeyObject, randomBytes, randomUUID, X509Certificate } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'
import { pem } from '#lib/tls/parts.ts'
import type { Passphrases } from '../../release/host/passphrase.ts'
import { selfSigned } from '../certificate.ts'
import type { Owner, SigningKey } from '../owner.ts'
import { isCertificateOf } from '../signed-data.ts'
import { encodeVariable, VARIABLES, type VariableName } from '../variable.ts'

const KEY_BITS = 2048
const SERIAL_BYTES = 16
/** The validity period is never checked, because firmware has no trusted clock. */
const YEARS = 30
const CIPHER = 'aes-256-cbc'
const CERTIFICATES = ['db.crt', 'db.pem']
const RSA = 'rsa'

/**
 * The folder of an owner's keys for Secure Boot. For each of PK, KEK and db:
 *
 *   NAME.key   private, encrypted with a passphrase (PEM, PKCS #8)
 *   NAME.crt   its certificate (PEM)
 *   NAME.cer   the same for the menu of a firmware (DER)
 *   NAME.auth  the variable of the firmware, signed, for `enroll-secure-boot` and other tools
 *
 * An image needs db.key and db.crt only.
 */
export async function makeOwner(folder: string, commonName: string, passphrases: Passphrases): Promise<void> {
  const names = Object.keys(VARIABLES) as VariableName[]
  const there = names.find(name => existsSync(join(folder, `${name}.key`)))
  if (there !== undefined)
    throw new UserError(
      `${folder} has a key ${there} already`,
      'machines may trust it: choose another folder',
    )
  const passphrase = await passphrases.choose('the Secure Boot keys')
  const now = Math.floor(Date.now() / 1000) * 1000
  const notAfterMs = new Date(now).setUTCFullYear(new Date(now).getUTCFullYear() + YEARS)
  const make = (name: string): SigningKey => {
    const { privateKey: key } = generateKeyPairSync(RSA, { modulusLength: KEY_BITS })
    const facts = { commonName: `${commonName} ${name}`, serial: randomBytes(SERIAL_BYTES) }
    return { key, certificate: selfSigned({ ...facts, key, notBeforeMs: now, notAfterMs }) }
  }
  const owners = { PK: make('PK'), KEK: make('KEK'), db: make('db') }
  const signers = { PK: owners.PK, KEK: owners.PK, db: owners.KEK }
  const ownerId = randomUUID()
  await mkdir(folder, { recursive: true, mode: 0o700 })
  for (const name of names) {
    const { key, certificate } = owners[name]
    const content = { certificate, ownerId, atMs: now }
    const file = (ending: string) => join(folder, `${name}.${ending}`)
    await replaceFile(file('crt'), pem('CERTIFICATE', certificate))
    await replaceFile(file('cer'), certificate)
    await replaceFile(file('auth'), encodeVariable(name, content, signers[name]))
    await replaceFile(file('key'), closed(key, passphrase), { mode: 0o600 })
  }
}

function closed(key: KeyObject, passphrase: string): string {
  return key.export({ type: 'pkcs8', format: 'pem', cipher: CIPHER, passphrase }).toString()
}

/** Reads the key that signs what is started, and its certificate; other tools make the same files. @throws UserError */
export async function readOwner(folder: string, passphrases: Passphrases): Promise<Owner> {
  const keyFile = join(folder, 'db.key')
  const text = await readIfThere(keyFile)
  const file = CERTIFICATES.map(name => join(folder, name)).find(existsSync)
  if (text === undefined || file === undefined)
    throw new UserError(
      `${folder} has no ${text === undefined ? 'db.key' : 'db.crt'}`,
      'make the keys with `npm run orlop -- keys secure-boot`',
    )
  const key = await passphrases.openPem(text.toString(), keyFile)
  if (key.asymmetricKeyType !== RSA)
    throw new UserError(`${keyFile} has the key type ${key.asymmetricKeyType}`, 'firmware accepts only RSA')
  const variables = new Map<string, Buffer>()
  for (const name of Object.keys(VARIABLES)) {
    const bytes = await readIfThere(join(folder, `${name}.auth`))
    if (bytes !== undefined) variables.set(name, bytes)
  }
  const owner = { key, certificate: readCertificate(await readFile(file), file), variables }
  if (isCertificateOf(owner)) return owner
  throw new UserError(`${file} is not the certificate of ${keyFile}`)
}

function readCertificate(bytes: Buffer, file: string): Buffer {
  try {
    return new X509Certificate(bytes).raw
  } catch {
    throw new UserError(`${file} is not a certificate`)
  }
}
