// An administrator who grants and revokes the rights of one user, and that user.

import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Status } from '#lib/grpc/status.ts'
import type { UserChange } from '../../../../daemons/etcd/users/types.ts'
import { isError } from '../check/calls.ts'
import type { Client } from '../client/client.ts'
import type { Story } from '../client/story.ts'
import { below, equals, get, only, put, remove, txn } from '../model/requests.ts'

export const GUEST = 'guest'
const HOME = below(GUEST)
const type = 'users'

const SETUP: readonly UserChange[] = [
  ...['root', GUEST].flatMap((name): UserChange[] => [
    { type, action: 'addUser', user: name, hash: '' },
    { type, action: 'addRole', role: name },
    { type, action: 'grantRole', user: name, role: name },
  ]),
  { type, action: 'enable' },
]

const CHANGES: readonly UserChange[] = [
  { type, action: 'grantPermission', role: GUEST, permission: { ...HOME, access: 'readwrite' } },
  { type, action: 'grantPermission', role: GUEST, permission: { ...HOME, access: 'write' } },
  { type, action: 'grantPermission', role: GUEST, permission: { ...HOME, access: 'read' } },
  { type, action: 'revokePermission', role: GUEST, ...HOME },
  { type, action: 'grantRole', user: GUEST, role: GUEST },
  { type, action: 'grantRole', user: GUEST, role: GUEST },
  { type, action: 'revokeRole', user: GUEST, role: GUEST },
]

/** `administrator` turns authentication on while the others work, and then changes the guest's rights. */
export function* administrator(client: Client): Story {
  const { scene, random } = client
  for (const change of SETUP) {
    while (scene.isOn) {
      const outcome = yield* client.write(change)
      const isThere = isError(outcome, ERRORS.userExists) || isError(outcome, ERRORS.roleExists)
      if (isThere || !(outcome instanceof Status)) break
    }
  }
  while (scene.isOn) {
    yield* client.write(random.pick(CHANGES))
    yield* client.sleep(random.exponential(500))
  }
}

/** `guest` reads and writes its own keys, whether it may at that moment or not. */
export function* guest(client: Client): Story {
  const { scene, random } = client
  while (scene.isOn) {
    yield* client.think()
    const key = `${HOME.key}${random.below(3)}`
    const write = put(key, client.value(), { prevKv: random.chance(0.2) })
    const guarded = txn([equals('version', key, 0)], [write], [remove(only(key))])
    yield* client.kv(random.pick([write, write, guarded, get(HOME), put('foreign', client.value())]))
  }
}
