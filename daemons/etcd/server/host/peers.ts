import { canonicalUrl } from '../../config/urls.ts'
import type { MemberService } from '../../member/service.ts'
import { fetchMembers } from '../../peer/host/fetch.ts'
import type { PeerTls } from '../../peer/host/tls.ts'

const ASK_TIMEOUT_MS = 2_000

/**
 * `findForeignPeer` checks once that the peers named in the flags belong to this member's cluster. That detects a
 * copied or wrongly mounted data directory before anything relies on it. Peers that do not answer are skipped.
 *
 * @returns why this member must not run, or undefined
 */
export async function findForeignPeer(
  member: MemberService,
  peerUrls: readonly string[],
  dataDir: string,
  tls: PeerTls | undefined,
): Promise<string | undefined> {
  const known = new Set(member.members().flatMap(other => other.peerUrls.map(canonicalUrl)))
  for (const url of peerUrls) {
    const answer = await fetchMembers([url], ASK_TIMEOUT_MS, tls).catch(() => undefined)
    if (answer === undefined || answer.clusterId === member.clusterId) continue
    // A URL that this cluster does not know may have been reassigned to another cluster.
    if (!known.has(canonicalUrl(url)) && known.size > 1) continue
    return (
      `the data directory ${dataDir} belongs to member ${member.id} of cluster ${member.clusterId}, ` +
      `but the member at ${url} is of cluster ${answer.clusterId}; give the right --data-dir, ` +
      'or an empty one to start or join a cluster'
    )
  }
  return undefined
}
