import { UserError } from '#lib/errors.ts'
import { ARCH, type Channel, type Offered, type Wave } from '../../update-engine/release/channel.ts'
import { compareVersions } from '../../update-engine/release/version.ts'
import { DAY_MS, timeText } from './time.ts'

/** Channels are signed anew each day, so that a machine that is shown an old one finds out within a week. */
export const CHANNEL_DAYS_MAX = 7
const RELEASES_MAX = 64
const REVOKED_MAX = 256

/** A release that lies in the folder, as channels name it. */
export type Available = Pick<Offered, 'version' | 'sha256' | 'rollbackIndex'>

/** The changes to make in a channel's next document. */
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
  if (before !== undefined && Date.parse(before.created) > nowMs + DAY_MS)
    throw new UserError(`channel ${name} was signed on ${before.created}, which is to come`, 'set the clock')
  for (const version of edit.add ?? []) {
    if (before?.revoked.includes(version))
      throw new UserError(
        `${version} was revoked in channel ${name}, for good`,
        'release it under a higher version',
      )
  }
  const revoked = [...new Set([...(before?.revoked ?? []), ...(edit.revoke ?? [])])].slice(-REVOKED_MAX)
  const releases = editReleases(name, before?.releases ?? [], edit, available).filter(
    ({ version }) => !revoked.includes(version),
  )
  const chosen = editChosen(name, releases, edit)
  const minRollbackIndex = edit.minRollbackIndex ?? before?.minRollbackIndex ?? 0
  checkRollbackIndex(name, before, minRollbackIndex, chosen)
  return {
    type: 'channel',
    // The version follows the clock, so that it still rises after the folder was lost and recreated.
    version: Math.max((before?.version ?? 0) + 1, Math.floor(nowMs / 1000)),
    channel: name,
    arch: ARCH,
    created: timeText(nowMs),
    expires: timeText(nowMs + edit.days * DAY_MS),
    minRollbackIndex,
    releases: chosen,
    revoked,
  }
}

function editReleases(
  name: string,
  before: readonly Offered[],
  { add = [], remove = [], revoke = [] }: ChannelEdit,
  available: readonly Available[],
): Offered[] {
  const known = new Set([...before, ...available].map(({ version }) => version))
  for (const version of [...remove, ...revoke]) {
    if (!known.has(version)) throw new UserError(`channel ${name} has no release ${version}`)
  }
  const releases = before.filter(({ version }) => !remove.includes(version) && !revoke.includes(version))
  for (const version of add) {
    const found = available.find(one => one.version === version)
    if (found === undefined) throw absent(name, version)
    const listed = releases.find(one => one.version === version)
    if (listed === undefined) releases.push({ ...found })
  }
  for (const listed of releases) {
    const found = available.find(({ version }) => version === listed.version)
    if (found === undefined) throw absent(name, listed.version)
    if (found.sha256 !== listed.sha256)
      throw new UserError(
        `channel ${name} lists release ${listed.version} with another release.json than the folder has`,
        'a version never changes: restore it, or take it out with --remove',
      )
  }
  releases.sort((a, b) => compareVersions(a.version, b.version))
  // The oldest are those that nobody needs as a step on the way.
  return releases.slice(-RELEASES_MAX)
}

function absent(name: string, version: string): UserError {
  return new UserError(
    `channel ${name} would offer ${version}, which is not in the folder`,
    'release it, or take it out with --remove',
  )
}

function editChosen(name: string, releases: Offered[], edit: ChannelEdit): Offered[] {
  const { waves, critical, from } = edit
  if (waves === undefined && critical === undefined && from === undefined) return releases
  const version = edit.version ?? releases.at(-1)?.version
  const chosen = releases.find(one => one.version === version)
  if (chosen === undefined) throw new UserError(`channel ${name} has no release ${version ?? 'yet'}`)
  if (from !== undefined && compareVersions(from, chosen.version) >= 0)
    throw new UserError(`--from ${from} must be lower than the release, ${chosen.version}`)
  const edited: Offered = { ...chosen }
  if (waves !== undefined) edited.waves = [...waves]
  if (waves?.length === 0) delete edited.waves
  if (critical !== undefined) edited.critical = critical
  if (from !== undefined) edited.from = from
  return releases.map(one => (one === chosen ? edited : one))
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
  if (releases.length > 0 && index > highest)
    throw new UserError(
      `no release of channel ${name} has the rollback index ${index}: nobody could take any`,
      `release one with --rollback-index ${index} first`,
    )
}
