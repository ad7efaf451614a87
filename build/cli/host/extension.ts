import { mkdir, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { Cache } from '../../cache/host/cache.ts'
import { recipePath } from '../../deb/extensions.ts'
import { readRecipe } from '../../deb/host/repository.ts'
import { type BuiltExtension, buildExtension } from '../../extensions/host/build.ts'
import { checkExtensionName, formatExtensionRecipe } from '../../extensions/recipe.ts'
import { ownFolder } from '../../host/data.ts'
import { openKeys } from '../../release/host/keeper.ts'
import { type Arguments, asUsage, type CliContext, type Command, UsageError } from '../command.ts'
import { findPassphrases, KEY_FLAGS, keyFolders } from './operator.ts'

/** `orlop extension`. */
export const extensionCommand: Command = {
  name: 'extension',
  summary: 'build Debian packages into a file that machines lay over their system',
  usage: 'build NAME [--package PACKAGE]... [--version X.Y.Z]',
  flags: {
    package: {
      type: 'string',
      value: 'PACKAGE',
      help: 'for a new extension; again for each further one',
      multiple: true,
    },
    version: {
      type: 'string',
      value: 'X.Y.Z',
      help: 'of the system that it fits (default that of package.json)',
    },
    out: { type: 'string', value: 'DIR', help: 'where the file goes (default out/extensions)' },
    ...KEY_FLAGS,
    json: { type: 'boolean', help: 'path and document as JSON' },
  },
  operands: { min: 2, max: 2 },
  examples: [
    ['npm run orlop -- extension build nfs', 'by the recipe image/extensions/nfs.json'],
    ['npm run orlop -- extension build tools --package htop --package strace', 'makes the recipe, too'],
  ],
  async run(parsed, context) {
    const [verb, name = ''] = parsed.operands
    if (verb !== 'build')
      throw new UsageError(`extension: there is no '${verb}'`, 'write: extension build NAME')
    asUsage('extension', () => checkExtensionName(name))
    const { folder, others } = keyFolders(parsed)
    const keyring = await openKeys(folder, others)
    const signers = await keyring.signers(
      keyring.root.roles.release,
      `extension ${name}`,
      await findPassphrases(parsed),
    )
    const { root, progress, signal } = context
    const build = async () =>
      await buildExtension(name, {
        root,
        progress,
        signal,
        signers,
        keys: folder,
        // Machines that trust other keys run a release, which is built from the lock itself.
        mayRefresh: keyring.root.isForDevelopment,
        cache: await Cache.open(),
        out: parsed.text('out') ?? join(context.out, 'extensions'),
        version: parsed.text('version'),
      })
    const packages = parsed.all('package')
    report(
      packages.length === 0 ? await build() : await withRecipe(name, packages, root, build),
      parsed,
      context,
    )
    return 0
  },
}

/** A new recipe is removed again if the build fails, because it would get in the way of every other command. */
async function withRecipe<T>(
  name: string,
  packages: readonly string[],
  root: string,
  build: () => Promise<T>,
): Promise<T> {
  const path = recipePath(name)
  const known = await readRecipe(root, name)
  if (known !== undefined) {
    if (known.wanted.toSorted().join() === packages.toSorted().join()) return await build()
    throw new UserError(
      `${path} has other packages: ${known.wanted.join(', ')}`,
      'change that file, or take another name',
    )
  }
  const file = join(ownFolder(root), path)
  await mkdir(dirname(file), { recursive: true })
  await replaceFile(file, formatExtensionRecipe(packages))
  try {
    return await build()
  } catch (error) {
    await rm(file, { force: true })
    throw error
  }
}

function report({ path, extension, undone }: BuiltExtension, parsed: Arguments, context: CliContext): void {
  if (parsed.set('json')) {
    context.print(JSON.stringify({ path, ...extension, undone }))
    return
  }
  context.print(path)
  context.print(`for version ${extension.version}: ${extension.packages.join(', ')}`)
  for (const deed of undone) context.print(`not done, since no script runs: ${deed}`)
}
