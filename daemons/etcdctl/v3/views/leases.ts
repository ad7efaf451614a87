import { type ResponseHeader, ResponseHeaderSchema } from '#lib/etcd/v3/generated/header_pb.js'
import {
  type LeaseGrantResponse,
  LeaseGrantResponseSchema,
  type LeaseKeepAliveResponse,
  LeaseKeepAliveResponseSchema,
  type LeaseLeasesResponse,
  LeaseLeasesResponseSchema,
  type LeaseRevokeResponse,
  LeaseRevokeResponseSchema,
  type LeaseTimeToLiveResponse,
  LeaseTimeToLiveResponseSchema,
} from '#lib/etcd/v3/generated/lease_pb.js'
import { exact, field, headerFields, joined, jsonOf, messageView, type View } from './view.ts'

/** `leaseId` writes an id in 16 hexadecimal digits. */
export function leaseId(id: bigint): string {
  return id < 0n ? `-${(-id).toString(16).padStart(15, '0')}` : id.toString(16).padStart(16, '0')
}

/** `grantView` shows the answer of `lease grant`. */
export function grantView(response: LeaseGrantResponse): View {
  const { ID, TTL, error } = response
  return messageView(LeaseGrantResponseSchema, response, {
    simple: () => [`lease ${leaseId(ID)} granted with TTL(${TTL}s)`],
    fields: () => [...headerFields(response), field('ID', ID), field('TTL', TTL)],
    json: () => flat(response, { ID: exact(ID), TTL: exact(TTL), Error: error }),
  })
}

/** `revokeView` shows the answer of `lease revoke`. */
export function revokeView(id: bigint, response: LeaseRevokeResponse): View {
  return messageView(LeaseRevokeResponseSchema, response, {
    simple: () => [`lease ${leaseId(id)} revoked`],
    fields: () => headerFields(response),
  })
}

/** `renewalView` shows one answer of `lease keep-alive`. */
export function renewalView(response: LeaseKeepAliveResponse): View {
  const { ID, TTL } = response
  return messageView(LeaseKeepAliveResponseSchema, response, {
    simple: () => [`lease ${leaseId(ID)} keepalived with TTL(${TTL})`],
    fields: () => [...headerFields(response), field('ID', ID), field('TTL', TTL)],
    json: () => flat(response, { ID: exact(ID), TTL: exact(TTL) }),
  })
}

/** `timeToLiveView` shows the answer of `lease timetolive`. */
export function timeToLiveView(response: LeaseTimeToLiveResponse, withKeys: boolean): View {
  const { ID, TTL, grantedTTL, keys } = response
  const simple = () => {
    if (TTL === -1n && grantedTTL === 0n) return [`lease ${leaseId(ID)} already expired`]
    const line = `lease ${leaseId(ID)} granted with TTL(${grantedTTL}s), remaining(${TTL}s)`
    const list = Buffer.concat(keys.map(key => joined(' ', key))).subarray(1)
    return [withKeys ? joined(line, ', attached keys([', list, '])') : line]
  }
  return messageView(LeaseTimeToLiveResponseSchema, response, {
    simple,
    fields: () => [
      ...headerFields(response),
      field('ID', ID),
      field('TTL', TTL),
      field('GrantedTTL', grantedTTL),
      ...keys.map(key => field('Key', key)),
    ],
    json: () =>
      flat(response, {
        id: exact(ID),
        ttl: exact(TTL),
        'granted-ttl': exact(grantedTTL),
        keys: keys.length === 0 ? null : keys.map(key => Buffer.from(key).toString('base64')),
      }),
  })
}

/** `leasesView` shows the answer of `lease list`. */
export function leasesView(response: LeaseLeasesResponse): View {
  const ids = response.leases.map(({ ID }) => ID)
  return messageView(LeaseLeasesResponseSchema, response, {
    simple: () => [`found ${ids.length} leases`, ...ids.map(leaseId)],
    fields: () => [...headerFields(response), ...ids.map(id => field('ID', id))],
    json: () => flat(response, { leases: ids.map(id => ({ id: exact(id) })) }),
  })
}

/** Go's client embeds the header in its answers about leases. */
function flat({ header }: { header?: ResponseHeader | undefined }, rest: object): object {
  return { ...jsonOf(ResponseHeaderSchema, header), ...rest }
}
