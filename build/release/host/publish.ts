import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { CHANNEL_TYPE, type Channel } from '../../../update-engine/release/channel.ts'
import { channelPath } from '../../../update-engine/release/places.ts'
import { type ChannelEdit, nextChannel } from '../next-channel.ts'
import { documentBytes, type Signer, signEnvelope } from '../signing.ts'
import {
  checkRoots,
  isSigned,
  publish,
  publishRoots,
  readChannel,
  readReleases,
  type StoredRelease,
} from './folder.ts'
import type { Keyring } from './keyring.ts'
import type { Passphrases } from './passphrase.ts'

/** `Publisher` says where a channel is published, and with whose keys. */
export interface Publisher {
  out: string
  keyring: Keyring
  passphrases: Passphrases
}

/**
 * Publishes the next document of a channel. Machines may poll at any moment, so its prerequisites go first: releases
 * signed by valid keys, then the roots that list those keys, and the channel last.
 */
export async function publishChannel(
  { out, keyring, passphrases }: Publisher,
  name: string,
  edit: ChannelEdit,
): Promise<Channel> {
  const nowMs = Date.now()
  checkExpiry(keyring, nowMs)
  await checkRoots(out, keyring)
  const before = await readChannel(out, name, keyring)
  const stored = await readReleases(out, keyring)
  const available = stored.map(({ release, sha256 }) => ({
    version: release.version,
    sha256,
    rollbackIndex: release.rollbackIndex,
  }))
  const channel = nextChannel(name, before, edit, available, nowMs)
  const { roles } = keyring.root
  const offered = new Set(channel.releases.map(({ version }) => version))
  const stale = stored.filter(
    ({ release, envelope }) => offered.has(release.version) && !isSigned(envelope, roles.release),
  )
  refuseNews(stale, before)
  const signers = await keyring.signers(roles.channel, `channel ${name}`, passphrases)
  if (stale.length > 0) {
    const what = `release ${stale.map(({ release }) => release.version).join(', ')}`
    await signAnew(stale, await keyring.signers(roles.release, what, passphrases))
  }
  await publishRoots(out, keyring)
  const envelope = signEnvelope({ payloadType: CHANNEL_TYPE, payload: documentBytes(channel) }, signers)
  await publish(join(out, channelPath(name)), envelope)
  return channel
}

/** @throws UserError when the root has expired, so that machines would reject it */
export function checkExpiry({ root, folder }: Keyring, nowMs: number): void {
  if (Date.parse(root.expires) > nowMs) return
  throw new UserError(
    `root ${root.version} in ${folder} expired on ${root.expires.slice(0, 10)}: no machine would take anything`,
    'renew it with `npm run orlop -- keys renew`',
  )
}

/**
 * A release signed by a revoked key is re-signed only if the channel offered it before. Any other release may come from
 * someone who stole the key.
 */
function refuseNews(stale: readonly StoredRelease[], before: Channel | undefined): void {
  for (const { release, file, sha256 } of stale) {
    if (before?.releases.some(one => one.sha256 === sha256)) continue
    throw new UserError(
      `${file} is signed by a key that counts no more, and was never in this channel`,
      `make ${release.version} anew if it is yours`,
    )
  }
}

/** Adds signatures; the old ones stay for machines that have not seen the new root. */
async function signAnew(stale: readonly StoredRelease[], signers: readonly Signer[]): Promise<void> {
  for (const { file, envelope } of stale) await publish(file, signEnvelope(envelope, signers))
}
