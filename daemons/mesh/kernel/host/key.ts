import { mkdir } from 'node:fs/promises'
import { dirname } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { replaceFile, syncDirectory } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'
import { isKey } from '../../core/roster.ts'
import { outputOf, type Tool } from './tool.ts'

/** `makeKeys` returns a new pair of WireGuard keys. */
export async function makeKeys(tool: Tool): Promise<{ privateKey: string; publicKey: string }> {
  const privateKey = (await outputOf(tool, 'wg', ['genkey'])).trim()
  return { privateKey, publicKey: await publicKeyOf(privateKey, tool) }
}

/**
 * `ownKey` returns this machine's public key. The first call makes the private one, and writes it durably to `file`.
 *
 * @throws UserError if the file holds no key
 */
export async function ownKey(file: string, tool: Tool): Promise<string> {
  const saved = (await readIfThere(file))?.toString().trim()
  if (saved !== undefined) {
    if (isKey(saved)) return await publicKeyOf(saved, tool)
    throw new UserError(
      `${file}: invalid key`,
      'delete the file, and this machine joins again with a new key',
    )
  }
  const { privateKey, publicKey } = await makeKeys(tool)
  const folder = dirname(file)
  if ((await mkdir(folder, { recursive: true, mode: 0o700 })) !== undefined)
    await syncDirectory(dirname(folder))
  await replaceFile(file, `${privateKey}\n`, { mode: 0o600 })
  return publicKey
}

async function publicKeyOf(privateKey: string, tool: Tool): Promise<string> {
  return (await outputOf(tool, 'wg', ['pubkey'], `${privateKey}\n`)).trim()
}
