// restic's encryption of files: AES-256 in counter mode, and Poly1305-AES over the result. A stage needs it for the few
// files that no command of restic writes. docs/protocols/apps-backup.md, "One instant"

import { createCipheriv } from 'node:crypto'
import { zstdDecompressSync } from 'node:zlib'
import { UserError } from '#lib/errors.ts'

export const NONCE_BYTES = 16
const MAC_BYTES = 16
const PRIME = 2n ** 130n - 5n
const CLAMP = 0x0ffffffc0ffffffc0ffffffc0fffffffn
/** It begins a file whose JSON is compressed. */
const COMPRESSED = 2

/** `Key` is what `restic cat masterkey` prints. Each part is in base64. */
export interface Key {
  mac: { k: string; r: string }
  encrypt: string
}

/** `keyOf` splits the 64 bytes that scrypt makes of a password. */
export function keyOf(bytes: Buffer): Key {
  const part = (from: number, to: number): string => bytes.toString('base64', from, to)
  return { encrypt: part(0, 32), mac: { k: part(32, 48), r: part(48, 64) } }
}

/** `seal` encrypts a value as JSON. The nonce must be random. */
export function seal(key: Key, nonce: Buffer, value: unknown): Buffer {
  const text = crypt(key, nonce, Buffer.from(JSON.stringify(value)))
  return Buffer.concat([nonce, text, macOf(key, nonce, text)])
}

/** `unseal` returns the value in a file of a repository. @throws UserError */
export function unseal<T>(key: Key, file: Buffer): T {
  const [nonce, text] = [file.subarray(0, NONCE_BYTES), file.subarray(NONCE_BYTES, -MAC_BYTES)]
  if (text.length === 0 || !macOf(key, nonce, text).equals(file.subarray(-MAC_BYTES)))
    throw new UserError("a file of restic's cache is damaged", 'delete /var/cache/backups')
  const plain = crypt(key, nonce, text)
  return JSON.parse(`${plain[0] === COMPRESSED ? zstdDecompressSync(plain.subarray(1)) : plain}`)
}

function crypt({ encrypt }: Key, nonce: Buffer, bytes: Buffer): Buffer {
  return createCipheriv('aes-256-ctr', Buffer.from(encrypt, 'base64'), nonce).update(bytes)
}

/** Node has Poly1305 only as a part of ChaCha20. */
function macOf({ mac }: Key, nonce: Buffer, text: Buffer): Buffer {
  const r = numberOf(Buffer.from(mac.r, 'base64')) & CLAMP
  let sum = 0n
  for (let at = 0; at < text.length; at += 16) {
    const block = text.subarray(at, at + 16)
    sum = ((sum + numberOf(block) + (1n << BigInt(8 * block.length))) * r) % PRIME
  }
  sum += numberOf(createCipheriv('aes-128-ecb', Buffer.from(mac.k, 'base64'), null).update(nonce))
  const result = Buffer.alloc(MAC_BYTES)
  result.writeBigUInt64LE(BigInt.asUintN(64, sum))
  result.writeBigUInt64LE(BigInt.asUintN(64, sum >> 64n), 8)
  return result
}

/** `numberOf` reads up to 16 bytes, the lowest first. */
function numberOf(bytes: Buffer): bigint {
  const full = bytes.length === 16 ? bytes : Buffer.concat([bytes], 16)
  return full.readBigUInt64LE(0) | (full.readBigUInt64LE(8) << 64n)
}
