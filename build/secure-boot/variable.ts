import type { SigningKey } from './owner.ts'
import { signedData } from './signed-data.ts'

/**
 * The variables in which firmware keeps the keys that it trusts, as files that it takes while it is in setup mode (UEFI
 * 2.10, 8.2.2 and 32.4.1).
 */
const GLOBAL = '8be4df61-93ca-11d2-aa0d-00e098032b8c'
const DATABASE = 'd719b2cb-3d3a-4596-a3bc-dad00e67656f'
const X509 = 'a5c059a1-94e4-4aa7-87b5-ab155c2bf072'
const PKCS7 = '4aafd29d-68df-49ee-8aa9-347d375665a7'
const DATA = '1.2.840.113549.1.7.1'
/** Non-volatile, accessible at boot time and at run time, with time-based authenticated writes. */
const ATTRIBUTES = 0x27
const REVISION = 0x0200
const TYPE_GUID = 0x0ef1
const GUID_BYTES = 16

/** The variables by name. PK says who may change the others, KEK who may change db, and db who may sign boot files. */
export const VARIABLES = { PK: GLOBAL, KEK: GLOBAL, db: DATABASE } as const
export type VariableName = keyof typeof VARIABLES

/** A variable that trusts one certificate, signed by whoever may set it. */
export function encodeVariable(
  name: VariableName,
  content: { certificate: Buffer; ownerId: string; atMs: number },
  signer: SigningKey,
): Buffer {
  const list = signatureList(content)
  const time = timeOf(content.atMs)
  const attributes = Buffer.alloc(4)
  attributes.writeUInt32LE(ATTRIBUTES)
  const bytes = Buffer.concat([Buffer.from(name, 'utf16le'), guid(VARIABLES[name]), attributes, time, list])
  const signature = signedData({ type: DATA, bytes }, signer)
  const head = Buffer.alloc(8)
  head.writeUInt32LE(head.length + GUID_BYTES + signature.length)
  head.writeUInt16LE(REVISION, 4)
  head.writeUInt16LE(TYPE_GUID, 6)
  return Buffer.concat([time, head, guid(PKCS7), signature, list])
}

function signatureList({ certificate, ownerId }: { certificate: Buffer; ownerId: string }): Buffer {
  const sizes = Buffer.alloc(12)
  sizes.writeUInt32LE(GUID_BYTES + sizes.length + GUID_BYTES + certificate.length)
  sizes.writeUInt32LE(GUID_BYTES + certificate.length, 8)
  return Buffer.concat([guid(X509), sizes, guid(ownerId), certificate])
}

/** Encodes year, month, day, hour, minute and second. The remaining fields are unused. */
function timeOf(ms: number): Buffer {
  const date = new Date(ms)
  const time = Buffer.alloc(16)
  time.writeUInt16LE(date.getUTCFullYear())
  const parts = [
    date.getUTCMonth() + 1,
    date.getUTCDate(),
    date.getUTCHours(),
    date.getUTCMinutes(),
    date.getUTCSeconds(),
  ]
  for (const [index, part] of parts.entries()) time.writeUInt8(part, 2 + index)
  return time
}

/** Encodes a GUID. Its first three fields are little-endian. */
function guid(text: string): Buffer {
  const bytes = Buffer.from(text.replaceAll('-', ''), 'hex')
  bytes.subarray(0, 4).reverse()
  bytes.subarray(4, 6).reverse()
  bytes.subarray(6, 8).reverse()
  return bytes
}
