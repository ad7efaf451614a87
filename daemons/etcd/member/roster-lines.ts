import type { ClusterMember } from './service.ts'

/** `rosterLines` describes, for the log, how the members have changed. */
export function rosterLines(before: readonly ClusterMember[], after: readonly ClusterMember[]): string[] {
  const removed = before.filter(({ id }) => !after.some(member => member.id === id))
  const lines = removed.map(({ id }) => `member ${id} was removed`)
  for (const { id, peerUrls, isLearner } of after) {
    const known = before.find(member => member.id === id)
    const urls = peerUrls.join(' ')
    if (known === undefined)
      lines.push(`member ${id} was added${isLearner ? ' as a learner' : ''} at ${urls}`)
    else if (known.peerUrls.join(' ') !== urls) lines.push(`member ${id} has the new peer URLs ${urls}`)
    if (known?.isLearner === true && !isLearner) lines.push(`member ${id} was promoted`)
  }
  return lines
}
