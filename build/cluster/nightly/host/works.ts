// A nightly run on the builder uses its folders, the update server and etcd.

import { readFile, statfs } from 'node:fs/promises'
import { resolve } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { decodeReport } from '#lib/fixes/codec.ts'
import { REPORT_KEY } from '#lib/fixes/report.ts'
import { request } from '#lib/http/host/client.ts'
import { printable } from '#lib/printable.ts'
import type { Progress } from '#lib/progress.ts'
import { VERSION } from '../../../../update-engine/release/version.ts'
import type { Group, MachineList } from '../../../../update-engine/server/api.ts'
import type { Cache } from '../../../cache/host/cache.ts'
import { pruneCache } from '../../../cache/host/prune.ts'
import { root } from '../../../place.ts'
import { rehearse } from '../../../refresh/host/rehearse.ts'
import { Passphrases } from '../../../release/host/passphrase.ts'
import { builderHere } from '../../host/builders.ts'
import { CHANNEL, Releases } from '../../host/releases.ts'
import type { Order } from '../../order.ts'
import { jsonOf } from '../../script.ts'
import type { KeptDownloads } from './cache.ts'
import type { NightlyIo } from './night.ts'

/** The builder has the lowest priority, and may wait for the processor between request and answer. */
const ANSWER_MS_MAX = 120_000
const TRIES_MAX = 5
const PAUSE_MS = 3_000
const MACHINES_MAX = 1000

interface NightlyContext {
  cache: Cache
  progress: Progress
  signal: AbortSignal
  /** The file with the header that the update server wants. */
  tokenFile: string
}

/**
 * `downloadsToKeep` keeps the packages of the releases that are here. Mirrors drop a version once it is superseded, which is just
 * when a hold needs it. If the releases cannot be read, all downloads stay.
 */
export async function downloadsToKeep(order: Order, progress: Progress): Promise<KeptDownloads> {
  const releases = releasesOf(order, progress)
  try {
    const all = await Promise.all((await releases.versions()).map(version => releases.contentsOf(version)))
    const packages = all.flatMap(contents => contents?.lock.packages ?? [])
    return { keptDownloads: new Set(packages.map(({ sha256 }) => sha256)) }
  } catch (error) {
    progress.note(`All downloads stay in the cache: ${describeFailure(error) ?? error}`)
    return { keepsDownloads: true }
  }
}

function releasesOf(order: Order, progress: Progress): Releases {
  const plan = {
    keys: resolve('keys'),
    history: ['applied'],
    shown: (name: string) => name,
    settings: order,
  }
  const places = { keys: order.keys, path: order.releases }
  return new Releases(plan, new Passphrases(undefined, undefined), progress, places)
}

/** `worksFor` returns the I/O of a real run. It builds in the current folder, which has the cluster's files. */
export function worksFor(order: Order, { cache, progress, signal, tokenFile }: NightlyContext): NightlyIo {
  const folder = resolve()
  const releases = releasesOf(order, progress)
  const server = async <T extends object>(path: string, body?: object): Promise<T> => {
    const authorization = (await readFile(tokenFile, 'utf8')).replace(/^Authorization: /, '').trim()
    const sent = body && { method: 'POST', body: JSON.stringify(body) }
    const { text } = await ask('the update server', `${order.server}/api/v1/${path}`, { authorization }, sent)
    const answer = jsonOf<T & { error: string }>(text)
    if (answer !== undefined && answer.error === undefined) return answer as T
    throw new UserError(`the update server refuses: ${printable(answer?.error ?? text)}`)
  }
  const key = `${order.etcd}/v2/keys${REPORT_KEY}`
  return {
    releases,
    signal,
    builder: builderHere({ folder, progress, signal }),
    rehearse: async versions =>
      await rehearse(await releases.unlock(), versions, { root, cache, progress, signal }),
    async fleet() {
      const { rollout } = await server<Group>(`groups/${CHANNEL}`)
      const { machines } = await server<MachineList>(`machines?group=${CHANNEL}&limit=${MACHINES_MAX}`)
      return { rollout, running: machines.map(({ version }) => version).filter(one => VERSION.test(one)) }
    },
    async rollOut(version) {
      await server(`groups/${CHANNEL}/rollout`, { action: 'target', version, why: 'the nightly run' })
    },
    async readReport() {
      const { status, text } = await ask('etcd', `${key}?quorum=true`, {})
      if (status !== 200 && status !== 404) throw new UserError(`etcd refuses: ${printable(text)}`)
      return decodeReport(jsonOf<{ node: { value: string } }>(text)?.node?.value)
    },
    async writeReport(report) {
      const body = new URLSearchParams({ value: JSON.stringify(report) }).toString()
      const headers = { 'content-type': 'application/x-www-form-urlencoded' }
      const { status, text } = await ask('etcd', key, headers, { method: 'PUT', body })
      if (status >= 300) throw new UserError(`etcd refuses: ${printable(text)}`)
    },
    async freeBytes() {
      const { bavail, bsize } = await statfs(cache.root)
      return bavail * bsize
    },
    async emptyCache() {
      await pruneCache(cache, { bytesMax: 0, holders: [], ...(await downloadsToKeep(order, progress)) })
    },
    note: line => progress.note(line),
  }
}

/** `ask` tries again, because an election or a restart of the server must not cost a night. */
async function ask(
  who: string,
  url: string,
  headers: Record<string, string>,
  sent?: { method: string; body: string },
): Promise<{ status: number; text: string }> {
  for (let left = TRIES_MAX; ; left--) {
    try {
      const { status, body } = await request({ url, headers, ...sent, timeoutMs: ANSWER_MS_MAX })
      if (status < 500 || left === 1) return { status, text: body.toString() }
    } catch (cause) {
      const why = describeFailure(cause) ?? (cause as Error).message
      if (left === 1) throw new UserError(`${who} does not answer: ${why}`, undefined, { cause })
    }
    await new Promise(done => setTimeout(done, PAUSE_MS))
  }
}
