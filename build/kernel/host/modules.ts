import { createHash } from 'node:crypto'
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { mkdir, readdir, readFile, rename, rm, symlink, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Cache } from '../../cache/host/cache.ts'
import type { ToolRunner } from '../../fs/runner.ts'
import type { FileEntry, TreeEntry } from '../../rootfs/entry.ts'
import { readContent, readText } from '../../rootfs/host/read-content.ts'
import { type ModuleIndex, parseModuleIndex } from '../index.ts'
import { staticNodes } from '../nodes.ts'
import { type KernelPackage, type KernelParts, kernelParts } from '../package.ts'
import { chooseModules, type ModuleDrop, type ModuleRule, type ModuleTolerance } from '../rules.ts'

/**
 * `ModuleForm` says which index files are kept beside the modules: libkmod reads the binary ones, busybox the text
 * ones.
 */
export type ModuleForm = 'image' | 'initrd'

const INDEX_FILES: Record<ModuleForm, string[]> = {
  image: [
    'modules.alias.bin',
    'modules.builtin',
    'modules.builtin.alias.bin',
    'modules.builtin.bin',
    'modules.builtin.modinfo',
    'modules.dep.bin',
    'modules.softdep',
    'modules.symbols.bin',
    'modules.weakdep',
  ],
  initrd: ['modules.alias', 'modules.builtin', 'modules.dep', 'modules.softdep'],
}

/** The version of this file's cache entries. Raise it when their content changes. */
const RECIPE_VERSION = 3
/** Arguments to one call of xz, so that no command line grows past what the kernel takes. */
const FILES_PER_CALL = 256

export interface ModuleContext {
  cache: Cache
  tools: ToolRunner
  signal?: AbortSignal | undefined
}

/**
 * The modules that the rules choose under `usr/lib/modules/VERSION`, with the index files made by
 * depmod for just this set. The same kernel and rules give the same bytes; the work is cached.
 * @param where names the rules in errors
 */
export async function selectModules(
  request: ModuleTolerance & {
    kernel: KernelPackage
    rules: ModuleRule[]
    drop?: ModuleDrop[] | undefined
    form: ModuleForm
    where: string
  },
  context: ModuleContext,
): Promise<TreeEntry[]> {
  const parts = kernelParts(request.kernel)
  const index = await indexOf(request.kernel, parts, context)
  const chosen = chooseModules(request.rules, index, request.where, request.drop, request)
  const recipe = JSON.stringify([RECIPE_VERSION, request.kernel.package.sha256, request.form, chosen])
  const key = createHash('sha256').update(recipe).digest('hex')
  const folder = await context.cache.entry('kernel-modules', key, async path => {
    await assemble(path, request.form, { parts, chosen: new Set(chosen) }, context)
    const modules = join(path, 'usr/lib/modules', parts.version)
    if (request.form === 'image')
      await writeNodes(path, await readFile(join(modules, 'modules.devname'), 'utf8'))
    await dropFiles(modules, INDEX_FILES[request.form])
    await writeFile(join(path, 'entries.json'), JSON.stringify(await listFiles(path, 'usr/lib')))
  })
  const files = JSON.parse(await readFile(join(folder, 'entries.json'), 'utf8')) as StoredFile[]
  return toEntries(files, folder, parts)
}

/** Writes the static nodes in place of `modules.devname`, so that they are not computed at every boot. */
async function writeNodes(base: string, devname: string): Promise<void> {
  const path = join(base, 'usr/lib/tmpfiles.d/static-nodes.conf')
  await mkdir(dirname(path), { recursive: true })
  await writeFile(path, staticNodes(devname))
}

interface StoredFile {
  path: string
  size: number
  sha256: string
}

/** Dependencies of all modules of the package: it brings none, its install script would make them. */
async function indexOf(
  kernel: KernelPackage,
  parts: KernelParts,
  context: ModuleContext,
): Promise<ModuleIndex> {
  const folder = await context.cache.entry(
    'kernel-index',
    `${kernel.package.sha256}-${RECIPE_VERSION}`,
    async path => {
      const work = context.cache.partialPath()
      try {
        linkFiles(work, [...parts.lists, ...parts.modules])
        await depmod(work, parts.version, context)
        await rename(join(work, 'usr/lib/modules', parts.version), path)
        await rm(join(path, 'kernel'), { recursive: true })
      } finally {
        await rm(work, { recursive: true, force: true })
      }
    },
  )
  const text = (name: string) => readFile(join(folder, name), 'utf8')
  const [dep, softdep, alias] = await Promise.all([
    text('modules.dep'),
    text('modules.softdep'),
    text('modules.alias'),
  ])
  const builtin = parts.lists.find(file => file.path.endsWith('/modules.builtin'))
  return parseModuleIndex({ dep, softdep, alias, builtin: builtin ? readText(builtin.content) : '' })
}

/** In the image the modules stay compressed as they came, see kernel-config/README.md. */
async function assemble(
  path: string,
  form: ModuleForm,
  { parts, chosen }: { parts: KernelParts; chosen: Set<string> },
  context: ModuleContext,
): Promise<void> {
  const base = `usr/lib/modules/${parts.version}/`
  const modules = parts.modules.filter(file => chosen.has(file.path.slice(base.length)))
  copyFiles(path, [...parts.lists, ...modules])
  const compressed =
    form === 'image'
      ? []
      : modules.filter(file => file.path.endsWith('.xz')).map(file => join(path, file.path))
  for (let at = 0; at < compressed.length; at += FILES_PER_CALL) {
    const files = compressed.slice(at, at + FILES_PER_CALL)
    await context.tools.run('xz', ['--decompress', '--', ...files], { signal: context.signal })
  }
  await depmod(path, parts.version, context)
}

/** depmod looks for `lib/modules` below its base; ours are below `usr/lib`. */
async function depmod(base: string, version: string, context: ModuleContext): Promise<void> {
  const link = join(base, 'lib')
  await symlink('usr/lib', link)
  // Without --config, depmod follows the host's /etc/depmod.d.
  await context.tools.run('depmod', ['--config', '/dev/null', '--basedir', base, version], {
    signal: context.signal,
  })
  await rm(link)
}

/** `linkFiles` and `copyFiles` are synchronous, because thousands of turns through the thread pool take seconds. */
function linkFiles(base: string, files: FileEntry[]): void {
  for (const file of files) {
    const path = join(base, file.path)
    mkdirSync(dirname(path), { recursive: true })
    if (file.content.kind === 'blob') symlinkSync(file.content.path, path)
    else writeFileSync(path, file.content.bytes)
  }
}

function copyFiles(base: string, files: FileEntry[]): void {
  for (const file of files) {
    const path = join(base, file.path)
    mkdirSync(dirname(path), { recursive: true })
    writeFileSync(path, readContent(file.content))
  }
}

async function dropFiles(folder: string, kept: string[]): Promise<void> {
  for (const name of await readdir(folder)) {
    if (name.startsWith('modules.') && !kept.includes(name)) await rm(join(folder, name))
  }
}

async function listFiles(base: string, folder: string): Promise<StoredFile[]> {
  const found: StoredFile[] = []
  const items = await readdir(join(base, folder), { withFileTypes: true, recursive: true })
  for (const item of items) {
    if (!item.isFile()) continue
    const full = join(item.parentPath, item.name)
    const bytes = await readFile(full)
    found.push({
      path: full.slice(base.length + 1),
      size: bytes.length,
      sha256: createHash('sha256').update(bytes).digest('hex'),
    })
  }
  return found.sort((a, b) => (a.path < b.path ? -1 : 1))
}

function toEntries(files: StoredFile[], folder: string, parts: KernelParts): TreeEntry[] {
  const common = { uid: 0, gid: 0, mtime: parts.vmlinuz.mtime, origin: parts.vmlinuz.origin }
  const folders = new Set<string>()
  for (const { path } of files) {
    for (let at = path.indexOf('/'); at >= 0; at = path.indexOf('/', at + 1)) folders.add(path.slice(0, at))
  }
  return [
    ...[...folders].sort().map((path): TreeEntry => ({ ...common, type: 'directory', path, mode: 0o755 })),
    ...files.map(
      ({ path, size, sha256 }): TreeEntry => ({
        ...common,
        type: 'file',
        path,
        mode: 0o644,
        content: { kind: 'blob', path: join(folder, path), size, sha256 },
      }),
    ),
  ]
}
