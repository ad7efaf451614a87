import { predatesV3 } from '../member/versions.ts'
import type { MemberId } from '../raft/types.ts'

/** The URL path at which a member opens its message stream, and the protocol that it upgrades to. */
export const STREAM_PATH = '/orlop/raft/stream'
export const STREAM_PROTOCOL = 'orlop-raft/1'
/** The URL path for sending a snapshot, and the protocol that it upgrades to. */
export const SNAPSHOT_PATH = '/orlop/raft/snapshot'
export const SNAPSHOT_PROTOCOL = 'orlop-snapshot/1'

/** Headers of the handshake, in the original's words. */
export const CLUSTER_HEADER = 'X-Etcd-Cluster-ID'
export const FROM_HEADER = 'X-Server-From'
export const TO_HEADER = 'X-Raft-To'
export const VERSION_HEADER = 'X-Server-Version'
/** `RUN_HEADER` is our addition. It identifies the sending process, in both directions. */
export const RUN_HEADER = 'X-Server-Run'

const ID = /^[1-9a-f][0-9a-f]{0,15}$/

/** `Greeting` names the sender, recipient, cluster and protocol; `undefined` for a header that was not sent. */
export interface Greeting {
  protocol: string | undefined
  clusterId: string | undefined
  from: MemberId | undefined
  to: MemberId | undefined
  version: string | undefined
  /** The run id, which is new at each start. */
  run?: string | undefined
}

/** A greeting of ours. */
export type OwnGreeting = { [Name in keyof Greeting]-?: string }

/** `Host` describes the member that receives a greeting. */
export interface Host {
  protocol: string
  clusterId: string
  id: MemberId
  wasRemoved(id: MemberId): boolean
  holdsV3?: boolean | undefined
}

/** `GreetingRefusal` says why a greeting is refused. */
export interface GreetingRefusal {
  status: 400 | 409 | 410 | 412 | 426
  /** One line for both logs. */
  why: string
}

/** The first lines of a connection, without `Host`. */
export function greetingHeaders(greeting: OwnGreeting): Record<string, string> {
  return {
    Connection: 'Upgrade',
    Upgrade: greeting.protocol,
    [CLUSTER_HEADER]: greeting.clusterId,
    [FROM_HEADER]: greeting.from,
    [TO_HEADER]: greeting.to,
    [VERSION_HEADER]: greeting.version,
    [RUN_HEADER]: greeting.run,
  }
}

/** `judgeGreeting` returns undefined to accept. It checks the cluster before the ids, which depend on it. */
export function judgeGreeting(greeting: Greeting, host: Host): GreetingRefusal | undefined {
  const { protocol, clusterId, from, to, version } = greeting
  if (from === undefined || !ID.test(from))
    return { status: 400, why: `the header ${FROM_HEADER} has no valid member id` }
  if (clusterId !== host.clusterId)
    return {
      status: 412,
      why: `cluster ID mismatch: member ${from} is of cluster ${clusterId ?? '(none)'}, this one of ${host.clusterId}`,
    }
  if (host.wasRemoved(from))
    return { status: 410, why: `the member has been permanently removed from the cluster: ${from}` }
  if (to !== host.id)
    return { status: 412, why: `member ${from} looks for member ${to ?? '(none)'}, this one is ${host.id}` }
  if (protocol !== host.protocol)
    return {
      status: 426,
      why:
        `member ${from} of version ${version ?? '(unknown)'} speaks ${protocol ?? 'plain HTTP'}, ` +
        `this one ${host.protocol}: run the same version on all members`,
    }
  if (host.holdsV3 === true && predatesV3(greeting))
    return {
      status: 426,
      why: `member ${from} of version ${version} cannot hold the v3 data of this cluster: update it to 3.5 or later`,
    }
  return undefined
}

/**
 * The refusal of a second process that claims the same member id.
 *
 * @param where the address of the first process
 */
export function refuseSecond(from: MemberId, where: string): GreetingRefusal {
  return {
    status: 409,
    why:
      `a second process speaks as member ${from}, which runs at ${where}: it has a copy of the data directory of that ` +
      "member; stop it, remove the copy, and have it join with 'etcdctl member add NAME URL'",
  }
}
