import { generateKeyPairSync, randomBytes, X509Certificate } from 'node:crypto'
import { existsSync, readFileSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { replaceFile } from '#lib/host/durable.ts'
import { makeCertificate } from '#lib/tls/certificate.ts'
import { readTlsFiles, type TlsContents, type TlsPaths } from '#lib/tls/host/files.ts'
import { Renewal } from '#lib/tls/host/renewal.ts'
import type { TlsSettings } from '../../config/config.ts'
import { isEncrypted, parseTarget } from '../../config/urls.ts'

const FOLDER_MODE = 0o700
const FILE_MODE = 0o600
const YEAR_DAYS = 365
const DAY_MS = 86_400_000
/** A generated certificate that expires sooner than this is replaced at startup. */
const FRESH_DAYS_MIN = 30
const SERIAL_BYTES = 16

/** The paths of one port's certificate; undefined when it is plain. */
export interface CertificatePaths {
  cert: string
  key: string
}

/** `Material` holds the contents of one port's TLS files; undefined for files that were not given. */
export interface Material extends TlsContents {
  /** The pair to present when connecting, where it is not the port's own. */
  outgoing?: { cert: Buffer; key: Buffer }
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
      notAfterMs: now + (settings.autoTlsYears ?? 1) * YEAR_DAYS * DAY_MS,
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
  try {
    return Date.parse(new X509Certificate(readFileSync(path)).validTo) > Date.now() + FRESH_DAYS_MIN * DAY_MS
  } catch {
    return false // A missing or unreadable certificate is made again.
  }
}

/**
 * Reads the files of a port.
 *
 * @throws UserError that names the file
 */
export function readMaterial(paths: CertificatePaths | undefined, settings: TlsSettings): Material {
  return { ...readTlsFiles(pathsOf(paths, settings)), ...asOutgoing(readTlsFiles(outgoingPathsOf(settings))) }
}

/** `CertificateWatch` follows a port's TLS files and reports new contents, until `close`. */
export class CertificateWatch extends Renewal {
  readonly #outgoing: Renewal

  /**
   * @param changed receives the new contents; while they cannot be used, the old ones stay in use
   * @param current the contents in use; by default those that the files have now
   */
  constructor(
    paths: CertificatePaths | undefined,
    settings: TlsSettings,
    changed: (material: Material) => void,
    log: (line: string) => void,
    current: Partial<Material> = readIfGood(paths, settings),
  ) {
    let material: Material = { cert: undefined, key: undefined, ca: undefined, crl: undefined, ...current }
    const take = (found: Partial<Material>): void => {
      const next = { ...material, ...found }
      changed(next)
      material = next
    }
    super({ paths: pathsOf(paths, settings), current, changed: take, log })
    this.#outgoing = new Renewal({
      paths: outgoingPathsOf(settings),
      current: current.outgoing ?? {},
      changed: found => take(asOutgoing(found)),
      log,
    })
  }

  override close(): void {
    super.close()
    this.#outgoing.close()
  }
}

function asOutgoing({ cert, key }: TlsContents): Pick<Material, 'outgoing'> {
  return cert === undefined || key === undefined ? {} : { outgoing: { cert, key } }
}

function outgoingPathsOf({ clientCertFile, clientKeyFile }: TlsSettings): TlsPaths {
  return { cert: clientCertFile, key: clientKeyFile }
}

function readIfGood(paths: CertificatePaths | undefined, settings: TlsSettings): Partial<Material> {
  try {
    return readMaterial(paths, settings)
  } catch {
    return {} // The first look reports the problem.
  }
}

function pathsOf(paths: CertificatePaths | undefined, { trustedCaFile, crlFile }: TlsSettings): TlsPaths {
  return { ...paths, ca: trustedCaFile, crl: crlFile }
}
