import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Status } from '#lib/grpc/status.ts'
import { BEHIND_CALLS_MAX, Identities, type IdentityOptions } from './identity.ts'
import { TOKENS_MAX } from './issued.ts'
import { Jwt } from './jwt.ts'
import { makeSigner } from './signer.ts'
import { UserTable } from './table.ts'
import { NOBODY, type UserChange, type Who } from './types.ts'
import { V2Roots } from './v2-roots.ts'

const type = 'users'
const SECRET = 'abcdefghijklmnop'
const TTL_MS = 300_000

/** A `Member` has authentication on, and the users root and ann. */
class Member {
  readonly users = new UserTable()
  readonly barriers: ((failure: object | undefined) => void)[] = []
  readonly identities: Identities
  appliedIndex = 0
  nowMs = 1_000_000

  constructor(options: Partial<IdentityOptions> = {}) {
    this.identities = new Identities(
      { member: this, v3: this, env: { wallClock: () => this.nowMs } },
      { tokenTtlMs: TTL_MS, jwt: undefined, clientCertAuth: true, ...options },
    )
    for (const user of ['root', 'ann']) this.apply({ type, action: 'addUser', user, hash: 'h' })
    this.apply({ type, action: 'grantRole', user: 'root', role: 'root' })
    this.apply({ type, action: 'enable' })
  }

  get ann(): Who {
    return { user: 'ann', authRevision: this.users.authRevision }
  }

  readBarrier(done: (failure: object | undefined) => void): void {
    this.barriers.push(done)
  }

  apply(change: UserChange): void {
    this.users.apply(change, { ...this.ann, user: 'root' }, ++this.appliedIndex)
  }

  logIn(atMs = this.nowMs): string {
    this.apply({ type, action: 'authenticate', user: 'ann', secret: SECRET, atMs })
    return `${SECRET}.${this.appliedIndex}`
  }

  /** `ask` returns a list, which gets the answer now or later. */
  ask(metadata: Record<string, string>, commonName?: string): (Who | Status)[] {
    const clientCertificate = commonName === undefined ? undefined : { commonName, alternativeNames: '' }
    const peer = { address: '', isEncrypted: true, clientCertificate }
    const answers: (Who | Status)[] = []
    this.identities.identify({ peer, metadata: name => metadata[name] }, who => answers.push(who))
    return answers
  }
}

t.test('a token comes before a certificate, and neither counts with authentication off', async t => {
  const member = new Member()
  const token = member.logIn()
  t.strictSame(member.ask({ token }, 'root'), [member.ann])
  t.strictSame(member.ask({ authorization: `Bearer ${token}` }), [member.ann])
  t.strictSame(member.ask({ token: token.replace('p', 'q') }, 'root'), [ERRORS.invalidToken])
  t.strictSame(member.ask({}, 'ann'), [member.ann])
  t.strictSame(member.ask({}, ''), [NOBODY])
  t.strictSame(new Member({ clientCertAuth: false }).ask({}, 'ann'), [NOBODY])
  member.apply({ type, action: 'disable' })
  t.strictSame(member.ask({ token }, 'ann'), [NOBODY])
  member.apply({ type, action: 'enable' })
  t.strictSame(member.ask({ token }), [ERRORS.invalidToken])
})

t.test('a simple token lives while it is used, and a replay of the log does not revive it', async t => {
  const member = new Member()
  const [token, unused] = [member.logIn(), member.logIn()]
  for (const _ of [1, 2, 3]) {
    member.nowMs += TTL_MS - 1
    t.strictSame(member.ask({ token }), [member.ann])
  }
  t.equal(member.users.tokens.size, 1, 'the unused one is freed')
  t.strictSame(member.ask({ token: unused }), [ERRORS.invalidToken])
  t.strictSame(member.ask({ token: member.logIn(member.nowMs - TTL_MS - 1) }), [ERRORS.invalidToken])
  member.nowMs += TTL_MS + 1
  t.strictSame(member.ask({ token }), [ERRORS.invalidToken])
})

t.test('a simple token ends with its password or user, also when a snapshot brings the change', async t => {
  const [member, leader] = [new Member(), new Member()]
  const token = member.logIn()
  member.users.restore(leader.users.save())
  t.strictSame(member.ask({ token }), [member.ann])
  leader.apply({ type, action: 'changePassword', user: 'ann', hash: 'new' })
  member.users.restore(leader.users.save())
  t.strictSame(member.ask({ token }), [ERRORS.invalidToken])
  const next = member.logIn()
  member.apply({ type, action: 'deleteUser', user: 'ann' })
  member.apply({ type, action: 'addUser', user: 'ann', hash: 'new' })
  t.strictSame(member.ask({ token: next }), [ERRORS.invalidToken])
})

t.test('too many logins displace the token that was unused for longest', async t => {
  const member = new Member()
  const [token, unused] = [member.logIn(), member.logIn()]
  member.nowMs += 1000
  member.ask({ token })
  for (let count = 1; count < TOKENS_MAX; count++) member.logIn()
  t.equal(member.users.tokens.size, TOKENS_MAX)
  t.strictSame([member.ask({ token }), member.ask({ token: unused })], [[member.ann], [ERRORS.invalidToken]])
})

t.test('a member that is behind catches up before it judges a token', async t => {
  const member = new Member()
  const ask = (ahead: number) => member.ask({ token: `${SECRET}.${member.appliedIndex + ahead}` })
  const answers = [ask(1), ask(1000), ask(1000)]
  t.strictSame(answers, [[], [], []])
  member.logIn()
  for (const [at, done] of member.barriers.splice(0).entries()) done(at === 2 ? {} : undefined)
  t.strictSame(answers, [[member.ann], [ERRORS.invalidToken], [ERRORS.timeoutAppliedIndex]])
  for (let count = 0; count < BEHIND_CALLS_MAX; count++) ask(1)
  t.strictSame(ask(1), [ERRORS.tooManyRequests])
})

t.test('a JWT keeps its revision, and one from the future is invalid', async t => {
  const jwt = new Jwt(makeSigner('HS256', { publicKey: undefined, privateKey: Buffer.from('k') }), 5000)
  const member = new Member({ jwt })
  const old = member.ann
  member.apply({ type, action: 'addRole', role: 'r' })
  t.strictSame(member.ask({ token: jwt.issue(old, member.nowMs)! }), [old])
  t.strictSame(member.ask({ token: member.logIn() }), [ERRORS.invalidToken])
  const answers = member.ask({ token: jwt.issue({ user: 'ann', authRevision: 99 }, member.nowMs)! })
  member.barriers[0]!(undefined)
  t.strictSame(answers, [ERRORS.invalidToken])
})

t.test("v2's roots guard the API while v3's users are off", async t => {
  const [hash, other] = ['a', 'b'].map(letter => `$2a$04$${letter.repeat(53)}`) as [string, string]
  const admin = { user: 'admin', password: hash, roles: ['root'] }
  const known = [
    admin,
    { user: 'bob', password: hash, roles: [] },
    { user: 'root', password: '', roles: null },
  ]
  const accounts = { isEnabled: true, user: (name: string) => known.find(({ user }) => user === name) }
  const v2Roots = new V2Roots(accounts, TTL_MS)
  const member = new Member({ v2Roots })
  const token = v2Roots.issue('admin', hash, member.nowMs)
  const ask = (token: string) => member.ask({ token })[0]
  t.strictSame(
    [ask(token), ...member.ask({})],
    [ERRORS.invalidToken, ERRORS.userEmpty],
    'not while they are on',
  )

  member.apply({ type, action: 'disable' })
  t.strictSame(
    [undefined, 'bob', 'ann', 'admin', 'root'].flatMap(name => member.ask({}, name)),
    [ERRORS.userEmpty, ERRORS.permissionDenied, ERRORS.permissionDenied, NOBODY, NOBODY],
  )
  t.equal(ask(token), NOBODY)
  t.equal(ask(v2Roots.issue('bob', hash, member.nowMs)), ERRORS.permissionDenied)
  t.equal(ask(token.replace(/\.(\d+)\./, '.9$1.')), ERRORS.invalidToken, 'its expiry is signed')
  t.equal(ask(v2Roots.issue('root', '', member.nowMs)), ERRORS.invalidToken, 'an empty hash signs nothing')
  t.equal(ask(v2Roots.issue('admin', hash, member.nowMs - TTL_MS)), ERRORS.invalidToken)
  admin.password = other
  t.equal(ask(token), ERRORS.invalidToken)
  accounts.isEnabled = false
  t.equal(ask(token), NOBODY)
})
