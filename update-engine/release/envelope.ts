import { createHash, createPublicKey, type KeyObject, verify } from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import { Fields } from './fields.ts'
import { parseStrict } from './json.ts'

/**
 * `Envelope` wraps a signed document (DSSE): its bytes in base64, its type, and signatures over both. The raw bytes are
 * signed, so no canonical form is needed, and the document is not parsed until its signatures are verified.
 */
export interface Envelope {
  payloadType: string
  payload: Uint8Array
  signatures: { keyid: string; sig: Uint8Array }[]
}

/** `Role` lists the public keys that may sign, by id, and the number of signatures required. */
export interface Role {
  keys: ReadonlyMap<string, KeyObject>
  threshold: number
}

const SIGNATURES_MAX = 32
const SIGNATURE_BYTES = 64
const BASE64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/
const KEY_ID = /^[0-9a-f]{64}$/

/** The id of a public key: the hash of its DER form (SubjectPublicKeyInfo). */
export function keyIdOf(key: KeyObject): string {
  return createHash('sha256')
    .update(key.export({ type: 'spki', format: 'der' }))
    .digest('hex')
}

/** `publicKeyOf` parses a public key from DER in base64. @throws UserError when it is not an Ed25519 key */
export function publicKeyOf(spki: string, where: string): KeyObject {
  try {
    const key = createPublicKey({ key: Buffer.from(spki, 'base64'), format: 'der', type: 'spki' })
    if (key.asymmetricKeyType === 'ed25519') return key
  } catch {
    // The error is thrown below.
  }
  throw new UserError(`${where} is not an Ed25519 public key`)
}

/** `signedBytes` returns the bytes to sign. Type and document have length prefixes, so no two pairs collide. */
export function signedBytes(payloadType: string, payload: Uint8Array): Uint8Array {
  const type = Buffer.from(payloadType, 'utf8')
  return Buffer.concat([
    Buffer.from(`DSSEv1 ${type.length} `),
    type,
    Buffer.from(` ${payload.length} `),
    payload,
  ])
}

/** The text of an envelope. */
export function encodeEnvelope({ payloadType, payload, signatures }: Envelope): string {
  const form = {
    payloadType,
    payload: Buffer.from(payload).toString('base64'),
    signatures: signatures.map(({ keyid, sig }) => ({ keyid, sig: Buffer.from(sig).toString('base64') })),
  }
  return `${JSON.stringify(form)}\n`
}

/** Reads an envelope; nothing in it is verified yet. @param what names it in messages. @throws UserError */
export function decodeEnvelope(bytes: Uint8Array, what: string): Envelope {
  const fields = new Fields(parseStrict(bytes, what), what)
  return {
    payloadType: fields.text('payloadType', /^[\x21-\x7e]{1,200}$/, 'the type of the document'),
    payload: Buffer.from(fields.text('payload', BASE64, 'base64'), 'base64'),
    signatures: fields.list('signatures', SIGNATURES_MAX, (item, where) => {
      const one = new Fields(item, where)
      const sig = Buffer.from(one.text('sig', BASE64, 'base64'), 'base64')
      return { keyid: one.text('keyid', KEY_ID, 'the id of a key, 64 hex digits'), sig }
    }),
  }
}

/** `countSigners` counts the distinct keys of a role that have signed. It ignores invalid signatures and other keys. */
export function countSigners(envelope: Envelope, role: Role): number {
  const signed = signedBytes(envelope.payloadType, envelope.payload)
  const signers = new Set<string>()
  for (const { keyid, sig } of envelope.signatures) {
    const key = role.keys.get(keyid)
    if (key === undefined || signers.has(keyid) || sig.length !== SIGNATURE_BYTES) continue
    if (verify(null, signed, key, sig)) signers.add(keyid)
  }
  return signers.size
}

/**
 * The document in an envelope, after enough of the role's keys were found to have signed it.
 *
 * @param what names it in messages
 * @throws UserError
 */
export function openEnvelope(bytes: Uint8Array, payloadType: string, role: Role, what: string): Uint8Array {
  const envelope = decodeEnvelope(bytes, what)
  if (envelope.payloadType !== payloadType)
    throw new UserError(`${what} is of type ${envelope.payloadType}, not ${payloadType}`)
  const count = countSigners(envelope, role)
  if (count < role.threshold)
    throw new UserError(`${what} has ${count} of the ${role.threshold} required signatures`)
  return envelope.payload
}
