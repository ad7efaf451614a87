import { dirname } from 'node:path'
import { DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import type { Release } from '../../../update-engine/release/release.ts'
import { compareVersions } from '../../../update-engine/release/version.ts'
import { checkNotBehind } from '../clock.ts'
import { revokedError } from '../next-channel.ts'
import { checkNotes } from '../notes.ts'
import type { Signer } from '../signing.ts'
import { timeText } from '../time.ts'
import type { StoredRelease } from './folder.ts'
import { checkAsked, checkClock, type Publisher } from './publish.ts'
import { Survey } from './survey.ts'
import { holdsSame, type SlotParts, writeRelease } from './write.ts'

export interface ReleaseWish {
  version: string
  /** By default that of the release before. */
  rollbackIndex?: number | undefined
  notes?: string | undefined
  /** Allows a version below the newest one, for machines that stay on an older line. */
  allowsOlder?: boolean
  /** The channel that will offer it, which is checked too. */
  channel?: string | undefined
  /** The operator says that this host's clock is right. */
  trustsClock?: boolean | undefined
}

/** A release that has passed all checks, with its keys decrypted. */
export interface PlannedRelease {
  publisher: Publisher
  version: string
  rollbackIndex: number
  notes: string
  existing: StoredRelease | undefined
  /** The releases below this one, by rising version. */
  earlier: StoredRelease[]
  signers: Signer[]
}

/** Finds all mistakes that can be found before the long work, and opens the keys. @throws UserError */
export async function planRelease(publisher: Publisher, options: ReleaseWish): Promise<PlannedRelease> {
  const { passphrases } = publisher
  const { version, channel } = options
  const notes = checkNotes(options.notes ?? '')
  const survey = await Survey.take(publisher)
  const { keyring, releases: stored } = survey
  if (survey.revoked.has(version)) throw revokedError(version, survey.revoked.get(version)!)
  await checkClock(publisher, survey, options.trustsClock)
  if (channel !== undefined) {
    checkAsked(publisher, survey, channel, { add: [version] })
    if (!options.trustsClock) checkNotBehind(survey.stateOf(channel, Date.now()), Date.now())
    // Nobody should be asked for a passphrase after minutes of work.
    await keyring.signers(keyring.root.roles.channel, `channel ${channel}`, passphrases)
  }
  const existing = stored.find(({ release }) => release.version === version)
  if (existing !== undefined && options.notes !== undefined && notes !== existing.release.notes)
    publisher.note?.(`the notes are ignored: release ${version} exists, and a version never changes`)
  if (existing === undefined && !options.allowsOlder) checkNewest(version, stored)
  const below = stored.filter(({ release }) => compareVersions(release.version, version) < 0)
  const lowest = Math.max(0, ...below.map(({ release }) => release.rollbackIndex))
  const rollbackIndex = existing?.release.rollbackIndex ?? options.rollbackIndex ?? lowest
  if (rollbackIndex < lowest)
    throw new UserError(
      `a release below ${version} has the rollback index ${lowest}, and machines never go below it again`,
      `give --rollback-index ${lowest} or more`,
    )
  const signers = await keyring.signers(keyring.root.roles.release, `release ${version}`, passphrases)
  // Patches are made from images, which only the local folder has.
  const earlier = survey.local.releases.filter(({ sha256 }) => below.some(one => one.sha256 === sha256))
  return { publisher, version, rollbackIndex, notes, existing, earlier, signers }
}

/** @throws UserError when a higher version is released already */
export function checkNewest(version: string, stored: readonly StoredRelease[]): void {
  const newest = stored.at(-1)?.release.version
  if (newest !== undefined && compareVersions(version, newest) < 0)
    throw new UserError(
      `${version} is lower than ${newest}, which is released: no machine would take it`,
      'raise --version, or add --allow-older if it is for machines that stay on an older line',
    )
}

/** Puts what was built into the folder; the same system again changes nothing. @throws UserError */
export async function makeRelease(
  planned: PlannedRelease,
  parts: SlotParts,
  context: { progress: Progress; signal?: AbortSignal | undefined },
): Promise<Release> {
  const { existing, earlier, version, rollbackIndex, notes, signers, publisher } = planned
  if (parts.version !== version) throw new Error(`${parts.version} was built for ${version}`)
  if ((parts.arch ?? DEFAULT_ARCH) !== (publisher.arch ?? DEFAULT_ARCH))
    throw new Error('it was built for another architecture')
  if (existing === undefined) {
    const facts = { rollbackIndex, notes, earlier, created: timeText(Date.now()) }
    return await writeRelease(publisher.out, parts, facts, signers, context)
  }
  if (holdsSame(existing.release, parts)) return existing.release
  throw new UserError(
    `release ${version} is in ${dirname(existing.file)} with different contents, and a version never changes`,
    'choose a new one with --version',
  )
}
