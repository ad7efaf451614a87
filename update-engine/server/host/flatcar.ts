import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { errorCode } from '#lib/errors.ts'
import { isAbsent } from '#lib/host/files.ts'
import { printable } from '#lib/printable.ts'
import type { OmahaPackage } from '../../omaha/answer.ts'
import { boardOf } from '../../omaha/request.ts'
import { VERSION } from '../../release/version.ts'
import type { Offerable } from './catalog.ts'

const PAYLOAD = 'flatcar_production_update.gz'
/** The names that `files/host/answer.ts` serves. */
const SERVED = /^[\w-][\w.-]*$/
/** A release of Flatcar has some dozens of extensions, and its machines read an answer of at most 1 MiB. */
const EXTRAS_MAX = 1000

/** Files that were hashed, by path: each has up to some hundred megabytes. */
const known = new Map<string, { stamp: string; hashed: OmahaPackage }>()

/** The updates of Flatcar in a folder of releases. They lie in a folder for each board, as on Flatcar's own server. */
export async function readFlatcar(
  folder: string,
  warn: (line: string) => void = () => {},
  arch: Arch = DEFAULT_ARCH,
): Promise<Offerable[]> {
  const found: Offerable[] = []
  for (const version of await namesIn(join(folder, boardOf(arch)))) {
    if (!VERSION.test(version)) continue
    const path = `${boardOf(arch)}/${version}/`
    const packages = await readPackages(join(folder, path), warn)
    if (packages[0]?.name === PAYLOAD) found.push({ version, path, packages })
  }
  return found
}

/**
 * The system comes first, since machines install the first package. They look among the others for the extension of
 * their platform, `oem-ID.gz`, and for those that they have enabled, `flatcar-NAME.gz`.
 */
async function readPackages(folder: string, warn: (line: string) => void): Promise<OmahaPackage[]> {
  const names = await namesIn(folder)
  if (!names.includes(PAYLOAD)) return [] // It is being copied there.
  const extras = names.filter(name => name.endsWith('.gz') && name !== PAYLOAD && !name.startsWith('.'))
  if (extras.length > EXTRAS_MAX) warn(`${folder}: only the first ${EXTRAS_MAX} other .gz files are offered`)
  const packages: OmahaPackage[] = []
  for (const name of [PAYLOAD, ...extras.slice(0, EXTRAS_MAX)]) {
    const hashed = SERVED.test(name) ? await readPackage(folder, name) : undefined
    if (hashed !== undefined) packages.push(hashed)
    if (!SERVED.test(name))
      warn(`${printable(join(folder, name))} is ignored; name it with letters, digits and . _ - only`)
  }
  return packages
}

async function readPackage(folder: string, name: string): Promise<OmahaPackage | undefined> {
  const file = join(folder, name)
  try {
    const status = await stat(file)
    if (!status.isFile()) return undefined
    const stamp = `${status.ino} ${status.size} ${status.mtimeMs}`
    const before = known.get(file)
    if (before?.stamp === stamp) return before.hashed
    const [sha1, sha256] = [createHash('sha1'), createHash('sha256')]
    for await (const bytes of createReadStream(file)) {
      sha1.update(bytes)
      sha256.update(bytes)
    }
    const hashed = { name, size: status.size, hash: sha1.digest('base64'), sha256: sha256.digest('base64') }
    known.set(file, { stamp, hashed })
    return hashed
  } catch (error) {
    if (isAbsent(error)) return undefined // It was removed meanwhile.
    throw error
  }
}

/** Unlike the shared `namesIn`, this fails on a file in place of a folder, so that the operator sees the mistake. */
export async function namesIn(folder: string): Promise<string[]> {
  try {
    return (await readdir(folder)).sort()
  } catch (error) {
    if (errorCode(error) === 'ENOENT') return []
    throw error
  }
}
