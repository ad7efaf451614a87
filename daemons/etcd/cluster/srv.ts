import { UserError } from '#lib/errors.ts'

export interface SrvRecord {
  name: string
  port: number
}

/** `srvNames` returns the names of the records that list the founders of a domain (docs/protocols/etcd.md, "Start"). */
export function srvNames(domain: string, suffix: string): { secure: string; plain: string } {
  const dash = suffix === '' ? '' : `-${suffix}`
  return { secure: `_etcd-server-ssl${dash}._tcp.${domain}`, plain: `_etcd-server${dash}._tcp.${domain}` }
}

/**
 * `clusterOfRecords` lists the founders from SRV records. Records carry no member names, so this member finds its own
 * by the addresses of its URLs, and the others are numbered.
 *
 * @param isOwn whether a record points to this member
 * @throws UserError when no record is this member's
 */
export function clusterOfRecords(
  records: { secure: readonly SrvRecord[]; plain: readonly SrvRecord[] },
  own: { name: string; peerUrls: readonly string[] },
  isOwn: (record: SrvRecord) => boolean,
  isStranger = false,
): Map<string, string[]> {
  const cluster = new Map<string, string[]>()
  let number = 0
  for (const [scheme, list] of [
    ['https', records.secure],
    ['http', records.plain],
  ] as const)
    for (const record of list) {
      const url = `${scheme}://${hostOf(record.name)}:${record.port}`
      const isSelf = own.peerUrls.some(peerUrl => peerUrl.startsWith(`${scheme}:`)) && isOwn(record)
      const name = isSelf ? own.name : String(number++)
      cluster.set(name, [...(cluster.get(name) ?? []), url])
    }
  if (!cluster.has(own.name) && !isStranger)
    throw new UserError(
      `couldn't find local name "${own.name}" in the initial cluster configuration: no SRV record matches ${own.peerUrls.join(', ')}`,
      '--initial-advertise-peer-urls must be a name and port of the records',
    )
  return cluster
}

function hostOf(name: string): string {
  return name.replace(/\.$/, '')
}
