import type { ClusterMember } from '../member/service.ts'

/** Ids are 64 bit and are written as JSON integers, which JavaScript's numbers would round. */
const ID_MAX = 2n ** 64n - 1n

export interface PeerVersions {
  /** The program's version, such as `3.4.23`. */
  server: string
  /** The version that the cluster agreed on, or `not_decided`. */
  cluster: string
}

/** `encodeMembers` writes the answer to `GET /members` of the peer port (docs/protocols/etcd.md, "Between members"). */
export function encodeMembers(members: readonly ClusterMember[]): string {
  return `[${members.map(encodeMember).join()}]\n`
}

function encodeMember({ id, name, peerUrls, clientUrls, isLearner }: ClusterMember): string {
  const learner = isLearner ? ',"isLearner":true' : ''
  return (
    `{"id":${BigInt(`0x${id}`)},"peerURLs":${JSON.stringify(peerUrls)}${learner}` +
    `,"name":${JSON.stringify(name)},"clientURLs":${JSON.stringify(clientUrls)}}`
  )
}

/** `decodeMembers` parses what `encodeMembers` or the original writes; undefined for anything else. */
export function decodeMembers(text: string): ClusterMember[] | undefined {
  const list = parse(text)
  if (!Array.isArray(list)) return undefined
  const members: ClusterMember[] = []
  for (const item of list as unknown[]) {
    const member = decodeMember(item)
    if (member === undefined) return undefined
    members.push(member)
  }
  return members
}

function decodeMember(item: unknown): ClusterMember | undefined {
  if (typeof item !== 'object' || item === null) return undefined
  const { id, name = '', peerURLs, clientURLs, isLearner = false } = item as Record<string, unknown>
  const peerUrls = decodeTexts(peerURLs)
  const clientUrls = decodeTexts(clientURLs)
  if (typeof id !== 'bigint' || id < 1n || id > ID_MAX || typeof name !== 'string') return undefined
  if (peerUrls === undefined || clientUrls === undefined || typeof isLearner !== 'boolean') return undefined
  return { id: id.toString(16), name, peerUrls, clientUrls, isLearner }
}

/** The original leaves empty lists out, or writes null. */
function decodeTexts(value: unknown): string[] | undefined {
  if (value === undefined || value === null) return []
  return Array.isArray(value) && value.every(item => typeof item === 'string') ? value : undefined
}

/** `encodeVersions` writes the answer to `GET /version` of the peer port. */
export function encodeVersions({ server, cluster }: PeerVersions): string {
  return `{"etcdserver":${JSON.stringify(server)},"etcdcluster":${JSON.stringify(cluster)}}`
}

/** `decodeVersions` parses what `encodeVersions` or the original writes; undefined for anything else. */
export function decodeVersions(text: string): PeerVersions | undefined {
  const value = parse(text)
  if (typeof value !== 'object' || value === null) return undefined
  const { etcdserver, etcdcluster } = value as Record<string, unknown>
  if (typeof etcdserver !== 'string' || typeof etcdcluster !== 'string') return undefined
  return { server: etcdserver, cluster: etcdcluster }
}

/** `parse` keeps ids exact: the reviver reads a number's source text, which is not rounded. */
function parse(text: string): unknown {
  try {
    return JSON.parse(text, (key: string, value: unknown, context?: { source?: string }) =>
      key === 'id' && typeof value === 'number' ? BigInt(context?.source ?? 0) : value,
    )
  } catch {
    return undefined // No JSON, or an id with a fraction.
  }
}
