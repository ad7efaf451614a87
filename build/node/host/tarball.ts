import { createReadStream, createWriteStream } from 'node:fs'
import { rm } from 'node:fs/promises'
import { pipeline } from 'node:stream/promises'
import { createGunzip } from 'node:zlib'
import { extract } from 'tar-stream'
import type { Arch } from '#lib/architecture.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import type { Cache } from '../../cache/host/cache.ts'
import type { LockedNode } from '../../deb/lock.ts'
import { withoutPassword } from '../../deb/mirrors.ts'
import { fileBlob } from '../../fs/host/blob.ts'
import { MIRROR_HINT, nodeMirror, pathsOf, UPGRADE_HINT } from '../layout.ts'
import { fetchBounded } from './mirror.ts'

/** The kind of cache entries that hold a release's tarball, by its hash. */
const KIND = 'node'
/** A tarball of Node 26 has under 100 MB, and its binary about 155 MB. */
const TARBALL = { bytesMax: 200e6, msMax: 30 * 60_000 }
const BINARY_BYTES_MAX = 400e6

export interface NodeContext {
  /** Of the Node; by default the default architecture. */
  arch?: Arch | undefined
  cache: Cache
  progress: Progress
  signal?: AbortSignal | undefined
}

/**
 * Writes the binary of a release to `target`. Its tarball is fetched when the cache lacks it or has a damaged one.
 *
 * @throws UserError when it cannot be fetched, has another hash, or holds no Node
 */
export async function unpackNode(node: LockedNode, target: string, context: NodeContext): Promise<void> {
  const { cache, signal } = context
  const tarball = cache.path(KIND, node.sha256)
  if (cache.has(KIND, node.sha256) && (await fileBlob(tarball)).sha256 !== node.sha256)
    await rm(tarball, { force: true })
  await cache.entry(KIND, node.sha256, partial => download(node, partial, context))
  const { binary } = pathsOf(node.version, context.arch)
  const isFound = await extractFile(tarball, binary, target, signal).catch(error => {
    signal?.throwIfAborted()
    if (describeFailure(error) !== undefined) throw error
    throw new UserError(`the tarball of Node ${node.version} is invalid: ${error.message}`, UPGRADE_HINT)
  })
  if (!isFound) throw new UserError(`the tarball of Node ${node.version} lacks ${binary}`, UPGRADE_HINT)
}

async function download(
  node: LockedNode,
  path: string,
  { arch, progress, signal }: NodeContext,
): Promise<void> {
  const mirror = nodeMirror(process.env)
  if (mirror === undefined)
    throw new UserError(
      `the lock's Node ${node.version} is not in the cache, and ORLOP_NODE_MIRROR is off`,
      'name a mirror, or delete "node" from the lock',
    )
  const url = `${mirror}/${pathsOf(node.version, arch).tarball}`
  const task = progress.begin(`Downloading Node ${node.version}`)
  try {
    await fetchBounded(url, TARBALL, signal, body => pipeline(body, createWriteStream(path)))
  } finally {
    task.end()
  }
  const { sha256 } = await fileBlob(path)
  if (sha256 !== node.sha256)
    throw new UserError(`${withoutPassword(url)}: its SHA-256 is ${sha256}, not ${node.sha256}`, MIRROR_HINT)
}

/** Writes one file of a gzipped tar archive. @returns whether it has a regular file of that name */
export async function extractFile(
  tarball: string,
  name: string,
  target: string,
  signal: AbortSignal | undefined,
): Promise<boolean> {
  const tar = extract()
  // An error of the pipeline destroys `tar`, and so arrives in the loop. Leaving the loop ends the pipeline.
  pipeline(createReadStream(tarball), createGunzip(), tar, { signal }).catch(() => undefined)
  for await (const entry of tar) {
    const { header } = entry
    if (header.name !== name || header.type !== 'file') {
      entry.resume()
      continue
    }
    if ((header.size ?? 0) > BINARY_BYTES_MAX)
      throw new Error(`${name} is larger than ${BINARY_BYTES_MAX} bytes`)
    await pipeline(entry, createWriteStream(target, { mode: 0o755 }))
    return true
  }
  return false
}
