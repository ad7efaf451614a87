// The pinned npm packages that npm does not install here, such as the Node of another architecture.

import { createHash } from 'node:crypto'
import { mkdir, readFile, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { type Arch, nodePackage } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { runTool } from '#lib/host/run.ts'
import type { OtherNode } from '../../bundle/host/binary.ts'
import { type PinnedPackage, pinnedPackage } from '../../bundle/host/locked.ts'
import { extractFile, type NodeContext } from './tarball.ts'

const NPM_MS_MAX = 1_800_000

/** Runs npm, which knows the user's registry, proxy and login. @throws UserError when it fails */
export async function runNpm(words: readonly string[]): Promise<void> {
  await runTool('npm', [...words, '--loglevel=error'], { timeoutMs: NPM_MS_MAX })
}

/** Fetches a package's archive into a folder, and returns its path. @throws UserError unless it is the pinned one */
export async function fetchPinned(
  { name, version, integrity }: PinnedPackage,
  folder: string,
): Promise<string> {
  await runNpm(['pack', `${name}@${version}`, '--prefer-offline', '--pack-destination', folder])
  const path = join(folder, `${name}-${version}.tgz`)
  if ((await integrityOf(path)) === integrity) return path
  throw new UserError(
    `npm's ${name} ${version} is not the one that Orlop pins`,
    'check `npm config get registry`',
  )
}

/** The pinned Node of an architecture, for `buildBinary`. Its archive stays in the cache. */
export async function pinnedNodeOf(arch: Arch, { cache, progress, signal }: NodeContext): Promise<OtherNode> {
  const pinned = await pinnedPackage(nodePackage(arch))
  const sha256 = createHash('sha256').update(pinned.integrity).digest('hex')
  const download = async (path: string): Promise<void> => {
    const task = progress.begin(`Downloading Node ${pinned.version} for ${arch}`)
    const work = cache.partialPath()
    try {
      await mkdir(work)
      await rename(await fetchPinned(pinned, work), path)
    } finally {
      task.end()
      await rm(work, { recursive: true, force: true })
    }
  }
  const write = async (target: string): Promise<void> => {
    const kept = cache.path('node', sha256)
    if (cache.has('node', sha256) && (await integrityOf(kept)) !== pinned.integrity) await rm(kept)
    await extractFile(await cache.entry('node', sha256, download), 'package/bin/node', target, signal)
  }
  return { version: pinned.version, sha256, write }
}

async function integrityOf(path: string): Promise<string> {
  return `sha512-${createHash('sha512')
    .update(await readFile(path))
    .digest('base64')}`
}
