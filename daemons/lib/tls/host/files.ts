import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFileSync, statSync } from 'node:fs'
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { errorCode, UserError } from '../../errors.ts'
import { decodeText } from '../../text/decode.ts'
import { pem } from '../parts.ts'
import { readRevocationLists } from '../revoked.ts'

export const KINDS = ['cert', 'key', 'ca', 'crl'] as const

/** The version of a pipe. */
export const PIPE = 'pipe'

/** `TlsPaths` names PEM files, of which `crl` may be DER too; '' or undefined for a file that is not given. */
export type TlsPaths = { readonly [Kind in (typeof KINDS)[number]]?: string | undefined }

/** `TlsContents` holds the contents of the files, in PEM; undefined for a file that is not given. */
export type TlsContents = Record<(typeof KINDS)[number], Buffer | undefined>

/**
 * `readTlsFiles` reads the files and checks that TLS can use them together.
 *
 * @throws UserError that names the file
 */
export function readTlsFiles(paths: TlsPaths): TlsContents {
  const [cert, key, ca] = [paths.cert, paths.key, paths.ca].map(path =>
    path ? asUtf8(readNamed(path)) : undefined,
  )
  const crl = paths.crl ? readLists(paths.crl) : undefined
  // Without this check, an unusable CA file would silently reject every connection.
  if (ca !== undefined) check(() => new X509Certificate(ca), `${paths.ca} holds no certificate in PEM`)
  if (cert !== undefined) check(() => new X509Certificate(cert), `${paths.cert} holds no certificate in PEM`)
  if (key !== undefined)
    check(
      () => createPrivateKey(key),
      `${paths.key} holds no private key in PEM, or one that needs a password`,
    )
  if (cert !== undefined && key !== undefined) {
    const mismatch = `the key of ${paths.key} does not match the certificate ${paths.cert}`
    checkContext({ cert }, `${paths.cert} holds an invalid certificate`)
    // OpenSSL keeps a place for each type of key, so a context accepts an RSA key beside an EC certificate.
    if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) throw new UserError(mismatch)
  }
  return { cert, key, ca, crl }
}

function check(parse: () => unknown, problem: string): void {
  try {
    parse()
  } catch {
    throw new UserError(problem)
  }
}

function checkContext(options: SecureContextOptions, problem: string): void {
  try {
    createSecureContext(options)
  } catch (error) {
    const why = (error as Error).message.replace(/^error:[0-9A-F]+:/, '')
    throw new UserError(`${problem} (${why})`)
  }
}

function readLists(path: string): Buffer {
  const bytes = readNamed(path)
  const text = asUtf8(bytes)
  const lists = text.includes('-----BEGIN ') ? text : Buffer.from(pem('X509 CRL', bytes))
  // A list that is cut off must not go unnoticed behind a whole one.
  const begun = lists.toString().split('-----BEGIN X509 CRL').length - 1
  if (begun === 0 || readRevocationLists(lists).length !== begun)
    throw new UserError(`${path} holds no list of revoked certificates in PEM or DER, or a damaged one`)
  return lists
}

/** Windows editors add a byte order mark or save as UTF-16. Binary data is rejected later, when it is parsed. */
function asUtf8(bytes: Buffer): Buffer {
  const decoded = decodeText(bytes)
  return 'text' in decoded ? Buffer.from(decoded.text) : bytes
}

function readNamed(path: string): Buffer {
  try {
    return readFileSync(path)
  } catch (error) {
    const code = errorCode(error)
    if (code === 'ENOENT') throw new UserError(`open ${path}: no such file or directory`)
    const hint = code === 'EACCES' ? 'let the user of this program read it and enter its folders' : undefined
    throw new UserError(`open ${path}: ${hint ? 'permission denied' : (error as Error).message}`, hint)
  }
}

/** `versionOf` changes when the file behind a path does. It has the ctime, since a copy may keep size and mtime. */
export function versionOf(path: string): string {
  try {
    const stat = statSync(path, { bigint: true })
    return stat.isFIFO() ? PIPE : `${stat.dev} ${stat.ino} ${stat.size} ${stat.mtimeNs} ${stat.ctimeNs}`
  } catch (error) {
    return errorCode(error) ?? 'unknown'
  }
}
