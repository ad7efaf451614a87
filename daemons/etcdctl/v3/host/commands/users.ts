import type { DescMessage, MessageInitShape } from '@bufbuild/protobuf'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import type { Method } from '#lib/etcd/v3/host/client.ts'
import type { Bytes } from '#lib/etcd/v3/keys.ts'
import { boolFlag, textFlag } from '../../../command.ts'
import { badArguments, EXIT, fail } from '../../exit.ts'
import { fromLatin1, linesOf } from '../../text.ts'
import { roleView } from '../../views/roles.ts'
import { headerFields, messageView } from '../../views/view.ts'
import type { Call, Command } from '../call.ts'

const INTERACTIVE = {
  ...boolFlag('interactive', 'with =false, read the password from a line of standard input'),
  default: 'true',
}

export const USER_COMMANDS: Command = {
  name: 'user',
  usage: 'add, show, change and delete users',
  commands: [
    {
      name: 'add',
      usage: 'add a user',
      operands: '<user>[:password]',
      flags: [
        INTERACTIVE,
        textFlag('new-user-password', 'the password; <user> is then only a name'),
        boolFlag('no-password', 'the user comes only by the common name of a certificate'),
      ],
      run: add,
    },
    {
      name: 'get',
      usage: 'show the roles of a user',
      operands: '<user>',
      flags: [boolFlag('detail', 'show what each role may do')],
      run: get,
    },
    { name: 'list', usage: 'list the users', run: list },
    { name: 'delete', usage: 'delete a user', operands: '<user>', run: remove },
    {
      name: 'passwd',
      usage: 'change the password of a user',
      operands: '<user>',
      flags: [INTERACTIVE],
      run: passwd,
    },
    { name: 'grant-role', usage: 'grant a role to a user', operands: '<user> <role>', run: grant },
    { name: 'revoke-role', usage: 'revoke a role from a user', operands: '<user> <role>', run: revoke },
  ],
}

/** `confirm` makes a change whose answer is only a header, and says `line`. */
export async function confirm<I extends DescMessage, O extends DescMessage>(
  call: Call,
  method: Method<I, O>,
  request: MessageInitShape<I>,
  line: Bytes,
): Promise<void> {
  const response = await call.ask(method, request)
  const fields = () => headerFields(response as Parameters<typeof headerFields>[0])
  await call.show(messageView(method.output, response, { simple: () => [line], fields }))
}

async function add(call: Call): Promise<void> {
  const word = nameOf(call, 'add')
  const noPassword = call.flags.on('no-password')
  const given = call.flags.text('new-user-password')
  const colon = noPassword || given !== '' ? -1 : word.indexOf(':')
  if (colon === 0) throw badArguments('empty user name is not allowed')
  const name = colon < 0 ? word : word.slice(0, colon)
  const password = noPassword
    ? ''
    : colon < 0
      ? given || (await readPassword(call, name))
      : word.slice(colon + 1)
  await confirm(
    call,
    Auth.method.userAdd,
    { name, password, options: { noPassword } },
    `User ${name} created`,
  )
}

async function passwd(call: Call): Promise<void> {
  const name = nameOf(call, 'passwd')
  const password = await readPassword(call, name)
  await confirm(call, Auth.method.userChangePassword, { name, password }, 'Password updated')
}

async function readPassword({ flags, io }: Call, name: string): Promise<string> {
  if (!flags.on('interactive')) {
    for await (const line of linesOf(io.input())) return fromLatin1(line).toString()
    return ''
  }
  const password = await io.askPassword(`Password of ${name}: `)
  if (password === '') throw badArguments('empty password')
  if ((await io.askPassword(`Type password of ${name} again for confirmation: `)) !== password)
    throw fail(EXIT.badArguments, 'given passwords are different')
  return password
}

async function get(call: Call): Promise<void> {
  const name = nameOf(call, 'get')
  const response = await call.ask(Auth.method.userGet, { name })
  if (!call.flags.on('detail')) {
    const simple = () => [`User: ${name}`, ['Roles:', ...response.roles].join(' ')]
    return await call.show(messageView(Auth.method.userGet.output, response, { simple }))
  }
  await call.say(`User: ${name}`)
  for (const role of response.roles) {
    await call.say('')
    await call.show(roleView(role, await call.ask(Auth.method.roleGet, { role })))
  }
}

async function list(call: Call): Promise<void> {
  call.operands('user list command requires no arguments', 0)
  const response = await call.ask(Auth.method.userList, {})
  await call.show(messageView(Auth.method.userList.output, response, { simple: () => response.users }))
}

async function remove(call: Call): Promise<void> {
  const name = nameOf(call, 'delete')
  await confirm(call, Auth.method.userDelete, { name }, `User ${name} deleted`)
}

async function grant(call: Call): Promise<void> {
  const [user = '', role = ''] = call.operands(
    'user grant command requires user name and role name as its argument',
    2,
  )
  await confirm(call, Auth.method.userGrantRole, { user, role }, `Role ${role} is granted to user ${user}`)
}

async function revoke(call: Call): Promise<void> {
  const [name = '', role = ''] = call.operands(
    'user revoke-role requires user name and role name as its argument',
    2,
  )
  await confirm(call, Auth.method.userRevokeRole, { name, role }, `Role ${role} is revoked from user ${name}`)
}

function nameOf(call: Call, command: string): string {
  return call.operands(`user ${command} command requires user name as its argument`, 1)[0]!
}
