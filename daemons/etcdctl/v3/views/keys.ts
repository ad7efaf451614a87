import { ResponseHeaderSchema } from '#lib/etcd/v3/generated/header_pb.js'
import {
  type DeleteRangeResponse,
  DeleteRangeResponseSchema,
  type PutResponse,
  PutResponseSchema,
  type RangeResponse,
  RangeResponseSchema,
  type ResponseOp,
  type TxnResponse,
  TxnResponseSchema,
} from '#lib/etcd/v3/generated/kv_pb.js'
import { Event_EventType, EventSchema, type KeyValue } from '#lib/etcd/v3/generated/mvcc_pb.js'
import { type WatchResponse, WatchResponseSchema } from '#lib/etcd/v3/generated/watch_pb.js'
import type { Bytes } from '#lib/etcd/v3/keys.ts'
import { exact, field, headerFields, jsonOf, messageView, type Style, shown, type View } from './view.ts'

/** `putView` shows the answer of `put`. */
export function putView(response: PutResponse): View {
  return messageView(PutResponseSchema, response, {
    simple: style => ['OK', ...pairLines(response.prevKv, style)],
    fields: () => [...headerFields(response), ...pairFields(response.prevKv, 'Prev')],
  })
}

/** `getView` shows the answer of `get`. */
export function getView(response: RangeResponse): View {
  const { kvs, more, count } = response
  return messageView(RangeResponseSchema, response, {
    simple: style => kvs.flatMap(kv => pairLines(kv, style)),
    fields: () => [
      ...headerFields(response),
      ...kvs.flatMap(kv => pairFields(kv)),
      field('More', more),
      field('Count', count),
    ],
  })
}

/** `delView` shows the answer of `del`. */
export function delView(response: DeleteRangeResponse): View {
  const { deleted, prevKvs } = response
  return messageView(DeleteRangeResponseSchema, response, {
    simple: style => [String(deleted), ...prevKvs.flatMap(kv => pairLines(kv, style))],
    fields: () => [
      ...headerFields(response),
      field('Deleted', deleted),
      ...prevKvs.flatMap(kv => pairFields(kv, 'Prev')),
    ],
  })
}

/** `txnView` shows the answer of `txn`, with that of each operation. */
export function txnView(response: TxnResponse): View {
  const parts = response.responses.flatMap(operationViews)
  return messageView(TxnResponseSchema, response, {
    simple: style => [
      response.succeeded ? 'SUCCESS' : 'FAILURE',
      ...parts.flatMap(part => ['', ...part.simple(style)]),
    ],
    fields: () => [
      ...headerFields(response),
      field('Succeeded', response.succeeded),
      ...parts.flatMap(part => part.fields?.() ?? []),
    ],
  })
}

function operationViews({ response }: ResponseOp): View[] {
  switch (response.case) {
    case 'responsePut':
      return [putView(response.value)]
    case 'responseRange':
      return [getView(response.value)]
    case 'responseDeleteRange':
      return [delView(response.value)]
    case 'responseTxn':
      return [txnView(response.value)]
    default:
      return []
  }
}

/** `watchView` shows one answer of a watch. */
export function watchView(response: WatchResponse): View {
  const { header, events } = response
  return messageView(WatchResponseSchema, response, {
    simple: style =>
      events.flatMap(({ type, prevKv, kv }) => [
        Event_EventType[type],
        ...pairLines(prevKv, style),
        ...pairLines(kv, style),
      ]),
    fields: () => [
      ...headerFields(response),
      ...events.flatMap(({ type, prevKv, kv }) => [
        `"Type" : ${Event_EventType[type]}`,
        ...pairFields(prevKv, 'Prev'),
        ...pairFields(kv),
      ]),
    ],
    json: () => ({
      Header: jsonOf(ResponseHeaderSchema, header),
      Events: events.map(event => jsonOf(EventSchema, event)),
      CompactRevision: exact(response.compactRevision),
      Canceled: response.canceled,
      Created: response.created,
    }),
  })
}

function pairLines(kv: KeyValue | undefined, style: Style): Bytes[] {
  if (kv === undefined) return []
  return (style.isValueOnly ? [kv.value] : [kv.key, kv.value]).map(bytes => shown(bytes, style))
}

function pairFields(kv: KeyValue | undefined, prefix = ''): string[] {
  if (kv === undefined) return []
  return [
    field(`${prefix}Key`, kv.key),
    field(`${prefix}CreateRevision`, kv.createRevision),
    field(`${prefix}ModRevision`, kv.modRevision),
    field(`${prefix}Version`, kv.version),
    field(`${prefix}Value`, kv.value),
    field(`${prefix}Lease`, kv.lease),
  ]
}
