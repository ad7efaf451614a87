import { silent } from '#lib/progress.ts'
import { type BuiltExtension, buildExtension } from '../../../build/extensions/host/build.ts'
import { openKeys } from '../../../build/release/host/keeper.ts'
import { keysFolder } from '../../../build/release/host/keyring.ts'
import { Passphrases } from '../../../build/release/host/passphrase.ts'
import { type Laboratory, ROOT } from './image.ts'

/** Builds extensions by their recipes into a folder, signed as the image's releases are. */
export async function extensionBuilder(
  { cache }: Laboratory,
  out: string,
  options: { root?: string; quick?: boolean } = {},
): Promise<(name: string, version?: string) => Promise<BuiltExtension>> {
  const keys = keysFolder()
  const keyring = await openKeys(keys, [])
  const passphrases = await Passphrases.find(undefined, process.env, undefined)
  const signers = await keyring.signers(keyring.root.roles.release, 'the extensions of a test', passphrases)
  return async (name, version) =>
    await buildExtension(name, {
      root: ROOT,
      cache,
      out,
      keys,
      signers,
      progress: silent,
      version,
      ...options,
    })
}
