// `orlop release --refresh`: a release of Debian's and Node's fixes, if there are any.

import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { releaseFolder } from '../../../update-engine/release/places.ts'
import type { Release } from '../../../update-engine/release/release.ts'
import { nextVersion } from '../../cluster/versions.ts'
import type { Lock } from '../../deb/lock.ts'
import { type Contents, lockOfSame } from '../../refresh/compare.ts'
import { CONTENTS_FILE, contentsFiles, readContents } from '../../refresh/host/contents.ts'
import { type LookContext, lookForFixes, lookLines } from '../../refresh/host/look.ts'
import { needRehearsal } from '../../refresh/host/rehearse.ts'
import { type Publisher, publishChannels } from '../../release/host/publish.ts'
import { makeRelease, planRelease, type ReleaseWish } from '../../release/host/release.ts'
import { withScratch } from '../../release/host/rsync.ts'
import { Survey } from '../../release/host/survey.ts'
import { holdsSame, type SlotParts } from '../../release/host/write.ts'
import { checkNotes } from '../../release/notes.ts'

export interface Refresh {
  /** Without a version, the date is taken. */
  wish: Omit<ReleaseWish, 'version'> & { version: string | undefined }
  days: number
  rehearses: boolean
  build(version: string, lock: Lock): Promise<SlotParts>
}

/** `release` is absent if nothing has changed. `needsPerson` says that fixes may be missing, as the notes have told. */
export type Refreshed = { release?: Release; needsPerson: boolean }

/** `refresh` leaves the release in the folder, and offers it nowhere. @throws UserError */
export async function refresh(publisher: Publisher, job: Refresh, context: LookContext): Promise<Refreshed> {
  const { channel, trustsClock } = job.wish
  const survey = await Survey.take(publisher)
  // One line in cron is then enough, and the channel stays valid whatever fails below.
  if (channel !== undefined && survey.documentOf(channel) !== undefined)
    await publishChannels(publisher, channel, { days: job.days, trustsClock })
  const last = lastOf(survey, context.variant)
  const baseline = last && (await contentsOf(publisher, survey, last.version))
  const check = await lookForFixes({ baseline, isFirst: last === undefined, holds: [] }, context)
  for (const line of lookLines(check)) context.progress.note(line)
  const needsPerson = check.warnings.length > 0 || check.held !== undefined
  const same = last && lockOfSame(check.contents, baseline)
  const isSame = same !== undefined && holdsSame(last!, await job.build(last!.version, same))
  // A run that was cut off has left its release behind, which no channel has ever named.
  const isLeft = isSame && baseline !== undefined && channel !== undefined && !isNamed(survey, last!.version)
  if (isSame && !isLeft) return { needsPerson }

  let release = last!
  if (!isLeft) {
    const version = job.wish.version ?? nextVersion(survey.releases.at(-1)?.release.version, Date.now())
    const notes = checkNotes([job.wish.notes ?? '', check.notes].filter(text => text !== '').join('\n\n'))
    const planned = await planRelease(publisher, { ...job.wish, version, notes })
    const parts = await job.build(version, check.contents.lock)
    const beside = contentsFiles(version, check.contents, planned.signers)
    release = await makeRelease(planned, { ...parts, beside }, context)
  }
  if (job.rehearses) await rehearse(publisher, survey, { release, lock: check.contents.lock }, context)
  return { release, needsPerson }
}

/** `checkNotBelow` keeps a release without `--refresh` from taking back the fixes of one with it. @throws UserError */
export async function checkNotBelow(publisher: Publisher, context: LookContext): Promise<void> {
  const survey = await Survey.take(publisher)
  const last = lastOf(survey, context.variant)
  const baseline = last && (await contentsOf(publisher, survey, last.version))
  if (baseline !== undefined) await lookForFixes({ baseline, isLocked: true }, context)
}

function lastOf({ releases, revoked }: Survey, variant: string | undefined): Release | undefined {
  return releases.findLast(({ release }) => release.variant === variant && !revoked.has(release.version))
    ?.release
}

function isNamed({ changes }: Survey, version: string): boolean {
  return changes.some(({ change }) => change.add.some(one => one.version === version))
}

/** A job in CI starts with an empty folder, and only the destination has the last release. */
async function contentsOf(
  { out, destination }: Publisher,
  { keyring, published, arch }: Survey,
  version: string,
): Promise<Contents | undefined> {
  if (!published?.releases.some(({ release }) => release.version === version))
    return await readContents(out, version, keyring, arch)
  return await withScratch(async folder => {
    await destination!.fetchDocuments(folder, [`${releaseFolder(version, arch)}/${CONTENTS_FILE}`])
    return await readContents(folder, version, keyring, arch)
  })
}

async function rehearse(
  publisher: Publisher,
  survey: Survey,
  { release, lock }: { release: Release; lock: Lock },
  context: LookContext,
): Promise<void> {
  const next = release.version
  const former = survey.local.releases
    .map(one => one.release)
    .findLast(one => one.version !== next && one.variant === release.variant && isNamed(survey, one.version))
  if (former === undefined)
    return context.progress.note(`The release was not rehearsed: ${publisher.out} has no former one.`)
  try {
    await needRehearsal(publisher, { former: former.version, next, lock }, context)
  } catch (error) {
    // With --version it may be one that was offered before.
    if (!isNamed(survey, next))
      await rm(join(publisher.out, releaseFolder(next, publisher.arch)), { recursive: true })
    throw error
  }
}
