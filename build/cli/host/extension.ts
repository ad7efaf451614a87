import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { archWords } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { namesIn } from '#lib/host/files.ts'
import { silent } from '#lib/progress.ts'
import { EXTENSION_NAME } from '../../../update-engine/extensions/document.ts'
import { releaseFolder } from '../../../update-engine/release/places.ts'
import { compareVersions, VERSION } from '../../../update-engine/release/version.ts'
import { Cache } from '../../cache/host/cache.ts'
import { recipePath } from '../../deb/extensions.ts'
import { readRecipe } from '../../deb/host/repository.ts'
import { type BuiltExtension, buildExtensions, type ExtensionOptions } from '../../extensions/host/build.ts'
import { type Guest, installFiles, removeNamed } from '../../extensions/host/deliver.ts'
import { checkExtensionName, formatExtensionRecipe } from '../../extensions/recipe.ts'
import { listData, ownFolder } from '../../host/data.ts'
import { openKeys } from '../../release/host/keeper.ts'
import { type Arguments, asUsage, type CliContext, type Command, suggest, UsageError } from '../command.ts'
import { ARCH_FLAG, archOption } from './arch.ts'
import { chooseMachines, type Job, onMachines, reportOutcomes } from './extension-machines.ts'
import { findPassphrases, KEY_FLAGS, keyFolders } from './operator.ts'

const UNDONE = 'skipped, because package scripts do not run'

export const extensionCommand: Command = {
  name: 'extension',
  summary: 'install, remove or build extensions, which add Debian packages to machines',
  usage: 'install|remove NAME... [--machine NAME]... | build NAME [--package PACKAGE]... [--version X.Y.Z]',
  flags: {
    machine: {
      type: 'string',
      value: 'NAME',
      help: 'change only this machine; repeatable (default: all running machines)',
      multiple: true,
      actions: ['install', 'remove'],
      isCautious: true,
    },
    package: {
      type: 'string',
      value: 'PACKAGE',
      help: 'Debian package for a new extension; repeatable',
      multiple: true,
      actions: ['build', 'install'],
    },
    version: {
      type: 'string',
      value: 'X.Y.Z',
      help: 'version of the image to build it for (default: 0.1.0)',
      actions: ['build'],
    },
    arch: { ...ARCH_FLAG, actions: ['build'] },
    out: {
      type: 'string',
      value: 'DIR',
      help: 'output folder (default: out/extensions)',
      actions: ['build'],
    },
    ...KEY_FLAGS,
    json: { type: 'boolean', help: 'print the result per machine, or the built extension, as JSON' },
  },
  actions: ['install', 'remove', 'build'],
  operands: { min: 2, max: Number.POSITIVE_INFINITY },
  examples: [
    [
      'npm run orlop -- extension install compose',
      'installs it on all running machines; also available: backup, cifs, hardware, ingress, iscsi, metrics, nfs, nfs-server, qemu-agent, tree, vmware',
    ],
    ['npm run orlop -- extension install iscsi hardware --machine core-01', 'installs two on one machine'],
    ['npm run orlop -- extension remove compose', 'stops its services, and keeps its data in /etc and /var'],
    [
      'npm run orlop -- extension install tools --package htop',
      'creates image/extensions/tools.json, and installs that extension',
    ],
    [
      'npm run orlop -- extension build nfs',
      'builds a file to install on other machines with `sudo extensionctl install FILE`',
    ],
  ],
  async plan(parsed, context) {
    const { action, names } = readOperands(parsed)
    if (action === 'install') await readNeeds(names, parsed, context)
    // `run` names the machines that it skips.
    const machines = (await chooseMachines(parsed, { progress: silent })).join(', ')
    const list = names.join(', ')
    if (action === 'remove')
      return { lines: [`This stops ${list} on ${machines}, and removes all but the data.`], asks: false }
    const isNew = (await readRecipe(context.root, names[0]!)) === undefined
    const recipe = isNew ? [`This writes ${recipePath(names[0]!)}.`] : []
    return { lines: [...recipe, `This installs ${list} on ${machines}.`], asks: false }
  },
  async run(parsed, context) {
    const { action, names } = readOperands(parsed)
    if (action === 'remove') return await remove(names, parsed, context)
    if (action === 'install') return await install(names, parsed, context)
    await readNeeds(names, parsed, context)
    const out = parsed.text('out') ?? join(context.out, 'extensions')
    const build = await prepareBuild(names, parsed, context)
    const built = (await build({ out, version: parsed.text('version'), arch: archOption(parsed) }))[0]!
    report(built, parsed, context)
    if (parsed.text('version') === undefined) await noteReleases(built, context)
    return 0
  },
}

function readOperands(parsed: Arguments): { action: string; names: string[] } {
  const [action = '', ...words] = parsed.operands
  const names = [...new Set(words)]
  for (const name of names) asUsage('extension', () => checkExtensionName(name))
  if (action !== 'remove' && names.length > 1 && (action === 'build' || parsed.all('package').length > 0))
    throw new UsageError(`extension: ${action === 'build' ? 'build' : '--package'} takes one NAME`)
  return { action, names }
}

/** Says how to build for machines that have taken a release, since they refuse a file for the checkout's version. */
async function noteReleases({ extension }: BuiltExtension, { out, progress }: CliContext): Promise<void> {
  const released = (
    await namesIn(dirname(join(out, 'releases', releaseFolder('0.0.0', extension.arch))))
  ).filter(name => VERSION.test(name))
  const newest = released.sort(compareVersions).at(-1)
  if (newest === undefined || newest === extension.version) return
  progress.note(
    `Only machines that run ${extension.version} accept this file. For those that run your release ${newest}: ` +
      `npm run orlop -- extension build ${extension.name} --version ${newest}${archWords(extension.arch)}`,
  )
}

/** Returns what each extension needs of the system. @throws UserError when one has no recipe and gets none */
async function readNeeds(
  names: readonly string[],
  parsed: Arguments,
  { root }: CliContext,
): Promise<Map<string, string[]>> {
  const needs = new Map<string, string[]>()
  for (const name of names) {
    const recipe = await readRecipe(root, name)
    if (recipe === undefined && parsed.all('package').length === 0)
      throw new UserError(
        `there is no ${recipePath(name)}`,
        `${suggest(name, await recipeNames(root))} (--package makes a new extension)`,
      )
    needs.set(name, recipe?.needs ?? [])
  }
  return needs
}

async function recipeNames(root: string): Promise<string[]> {
  return (await listData(root, 'image/extensions', EXTENSION_NAME, '')).names
}

/** Unlocks the keys, and returns a function that builds and signs the extensions. */
async function prepareBuild(
  names: readonly string[],
  parsed: Arguments,
  { root, progress, signal }: CliContext,
): Promise<(how: Pick<ExtensionOptions, 'out' | 'version' | 'arch' | 'quick'>) => Promise<BuiltExtension[]>> {
  const { folder, others } = keyFolders(parsed)
  const keyring = await openKeys(folder, others)
  const passphrases = await findPassphrases(parsed)
  const signers = await keyring.signers(
    keyring.root.roles.release,
    `extension ${names.join(', ')}`,
    passphrases,
  )
  // Machines that trust other keys run a release, which is built from the lock itself.
  const mayRefresh = keyring.root.isForDevelopment
  const options = { root, progress, signal, signers, keys: folder, mayRefresh, cache: await Cache.open() }
  const packages = parsed.all('package')
  return async how => {
    const build = () => buildExtensions(names, { ...options, ...how })
    return packages.length === 0 ? await build() : await withRecipe(names[0]!, packages, root, build)
  }
}

async function install(names: readonly string[], parsed: Arguments, context: CliContext): Promise<number> {
  const needs = await readNeeds(names, parsed, context)
  // These files are compressed quickly, so they must not replace those of `build`.
  const out = await mkdtemp(join(tmpdir(), 'orlop-extensions-'))
  const files = new Map<string, BuiltExtension[]>()
  const systemOf = ({ version, arch }: Guest) => `${version} ${arch}`
  const job: Job = {
    needs,
    async prepare(targets) {
      const build = await prepareBuild(names, parsed, context)
      for (const [key, { version, arch }] of new Map(targets.map(({ guest }) => [systemOf(guest), guest])))
        files.set(key, await build({ out, version, arch, quick: true }))
      if (parsed.all('package').length === 0) return
      for (const deed of [...files.values()][0]![0]!.advice) context.progress.note(`${UNDONE}: ${deed}`)
    },
    change: ({ machine, guest }) =>
      installFiles(
        machine.ssh,
        { machine: machine.name, guest, files: files.get(systemOf(guest))! },
        context.progress,
      ),
  }
  const outcomes = await onMachines(job, parsed, context).finally(() => rm(out, { recursive: true }))
  reportOutcomes(outcomes, { changed: 'installed', unchanged: 'already has' }, parsed, context)
  const only = parsed.all('machine').flatMap(name => ['--machine', name])
  context.progress.note(`To undo: npm run orlop -- extension remove ${[...names, ...only].join(' ')}`)
  return 0
}

async function remove(names: readonly string[], parsed: Arguments, context: CliContext): Promise<number> {
  const job: Job = {
    needs: new Map(names.map(name => [name, []])),
    // A machine may have an extension whose recipe is gone. A name that is known nowhere is a typo.
    async prepare(targets) {
      const installed = targets.flatMap(({ guest }) =>
        guest.extensions.map(({ extension }) => extension.name),
      )
      const known = [...new Set([...installed, ...(await recipeNames(context.root))])]
      const unknown = names.find(name => !known.includes(name))
      if (unknown !== undefined)
        throw new UserError(`there is no extension ${unknown}`, suggest(unknown, known))
    },
    change: ({ machine, guest }) => removeNamed(machine.ssh, guest, names),
  }
  reportOutcomes(
    await onMachines(job, parsed, context),
    { changed: 'removed', unchanged: 'does not have' },
    parsed,
    context,
  )
  return 0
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
      'change that file, or choose another name',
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

function report(
  { path, extension, undone, advice }: BuiltExtension,
  parsed: Arguments,
  context: CliContext,
): void {
  if (parsed.set('json')) {
    context.print(JSON.stringify({ path, ...extension, undone, advice }))
    return
  }
  context.print(path)
  context.print(`for version ${extension.version}: ${extension.packages.join(', ')}`)
  for (const deed of advice) context.print(`${UNDONE}: ${deed}`)
}
