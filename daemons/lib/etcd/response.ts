import { isObject, jsonIn } from '../object.ts'
import { ApiError, EtcdError, ProtocolError } from './errors.ts'
import type { EtcdRequest } from './request.ts'
import type { EtcdNode, KeysResponse, Member, Role, User } from './types.ts'

export interface Reply {
  status: number
  /** Header by its lower-case name, or undefined. */
  header(name: string): string | undefined
  body: string
}

type Fields = Readonly<Record<string, unknown>>

/**
 * `isEmptyAnswer` tells whether the member ended a watch without an event: it stops, or the watcher was too slow. Ask again.
 */
export function isEmptyAnswer(reply: Reply): boolean {
  return isSuccess(reply.status) && reply.body.length === 0
}

/** `lacksKeysApi` recognises the answer of an etcd without v2. A missing key has the same status, but JSON. */
export function lacksKeysApi({ path }: EtcdRequest, { status, body }: Reply): boolean {
  return status === 404 && path.startsWith('/v2/keys') && body.startsWith('404 page not found')
}

/**
 * Reads the answer to an operation on keys.
 *
 * @throws EtcdError what the member answered
 * @throws ProtocolError if the response is not etcd's
 */
export function decodeKeys(reply: Reply): KeysResponse {
  if (isSuccess(reply.status) && reply.body.length === 0)
    throw new ProtocolError('client: response body is empty')
  const fields = objectOf(parse(reply.body))
  if (!isSuccess(reply.status)) {
    const { errorCode, message, cause, index } = fields
    throw new EtcdError(numberOf(errorCode), textOf(message), textOf(cause), numberOf(index))
  }
  return {
    action: textOf(fields.action),
    node: decodeNode(fields.node),
    prevNode: isMissing(fields.prevNode) ? null : decodeNode(fields.prevNode),
    index: indexOf(reply.header('x-etcd-index')),
  }
}

/**
 * Reads the answer to a watch that takes several events: a line each.
 *
 * @throws as `decodeKeys`
 */
export function decodeEvents(reply: Reply): KeysResponse[] {
  const { status, body } = reply
  if (!isSuccess(status)) return [decodeKeys(reply)]
  const header = (name: string): string | undefined => reply.header(name)
  const lines = body.split('\n').filter(line => line !== '')
  return lines.map(line => decodeKeys({ status, header, body: line }))
}

/**
 * Reads the answer to many writes: a line each. Undefined from a member that does not take them together.
 *
 * @throws ProtocolError if the response is not etcd's
 */
export function decodeWrites(reply: Reply, count: number): (KeysResponse | EtcdError)[] | undefined {
  if (reply.status !== 200) return undefined
  const header = (): undefined => undefined
  const lines = reply.body.split('\n').filter(line => line !== '')
  if (lines.length !== count) throw new ProtocolError()
  return lines.map(body => {
    try {
      return decodeKeys({ status: body.startsWith('{"errorCode"') ? 400 : 200, header, body })
    } catch (error) {
      if (error instanceof EtcdError) return error
      throw error
    }
  })
}

/**
 * Reads a member or a list of them.
 *
 * @throws ProtocolError if the response is invalid
 */
export function decodeMembers(reply: Reply): Member[] {
  expectStatus(reply, 200)
  const { members } = objectOf(parse(reply.body))
  return listOf(members).map(decodeMember)
}

/** As `decodeMembers`, for an answer that holds one. */
export function decodeMember(value: unknown): Member {
  const { id, name, peerURLs, clientURLs } = objectOf(value)
  return {
    id: textOf(id),
    name: textOf(name),
    peerURLs: listOf(peerURLs).map(textOf),
    clientURLs: listOf(clientURLs).map(textOf),
  }
}

/**
 * Demands one of some statuses.
 *
 * @throws ProtocolError naming the status that came
 */
export function expectStatus(reply: Reply, ...statuses: number[]): void {
  if (!statuses.includes(reply.status)) throw new ProtocolError(`unexpected status code ${reply.status}`)
}

/**
 * `decodeApiError` reads an error response of the members or auth API.
 *
 * @throws ProtocolError if the response is invalid
 */
export function decodeApiError(reply: Reply): ApiError {
  return new ApiError(reply.status, textOf(objectOf(parse(reply.body)).message))
}

/** Reads any JSON body. @throws ProtocolError if it is not JSON */
export function parse(body: string): unknown {
  const value = jsonIn(body)
  if (value === undefined) throw new ProtocolError()
  return value
}

/** Reads a user; its roles come as names or as role objects. */
export function decodeUser(value: unknown): User {
  const { user, roles } = objectOf(value)
  const names = listOf(roles).map(role => textOf(typeof role === 'string' ? role : objectOf(role).role))
  return { user: textOf(user), roles: names }
}

/** Reads a role. */
export function decodeRole(value: unknown): Role {
  const { role, permissions } = objectOf(value)
  const { kv } = objectOf(permissions ?? {})
  const { read, write } = objectOf(kv ?? {})
  const patterns = (list: unknown): string[] | null => (isMissing(list) ? null : listOf(list).map(textOf))
  return { role: textOf(role), read: patterns(read), write: patterns(write) }
}

/** The list behind a name of an object; empty when absent or null. */
export function listUnder(value: unknown, name: string): readonly unknown[] {
  return listOf(objectOf(value)[name])
}

function decodeNode(value: unknown): EtcdNode {
  const fields = objectOf(value ?? {})
  const { nodes, expiration } = fields
  return {
    key: textOf(fields.key),
    dir: fields.dir === true,
    value: textOf(fields.value),
    nodes: isMissing(nodes) ? null : listOf(nodes).map(decodeNode),
    createdIndex: numberOf(fields.createdIndex),
    modifiedIndex: numberOf(fields.modifiedIndex),
    expiration: isMissing(expiration) ? undefined : textOf(expiration),
    ttl: numberOf(fields.ttl),
  }
}

function isSuccess(status: number): boolean {
  return status === 200 || status === 201
}

function isMissing(value: unknown): value is null | undefined {
  return value === null || value === undefined
}

function objectOf(value: unknown): Fields {
  if (!isObject(value)) throw new ProtocolError()
  return value
}

function listOf(value: unknown): readonly unknown[] {
  if (isMissing(value)) return []
  if (!Array.isArray(value)) throw new ProtocolError()
  return value
}

function textOf(value: unknown): string {
  if (isMissing(value)) return ''
  if (typeof value !== 'string') throw new ProtocolError()
  return value
}

function numberOf(value: unknown): number {
  if (isMissing(value)) return 0
  if (typeof value !== 'number') throw new ProtocolError()
  return value
}

function indexOf(header: string | undefined): number {
  if (header === undefined || header === '') return 0
  if (!/^\d{1,20}$/.test(header)) throw new ProtocolError(`client: bad X-Etcd-Index header: ${header}`)
  return Number(header)
}
