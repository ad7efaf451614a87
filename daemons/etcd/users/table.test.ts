import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Status } from '#lib/grpc/status.ts'
import { seededBelow } from '#lib/seeded.ts'
import type { KeyRange, KvRequest, PutRequest } from '../mvcc/types.ts'
import { NAME_BYTES_MAX, NAME_TOO_LONG, TABLE_BYTES_MAX, TABLE_FULL } from './accounts.ts'
import { decodeUserChange, encodeUserChange } from './codec.ts'
import { UserTable } from './table.ts'
import { NOBODY, type Permission, THE_MEMBER, type UserChange, type Who } from './types.ts'

type Step = UserChange extends infer C ? (C extends unknown ? Omit<C, 'type'> : never) : never

const NO_LEASES = { keysOf: () => [] }

function as(table: UserTable, user: string): Who {
  return { user, authRevision: table.authRevision }
}

/** `run` applies a change that has been through the codec, and returns the refusal. */
function run(table: UserTable, step: Step, who = as(table, 'root')): Status | undefined {
  const result = table.apply(decodeUserChange(encodeUserChange({ type: 'users', ...step })), who, 7)
  return result instanceof Status ? result : undefined
}

function grant(role: string, access: Permission['access'], key: string, rangeEnd = ''): Step {
  return { action: 'grantPermission', role, permission: { access, key, rangeEnd } }
}

/** `enabled` makes a table with root, and with the user ann, who has the role r. */
function enabled(...more: Step[]): UserTable {
  const table = new UserTable()
  const steps: Step[] = [
    { action: 'addUser', user: 'root', hash: 'h' },
    { action: 'grantRole', user: 'root', role: 'root' },
    { action: 'enable' },
    { action: 'addUser', user: 'ann', hash: 'h' },
    { action: 'addRole', role: 'r' },
    { action: 'grantRole', user: 'ann', role: 'r' },
  ]
  for (const step of [...steps, ...more]) if (run(table, step)) throw new Error(JSON.stringify(step))
  return table
}

function put(key: string, more: Partial<PutRequest> = {}): PutRequest {
  const flags = { prevKv: false, ignoreValue: false, ignoreLease: false }
  return { type: 'put', key, value: new Uint8Array(0), lease: 0n, ...flags, ...more }
}

t.test('a refused change leaves no trace', async t => {
  const table = enabled(grant('r', 'read', 'a'))
  const before = table.save()
  const refused: [Step, Status, Who?][] = [
    [{ action: 'addUser', user: '', hash: 'h' }, ERRORS.userEmpty],
    [{ action: 'addUser', user: 'ann', hash: 'h' }, ERRORS.userExists],
    [{ action: 'addUser', user: 'é'.repeat(NAME_BYTES_MAX / 2 + 1), hash: 'h' }, NAME_TOO_LONG],
    [{ action: 'changePassword', user: 'bob', hash: 'h' }, ERRORS.userNotFound],
    [{ action: 'deleteUser', user: 'root' }, ERRORS.invalidAuthManagement],
    [{ action: 'revokeRole', user: 'root', role: 'root' }, ERRORS.invalidAuthManagement],
    [{ action: 'deleteRole', role: 'root' }, ERRORS.invalidAuthManagement],
    [{ action: 'grantRole', user: 'ann', role: 'q' }, ERRORS.roleNotFound],
    [{ action: 'revokeRole', user: 'ann', role: 'q' }, ERRORS.roleNotGranted],
    [{ action: 'addRole', role: '' }, ERRORS.roleEmpty],
    [{ action: 'addRole', role: 'r' }, ERRORS.roleExists],
    [grant('r', 'read', ''), ERRORS.invalidAuthManagement],
    [grant('r', 'read', 'b', 'b'), ERRORS.invalidAuthManagement],
    [{ action: 'revokePermission', role: 'r', key: 'a', rangeEnd: 'b' }, ERRORS.permissionNotGranted],
    [{ action: 'disable' }, ERRORS.permissionDenied, as(table, 'ann')],
    [{ action: 'disable' }, ERRORS.userEmpty, NOBODY],
    [{ action: 'disable' }, ERRORS.userEmpty, THE_MEMBER],
  ]
  for (const [step, status, who] of refused) t.equal(run(table, step, who), status, status.message)
  t.strictSame(table.save(), before)
})

t.test('enabling needs root and takes no revision', async t => {
  const table = new UserTable()
  t.equal(run(table, { action: 'enable' }), ERRORS.rootUserMissing)
  run(table, { action: 'disable' })
  t.equal(table.isPristine, true)
  run(table, { action: 'addUser', user: 'root', hash: '' })
  t.equal(run(table, { action: 'enable' }), ERRORS.rootRoleMissing)
  for (const _ of [1, 2]) run(table, { action: 'grantRole', user: 'root', role: 'root' })
  t.equal(table.permit(put('a'), NOBODY, NO_LEASES), undefined)
  run(table, { action: 'enable' })
  t.strictSame([table.isEnabled, table.isPristine, table.authRevision], [true, false, 3])
  t.equal(table.permit(put('a'), NOBODY, NO_LEASES), ERRORS.userEmpty)
  run(table, { action: 'disable' })
  t.strictSame([table.isEnabled, table.authRevision], [false, 4])
})

t.test('an entry from before a change of the table is refused', async t => {
  const table = enabled(grant('r', 'write', 'a'))
  const [ann, root] = [as(table, 'ann'), as(table, 'root')]
  t.equal(table.permit(put('a'), ann, NO_LEASES), undefined)
  run(table, { action: 'revokeRole', user: 'ann', role: 'r' })
  t.equal(table.permit(put('a'), ann, NO_LEASES), ERRORS.authOldRevision)
  t.equal(table.permit(put('a'), as(table, 'ann'), NO_LEASES), ERRORS.permissionDenied)
  t.equal(table.permitRoot(root), undefined, 'root goes on managing')
  run(table, { action: 'changePassword', user: 'root', hash: 'new' })
  t.equal(table.permitRoot(root), ERRORS.authOldRevision, 'but not by its old password')
})

t.test('a password that changes during a login yields no token', async t => {
  const table = enabled()
  const checked = as(table, 'ann')
  const login: Step = { action: 'authenticate', user: 'ann', secret: 's', atMs: 5 }
  run(table, { action: 'changePassword', user: 'ann', hash: 'new' })
  t.equal(run(table, login, checked), ERRORS.authOldRevision)
  t.equal(table.tokens.size, 0)
  t.equal(run(table, login, as(table, 'ann')), undefined)
  t.strictSame(table.tokens.get(7), {
    user: 'ann',
    secret: 's',
    authRevision: table.authRevision,
    usedAtMs: 5,
  })
})

t.test('maintenance needs root or the member, and a lease any user', async t => {
  const table = enabled()
  const senders = [NOBODY, as(table, 'ann'), as(table, 'root'), THE_MEMBER]
  t.strictSame(
    senders.map(who => table.permit({ type: 'compact', revision: 1 }, who, NO_LEASES)),
    [ERRORS.userEmpty, ERRORS.permissionDenied, undefined, undefined],
  )
  t.strictSame(
    senders.map(who => table.permit({ type: 'grant', id: 1n, ttlSeconds: 5 }, who, NO_LEASES)),
    [ERRORS.userEmpty, undefined, undefined, undefined],
  )
})

t.test('filling a lease does not list its keys each time, and a foreign key on it is noticed', async t => {
  const table = enabled(grant('r', 'write', 'a', 'b'))
  const keys: string[] = []
  let listings = 0
  const store = {
    keysOf() {
      listings += 1
      return keys
    },
  }
  const attach = (user: string, key: string) => {
    const refusal = table.permit(put(key, { lease: 1n }), as(table, user), store)
    if (refusal === undefined) keys.push(key)
    return refusal
  }
  for (let at = 0; at < 1000; at++) attach('ann', `a${at}`)
  t.strictSame([keys.length, listings], [1000, 9])
  t.equal(table.permitLease('read', 1n, as(table, 'ann'), store), ERRORS.permissionDenied)
  t.equal(attach('root', 'z'), undefined)
  t.equal(attach('ann', 'a'), ERRORS.permissionDenied)
  t.equal(table.permit({ type: 'revoke', id: 1n }, as(table, 'ann'), store), ERRORS.permissionDenied)
})

t.test('a snapshot replaces the rights, and a damaged one changes nothing', async t => {
  const table = enabled(grant('r', 'write', 'a'))
  t.equal(table.permit(put('a'), as(table, 'ann'), NO_LEASES), undefined)
  const saved = enabled(grant('r', 'write', '\xff\x80')).save()
  table.restore(saved)
  t.equal(table.permit(put('a'), as(table, 'ann'), NO_LEASES), ERRORS.permissionDenied)
  t.equal(table.permit(put('\xff\x80'), as(table, 'ann'), NO_LEASES), undefined)
  t.throws(() => table.restore(saved.subarray(0, -1)), /is cut off/)
  t.throws(() => table.restore(Buffer.of(2)), /has format 2, which this version does not know/)
  t.throws(() => decodeUserChange(Buffer.of(99)), /change of users 99, which this version does not know/)
  t.strictSame(table.save(), saved)
  table.restore(undefined)
  t.equal(table.isPristine, true)
})

t.test('a full table refuses more, also after a snapshot, until something is deleted', async t => {
  const table = enabled()
  const large = (letter: string) => grant('r', 'read', letter.repeat(TABLE_BYTES_MAX * 0.51))
  t.equal(run(table, large('a')), undefined)
  table.restore(table.save())
  t.equal(run(table, large('b')), TABLE_FULL)
  run(table, { action: 'deleteRole', role: 'r' })
  run(table, { action: 'addRole', role: 'r' })
  t.equal(run(table, large('b')), undefined)
})

t.test('permissions agree with a model that looks at every key', async t => {
  const bounds = ['\0', 'a', 'a\0', 'b', 'b\0', 'c', 'd', '\xff']
  // Each gap between two bounds has a key here.
  const keys = bounds.flatMap(key => [key, `${key}\0`, `${key}\0\0`, `${key}x`])
  const keysIn = ({ key, rangeEnd }: KeyRange) =>
    keys.filter(one => (rangeEnd === '' ? one === key : one >= key && (rangeEnd === '\0' || one < rangeEnd)))
  const below = seededBelow(37)
  const pick = <T>(items: readonly T[]): T => items[below(items.length)]!
  const range = (key = pick(bounds)): KeyRange => ({
    key,
    rangeEnd: pick(['', '\0', ...bounds.filter(end => end > key)]),
  })
  const request = (depth: number): KvRequest => {
    const kind = below(depth > 0 ? 4 : 3)
    if (kind === 0) return put(pick(keys), { prevKv: below(3) === 0, lease: BigInt(below(2)) })
    if (kind === 1) return { type: 'delete', ...range(), prevKv: below(3) === 0 }
    if (kind === 2) return { type: 'range', ...range() } as KvRequest
    const some = <T>(make: () => T) => Array.from({ length: below(2) }, make)
    const compares = some(() => ({ ...range(), result: 'equal', target: 'mod', operand: 0 }) as const)
    const [success, failure] = [some(() => request(depth - 1)), some(() => request(depth - 1))]
    return { type: 'txn', compares, success, failure }
  }
  const counts = { allowed: 0, denied: 0, wrong: 0 }
  for (let round = 0; round < 150; round++) {
    const table = enabled({ action: 'addRole', role: 'q' }, { action: 'grantRole', user: 'ann', role: 'q' })
    const model = new Map<string, Permission>()
    const leased = [pick(keys), pick(keys)]
    const may = (not: string, wanted: string[]) =>
      wanted.every(key => [...model.values()].some(one => one.access !== not && keysIn(one).includes(key)))
    const allows = (one: KvRequest): boolean => {
      if (one.type === 'txn')
        return may('write', one.compares.flatMap(keysIn)) && [...one.success, ...one.failure].every(allows)
      if (one.type === 'range') return may('write', keysIn(one))
      const touched = one.type === 'put' ? [one.key] : keysIn(one)
      const isLeased = one.type === 'put' && one.lease !== 0n
      return may('read', [...touched, ...(isLeased ? leased : [])]) && (!one.prevKv || may('write', touched))
    }
    for (let step = 0; step < 40; step++) {
      const [role, at] = [pick(['r', 'q']), range()]
      const id = JSON.stringify([role, at])
      if (model.delete(id)) run(table, { action: 'revokePermission', role, ...at })
      else if (step % 4 === 0) {
        const permission: Permission = { access: pick(['read', 'write', 'readwrite']), ...at }
        model.set(id, permission)
        run(table, { action: 'grantPermission', role, permission })
      }
      const asked = request(2)
      const isAllowed = table.permit(asked, as(table, 'ann'), { keysOf: () => leased }) === undefined
      counts[isAllowed !== allows(asked) ? 'wrong' : isAllowed ? 'allowed' : 'denied'] += 1
    }
  }
  t.equal(counts.wrong, 0)
  t.ok(counts.allowed > 1000 && counts.denied > 1000, JSON.stringify(counts))
})
