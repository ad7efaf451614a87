import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere } from '#lib/host/files.ts'
import { readText } from '#lib/host/text.ts'
import { isSecret } from '../../../daemons/mesh/core/settings.ts'
import { makeSecret } from '../../vm/cluster/host/secrets.ts'

/**
 * `openSecret` makes the file if it is absent, and returns a function that reads it. That one never makes a secret:
 * a second one would found a second cluster.
 *
 * @throws UserError if the file holds anything else
 */
export async function openSecret(path: string): Promise<() => Promise<string>> {
  if (!(await isThere(path))) {
    await mkdir(dirname(path), { recursive: true, mode: 0o700 })
    await replaceFile(path, `${makeSecret()}\n`, { mode: 0o600 })
  }
  const read = async () => {
    const secret = (await readText(path)).trim()
    if (isSecret(secret)) return secret
    throw new UserError(
      `${path}: invalid secret: must be 64 hex digits`,
      'write into it what `sudo meshctl secret` prints on a machine of the cluster',
    )
  }
  await read()
  return read
}
