import { forArch } from '#lib/architecture.ts'
import type { Channel } from '../../update-engine/release/channel.ts'
import type { ChannelEdit } from './next-channel.ts'
import { describeWaves } from './waves.ts'

/** `offerText` says which machines may take a release, and when. */
export function offerText(
  {
    waves,
    critical,
    from,
    rollbackIndex = 0,
  }: Pick<ChannelEdit, 'waves' | 'critical' | 'from'> & { rollbackIndex?: number },
  nowMs: number,
): string {
  const facts = [critical ? 'critical: all machines at once' : describeWaves(waves, nowMs)]
  if (from !== undefined) facts.push(`requires ${from} or later`)
  if (rollbackIndex > 0) facts.push(`rollback index ${rollbackIndex}`)
  return facts.join('; ')
}

/** `changeLines` says what the next document of a channel changes for its machines. */
export function changeLines(before: Channel, next: Channel, place: string, nowMs: number): string[] {
  const textIn = ({ releases }: Channel, version: string) =>
    releases.flatMap(one => (one.version === version ? offerText(one, nowMs) : []))[0]
  const revoked = next.revoked.filter(version => !before.revoked.includes(version))
  const changed = next.releases.filter(({ version }) => textIn(before, version) !== textIn(next, version))
  const removed = before.releases.filter(
    ({ version }) => textIn(next, version) === undefined && !revoked.includes(version),
  )
  const index = next.minRollbackIndex
  return [
    `Channel ${next.channel}${forArch(next.arch)} in ${place} is signed until ${next.expires.slice(0, 10)}.`,
    ...changed.map(({ version }) => `  It offers ${version}: ${textIn(next, version)}.`),
    ...removed.map(({ version }) => `  It no longer offers ${version}.`),
    ...revoked.map(version => `  ${version} IS REVOKED FOR GOOD, in all channels.`),
    ...(index === before.minRollbackIndex
      ? []
      : [`  Machines refuse releases below rollback index ${index}.`]),
  ]
}
