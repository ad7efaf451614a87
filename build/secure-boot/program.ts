import { createHash } from 'node:crypto'
import { UserError } from '#lib/errors.ts'
import { element, identifier, octetString, sequence } from '#lib/tls/der.ts'
import type { SigningKey } from './owner.ts'
import { signedData, wrapped } from './signed-data.ts'

/**
 * Programs of UEFI and their signatures (Microsoft PE/COFF specification, "Attribute Certificate Table" and Windows
 * Authenticode; UEFI 2.10, 32.2.2). Offsets are those of the specification.
 */
const HEADER_AT = 0x3c
const OPTIONAL_AT = 24
const MAGIC_64 = 0x20b
const CHECKSUM_AT = 64
const HEADERS_SIZE_AT = 60
/** The offset of the certificate table entry in the 64-bit optional header. */
const CERTIFICATES_AT = 112 + 4 * 8
const SECTION_BYTES = 40
/** The size of the length, revision and type fields before each certificate. */
const CERTIFICATE_HEAD = 8
const REVISION = 0x0200
const TYPE_PKCS = 0x0002
const ALIGNMENT = 8

const INDIRECT_DATA = '1.3.6.1.4.1.311.2.1.4'
const IMAGE_DATA = '1.3.6.1.4.1.311.2.1.15'
const SHA256 = '2.16.840.1.101.3.4.2.1'
/** No flags and an empty file name, as every tool writes them. */
const NO_FILE = Buffer.from('3009030100a004a2028000', 'hex')

/** The positions of the parts that a signature leaves out. */
interface Parts {
  checksum: number
  /** The entry that says where the certificates are. */
  entry: number
  headersSize: number
  sections: { offset: number; size: number }[]
  certificates: { offset: number; size: number }
}

/** Adds a signature to a program, behind those that it has. @throws UserError when it is not a UEFI program */
export function signProgram(given: Uint8Array, what: string, owner: SigningKey): Buffer {
  const { certificates } = partsOf(Buffer.from(given), what)
  const program = certificates.size > 0 ? Buffer.from(given) : padded(given)
  const digest = authenticodeHash(program, what)
  const content = [
    sequence(identifier(IMAGE_DATA), NO_FILE),
    sequence(sequence(identifier(SHA256), element(0x05)), octetString(digest)),
  ]
  const data = { type: INDIRECT_DATA, value: sequence(...content), bytes: Buffer.concat(content) }
  const signature = wrapped(signedData(data, owner))
  const head = Buffer.alloc(CERTIFICATE_HEAD)
  head.writeUInt32LE(CERTIFICATE_HEAD + signature.length)
  head.writeUInt16LE(REVISION, 4)
  head.writeUInt16LE(TYPE_PKCS, 6)
  const signed = Buffer.concat([program, padded(Buffer.concat([head, signature]))])
  const { entry } = partsOf(signed, what)
  const begin = certificates.size > 0 ? certificates.offset : program.length
  signed.writeUInt32LE(begin, entry)
  signed.writeUInt32LE(signed.length - begin, entry + 4)
  return signed
}

/** The hash of a program without its certificates, and without the fields that change with them. @throws UserError */
export function authenticodeHash(program: Buffer, what: string): Buffer {
  const { checksum, entry, headersSize, sections, certificates } = partsOf(program, what)
  const hash = createHash('sha256')
  hash.update(program.subarray(0, checksum))
  hash.update(program.subarray(checksum + 4, entry))
  hash.update(program.subarray(entry + 8, headersSize))
  let hashed = headersSize
  for (const { offset, size } of sections) {
    hash.update(program.subarray(offset, offset + size))
    hashed += size
  }
  hash.update(program.subarray(hashed, program.length - certificates.size))
  return hash.digest()
}

function partsOf(program: Buffer, what: string): Parts {
  try {
    const header = program.readUInt32LE(HEADER_AT)
    const optional = header + OPTIONAL_AT
    if (
      program.toString('latin1', header, header + 4) === 'PE\0\0' &&
      program.readUInt16LE(optional) === MAGIC_64
    ) {
      const entry = optional + CERTIFICATES_AT
      const first = optional + program.readUInt16LE(header + 20)
      const sections = Array.from({ length: program.readUInt16LE(header + 6) }, (_, index) => {
        const at = first + index * SECTION_BYTES
        return { size: program.readUInt32LE(at + 16), offset: program.readUInt32LE(at + 20) }
      })
      return {
        checksum: optional + CHECKSUM_AT,
        entry,
        headersSize: program.readUInt32LE(optional + HEADERS_SIZE_AT),
        sections: sections.filter(({ size }) => size > 0).toSorted((a, b) => a.offset - b.offset),
        certificates: { offset: program.readUInt32LE(entry), size: program.readUInt32LE(entry + 4) },
      }
    }
  } catch (error) {
    if (!(error instanceof RangeError)) throw error
  }
  throw new UserError(`${what} is not a UEFI program for this architecture`)
}

function padded(bytes: Uint8Array): Buffer {
  return Buffer.concat([bytes, Buffer.alloc(-bytes.length & (ALIGNMENT - 1))])
}
