import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { silent } from '#lib/progress.ts'
import type { Publisher } from '../../../build/release/host/publish.ts'
import { makeRelease, planRelease } from '../../../build/release/host/release.ts'
import { type Channel, decodeChannel } from '../../../update-engine/release/channel.ts'
import { decodeEnvelope } from '../../../update-engine/release/envelope.ts'
import { channelPath } from '../../../update-engine/release/places.ts'
import { madeUpSlot } from '../release.ts'

/** Puts a tiny release into the publisher's local folder. */
export async function releaseTiny(publisher: Publisher, version: string, notes?: string): Promise<void> {
  const planned = await planRelease(publisher, { version, notes, allowsOlder: true })
  const parts = await madeUpSlot(`${publisher.out}.built`, { version, blocks: [1, 2] })
  await makeRelease(planned, parts, { progress: silent })
}

/** Returns a folder's channel, unverified. */
export async function channelIn(folder: string, name = 'stable'): Promise<Channel> {
  return decodeChannel(decodeEnvelope(await readFile(join(folder, channelPath(name))), name).payload, name)
}

/** Returns all that the operator decided in a channel, without its number and dates. */
export function decisionsOf({ releases, revoked, minRollbackIndex }: Channel): Partial<Channel> {
  return { releases, revoked, minRollbackIndex }
}

/** Returns the text of each document in a folder, by its path. */
export async function documentsIn(folder: string): Promise<Record<string, string>> {
  const documents: Record<string, string> = {}
  for (const path of await readdir(folder, { recursive: true }))
    if (path.endsWith('.json')) documents[path] = await readFile(join(folder, path), 'utf8')
  return documents
}
