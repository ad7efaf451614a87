import { createHash, createPublicKey, sign, X509Certificate } from 'node:crypto'
import { element, identifier, integer, octetString, sequence } from '#lib/tls/der.ts'
import type { SigningKey } from './owner.ts'

const SIGNED_DATA = '1.2.840.113549.1.7.2'
const CONTENT_TYPE = '1.2.840.113549.1.9.3'
const MESSAGE_DIGEST = '1.2.840.113549.1.9.4'
const SHA256 = '2.16.840.1.101.3.4.2.1'
const RSA = '1.2.840.113549.1.1.1'
const NULL = element(0x05)
const SET = 0x31
/** A context-specific, constructed ASN.1 tag. */
const FIRST = 0xa0
const VERSION = integer(Buffer.from([1]))

export interface SignedContent {
  /** Object identifier of its type. */
  type: string
  /** The element to embed in the signature; undefined for a detached signature. */
  value?: Buffer
  /** The bytes that the signature covers. */
  bytes: Uint8Array
}

/**
 * A signature of PKCS #7 (RFC 2315), without a time: the same content and key give the same bytes. With the content in
 * it, its hash is signed along with its type, as Authenticode wants it.
 */
export function signedData({ type, value, bytes }: SignedContent, { key, certificate }: SigningKey): Buffer {
  const algorithm = sequence(identifier(SHA256), NULL)
  const digest = createHash('sha256').update(bytes).digest()
  const attributes = [
    sequence(identifier(CONTENT_TYPE), element(SET, identifier(type))),
    sequence(identifier(MESSAGE_DIGEST), element(SET, octetString(digest))),
  ]
  const signer = sequence(
    VERSION,
    sequence(...issuerOf(certificate)),
    algorithm,
    ...(value === undefined ? [] : [element(FIRST, ...attributes)]),
    sequence(identifier(RSA), NULL),
    octetString(sign('sha256', value === undefined ? bytes : element(SET, ...attributes), key)),
  )
  return sequence(
    VERSION,
    element(SET, algorithm),
    sequence(identifier(type), ...(value === undefined ? [] : [element(FIRST, value)])),
    element(FIRST, certificate),
    element(SET, signer),
  )
}

/** Wraps signed data with its content type, as it is stored in files. */
export function wrapped(data: Buffer): Buffer {
  return sequence(identifier(SIGNED_DATA), element(FIRST, data))
}

/** Name of the issuer and serial number, as they appear in the certificate. */
function issuerOf(certificate: Buffer): [Buffer, Buffer] {
  const body = childrenOf(childrenOf(certificate)[0]!)
  // Version, serial number, algorithm, issuer: RFC 5280, 4.1.
  return [body[3]!, body[1]!]
}

/** The elements in an element. */
function childrenOf(whole: Buffer): Buffer[] {
  const children: Buffer[] = []
  for (let at = contentOf(whole); at < whole.length;) {
    const rest = whole.subarray(at)
    const child = rest.subarray(0, contentOf(rest) + lengthOf(rest))
    children.push(child)
    at += child.length
  }
  return children
}

/** `contentOf` says where the contents of an element begin. */
function contentOf(bytes: Buffer): number {
  return bytes[1]! < 0x80 ? 2 : 2 + (bytes[1]! & 0x7f)
}

function lengthOf(bytes: Buffer): number {
  return bytes[1]! < 0x80 ? bytes[1]! : bytes.readUIntBE(2, bytes[1]! & 0x7f)
}

/** `isCertificateOf` tells whether a certificate is that of a key. */
export function isCertificateOf({ key, certificate }: SigningKey): boolean {
  const spki = (of: ReturnType<typeof createPublicKey>) => of.export({ type: 'spki', format: 'der' })
  return spki(new X509Certificate(certificate).publicKey).equals(spki(createPublicKey(key)))
}
