// The indexes of one suite, from the mirror or the cache.

import { createHash } from 'node:crypto'
import { readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { UserError } from '#lib/errors.ts'
import { stanzasOf } from '../index.ts'
import { NON_FREE_FIRMWARE } from '../lock.ts'
import type { SuiteRequest } from '../request.ts'
import { decompress, unxz } from './compression.ts'
import { openRelease, type Release } from './release.ts'
import type { RelockContext } from './relock.ts'
import { NotFoundError, type Transport } from './transport.ts'

/** The mirror has no such suite. */
export class SuiteGoneError extends UserError {}

/** The mirror carries only some components of a suite. */
class ComponentGoneError extends UserError {}

export interface LoadedSuite {
  suite: SuiteRequest
  release: Release
  /** The text of each component's index. Of a suite that serves a few packages, it has only those. */
  texts: Map<string, string>
}

/**
 * Fetches and verifies the indexes of a suite.
 *
 * @param optional a component that the mirror may lack
 * @throws UserError
 */
export async function loadSuite(
  suite: SuiteRequest,
  transport: Transport,
  context: RelockContext,
  optional?: string,
): Promise<LoadedSuite> {
  const base = `${context.mirrors[suite.archive]}/dists/${suite.name}`
  const url = `${base}/InRelease`
  const inRelease = await transport.read(url, context.signal).catch(error => {
    if (!(error instanceof NotFoundError)) throw error
    throw new SuiteGoneError(
      `${url}: not found`,
      'check the mirror: its base URL is the folder that holds dists/ and pool/',
    )
  })
  const release = await openRelease(inRelease.toString('utf8'), url, {
    codename: suite.name,
    keys: context.keys,
    now: context.now ?? Math.floor(Date.now() / 1000),
    acceptExpired: context.acceptExpired ?? false,
  })
  const texts = new Map<string, string>()
  for (const component of suite.components) {
    const path = `${component}/binary-${context.request.architecture}/Packages.xz`
    try {
      texts.set(
        component,
        await textOf(await loadIndex(base, path, release, transport, context), suite, context),
      )
    } catch (error) {
      if (!(error instanceof ComponentGoneError) || component !== optional) throw error
      context.progress.note(error.message)
    }
  }
  return { suite, release, texts }
}

/** The index of `testing` has 60 MB, of which one stanza is used. So it is never in memory as a whole. */
async function textOf(packed: Buffer, suite: SuiteRequest, context: RelockContext): Promise<string> {
  if (suite.packages.length === 0) return (await unxz(packed)).toString('utf8')
  const apart = [...namedIn(context)].map(name => name.split('/')).filter(([, its]) => its === suite.name)
  const pieces = decompress(Readable.from([packed]), 'xz').setEncoding('utf8')
  return await stanzasOf(pieces, [...suite.packages, ...apart.map(([name]) => name!)])
}

/** The packages that the groups and extensions ask for by name. */
export function namedIn({ request, extensions }: RelockContext): Set<string> {
  const lists = [...Object.values(request.groups), ...(extensions?.values() ?? [])]
  return new Set(lists.flatMap(({ wanted }) => wanted))
}

/** A compressed index by its hash: from the cache, else from the mirror. */
async function loadIndex(
  base: string,
  path: string,
  release: Release,
  transport: Transport,
  context: RelockContext,
): Promise<Buffer> {
  const expected = release.files.get(path)
  if (expected === undefined)
    throw missingIndex(
      base,
      path,
      new UserError(`${base}/InRelease: lists no ${path}`, 'check suites in the request'),
    )
  const { cache } = context
  // A cached index that is missing, unreadable or damaged is fetched again.
  const kept = await readFile(cache.path('indexes', expected.sha256)).catch(() => undefined)
  if (kept !== undefined && sha256(kept) === expected.sha256) return kept
  await rm(cache.path('indexes', expected.sha256), { force: true })
  const bytes = await fetchIndex(base, path, expected.sha256, release.byHash, transport, context.signal)
  const found = sha256(bytes)
  if (found !== expected.sha256) {
    throw new UserError(
      `${base}/${path}: its SHA-256 is ${found}, the signed index says ${expected.sha256}`,
      'the mirror may be half updated: try again later, or use another mirror',
    )
  }
  await cache.entry('indexes', expected.sha256, target => writeFile(target, bytes))
  return bytes
}

/** Mirrors that copy only `main` are common. */
function missingIndex(base: string, path: string, otherwise: UserError): UserError {
  if (!path.startsWith(`${NON_FREE_FIRMWARE}/`)) return otherwise
  return new ComponentGoneError(
    `${base}: the mirror lacks the component ${NON_FREE_FIRMWARE}, which has the firmware of network cards`,
    'add it to the mirror, or name another with ORLOP_DEBIAN_MIRROR and ORLOP_DEBIAN_SECURITY_MIRROR',
  )
}

function sha256(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}

async function fetchIndex(
  base: string,
  path: string,
  hash: string,
  byHash: boolean,
  transport: Transport,
  signal: AbortSignal | undefined,
): Promise<Buffer> {
  if (byHash) {
    try {
      return await transport.read(`${base}/${join(path, '..', 'by-hash', 'SHA256', hash)}`, signal)
    } catch (error) {
      if (!(error instanceof NotFoundError)) throw error // not every mirror has them
    }
  }
  return await transport.read(`${base}/${path}`, signal).catch(error => {
    if (error instanceof NotFoundError)
      throw missingIndex(base, path, new UserError(error.message, 'check the mirror'))
    throw error
  })
}
