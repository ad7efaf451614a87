import { isDeepStrictEqual } from 'node:util'
import type { Channel } from '../../../update-engine/release/channel.ts'
import type { ChannelEdit } from '../next-channel.ts'
import type { Survey } from './survey.ts'

/** Says what a signing did beyond what was asked for. */
export function remarksOn(
  { before, channel }: { before: Channel; channel: Channel },
  { remove = [] }: ChannelEdit,
  survey: Survey,
): string[] {
  const name = channel.channel
  const stored = survey.documentOf(name)?.channel
  const versions = (of: Channel | undefined) => of?.releases.map(({ version }) => version) ?? []
  const gone = (of: Channel | undefined) =>
    versions(of).filter(version => !versions(channel).includes(version))
  const isRevoked = (version: string) => channel.revoked.includes(version)
  const lines: string[] = []
  const say = (found: string[], line: (list: string) => string) => {
    if (found.length > 0) lines.push(`channel ${name} ${line(found.join(', '))}`)
  }
  const lacking = survey.lacking(name).length
  if (lacking > 0)
    lines.push(`channel ${name} lacked ${lacking} of its signed changes, and includes them now`)
  say(gone(stored).filter(isRevoked), list => `no longer offers ${list}: revoked`)
  say(
    gone(before).filter(version => !isRevoked(version) && !remove.includes(version)),
    list => `is full, and no longer offers ${list}`,
  )
  say(
    versions(channel).filter(version => !survey.releases.some(({ release }) => release.version === version)),
    list =>
      survey.published === undefined
        ? `offers ${list}, which this folder lacks: give --publish to check the published one`
        : `offers ${list}, whose folder is missing: restore it, or take it out with --remove`,
  )
  if (
    channel.releases.length > 0 &&
    channel.releases.every(one => one.rollbackIndex < channel.minRollbackIndex)
  )
    lines.push(
      `machines take no release of channel ${name}: release one with --rollback-index ${channel.minRollbackIndex}`,
    )
  const own = survey.local.channels.get(name)
  const isUnrecorded =
    own !== undefined && own.listed.length === 0 && own.channel.version > (stored?.version ?? 0)
  if (isUnrecorded && !isDeepStrictEqual(own.channel.releases, channel.releases))
    lines.push(
      `the local channel ${name}, which offered ${versions(own.channel).join(', ') || 'nothing'}, was replaced by the published one`,
    )
  if (survey.published === undefined && stored !== undefined && stored.expires < channel.created)
    lines.push(
      `channel ${name} expired on ${stored.expires.slice(0, 10)}, and this host's clock says ${channel.created}. ` +
        'Before you copy it, check the clock and that this folder is not out of date; --publish checks both.',
    )
  return lines
}
