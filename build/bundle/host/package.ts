// This script builds the npm package's JavaScript in dist/. npm runs it on every pack: see `prepare` in package.json.

import { mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join, relative } from 'node:path'
import { build, type Plugin } from 'esbuild'
import { ARCHS, nodePackage } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { commitLines, PACKED_COMMIT } from '../../host/commit.ts'
import { BUILD_LIBRARIES, BUILD_PACKAGES, BUNDLES, DAEMONS, PROGRAMS, root } from '../../place.ts'
import { parsePrograms } from '../programs.ts'
import { threadInside } from '../thread.ts'
import { httpWithoutFetch, VERBS_ENTRY, verbsApart } from '../verbs.ts'
import { bundleEach, DAEMON_LIBRARIES } from './binary.ts'
import { bundleFleetctl } from './fleetctl.ts'
import { pinnedPackage } from './locked.ts'
import { librariesOf, noticesFor } from './notices.ts'
import { pageInside } from './page.ts'

/** The bundled CommonJS packages expect these variables. */
const COMMONJS = `import { createRequire as requireFrom } from 'node:module'
const { filename: __filename, dirname: __dirname } = import.meta
const require = requireFrom(__filename)`
/** Dependencies load these packages only for features that we do not use, so they are not installed. */
const ABSENT = ['@aws-sdk/client-s3']
/** The packages that a build needs beside ours. None has dependencies. */
const FOR_BUILDS = [...ARCHS.map(nodePackage), ...BUILD_LIBRARIES]

for (const folder of ['image', 'kernel-config']) await refuseLinks(folder)
const out = join(root, BUNDLES)
const work = `${out}.${process.pid}`
try {
  await mkdir(work)
  const list = 'image/programs.json'
  const programs = parsePrograms(await readFile(join(root, list), 'utf8'), list)
  const daemons = await bundleEach(root, programs)
  await writeFile(join(work, DAEMONS), JSON.stringify(daemons.bundles))
  await writeFile(join(work, DAEMON_LIBRARIES), JSON.stringify(await librariesOf(daemons.inputs, root)))
  const inputs = await bundleHost(work)
  await bundleFleetctl(join(work, 'fleetctl.cjs'))
  await writeFile(join(work, 'LICENSES.txt'), await noticesFor([...daemons.inputs, ...inputs], root))
  await writeFile(join(work, PACKED_COMMIT), commitLines(root))
  await writeFile(join(work, BUILD_PACKAGES), `${JSON.stringify(await lockedForBuilds())}\n`)
  await rm(out, { recursive: true, force: true })
  await rename(work, out)
} finally {
  await rm(work, { recursive: true, force: true })
}

/**
 * `bundleHost` bundles the host's programs with all their packages, except those that npm installs beside ours.
 *
 * @returns the paths of the bundle's source files
 */
async function bundleHost(folder: string): Promise<string[]> {
  const manifest: Record<'dependencies' | 'optionalDependencies', Record<string, string>> = JSON.parse(
    await readFile(join(root, 'package.json'), 'utf8'),
  )
  const pageInputs: string[] = []
  const bundle = async (entryPoints: Record<string, string>, plugins: Plugin[]): Promise<string[]> => {
    const { metafile } = await build({
      absWorkingDir: root,
      entryPoints,
      outdir: folder,
      bundle: true,
      splitting: true,
      platform: 'node',
      format: 'esm',
      target: 'node26',
      external: [...Object.keys({ ...manifest.dependencies, ...manifest.optionalDependencies }), ...ABSENT],
      banner: { js: COMMONJS },
      metafile: true,
      logLevel: 'warning',
      plugins: [pageInside(pageInputs), threadInside(), ...plugins],
    })
    return Object.keys(metafile.inputs)
  }
  const programs = await bundle(PROGRAMS, [verbsApart()])
  return [...programs, ...(await bundle(VERBS_ENTRY, [httpWithoutFetch()])), ...pageInputs]
}

/** npm packs no package-lock.json, and a server that gets these packages without npm has to verify them. */
async function lockedForBuilds(): Promise<Record<string, { version: string; integrity: string }>> {
  const pinned = await Promise.all(FOR_BUILDS.map(pinnedPackage))
  return Object.fromEntries(pinned.map(({ name, ...rest }) => [name, rest]))
}

/** npm packs no links: an image made from the package would lack them. */
async function refuseLinks(folder: string): Promise<void> {
  const entries = await readdir(join(root, folder), { recursive: true, withFileTypes: true })
  const link = entries.find(entry => entry.isSymbolicLink())
  if (link === undefined) return
  const path = relative(root, join(link.parentPath, link.name))
  throw new UserError(`${path} is a link, which npm would leave out`, 'name it in image/layout.json')
}
