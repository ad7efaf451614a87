// What meshctl posts to `/v1/commands` of /run/mesh.sock, and what it gets. A failure is status 409 with `{"message"}`.

import { UserError } from '#lib/errors.ts'
import { jsonIn } from '#lib/object.ts'
import type { Command, Result } from '../core/commands.ts'
import type { Dropped } from '../kernel/drops.ts'
import type { Refused } from '../kernel/read.ts'
import type { ListedInstance } from '../names/machines.ts'

export const COMMANDS_PATH = '/v1/commands'

export type Request =
  | Exclude<Command, { kind: 'close' | 'wait' }>
  | { readonly kind: 'close'; readonly force: boolean }
  | {
      readonly kind: 'drain' | 'undrain'
      readonly container: string
      /** The container counts as starting, and so is in the answers while its name has no healthy one. */
      readonly isStarting?: boolean
    }
  /** It is answered when the kernel filters the networks of the labelled container with this ID, which may then start. */
  | { readonly kind: 'filter'; readonly container: string }
  | { readonly kind: 'names' | 'docker' | 'flannel' }

type Of<Kind> = Extract<Result, { kind: Kind }>

/** `FirewallStatus` is the policy that the kernel has. A release that ignores the policy sends none. */
export interface FirewallStatus {
  closed: boolean
  open: readonly string[]
  /** Why the file cannot be read. */
  failure?: string
  refused: readonly Refused[]
}

export interface Answers {
  status: Of<'status'> & {
    strangers: readonly string[]
    dropped?: Dropped
    firewall?: FirewallStatus
    warnings: readonly string[]
  }
  secret: Of<'secret'>
  'new-secret': Of<'changed'>
  remove: Of<'changed'> & {
    /** The IDs of the removed machines in etcd. */ etcdMembers: readonly string[]
    warnings: readonly string[]
  }
  allowed: Of<'allowed'>
  allow: Of<'heard'>
  disallow: Of<'heard'>
  guest: Of<'guest'>
  close: Of<'heard'>
  names: {
    instances: readonly ListedInstance[] /** Host names by machine ID. */
    machines: Readonly<Record<string, string>>
  }
  drain: Of<'heard'>
  undrain: Of<'heard'>
  filter?: Record<string, never>
  docker: { block: string; warnings: readonly string[] }
  flannel: { block: string; network: string; mtu: number }
}

type Check = (value: unknown) => boolean

const text: Check = value => typeof value === 'string'
const optional: Check = value => value === null || text(value)
const flag: Check = value => typeof value === 'boolean'
const texts: Check = value => Array.isArray(value) && value.every(text)

/** Only the types: the core checks the values. */
const FIELDS: Record<Request['kind'], Record<string, Check>> = {
  status: {},
  secret: {},
  'new-secret': { secret: optional, force: flag },
  remove: { names: texts, keepSecret: flag, force: flag },
  allowed: {},
  allow: { network: text },
  disallow: { network: text },
  guest: { name: text, address: optional, key: text },
  close: { force: flag },
  drain: { container: text },
  undrain: { container: text },
  filter: { container: text },
  names: {},
  docker: {},
  flannel: {},
}

/** `decodeRequest` reads the body of a request. @throws UserError, which quotes nothing: the body may hold a secret */
export function decodeRequest(body: string): Request {
  const request = jsonIn(body) as Record<string, unknown> | null | undefined
  if (request === undefined) throw new UserError('invalid request: not JSON')
  const fields = Object.entries(FIELDS).find(([kind]) => kind === request?.kind)?.[1]
  if (fields === undefined) throw new UserError('invalid request: unknown kind')
  for (const [name, fits] of Object.entries(fields))
    if (!fits(request?.[name])) throw new UserError(`invalid request: invalid ${name}`)
  return request as Request
}
