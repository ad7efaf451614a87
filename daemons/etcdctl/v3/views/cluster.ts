import { quote } from '#lib/cli/quote.ts'
import {
  type Member,
  type MemberAddResponse,
  MemberAddResponseSchema,
  type MemberListResponse,
  MemberListResponseSchema,
} from '#lib/etcd/v3/generated/cluster_pb.js'
import type { ResponseHeader } from '#lib/etcd/v3/generated/header_pb.js'
import {
  type AlarmResponse,
  AlarmResponseSchema,
  AlarmType,
  type HashKVResponse,
  HashKVResponseSchema,
  type StatusResponse,
  StatusResponseSchema,
} from '#lib/etcd/v3/generated/maintenance_pb.js'
import { sizeOf } from '../text.ts'
import { exact, field, headerFields, jsonOf, messageView, rowsView, type View } from './view.ts'

/** `Of` pairs an answer with the endpoint that gave it. */
export interface Of<T> {
  endpoint: string
  answer: T
}

export interface Health {
  endpoint: string
  took: string
  /** Undefined for a healthy endpoint. */
  error: string | undefined
}

/** `memberChange` words a change, such as `removed from`. */
export function memberChange(id: bigint, change: string, header: ResponseHeader | undefined): string {
  const wide = (value: bigint): string => hex(value).padStart(16)
  return `Member ${wide(id)} ${change} cluster ${wide(header?.clusterId ?? 0n)}`
}

/** `addedView` shows a new member, and the variables that it must be started with. */
export function addedView(name: string, response: MemberAddResponse): View {
  const { header, member, members } = response
  const id = member?.ID ?? 0n
  const cluster = members.flatMap(one => one.peerURLs.map(url => `${one.ID === id ? name : one.name}=${url}`))
  return messageView(MemberAddResponseSchema, response, {
    simple: () => [
      memberChange(id, 'added to', header),
      '',
      `ETCD_NAME=${quote(name)}`,
      `ETCD_INITIAL_CLUSTER=${quote(cluster.join(','))}`,
      `ETCD_INITIAL_ADVERTISE_PEER_URLS=${quote(member?.peerURLs.join(',') ?? '')}`,
      'ETCD_INITIAL_CLUSTER_STATE="existing"',
    ],
  })
}

/** `membersView` shows the answer of `member list`. */
export function membersView(response: MemberListResponse): View {
  const rows = response.members.map(({ ID, name, peerURLs, clientURLs, isLearner }) => [
    hex(ID),
    name === '' ? 'unstarted' : 'started',
    name,
    peerURLs.join(','),
    clientURLs.join(','),
    String(isLearner),
  ])
  return messageView(MemberListResponseSchema, response, {
    ...rowsView(['ID', 'Status', 'Name', 'Peer Addrs', 'Client Addrs', 'Is Learner'], rows),
    fields: () => [...headerFields(response), ...response.members.flatMap(memberFields)],
    json: ({ isHex }) => (isHex ? hexMembers(response) : jsonOf(MemberListResponseSchema, response)),
  })
}

function memberFields({ ID, name, peerURLs, clientURLs, isLearner }: Member): string[] {
  return [
    field('ID', ID),
    field('Name', name),
    ...peerURLs.map(url => field('PeerURL', url)),
    ...clientURLs.map(url => field('ClientURL', url)),
    field('IsLearner', isLearner),
    '',
  ]
}

/** `clientURLS` is the original's spelling in this one form. */
function hexMembers({ header, members }: MemberListResponse): object {
  return {
    header: {
      cluster_id: hex(header?.clusterId ?? 0n),
      member_id: hex(header?.memberId ?? 0n),
      raft_term: exact(header?.raftTerm ?? 0n),
    },
    members: members.map(({ ID, name, peerURLs, clientURLs }) => ({
      ID: hex(ID),
      name,
      peerURLs,
      clientURLS: clientURLs.length === 0 ? null : clientURLs,
    })),
  }
}

/** `healthView` shows `endpoint health`. The simple format leaves the unhealthy ones to standard error. */
export function healthView(all: Health[]): View {
  const rows = all.map(({ endpoint, took, error }) => [
    endpoint,
    String(error === undefined),
    took,
    error ?? '',
  ])
  return {
    ...rowsView(['endpoint', 'health', 'took', 'error'], rows),
    simple: () =>
      all
        .filter(({ error }) => error === undefined)
        .map(
          ({ endpoint, took }) => `${endpoint} is healthy: successfully committed proposal: took = ${took}`,
        ),
    json: () =>
      all.map(({ endpoint, took, error }) => ({ endpoint, health: error === undefined, took, error })),
    fields: () =>
      all.flatMap(({ endpoint, took, error }) => [
        field('Endpoint', endpoint),
        field('Health', error === undefined),
        `"Took" : ${took}`,
        `"Error" : ${error ?? ''}`,
        '',
      ]),
  }
}

const STATUS_HEADINGS =
  'endpoint,ID,version,db size,is leader,is learner,raft term,raft index,raft applied index,errors'.split(',')

/** `statusView` shows `endpoint status`. */
export function statusView(all: Of<StatusResponse>[]): View {
  const rows = all.map(({ endpoint, answer }) => {
    const id = answer.header?.memberId ?? 0n
    const state = [
      answer.leader === id,
      answer.isLearner,
      answer.raftTerm,
      answer.raftIndex,
      answer.raftAppliedIndex,
    ]
    return [
      endpoint,
      hex(id),
      answer.version,
      sizeOf(answer.dbSize),
      ...state.map(String),
      answer.errors.join(', '),
    ]
  })
  return {
    ...rowsView(STATUS_HEADINGS, rows),
    json: () =>
      listOrNull(
        all.map(one => ({ Endpoint: one.endpoint, Status: jsonOf(StatusResponseSchema, one.answer) })),
      ),
    fields: () =>
      all.flatMap(({ endpoint, answer }) => [
        ...headerFields(answer),
        field('Version', answer.version),
        field('DBSize', answer.dbSize),
        field('Leader', answer.leader),
        field('IsLearner', answer.isLearner),
        field('RaftIndex', answer.raftIndex),
        field('RaftTerm', answer.raftTerm),
        field('RaftAppliedIndex', answer.raftAppliedIndex),
        `"Errors" : [${answer.errors.join(' ')}]`,
        field('Endpoint', endpoint),
        '',
      ]),
  }
}

/** `hashView` shows `endpoint hashkv`. */
export function hashView(all: Of<HashKVResponse>[]): View {
  const rows = all.map(({ endpoint, answer }) => [endpoint, String(answer.hash)])
  return {
    ...rowsView(['endpoint', 'hash'], rows),
    json: () =>
      listOrNull(
        all.map(one => ({ Endpoint: one.endpoint, HashKV: jsonOf(HashKVResponseSchema, one.answer) })),
      ),
    fields: () =>
      all.flatMap(({ endpoint, answer }) => [
        ...headerFields(answer),
        field('Endpoint', endpoint),
        field('Hash', answer.hash),
        '',
      ]),
  }
}

/** `alarmsView` shows the alarms that are raised, or were disarmed. */
export function alarmsView(response: AlarmResponse): View {
  const { alarms } = response
  return messageView(AlarmResponseSchema, response, {
    simple: () =>
      alarms.map(
        ({ memberID, alarm }) =>
          `${memberID === 0n ? '' : `memberID:${memberID} `}alarm:${AlarmType[alarm]} `,
      ),
    fields: () => [
      ...headerFields(response),
      ...alarms.flatMap(({ memberID, alarm }) => [
        field('MemberID', memberID),
        `"AlarmType" : ${AlarmType[alarm]}`,
        '',
      ]),
    ],
  })
}

function hex(id: bigint): string {
  return id.toString(16)
}

function listOrNull(list: unknown[]): unknown[] | null {
  return list.length === 0 ? null : list
}
