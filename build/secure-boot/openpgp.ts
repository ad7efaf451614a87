import { createHash, createPublicKey, type KeyObject, sign, X509Certificate } from 'node:crypto'
import type { SigningKey } from './owner.ts'

/**
 * Keys and signatures as GRUB checks the files that it reads (RFC 4880, version 4). It knows RSA, so the key that signs
 * programs for the firmware signs these as well, and there is one less to keep.
 */
const VERSION = 4
const RSA = 1
const SHA256 = 8
/** Tags in the new form, with the bit that every packet has. */
const PUBLIC_KEY = 0xc0 | 6
const SIGNATURE = 0xc0 | 2
const OF_BYTES = 0
const CREATED = 2
const ISSUER = 16

/** Returns the public key that is linked into GRUB to verify signatures. */
export function openPgpKey(owner: SigningKey): Buffer {
  return packet(PUBLIC_KEY, keyBody(owner))
}

/** The content of `NAME.sig` beside a file. */
export function openPgpSignature(bytes: Uint8Array, owner: SigningKey): Buffer {
  const hashed = subpacket(CREATED, createdAt(owner))
  const head = Buffer.concat([Buffer.from([VERSION, OF_BYTES, RSA, SHA256]), uint16(hashed.length), hashed])
  const trailer = Buffer.from([VERSION, 0xff, 0, 0, 0, 0])
  trailer.writeUInt32BE(head.length, 2)
  const signed = Buffer.concat([bytes, head, trailer])
  const issuer = subpacket(ISSUER, keyId(owner))
  return packet(
    SIGNATURE,
    Buffer.concat([
      head,
      uint16(issuer.length),
      issuer,
      createHash('sha256').update(signed).digest().subarray(0, 2),
      numberOf(sign('sha256', signed, owner.key)),
    ]),
  )
}

function keyBody(owner: SigningKey): Buffer {
  const { n, e } = (createPublicKey(owner.key) as KeyObject).export({ format: 'jwk' })
  const parts = [n, e].map(part => numberOf(Buffer.from(part!, 'base64url')))
  return Buffer.concat([Buffer.from([VERSION]), createdAt(owner), Buffer.from([RSA]), ...parts])
}

function keyId(owner: SigningKey): Buffer {
  const body = keyBody(owner)
  return createHash('sha1')
    .update(Buffer.from([0x99]))
    .update(uint16(body.length))
    .update(body)
    .digest()
    .subarray(-8)
}

/**
 * Returns the creation time of the key and its signatures. It comes from the certificate, so that signatures are
 * reproducible.
 */
function createdAt({ certificate }: SigningKey): Buffer {
  const time = Buffer.alloc(4)
  time.writeUInt32BE(new X509Certificate(certificate).validFromDate.getTime() / 1000)
  return time
}

/** A number with the count of its bits before it. */
function numberOf(bytes: Buffer): Buffer {
  const start = bytes.findIndex(byte => byte !== 0)
  const magnitude = bytes.subarray(start)
  return Buffer.concat([uint16(magnitude.length * 8 - Math.clz32(magnitude[0]!) + 24), magnitude])
}

function subpacket(type: number, value: Buffer): Buffer {
  return Buffer.concat([Buffer.from([value.length + 1, type]), value])
}

function packet(tag: number, body: Buffer): Buffer {
  const length = Buffer.alloc(5, 0xff)
  length.writeUInt32BE(body.length, 1)
  return Buffer.concat([Buffer.from([tag]), length, body])
}

function uint16(value: number): Buffer {
  const bytes = Buffer.alloc(2)
  bytes.writeUInt16BE(value)
  return bytes
}
