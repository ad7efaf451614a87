import { type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { applyArguments } from '#lib/kernel-arguments.ts'
import { checkVersion } from '../../update-engine/release/version.ts'
import { parseCommandLineWords } from '../kernel/cmdline.ts'
import { parseOptionRules } from '../kernel/options.ts'
import { parseModuleRules } from '../kernel/rules.ts'
import type { Content } from '../rootfs/entry.ts'
import { type AccountsFile, addAccounts, parseAccountsFile } from '../rootfs/host/users.ts'
import { parseRecipe, type Recipe } from '../rootfs/recipe.ts'
import { parseStrict } from '../rootfs/strict.ts'
import { readVariant } from '../variants/host/read.ts'
import { variantModules, variantRecipe } from '../variants/inputs.ts'
import { defaultImageVersion } from '../version.ts'
import { holderOf, readData } from './data.ts'

/** The repository's configuration of an image, apart from the files of its root. */
export type Inputs = Awaited<ReturnType<typeof readInputs>>

/**
 * Reads and validates all inputs before any slow step begins.
 *
 * @param version of the image; by default that of the recipe, or `defaultImageVersion`
 * @param variantId of a file in image/variants; absent: the default image
 * @throws UserError that names the file
 */
export async function readInputs(
  root: string,
  version?: string,
  variantId?: string,
  arch: Arch = DEFAULT_ARCH,
) {
  const read = async <T>(name: string, parse: (text: string, file: string, arch: Arch) => T): Promise<T> =>
    parse(await readData(root, name), name, arch)
  const recipe = await read('image/recipe.json', parseRecipe)
  const variant = variantId === undefined ? undefined : await readVariant(root, variantId, arch)
  const modules = await read('kernel-config/modules.json', parseModuleRules)
  const words = await read('kernel-config/cmdline.json', parseCommandLineWords)
  const own = recipe.version ?? (await read('package.json', versionOf))
  const whole: Recipe = { ...recipe, version: checkVersion(version ?? own, 'the version of an image') }
  return {
    arch,
    variant,
    recipe: variant ? variantRecipe(whole, variant) : whole,
    modules: variant ? variantModules(modules, variant) : modules,
    options: await read('kernel-config/options.json', parseOptionRules),
    words: variant?.cmdline ? applyArguments(words, variant.cmdline) : words,
    accounts: await readAccounts(root),
    sysctl: await read('kernel-config/sysctl.conf', text => text),
    init: bytesOf(await readInit(root)),
    grubConfig: await read('image/boot/grub.cfg', bytesOf),
  }
}

/** `readInit` returns the initrd's script, with each part that it sources in the place of that line. */
export async function readInit(root: string): Promise<string> {
  const lines = (await readData(root, 'image/initrd/init')).split('\n')
  const joined = lines.map(async line => {
    const part = /^\. \.\/([\w-]+\.sh)$/.exec(line)?.[1]
    return part === undefined ? line : await readData(root, `image/initrd/${part}`)
  })
  return (await Promise.all(joined)).join('\n')
}

/** Packages of a user's variants and extensions may need numbers for their users. */
async function readAccounts(root: string): Promise<AccountsFile> {
  const path = 'image/accounts.json'
  const shipped = parseAccountsFile(await readData(root, path), path)
  const holder = holderOf(root, path)
  return holder === root
    ? shipped
    : addAccounts(shipped, parseAccountsFile(await readData(holder, path), path), path)
}

function versionOf(text: string, file: string): string {
  return defaultImageVersion(parseStrict(text, file).text('version'))
}

function bytesOf(text: string): Content {
  return { kind: 'bytes', bytes: Buffer.from(text) }
}
