// Answers of etcd's v2 API, byte for byte (docs/protocols/etcd.md, "Store" and "Errors").

import type { Reply } from '#lib/etcd/response.ts'
import type { EtcdNode, KeysResponse } from '#lib/etcd/types.ts'
import { answerError, quote, type StoreError } from '../../etcd/client.ts'

const REMOVALS = ['delete', 'compareAndDelete', 'expire']

/** `replyOf` writes the result of an operation, or an event. With `isBrief`, it has the action alone. */
export function replyOf(
  { action, node, prevNode, index }: KeysResponse,
  status = 200,
  isBrief = false,
): Reply {
  const fields = [`"action":"${action}"`]
  if (!isBrief) fields.push(`"node":${render(node, !REMOVALS.includes(action))}`)
  if (!isBrief && prevNode !== null) fields.push(`"prevNode":${render(prevNode, true)}`)
  return reply(status, index, `{${fields.join(',')}}\n`)
}

/** `refusalOf` writes an error. */
export function refusalOf(error: StoreError): Reply {
  const { status, index, body } = answerError(error)
  return reply(status, index, body)
}

function reply(status: number, index: number, body: string): Reply {
  const headers: Record<string, string> = {
    'content-type': 'application/json',
    'x-etcd-index': String(index),
  }
  return { status, body, header: name => headers[name] }
}

/** A registration shows no expiry: it has its token's lease, which v2 shows on the directory. */
function render(node: EtcdNode, hasValue: boolean): string {
  const fields = [`"key":${quote(node.key)}`]
  if (node.dir) {
    fields.push('"dir":true')
    if (node.expiration) fields.push(`"expiration":"${node.expiration}"`)
    if (node.ttl !== 0) fields.push(`"ttl":${node.ttl}`)
    if (node.nodes?.length) fields.push(`"nodes":[${node.nodes.map(child => render(child, true)).join(',')}]`)
  } else if (hasValue) fields.push(`"value":${quote(node.value)}`)
  return `{${fields.join(',')},"modifiedIndex":${node.modifiedIndex},"createdIndex":${node.createdIndex}}`
}
