import { createPrivateKey, generateKeyPairSync, randomBytes, X509Certificate } from 'node:crypto'
import { existsSync, readFileSync, statSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { createSecureContext, type SecureContextOptions } from 'node:tls'
import { errorCode, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { decodeText } from '#lib/text/decode.ts'
import { makeCertificate } from '#lib/tls/certificate.ts'
import type { TlsSettings } from '../../config/config.ts'
import { isEncrypted, parseTarget } from '../../config/urls.ts'

const FOLDER_MODE = 0o700
const FILE_MODE = 0o600
const AUTO_DAYS = 365
const DAY_MS = 86_400_000
/** A generated certificate that expires sooner than this is replaced at startup. */
const FRESH_DAYS_MIN = 30
const SERIAL_BYTES = 16
/** The interval between checks of the certificate files. */
const RELOAD_MS = 1_000

/** The paths of one port's certificate; undefined when it is plain. */
export interface CertificatePaths {
  cert: string
  key: string
}

/** `Material` holds the contents of one port's TLS files; undefined for files that were not given. */
export interface Material {
  cert: Buffer | undefined
  key: Buffer | undefined
  ca: Buffer | undefined
  crl: Buffer | undefined
}

/**
 * Finds the certificate of a port, making one with `--auto-tls` that is kept below the data directory for as long as it
 * is good.
 *
 * @throws UserError when it can not be written
 */
export async function findCertificate(
  settings: TlsSettings,
  urls: readonly string[],
  folder: string,
): Promise<CertificatePaths | undefined> {
  if (settings.certFile !== '') return { cert: settings.certFile, key: settings.keyFile }
  if (!settings.autoTls || !urls.some(isEncrypted)) return undefined
  const paths = { cert: join(folder, 'cert.pem'), key: join(folder, 'key.pem') }
  if (existsSync(paths.key) && isFresh(paths.cert)) return paths
  const { privateKey, publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const now = Date.now()
  const certificate = makeCertificate(
    {
      commonName: 'etcd',
      organisation: 'etcd',
      hosts: [...new Set(urls.map(url => parseTarget(url).host))].filter(host => host !== ''),
      publicKey,
      serial: randomBytes(SERIAL_BYTES),
      notBeforeMs: now,
      notAfterMs: now + AUTO_DAYS * DAY_MS,
    },
    { commonName: 'etcd', organisation: 'etcd', key: privateKey },
  )
  await mkdir(folder, { recursive: true, mode: FOLDER_MODE })
  const pem = privateKey.export({ type: 'pkcs8', format: 'pem' })
  await replaceFile(paths.key, pem, { mode: FILE_MODE })
  await replaceFile(paths.cert, certificate, { mode: FILE_MODE })
  return paths
}

function isFresh(path: string): boolean {
  if (!existsSync(path)) return false
  try {
    return Date.parse(new X509Certificate(readFileSync(path)).validTo) > Date.now() + FRESH_DAYS_MIN * DAY_MS
  } catch {
    return false
  }
}

/**
 * Reads the files of a port.
 *
 * @throws UserError that names the file
 */
export function readMaterial(paths: CertificatePaths | undefined, settings: TlsSettings): Material {
  const { trustedCaFile, crlFile } = settings
  const ca = trustedCaFile === '' ? undefined : readNamed(trustedCaFile)
  const crl = crlFile === '' ? undefined : readNamed(crlFile)
  // Without this check, an unusable CA file would silently reject every connection.
  if (ca !== undefined) checkCertificate(ca, trustedCaFile)
  if (crl !== undefined) tryMaterial({ crl }, `${crlFile} holds no list of revoked certificates in PEM`)
  if (paths === undefined) return { cert: undefined, key: undefined, ca, crl }
  const [cert, key] = [readNamed(paths.cert), readNamed(paths.key)]
  checkCertificate(cert, paths.cert)
  checkKey(key, paths.key)
  tryMaterial({ cert, key }, `the key of ${paths.key} is not that of the certificate ${paths.cert}`)
  return { cert, key, ca, crl }
}

function checkCertificate(pem: Buffer, path: string): void {
  try {
    new X509Certificate(pem)
  } catch {
    throw new UserError(`${path} holds no certificate in PEM`)
  }
}

function checkKey(pem: Buffer, path: string): void {
  try {
    createPrivateKey(pem)
  } catch {
    throw new UserError(`${path} holds no private key in PEM, or one that needs a password`)
  }
}

function tryMaterial(options: SecureContextOptions, problem: string): void {
  try {
    createSecureContext(options)
  } catch (error) {
    const why = (error as Error).message.replace(/^error:[0-9A-F]+:/, '')
    throw new UserError(`${problem} (${why})`)
  }
}

/** `CertificateWatch` polls a port's TLS files and reports new contents, until `close`. */
export class CertificateWatch {
  readonly #timer: NodeJS.Timeout
  #version: string

  /** @param changed receives the new contents; while they cannot be read, the old ones stay in use */
  constructor(
    paths: CertificatePaths | undefined,
    settings: TlsSettings,
    changed: (material: Material) => void,
    log: (line: string) => void,
  ) {
    const named = [paths?.cert ?? '', paths?.key ?? '', settings.trustedCaFile, settings.crlFile]
    const files = named.filter(file => file !== '')
    const [first] = files
    this.#version = versionOf(files)
    this.#timer = setInterval(() => {
      const found = versionOf(files)
      if (found === this.#version) return
      this.#version = found
      try {
        changed(readMaterial(paths, settings))
        log(`${first} has changed and is used from now on`)
      } catch (error) {
        log(`${first} has changed and cannot be used: ${(error as Error).message}`)
      }
    }, RELOAD_MS)
    this.#timer.unref()
  }

  close(): void {
    clearInterval(this.#timer)
  }
}

function versionOf(files: readonly string[]): string {
  let version = ''
  for (const path of files) {
    const stat = statSync(path, { throwIfNoEntry: false })
    version += `${stat?.ino} ${stat?.size} ${stat?.mtimeMs} `
  }
  return version
}

function readNamed(path: string): Buffer {
  try {
    const bytes = readFileSync(path)
    const decoded = decodeText(bytes)
    // Windows editors add a byte order mark or save as UTF-16. Binary data is rejected later, when it is parsed.
    return 'text' in decoded ? Buffer.from(decoded.text) : bytes
  } catch (error) {
    if (errorCode(error) === 'ENOENT') throw new UserError(`open ${path}: no such file or directory`)
    throw new UserError(`open ${path}: ${(error as Error).message}`)
  }
}
