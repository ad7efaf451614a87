import { UserError } from '#lib/errors.ts'
import {
  ARCH,
  type Channel,
  type Offered,
  RELEASES_MAX,
  REVOKED_MAX,
  type Wave,
} from '../../update-engine/release/channel.ts'
import { compareVersions } from '../../update-engine/release/version.ts'
import { checkNotBehind } from './clock.ts'
import { DAY_MS, timeText } from './time.ts'

/** Channels are re-signed daily, so that a machine that is served an old one notices within a week. */
export const CHANNEL_DAYS_MAX = 7

/** A release that lies in the folder, as channels name it. */
export type Available = Pick<Offered, 'version' | 'sha256' | 'rollbackIndex'>

export interface ChannelEdit {
  days: number
  /** Versions to offer from now on. */
  add?: readonly string[]
  /** Versions to offer no more; machines that run them stay as they are. */
  remove?: readonly string[]
  /** Versions that no machine may take, whoever offers them. */
  revoke?: readonly string[]
  /** The release that the next four are about; by default the highest one. */
  version?: string | undefined
  /** Without waves, every machine may update. */
  waves?: readonly Wave[] | undefined
  critical?: boolean | undefined
  from?: string | undefined
  minRollbackIndex?: number | undefined
  /** Makes the channel if it does not exist, even without a release. */
  isNew?: boolean | undefined
  /** The operator vouches for this host's clock, so it is not checked. */
  trustsClock?: boolean | undefined
}

/**
 * The document of a channel after `before`.
 *
 * @param available the releases that are in the folder
 * @throws UserError for an edit that would leave machines without an update path
 */
export function nextChannel(
  name: string,
  before: Channel | undefined,
  edit: ChannelEdit,
  available: readonly Available[],
  nowMs: number,
): Channel {
  if (before !== undefined && !edit.trustsClock) checkNotBehind(before, nowMs)
  for (const version of edit.add ?? []) {
    if (before?.revoked.includes(version)) throw revokedError(version, name)
    if (edit.revoke?.includes(version) || edit.remove?.includes(version))
      throw new UserError(`${version} cannot be both added and removed`, 'give one of the flags')
  }
  const revoked = new Set([...(before?.revoked ?? []), ...(edit.revoke ?? [])])
  const releases = editReleases(name, before, edit, available).filter(({ version }) => !revoked.has(version))
  const chosen = trim(editChosen(name, releases, edit), edit.add ?? [])
  const minRollbackIndex = edit.minRollbackIndex ?? before?.minRollbackIndex ?? 0
  checkRollbackIndex(name, before, minRollbackIndex, chosen)
  return {
    type: 'channel',
    // The version follows the clock, so that it still rises after the folder was lost and recreated.
    version: Math.max((before?.version ?? 0) + 1, Math.floor(nowMs / 1000)),
    channel: name,
    arch: before?.arch ?? ARCH,
    created: timeText(nowMs),
    expires: timeText(nowMs + edit.days * DAY_MS),
    minRollbackIndex,
    releases: chosen,
    // Machines take only what is offered, so the earliest revocations can go. The recorded changes keep them.
    revoked: [...revoked].slice(-REVOKED_MAX),
  }
}

/** The error for a revoked version that would be offered or released again. */
export function revokedError(version: string, channel: string): UserError {
  return new UserError(
    `${version} was permanently revoked in channel ${channel}`,
    'machines refuse it in every channel: release it under a higher version',
  )
}

function editReleases(
  name: string,
  before: Channel | undefined,
  { add = [], remove = [], revoke = [] }: ChannelEdit,
  available: readonly Available[],
): Offered[] {
  const offered = before?.releases ?? []
  const known = new Set([
    ...[...offered, ...available].map(({ version }) => version),
    ...(before?.revoked ?? []),
  ])
  for (const version of [...remove, ...revoke]) {
    if (!known.has(version)) throw new UserError(`channel ${name} has no release ${version}`)
  }
  const releases = offered.filter(({ version }) => !remove.includes(version) && !revoke.includes(version))
  for (const version of add) {
    const found = available.find(one => one.version === version)
    if (found === undefined)
      throw new UserError(
        `channel ${name} would offer ${version}, which is not in the folder`,
        'release it first',
      )
    if (!releases.some(one => one.version === version)) releases.push({ ...found })
  }
  // A release that is listed and absent stays: one deleted folder must not let the whole channel expire.
  for (const listed of releases) {
    const found = available.find(({ version }) => version === listed.version)
    if (found !== undefined && found.sha256 !== listed.sha256)
      throw new UserError(
        `channel ${name} lists release ${listed.version} with another release.json than the folder has`,
        'a version never changes: restore it, or take it out with --remove',
      )
  }
  return releases.sort((a, b) => compareVersions(a.version, b.version))
}

/** Drops the lowest releases of a full channel, except those just added and those that a `from` needs as a step. */
function trim(releases: Offered[], added: readonly string[]): Offered[] {
  const isStep = (floor: string) => (one: Offered) =>
    compareVersions(one.version, floor) >= 0 &&
    (one.from === undefined || compareVersions(one.from, floor) < 0)
  const steps = new Set(releases.map(({ from }) => from && releases.findLast(isStep(from))))
  const isNeeded = (one: Offered) => Number(steps.has(one) || added.includes(one.version))
  const kept = releases.toSorted((a, b) => isNeeded(a) - isNeeded(b)).slice(-RELEASES_MAX)
  return releases.filter(one => kept.includes(one))
}

function editChosen(name: string, releases: Offered[], edit: ChannelEdit): Offered[] {
  const { waves, critical, from } = edit
  if (waves === undefined && critical === undefined && from === undefined) return releases
  const version = edit.version ?? releases.at(-1)?.version
  const chosen = releases.find(one => one.version === version)
  if (chosen === undefined) throw new UserError(`channel ${name} has no release ${version ?? 'yet'}`)
  if (from !== undefined && compareVersions(from, chosen.version) >= 0)
    throw new UserError(`--from ${from} must be lower than the release, ${chosen.version}`)
  return releases.map(one => (one === chosen ? withTerms(one, edit) : one))
}

/** Returns a release with the waves, `critical` and `from` that are given; the others stay. */
export function withTerms(
  offered: Offered,
  { waves, critical, from }: Pick<ChannelEdit, 'waves' | 'critical' | 'from'>,
): Offered {
  const edited: Offered = { ...offered }
  if (waves !== undefined) edited.waves = [...waves]
  if (waves?.length === 0) delete edited.waves
  if (critical !== undefined) edited.critical = critical
  if (from !== undefined) edited.from = from
  return edited
}

function checkRollbackIndex(
  name: string,
  before: Channel | undefined,
  index: number,
  releases: readonly Offered[],
): void {
  const lowest = before?.minRollbackIndex ?? 0
  if (index < lowest)
    throw new UserError(
      `channel ${name} has the rollback index ${lowest}, and machines never go below it again`,
      `give ${lowest} or more`,
    )
  const highest = Math.max(...releases.map(({ rollbackIndex }) => rollbackIndex))
  // An index that is set already must not block the revocation of the only release that has it.
  if (releases.length > 0 && index > highest && index > lowest)
    throw new UserError(
      `no release of channel ${name} has the rollback index ${index}: no machine could update`,
      `release one with --rollback-index ${index} first`,
    )
}
