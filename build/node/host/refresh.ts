import { execFile } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { text } from 'node:stream/consumers'
import { promisify } from 'node:util'
import { describeFailure, errorCode, UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { trimIcuIn } from '../../bundle/host/icu.ts'
import { librariesEnvironment, pinnedNode } from '../../bundle/host/pinned.ts'
import { RUNTIME_FLAGS } from '../../bundle/programs.ts'
import type { LockedNode } from '../../deb/lock.ts'
import { withoutPassword } from '../../deb/mirrors.ts'
import {
  dueVersion,
  INDEX_PATH,
  lockedFromSums,
  type NodeRelease,
  nodeMirror,
  pathsOf,
  securityReleases,
  UPGRADE_HINT,
} from '../layout.ts'
import { replacingNode } from './locked.ts'
import { fetchBounded } from './mirror.ts'
import { verifiedSums } from './signature.ts'
import { type NodeContext, unpackNode } from './tarball.ts'

/** The index has about 350 kB, and signed sums about 4 kB. */
const INDEX = { bytesMax: 8e6, msMax: 180_000 }
const SUMS = { bytesMax: 100e3, msMax: 180_000 }
/** Node starts in a fraction of a second, but the builder has the lowest priority on a machine that may be busy. */
const START_MS_MAX = 120_000
/** Causes quote the mirror and the new binary, so their length is bounded. */
const CAUSE_CHARACTERS_MAX = 400

interface RefreshContext extends NodeContext {
  /** The user's own folder, if it is not the usual one. */
  folder?: string
  /** Seconds since the epoch. */
  now?: number
  /** The words that run a program of another architecture here. */
  emulator?: () => Promise<string[]>
}

export interface NodeRefresh {
  /** The entry for the lock: the old one unless `to` differs from `from`. */
  node: LockedNode | undefined
  /** The versions in use before and after. */
  from: string
  to: string
  /** The security releases above `from`, oldest first, whether or not the last one was taken. */
  releases: NodeRelease[]
  /** One line that says why the release that is due was not taken, and what to do. An older one may have been. */
  trouble?: string
}

/**
 * Takes the release of the major line in use that is due, if it is signed by a key in image/keys/node, and runs here.
 * Its tarball is then in the cache. A failure is returned as `trouble`, because
 * Debian's fixes must go out all the same. With `ORLOP_NODE_MIRROR=off` nothing is asked, and that is not a problem.
 *
 * @throws the reason of the signal
 */
export async function refreshNode(
  root: string,
  locked: LockedNode | undefined,
  context: RefreshContext,
): Promise<NodeRefresh> {
  const { signal, now = Date.now() / 1000 } = context
  const from = (replacingNode(locked) ?? pinnedNode()).version
  const result: NodeRefresh = { node: locked, from, to: from, releases: [] }
  const causes: string[] = []
  const fail = (error: unknown): void => {
    signal?.throwIfAborted()
    causes.push(describeTrouble(error))
  }
  const take = async (mirror: string, to: string): Promise<void> => {
    const sumsUrl = `${mirror}/${pathsOf(to).sums}`
    const name = withoutPassword(sumsUrl)
    const signed = await fetchBounded(sumsUrl, SUMS, signal, text)
    const sums = await verifiedSums(root, signed, name, now, context.folder)
    const node = lockedFromSums(sums, to, name, context.arch)
    await tryNode(node, context)
    Object.assign(result, { node, to })
  }
  try {
    const mirror = nodeMirror(process.env)
    if (mirror === undefined) return result
    const indexUrl = `${mirror}/${INDEX_PATH}`
    const index = await fetchBounded(indexUrl, INDEX, signal, text)
    result.releases = securityReleases(index, from, withoutPassword(indexUrl))
    const due = dueVersion(index, from, withoutPassword(indexUrl), now * 1000)
    // An unmarked release that fails must not keep out the security release before it.
    for (const version of new Set([due, result.releases.at(-1)?.version]))
      if (version !== undefined && result.to === from) await take(mirror, version).catch(fail)
  } catch (error) {
    fail(error)
  }
  return causes.length === 0 ? result : { ...result, trouble: `Node stays at ${result.to}: ${causes.at(-1)}` }
}

function describeTrouble(error: unknown): string {
  const isOwn = error instanceof UserError
  const cause = isOwn ? error.message : (describeFailure(error) ?? String(error))
  const hint = isOwn && error.hint !== undefined ? `; ${error.hint}` : ''
  return printable(cause.slice(0, CAUSE_CHARACTERS_MAX) + hint)
}

/** A Node that cannot be packed or started must not reach the lock, where it would stop every later build. */
async function tryNode(node: LockedNode, context: RefreshContext): Promise<void> {
  const path = context.cache.partialPath()
  const unfit = (problem: string) => new UserError(`Node ${node.version} ${problem}`, UPGRADE_HINT)
  try {
    await unpackNode(node, path, context)
    const [file, ...words] = [...((await context.emulator?.()) ?? []), path]
    const { stdout } = await promisify(execFile)(
      file!,
      [...words, ...RUNTIME_FLAGS, '--print', 'process.version'],
      {
        env: librariesEnvironment(),
        signal: context.signal,
        timeout: START_MS_MAX,
        killSignal: 'SIGKILL',
      },
    ).catch(error => {
      const complaint = error.stderr?.replaceAll(`${path}: `, '').trim().split('\n')[0]
      throw unfit(`does not start: ${complaint || error.signal || `status ${error.code}`}`)
    })
    if (stdout.trim() !== `v${node.version}`) throw unfit(`reports the version '${stdout.trim()}'`)
    await trimIcuIn(path).catch(error => {
      throw errorCode(error) === undefined ? unfit(`cannot be packed: ${error.message}`) : error
    })
  } finally {
    await rm(path, { force: true })
  }
}
