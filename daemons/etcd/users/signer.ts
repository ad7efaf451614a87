import {
  constants,
  createHmac,
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  type SigningOptions,
  sign,
  timingSafeEqual,
  verify,
} from 'node:crypto'
import { UserError } from '#lib/errors.ts'

/** A `Signer` makes and checks the signatures of one method of RFC 7518. */
export interface Signer {
  readonly method: string
  /** Absent on a member that has only the public key. */
  readonly sign: ((data: Buffer) => Buffer) | undefined
  verify(data: Buffer, signature: Buffer): boolean
}

/** `KeyFiles` holds the contents of the files that `--auth-token` names. */
export interface KeyFiles {
  publicKey: Buffer | undefined
  privateKey: Buffer | undefined
}

/** The type of key, or the curve, that each method or family of methods needs. */
const KEY_KINDS: Record<string, string> = {
  RS: 'rsa',
  PS: 'rsa',
  ES256: 'prime256v1',
  ES384: 'secp384r1',
  ES512: 'secp521r1',
  EdDSA: 'ed25519',
}
const FAMILY_OPTIONS: Record<string, SigningOptions> = {
  PS: { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_DIGEST },
  ES: { dsaEncoding: 'ieee-p1363' },
}

/** `makeSigner` checks that the keys fit the method and each other. @throws UserError */
export function makeSigner(method: string, files: KeyFiles): Signer {
  const family = method.slice(0, 2)
  const digest = method === 'EdDSA' ? null : `sha${method.slice(2)}`
  if (family === 'HS') return hmacSigner(method, digest!, files.privateKey)

  const privateKey = readKey('priv-key', files.privateKey, createPrivateKey)
  const derived = privateKey && createPublicKey(privateKey)
  const publicKey = readKey('pub-key', files.publicKey, createPublicKey) ?? derived!
  if (derived?.equals(publicKey) === false) fail('pub-key and priv-key are not a pair; leave pub-key out')
  const wanted = KEY_KINDS[method] ?? KEY_KINDS[family]
  const kind = publicKey.asymmetricKeyDetails?.namedCurve ?? publicKey.asymmetricKeyType
  if (kind !== wanted) fail(`${method} needs a key of type ${wanted}, not ${kind}`)

  const options = FAMILY_OPTIONS[family]
  const signer: Signer = {
    method,
    sign: privateKey && (data => sign(digest, data, { key: privateKey, ...options })),
    verify: (data, signature) => verify(digest, data, { key: publicKey, ...options }, signature),
  }
  try {
    signer.sign?.(Buffer.alloc(0))
  } catch {
    fail(`priv-key is too short for ${method}; make one of 2048 bits or more`)
  }
  return signer
}

function hmacSigner(method: string, digest: string, secret: Buffer | undefined): Signer {
  if (secret === undefined || secret.length === 0) fail(`priv-key is empty; ${method} needs a secret in it`)
  const mac = (data: Buffer): Buffer => createHmac(digest, secret).update(data).digest()
  return {
    method,
    sign: mac,
    verify(data, signature) {
      const expected = mac(data)
      return signature.length === expected.length && timingSafeEqual(signature, expected)
    },
  }
}

function readKey(option: string, pem: Buffer | undefined, parse: (pem: Buffer) => KeyObject) {
  try {
    return pem && parse(pem)
  } catch {
    return fail(`${option} must hold a key in PEM format, without a passphrase`)
  }
}

function fail(reason: string): never {
  throw new UserError(`--auth-token: ${reason}`)
}
