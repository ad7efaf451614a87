import { randomBytes } from 'node:crypto'
import t from 'tap'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import type { Call } from '#lib/grpc/call.ts'
import { Status } from '#lib/grpc/status.ts'
import { Bcrypt } from '../../auth/bcrypt.ts'
import { Passwords } from '../../auth/passwords.ts'
import { Jwt } from '../../users/jwt.ts'
import { makeSigner } from '../../users/signer.ts'
import { UserTable } from '../../users/table.ts'
import type { UserChange, Who } from '../../users/types.ts'
import type { RpcContext } from '../context.ts'
import { Login } from './login.ts'
import { PasswordQueue, QUEUED_MAX } from './password-queue.ts'
import { changedPassword, passwordOfNewUser } from './requests.ts'

const type = 'users'
const OPEN = { isOver: false } as Call
const [OLD, NEW] = [hashOf('old'), hashOf('new')]

function hashOf(password: string): string {
  const work = new Bcrypt(password, new Uint8Array(16), 4)
  work.step(16)
  return work.result()
}

/** `steps` runs what was put off, one step at a time, so that a test can come between any two. */
function world() {
  const steps: (() => void)[] = []
  const later = (step: () => void): void => void steps.push(step)
  const settle = (count = Number.POSITIVE_INFINITY): void => {
    for (let done = 0; done < count && steps.length > 0; done++) steps.shift()!()
  }
  return { steps, later, settle, queue: new PasswordQueue(new Passwords({ randomBytes, later }, 4)) }
}

t.test('the old password yields no token, wherever its change falls into a login', async t => {
  const signer = makeSigner('HS256', { publicKey: undefined, privateKey: Buffer.from('k') })
  for (const jwt of [undefined, new Jwt(signer, 5000)]) {
    const outcomes: string[] = []
    for (const stepsBefore of [0, 1, 2, 3]) {
      const { later, settle, queue } = world()
      const users = new UserTable()
      const apply = (change: UserChange, who: Who = { user: 'root', authRevision: 9 }) =>
        users.apply(change, who, 8)
      apply({ type, action: 'addUser', user: 'root', hash: OLD })
      apply({ type, action: 'grantRole', user: 'root', role: 'root' })
      apply({ type, action: 'enable' })
      const write = (change: UserChange, who: Who, done: (result: unknown) => void) =>
        later(() => done(apply(change, who)))
      const context = { member: { readBarrier: later }, v3: { users, write }, env: { wallClock: () => 0 } }
      new Login(context as unknown as RpcContext, { queue, jwt, randomBytes }).run(
        'root',
        'old',
        OPEN,
        token =>
          outcomes.push(
            token === ERRORS.authFailed ? 'failed' : `${typeof token} for ${users.user('root')!.hash}`,
          ),
      )
      settle(stepsBefore)
      apply({ type, action: 'changePassword', user: 'root', hash: NEW })
      settle()
    }
    const inTime = `string for ${OLD}`
    t.strictSame(outcomes, ['failed', 'failed', jwt ? inTime : 'failed', inTime])
  }
})

t.test('the queue hashes one at a time, is bounded, and lets a known password pass', async t => {
  const { steps, settle, queue } = world()
  const answers: (boolean | Status)[] = []
  const check = (password: string, call = OPEN) => queue.check(password, OLD, call, one => answers.push(one))
  for (let count = 0; count < 2 * QUEUED_MAX; count++) check('old')
  settle()
  t.strictSame(answers.splice(0), Array(2 * QUEUED_MAX).fill(true))

  const flood = { isOver: false }
  for (let count = 0; count <= QUEUED_MAX + 1; count++) check(`guess ${count}`, flood as Call)
  check('old')
  t.strictSame([answers.splice(0), steps.length], [[ERRORS.tooManyRequests, true], 1])
  flood.isOver = true
  check('wrong')
  settle()
  t.strictSame(answers, [false, false], 'calls that are over cost nothing')
})

t.test('a given hash must be one of bcrypt that can be checked in time', async t => {
  const given = (hash: string) => ({ password: '', hashedPassword: Buffer.from(hash).toString('base64') })
  t.strictSame(passwordOfNewUser(given(OLD), false), { hash: OLD })
  t.strictSame(passwordOfNewUser(given(OLD), true), { hash: '' })
  t.strictSame(changedPassword({ ...given(OLD), password: 'p' }), { plain: 'p' })
  for (const hash of ['secret', OLD.slice(0, -1), OLD.replace('$04$', '$31$')])
    t.equal(changedPassword(given(hash)) instanceof Status, true, hash)
})
