import { randomBytes } from 'node:crypto'
import { mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import { isSecret } from '../../../../daemons/mesh/core/settings.ts'
import { writeJson } from '../../machine/host/service.ts'
import { fillSecret, needsSecret } from '../mesh.ts'

const FILE = 'secrets.json'
const SECRET_BYTES = 32

export interface Secrets {
  /** The cluster's secret, as this host last knew it. */
  latest: string
  /**
   * The secret that each machine's disk began with, by name. It gets the same at every start: with the latest, a
   * machine that `meshctl remove` shut out would join again.
   */
  given: Record<string, string>
}

/** `makeSecret` returns a secret for a new cluster. */
export function makeSecret(): string {
  return randomBytes(SECRET_BYTES).toString('hex')
}

/**
 * `readSecrets` returns undefined if the folder has none.
 *
 * @throws UserError for a damaged file: taken for absent, it would make a closed cluster pass for an open one
 */
export async function readSecrets(folder: string): Promise<Secrets | undefined> {
  const path = join(folder, FILE)
  const bytes = await readIfThere(path)
  if (bytes === undefined) return undefined
  try {
    const { version, latest, given } = JSON.parse(bytes.toString())
    if (version === 1 && [latest, ...Object.values(given)].every(isSecret)) return { latest, given }
  } catch {
    // The parser's message would quote the secret.
  }
  throw new UserError(`${path} is damaged`, 'delete it; a new machine gets the secret from a running one')
}

/** `keepSecrets` writes them durably, for this user only. */
export async function keepSecrets(folder: string, secrets: Secrets): Promise<void> {
  await mkdir(folder, { recursive: true, mode: 0o700 })
  await writeJson(join(folder, FILE), { version: 1, ...secrets })
}

/** `withOwnSecret` fills in the user-data of a machine outside the cluster, and keeps the secret in its folder. */
export async function withOwnSecret(userData: string, folder: string): Promise<string> {
  if (!needsSecret(userData)) return userData
  const secrets = (await readSecrets(folder)) ?? { latest: makeSecret(), given: {} }
  await keepSecrets(folder, secrets)
  return fillSecret(userData, secrets.latest)
}

/** `forgetSecrets` deletes them, if there are any. */
export async function forgetSecrets(folder: string): Promise<void> {
  await rm(join(folder, FILE), { force: true })
}
