import { createPrivateKey, createPublicKey, type KeyObject, sign } from 'node:crypto'
import { type Envelope, keyIdOf, signedBytes } from '../../update-engine/release/envelope.ts'

export interface Signer {
  keyid: string
  key: KeyObject
}

/** Pairs a decrypted private key with its id. */
export function signerOf(key: KeyObject): Signer {
  return { keyid: keyIdOf(createPublicKey(key)), key }
}

/** The private key of Ed25519 that follows from 32 bytes. */
export function keyFromSeed(seed: Uint8Array): KeyObject {
  const prefix = Buffer.from('302e020100300506032b657004220420', 'hex') // PKCS #8 up to the seed
  return createPrivateKey({ key: Buffer.concat([prefix, seed]), format: 'der', type: 'pkcs8' })
}

/** A document as bytes: easy to read for people too, and the same for the same document. */
export function documentBytes(document: object): Uint8Array {
  return Buffer.from(`${JSON.stringify(document, undefined, 1)}\n`)
}

/** Signs a document, or adds signatures to it. Those of other keys stay: machines that know the old ones need them. */
export function signEnvelope(
  document: Pick<Envelope, 'payloadType' | 'payload'> & Partial<Envelope>,
  signers: readonly Signer[],
): Envelope {
  const { payloadType, payload } = document
  const bytes = signedBytes(payloadType, payload)
  const fresh = new Map(signers.map(({ keyid, key }) => [keyid, { keyid, sig: sign(null, bytes, key) }]))
  const kept = (document.signatures ?? []).filter(({ keyid }) => !fresh.has(keyid))
  return { payloadType, payload, signatures: [...kept, ...fresh.values()] }
}
