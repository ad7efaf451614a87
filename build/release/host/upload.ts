import { readdir } from 'node:fs/promises'
import { join } from 'node:path'
import { type Envelope, encodeEnvelope } from '../../../update-engine/release/envelope.ts'
import { channelPath, RELEASE_FILE, releaseFolder, rootPath } from '../../../update-engine/release/places.ts'
import type { NamedChange } from '../changes.ts'
import { changePath } from './documents.ts'
import { isSigned, publish, publishRoots } from './folder.ts'
import type { Destination } from './rsync.ts'
import type { Survey } from './survey.ts'

/** The documents that one signing has made. */
export interface Batch {
  /** The documents of the releases that the channels offer, by version, each signed by a current key. */
  releases: Map<string, Envelope>
  changes: (NamedChange & { bytes: Uint8Array })[]
  channels: Map<string, Uint8Array>
}

/** Writes a batch into the local folder, with the changes of other hosts. Machines may read it, so channels go last. */
export async function store(
  out: string,
  { local, keyring, changes, arch }: Survey,
  batch: Batch,
): Promise<void> {
  for (const { release, envelope, file } of local.releases) {
    const fresh = batch.releases.get(release.version)
    if (fresh === undefined || isSigned(envelope, keyring.root.roles.release)) continue
    if (Buffer.compare(fresh.payload, envelope.payload) === 0) await publish(file, fresh)
  }
  await publishRoots(out, keyring)
  const stored = new Set(local.changes.map(({ id }) => id))
  for (const one of [...changes, ...batch.changes])
    if (!stored.has(one.id)) await publish(join(out, changePath(one)), one.bytes)
  for (const [name, bytes] of batch.channels) await publish(join(out, channelPath(name, arch)), bytes)
}

/** Copies what the destination lacks of a batch. Each step has arrived before the next one names it. */
export async function upload(
  out: string,
  destination: Destination,
  survey: Survey,
  batch: Batch,
): Promise<void> {
  const { truth, keyring, arch } = survey
  const images: string[] = []
  const releases = new Map<string, Uint8Array>()
  for (const [version, envelope] of batch.releases) {
    const there = truth.releases.find(({ release }) => release.version === version)
    if (there !== undefined && isSigned(there.envelope, keyring.root.roles.release)) continue
    const folder = releaseFolder(version, arch)
    releases.set(`${folder}/${RELEASE_FILE}`, Buffer.from(encodeEnvelope(envelope)))
    for (const name of there === undefined ? await readdir(join(out, folder)) : [])
      if (name !== RELEASE_FILE && !name.startsWith('.')) images.push(`${folder}/${name}`)
  }
  await destination.copy(out, images)
  await destination.put(releases)
  // Without a channel that new keys have signed, their root would make machines refuse the published ones.
  if (batch.channels.size === 0) return
  const records = new Map<string, Uint8Array>()
  for (const { root, bytes } of keyring.roots)
    if (!truth.roots.has(root.version)) records.set(rootPath(root.version), bytes)
  const published = new Set(truth.changes.map(({ id }) => id))
  for (const one of [...survey.changes, ...batch.changes])
    if (!published.has(one.id) && batch.channels.has(one.change.channel))
      records.set(changePath(one), one.bytes)
  await destination.put(records)
  await destination.put(new Map([...batch.channels].map(([name, bytes]) => [channelPath(name, arch), bytes])))
}
