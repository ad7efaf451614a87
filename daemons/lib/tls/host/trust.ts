import { X509Certificate } from 'node:crypto'
import { type Dirent, readdirSync, readFileSync, readlinkSync } from 'node:fs'
import { join } from 'node:path'
import { getCACertificates, setDefaultCACertificates } from 'node:tls'
import { versionOf } from './files.ts'

/** `FILE` and `FOLDERS` are OpenSSL's default locations. */
const FILE = '/etc/ssl/cert.pem'
const FOLDERS = '/etc/ssl/certs'
/** The most files read from a folder. A real certificate folder has fewer, even with several names for each. */
const FILES_MAX = 10_000
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[\s\S]+?-----END CERTIFICATE-----/g

/** The state of the file and the folders when they were last read. */
let readVersion: string | undefined

/**
 * `trustMachine` makes this process trust the machine's certificate authorities as well as Node's, since a company has
 * its own. They are in /etc/ssl/certs, or where `SSL_CERT_FILE` and `SSL_CERT_DIR` say, as for OpenSSL.
 *
 * Call it just before connecting, not sooner: it costs a tenth of a program's start-up time. A later call adds the
 * authorities that were installed meanwhile. None is dropped, since a folder may be empty while it is renewed.
 */
export function trustMachine(): void {
  const version = placesOf(process.env).map(versionOf).join()
  if (version === readVersion) return
  readVersion = version
  const own = getCACertificates('default')
  const known = new Set(own)
  for (const certificate of certificatesOf(process.env)) known.add(certificate)
  if (known.size === own.length) return
  try {
    setDefaultCACertificates([...known])
  } catch {
    // A damaged certificate must not disable the others.
    setDefaultCACertificates([...known].filter(isCertificate))
  }
}

/** The authorities of a machine, as PEM; some may be there twice. */
export function certificatesOf(env: Readonly<Record<string, string | undefined>>): string[] {
  const [file, ...folders] = placesOf(env)
  const files = [file, ...folders.flatMap(filesIn)]
  return files.flatMap(file => read(file).match(CERTIFICATE) ?? [])
}

function placesOf(env: Readonly<Record<string, string | undefined>>): [file: string, ...folders: string[]] {
  return [
    env.SSL_CERT_FILE || FILE,
    ...(env.SSL_CERT_DIR || FOLDERS).split(':').filter(folder => folder !== ''),
  ]
}

/** `filesIn` skips links within the folder, which are only hash names for its other files. */
function filesIn(folder: string): string[] {
  let entries: Dirent[]
  try {
    entries = readdirSync(folder, { withFileTypes: true })
  } catch {
    return []
  }
  return entries
    .slice(0, FILES_MAX)
    .filter(entry => entry.isFile() || (entry.isSymbolicLink() && leadsOut(join(folder, entry.name))))
    .map(entry => join(folder, entry.name))
}

function leadsOut(link: string): boolean {
  try {
    return readlinkSync(link).includes('/')
  } catch {
    return false
  }
}

/** `read` treats a missing or unreadable file as empty. */
function read(file: string): string {
  try {
    return readFileSync(file, 'latin1')
  } catch {
    return ''
  }
}

function isCertificate(pem: string): boolean {
  try {
    return new X509Certificate(pem).raw.length > 0
  } catch {
    return false
  }
}
