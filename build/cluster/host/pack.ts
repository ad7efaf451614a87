// The archives from which a server builds: Orlop with Linux's Node, and the cluster's own files.

import { createHash } from 'node:crypto'
import { createWriteStream } from 'node:fs'
import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import { pack } from 'tar-stream'
import { type Arch, DEFAULT_ARCH, nodePackage } from '#lib/architecture.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import type { Progress } from '#lib/progress.ts'
import { pinnedPackage } from '../../bundle/host/locked.ts'
import { fetchPinned, runNpm } from '../../node/host/npm.ts'
import { BUILD_LIBRARIES, BUNDLES, isPackage } from '../../place.ts'
import { writeStarter } from './starter.ts'

/** The archives by their names on the server. The same files give the same `hash`. */
export type Archives = Record<string, { path: string; hash: string }>

/** `packProgram` fetches the pinned packages from npm, and packs this computer's Orlop. */
export async function packProgram(
  work: string,
  context: { root: string; progress: Progress },
  arch: Arch = DEFAULT_ARCH,
): Promise<Archives> {
  const { root, progress } = context
  const task = progress.begin("Fetching Linux's Node, and packing the builder")
  if (!isPackage) await runNpm(['run', 'prepare', '--prefix', root])
  const archives: Archives = {}
  for (const name of [nodePackage(arch), ...BUILD_LIBRARIES]) {
    const pinned = await pinnedPackage(name)
    archives[`${name}.tar`] = {
      path: await fetchPinned(pinned, work),
      hash: pinned.integrity.replace('sha512-', ''),
    }
  }
  const names = ['package.json', BUNDLES, 'image', 'kernel-config']
  archives['orlop.tar'] = await packFiles(join(work, 'orlop.tar'), root, names)
  task.end()
  const starter = join(work, 'starter')
  await writeStarter(starter, context, arch)
  archives['starter.tar'] = await packFiles(`${starter}.tar`, starter, (await readdir(starter)).sort())
  return archives
}

/** `packFolder` packs what a build reads of the cluster's folder. */
export async function packFolder(work: string, folder: string): Promise<Archives> {
  return { 'cluster.tar': await packFiles(join(work, 'cluster.tar'), folder, ['keys/root', 'image']) }
}

/** `packFiles` is tar without what macOS adds to an archive. Names that do not exist are left out. */
async function packFiles(path: string, from: string, names: readonly string[]): Promise<Archives[string]> {
  const archive = pack()
  const written = pipeline(archive, createWriteStream(path))
  const hash = createHash('sha256')
  const add = async (name: string): Promise<void> => {
    const info = await unlessAbsent(stat(join(from, name)))
    if (info?.isFile()) {
      // The builder is another user, who must read a file whatever this user's umask was.
      const mode = info.mode & 0o100 ? 0o755 : 0o644
      const bytes = await readFile(join(from, name))
      hash.update(JSON.stringify([name, mode, bytes.length])).update(bytes)
      archive.entry({ name: `package/${name}`, mode }, bytes)
    } else if (info?.isDirectory())
      for (const child of (await readdir(join(from, name))).sort()) await add(`${name}/${child}`)
  }
  for (const name of names) await add(name)
  archive.finalize()
  await written
  return { path, hash: hash.digest('hex') }
}
