import { createPublicKey, type KeyObject, sign } from 'node:crypto'
import { bitString, element, identifier, integer, octetString, sequence, time, yes } from '#lib/tls/der.ts'
import { extension, keyId, nameOf } from '#lib/tls/parts.ts'

const RSA_WITH_SHA256 = '1.2.840.113549.1.1.11'
const SUBJECT_KEY_ID = '2.5.29.14'
const BASIC_CONSTRAINTS = '2.5.29.19'
const NULL = element(0x05)
/** Context-specific ASN.1 tags. */
const VERSION = 0xa0
const EXTENSIONS = 0xa3
const VERSION_3 = integer(Buffer.from([2]))

/**
 * Creates a self-signed certificate in DER. That is enough, because firmware knows only the certificates it was given.
 */
export function selfSigned(request: {
  commonName: string
  /** Private, RSA: firmware takes nothing else. */
  key: KeyObject
  serial: Uint8Array
  notBeforeMs: number
  notAfterMs: number
}): Buffer {
  const publicKey = createPublicKey(request.key)
  const algorithm = sequence(identifier(RSA_WITH_SHA256), NULL)
  const name = nameOf(request)
  const body = sequence(
    element(VERSION, VERSION_3),
    integer(request.serial),
    algorithm,
    name,
    sequence(time(request.notBeforeMs), time(request.notAfterMs)),
    name,
    publicKey.export({ type: 'spki', format: 'der' }),
    element(
      EXTENSIONS,
      sequence(
        extension(BASIC_CONSTRAINTS, true, sequence(yes())),
        extension(SUBJECT_KEY_ID, false, octetString(keyId(publicKey))),
      ),
    ),
  )
  return sequence(body, algorithm, bitString(sign('sha256', body, request.key)))
}
