import type { DescMessage, DescMethod, MessageInitShape, MessageShape } from '@bufbuild/protobuf'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import type { Call, Method, Methods } from '#lib/grpc/call.ts'
import { Status } from '#lib/grpc/status.ts'
import type { Passwords } from '../../auth/passwords.ts'
import { Failure } from '../../member/service.ts'
import type { Identities } from '../../users/identity.ts'
import type { UserChange, Who } from '../../users/types.ts'
import { afterBarrier, asCurrentRoot, withSender } from '../access.ts'
import type { RpcContext } from '../context.ts'
import { headerOf, statusOf, unary } from '../method.ts'
import { Login } from './login.ts'
import { PasswordQueue } from './password-queue.ts'
import {
  changedPassword,
  type NewPassword,
  passwordOfNewUser,
  readPermission,
  readRange,
  writePermission,
} from './requests.ts'

export interface AuthOptions {
  identities: Pick<Identities, 'jwt' | 'v2Roots'>
  passwords: Passwords
  /** Secrets of tokens come from here, so it must be unpredictable. */
  randomBytes(length: number): Uint8Array
}

type Described<I extends DescMessage, O extends DescMessage> = DescMethod & { input: I; output: O }
type Entry = [path: string, method: Method]

const type = 'users'

/** `authMethods` makes the Auth service (docs/protocols/etcd-v3-users.md). */
export function authMethods(
  context: RpcContext,
  { identities, passwords, randomBytes }: AuthOptions,
): Methods {
  const queue = new PasswordQueue(passwords)
  const login = new Login(context, { queue, jwt: identities.jwt, v2Roots: identities.v2Roots, randomBytes })
  const { authenticate } = Auth.method
  const logIn = unary(authenticate, ({ name, password }, answer, call) =>
    login.run(name, password, call, token =>
      answer(token instanceof Status ? token : { header: headerOf(context), token }),
    ),
  )
  return new Map([
    [pathOf(authenticate), logIn],
    ...readingMethods(context),
    ...changingMethods(context),
    ...passwordMethods(context, queue),
  ])
}

function readingMethods(context: RpcContext): Entry[] {
  const { users } = context.v3
  const { method } = Auth
  const read = <I extends DescMessage, O extends DescMessage>(
    described: Described<I, O>,
    respond: (request: MessageShape<I>, who: Who) => MessageInitShape<O> | Status,
  ): Entry => [
    pathOf(described),
    unary<I, O>(described, (request, answer, call) =>
      asCurrentSender(context, call, who => {
        const response = respond(request, who)
        answer(response instanceof Status ? response : { ...response, header: headerOf(context) })
      }),
    ),
  ]
  const permit = (who: Who, isOwn: boolean) => (isOwn ? users.permitUser(who) : users.permitRoot(who))
  return [
    read(
      method.authStatus,
      (_, who) =>
        users.permitRoot(who) ?? { enabled: users.isEnabled, authRevision: BigInt(users.authRevision) },
    ),
    read(method.userList, (_, who) => users.permitRoot(who) ?? { users: users.userNames() }),
    read(method.roleList, (_, who) => users.permitRoot(who) ?? { roles: users.roleNames() }),
    read(method.userGet, ({ name }, who) => {
      const user = users.user(name)
      return (
        permit(who, name === who.user) ?? (user ? { roles: [...user.roles].sort() } : ERRORS.userNotFound)
      )
    }),
    read(method.roleGet, ({ role }, who) => {
      const refusal = permit(who, users.user(who.user)?.roles.has(role) === true)
      if (refusal !== undefined) return refusal
      const perm = users.permissionsOf(role)?.map(writePermission)
      return perm === undefined ? ERRORS.roleNotFound : { perm }
    }),
  ]
}

/** The table checks the sender again when it applies an entry. The check here keeps strangers from filling the log. */
function changingMethods(context: RpcContext): Entry[] {
  const { method } = Auth
  const change = <I extends DescMessage>(
    described: Described<I, DescMessage>,
    changeOf: (request: MessageShape<I>) => UserChange | Status,
  ): Entry => [
    pathOf(described),
    unary<I, DescMessage>(described, (request, answer, call) =>
      asCurrentRoot(context, call, who => {
        const wanted = changeOf(request)
        if (wanted instanceof Status) answer(wanted)
        else propose(context, wanted, who, answer)
      }),
    ),
  ]
  return [
    change(method.authEnable, () => ({ type, action: 'enable' })),
    change(method.authDisable, () => ({ type, action: 'disable' })),
    change(method.userDelete, ({ name }) => ({ type, action: 'deleteUser', user: name })),
    change(method.userGrantRole, ({ user, role }) => ({ type, action: 'grantRole', user, role })),
    change(method.userRevokeRole, ({ name, role }) => ({ type, action: 'revokeRole', user: name, role })),
    change(method.roleAdd, ({ name }) => ({ type, action: 'addRole', role: name })),
    change(method.roleDelete, ({ role }) => ({ type, action: 'deleteRole', role })),
    change(method.roleGrantPermission, ({ name, perm }) => {
      const permission = readPermission(perm)
      return permission instanceof Status
        ? permission
        : { type, action: 'grantPermission', role: name, permission }
    }),
    change(method.roleRevokePermission, request => ({
      type,
      action: 'revokePermission',
      role: request.role,
      ...readRange(request),
    })),
  ]
}

function passwordMethods(context: RpcContext, queue: PasswordQueue): Entry[] {
  const { userAdd, userChangePassword } = Auth.method
  const setPassword = (
    action: 'addUser' | 'changePassword',
    user: string,
    password: NewPassword | Status,
    answer: Answer,
    call: Call,
  ): void =>
    asCurrentRoot(context, call, who => {
      const store = (hash: string | Status): void =>
        hash instanceof Status ? answer(hash) : propose(context, { type, action, user, hash }, who, answer)
      if (password instanceof Status) answer(password)
      else if ('hash' in password) store(password.hash)
      else queue.hash(password.plain, call, store)
    })
  const add = unary(userAdd, (request, answer, call) => {
    const password = passwordOfNewUser(request, request.options?.noPassword === true)
    setPassword('addUser', request.name, password, answer, call)
  })
  const change = unary(userChangePassword, (request, answer, call) =>
    setPassword('changePassword', request.name, changedPassword(request), answer, call),
  )
  return [
    [pathOf(userAdd), add],
    [pathOf(userChangePassword), change],
  ]
}

type Answer = (response: { header: ReturnType<typeof headerOf> } | Status) => void

function propose(context: RpcContext, change: UserChange, who: Who, answer: Answer): void {
  context.v3.write(change, who, result =>
    answer(
      result instanceof Status || result instanceof Failure
        ? statusOf(result)
        : { header: headerOf(context) },
    ),
  )
}

/** `asCurrentSender` finds the sender once this member has applied all changes that were answered before the call. */
function asCurrentSender(context: RpcContext, call: Call, act: (who: Who) => void): void {
  afterBarrier(context, call, () => withSender(context, call, act))
}

function pathOf({ parent, name }: DescMethod): string {
  return `/${parent.typeName}/${name}`
}
