// The update server, the builder and the update agents of simulated servers. The files that they hold are real releases.

import { createHash } from 'node:crypto'
import { buffer } from 'node:stream/consumers'
import type { RunOptions } from '../../../build/cluster/host/shell.ts'
import type { Script } from '../../../build/cluster/script.ts'
import { RELEASES_FOLDER } from '../../../build/cluster/scripts/places.ts'
import type { Offer } from '../../../build/cluster/update-plan.ts'
import { decodeEnvelope } from '../../../update-engine/release/envelope.ts'
import { reportWith } from '../fixes.ts'
import type { World } from './world.ts'

type Server = NonNullable<ReturnType<World['at']>>

const PATH = new RegExp(`${RELEASES_FOLDER}/([^\\s']+)`, 'g')
const ORDER = '/var/lib/orlop-builder/cluster/builder.json'

/** `Updates` is plain data, so that `structuredClone` copies it. */
export interface Updates {
  /** The release folder of each server, by its address. */
  folders: Record<string, Map<string, Uint8Array>>
  /** The archives that each builder has got: the cluster's files, and its private keys. */
  builders: Record<string, { cluster?: Uint8Array; keys?: Uint8Array }>
  rollout: Offer['rollout']
}

/** `offeredBy` returns the versions of a server's channel, rising. */
export function offeredBy(files: ReadonlyMap<string, Uint8Array>): string[] {
  const channel = files.get('channel/amd64/stable.json')
  if (channel === undefined) return []
  const { releases } = JSON.parse(Buffer.from(decodeEnvelope(Buffer.from(channel), '').payload).toString())
  return releases.map(({ version }: { version: string }) => version)
}

/** `releasesIn` returns the versions whose document a server has, rising. */
export function releasesIn(files: ReadonlyMap<string, Uint8Array>): string[] {
  return [...files.keys()].flatMap(path => /([^/]+)\/release\.json$/.exec(path)?.[1] ?? []).sort()
}

/** `answerUpdates` plays a script about releases. It returns undefined for any other. */
export async function answerUpdates(
  updates: Updates,
  server: Server,
  { name, text }: Script,
  { input, output }: RunOptions,
): Promise<string | undefined> {
  updates.folders[server.address] ??= new Map()
  const files = updates.folders[server.address]!
  const paths = [...text.matchAll(PATH)].map(([, path]) => path!)
  if (name === 'resetting') files.clear()
  const archive = { 'sending cluster.tar': 'cluster', 'setting up the builder': 'keys' }[name]
  if (archive !== undefined && input !== undefined)
    updates.builders[server.address] = { ...updates.builders[server.address], [archive]: await buffer(input) }
  if (name.startsWith('sending ') && paths.length > 0) files.set(paths.at(-1)!, await buffer(input!))
  else if (name.startsWith('fetching ')) await output!(Buffer.from(files.get(paths[0]!)!))
  else if (name === 'deleting old releases') {
    for (const path of files.keys())
      if (paths.some(folder => path.startsWith(`${folder}/`))) files.delete(path)
  } else if (name === 'listing the releases') return [...files].map(listed).join('\n')
  else if (name === 'asking the update server') return JSON.stringify(serve(updates, files, text))
  else if (name === 'running the builder') {
    const { stamp } = JSON.parse(server.files.get(ORDER)!)
    return JSON.stringify({ node: { value: JSON.stringify(reportWith({ memory: { stamp } })) } })
  } else if (name === 'installing the update') return `NEW_VERSION=${updates.rollout!.version}\n`
  else if (text.includes('locksmithctl reboot'))
    Object.assign(server, { version: updates.rollout!.version, boots: server.boots + 1 })
  else return undefined
  return ''
}

function listed([path, bytes]: [string, Uint8Array]): string {
  const hash = path.endsWith('.json') ? ` ${createHash('sha256').update(bytes).digest('hex')}` : ''
  return `${path} ${bytes.length}${hash}`
}

function serve(updates: Updates, files: ReadonlyMap<string, Uint8Array>, text: string): object {
  if (text.includes('releases?group'))
    return {
      releases: offeredBy(files)
        .map(version => ({ version }))
        .reverse(),
    }
  const body = /-X POST -d '(.*)'/.exec(text)?.[1]
  if (body !== undefined) {
    const { action, version } = JSON.parse(body)
    updates.rollout = { version, ...(action === 'back' && { isBack: true }) }
  }
  return { rollout: updates.rollout }
}
