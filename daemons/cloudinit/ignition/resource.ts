import { createHash } from 'node:crypto'
import { Unpacker } from '../cloudconfig/unpack.ts'
import type { View } from '../cloudconfig/view.ts'
import type { Content, Origin, Remote } from '../plan/plan.ts'

const HASH = /^(sha256|sha512)-([0-9a-f]+)$/i
const DIGITS = { sha256: 64, sha512: 128 } as const
const DATA = /^data:([^,]*),/
const PERCENT = 0x25

/** `ResourceError` reports an invalid resource and its position. */
export class ResourceError extends Error {
  readonly origin: Origin

  constructor(message: string, origin: Origin) {
    super(message)
    this.origin = origin
  }
}

/**
 * `readResource` returns the content of a resource, or undefined if it names none. Inline content is unpacked and
 * compared with its hash at once.
 *
 * @param unpacker shared by the resources that count against one limit
 * @throws ResourceError
 */
export function readResource(resource: View, unpacker: Unpacker = new Unpacker()): Content | undefined {
  const inline = resource.text('inline')
  const source = resource.text('source')
  const compression = resource.text('compression') ?? 'none'
  if (compression !== 'none' && compression !== 'gzip')
    throw new ResourceError(`compression must be gzip, not '${compression}'`, resource.at('compression'))
  const hash = readHash(resource.map('verification'))
  if (inline !== undefined && source !== undefined)
    throw new ResourceError('inline and source are mutually exclusive', resource.at('source'))
  const bytes = inline === undefined ? dataOf(source, resource) : Buffer.from(inline, 'utf8')
  if (bytes !== undefined && resource.maps('http_headers').length > 0)
    throw new ResourceError('only http and https have headers', resource.at('http_headers'))
  if (bytes !== undefined)
    return {
      kind: 'inline',
      bytes: verified(compression === 'gzip' ? unpacked(bytes, unpacker, resource) : bytes, hash, resource),
    }
  if (source === undefined) return undefined
  const scheme = /^([a-z][a-z0-9+.-]*):/i.exec(source)?.[1]?.toLowerCase() ?? ''
  if (scheme !== 'http' && scheme !== 'https')
    throw new ResourceError(
      `not supported: ${scheme === '' ? `'${source}'` : `sources of ${scheme}:`}; use data:, http: or https:`,
      resource.at('source'),
    )
  return {
    kind: 'remote',
    url: source,
    headers: headersOf(resource),
    compression,
    hash,
  }
}

function headersOf(resource: View): Remote['headers'] {
  return resource.maps('http_headers').map(header => {
    const [name, value] = [header.text('name') ?? '', header.text('value') ?? '']
    if (!/^[A-Za-z0-9!#$%&'*+.^_`|~-]+$/.test(name) || /[\r\n]/.test(value))
      throw new ResourceError(`invalid header '${name}'`, header.origin)
    return { name, value }
  })
}

function readHash(verification: View): Remote['hash'] {
  const text = verification.text('hash')
  if (text === undefined) return undefined
  const [, algorithm = '', digest = ''] = HASH.exec(text) ?? []
  const name = algorithm.toLowerCase() as keyof typeof DIGITS
  if (digest.length !== DIGITS[name])
    throw new ResourceError('hash must be sha256- or sha512- and its digits', verification.at('hash'))
  return { algorithm: name, digest: digest.toLowerCase() }
}

function dataOf(source: string | undefined, resource: View): Buffer | undefined {
  if (source === undefined || !/^data:/i.test(source)) return undefined
  const [head, type = ''] = DATA.exec(source) ?? []
  if (head === undefined) throw new ResourceError('a data: URL needs a comma', resource.at('source'))
  const bytes = percentBytes(source.slice(head.length))
  if (!/;base64(;|$)/.test(type)) return bytes
  const text = bytes.toString('utf8')
  if (!/^[A-Za-z0-9+/\s]*={0,2}$/.test(text))
    throw new ResourceError('invalid base64 data', resource.at('source'))
  return Buffer.from(text, 'base64')
}

/** Decodes `%41` in place. A percent sign without two digits stays. */
function percentBytes(data: string): Buffer {
  const bytes = Buffer.from(data, 'utf8')
  let length = 0
  for (let at = 0; at < bytes.length; at++) {
    const code = bytes[at] === PERCENT ? hexDigit(bytes[at + 1]) * 16 + hexDigit(bytes[at + 2]) : Number.NaN
    bytes[length++] = Number.isNaN(code) ? bytes[at]! : code
    if (!Number.isNaN(code)) at += 2
  }
  return bytes.subarray(0, length)
}

function hexDigit(byte = 0): number {
  return Number.parseInt(String.fromCharCode(byte), 16)
}

function unpacked(bytes: Buffer, unpacker: Unpacker, resource: View): Buffer {
  const plain = unpacker.unpack(bytes)
  if (typeof plain !== 'string') return plain
  throw new ResourceError(plain === 'invalid' ? 'invalid gzip data' : unpacker.tooLarge, resource.origin)
}

function verified(bytes: Buffer, hash: Remote['hash'], resource: View): Buffer {
  if (hash === undefined) return bytes
  const found = createHash(hash.algorithm).update(bytes).digest('hex')
  if (found === hash.digest) return bytes
  throw new ResourceError(
    `its ${hash.algorithm} is ${found}, which does not match verification.hash`,
    resource.at('verification'),
  )
}
