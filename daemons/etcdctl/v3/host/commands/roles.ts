import type { Flags } from '#lib/cli/flags.ts'
import { quote } from '#lib/cli/quote.ts'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import { Permission_Type } from '#lib/etcd/v3/generated/permission_pb.js'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { badArguments } from '../../exit.ts'
import { RANGE_FLAGS, spanOf } from '../../requests.ts'
import { revokedLine, roleView } from '../../views/roles.ts'
import { headerFields, messageView } from '../../views/view.ts'
import type { Call, Command } from '../call.ts'
import { confirm } from './users.ts'

export const ROLE_COMMANDS: Command = {
  name: 'role',
  usage: 'add, show, change and delete roles',
  commands: [
    { name: 'add', usage: 'add a role', operands: '<role>', run: add },
    { name: 'get', usage: 'show what a role may do', operands: '<role>', run: get },
    { name: 'list', usage: 'list the roles', run: list },
    { name: 'delete', usage: 'delete a role', operands: '<role>', run: remove },
    {
      name: 'grant-permission',
      usage: 'grant a role access to keys',
      operands: '<role> read|write|readwrite <key> [range_end]',
      flags: RANGE_FLAGS,
      run: grant,
    },
    {
      name: 'revoke-permission',
      usage: 'revoke access to keys from a role',
      operands: '<role> <key> [range_end]',
      flags: RANGE_FLAGS,
      run: revoke,
    },
  ],
}

const TYPES = new Map([
  ['read', Permission_Type.READ],
  ['write', Permission_Type.WRITE],
  ['readwrite', Permission_Type.READWRITE],
])

async function add(call: Call): Promise<void> {
  const name = nameOf(call, 'add')
  await confirm(call, Auth.method.roleAdd, { name }, `Role ${name} created`)
}

async function get(call: Call): Promise<void> {
  const role = nameOf(call, 'get')
  await call.show(roleView(role, await call.ask(Auth.method.roleGet, { role })))
}

async function list(call: Call): Promise<void> {
  call.operands('role list command requires no arguments', 0)
  const response = await call.ask(Auth.method.roleList, {})
  const fields = () => [...headerFields(response), ['"Roles" :', ...response.roles.map(quote)].join(' ')]
  await call.show(
    messageView(Auth.method.roleList.output, response, { simple: () => response.roles, fields }),
  )
}

async function remove(call: Call): Promise<void> {
  const role = nameOf(call, 'delete')
  await confirm(call, Auth.method.roleDelete, { role }, `Role ${role} deleted`)
}

async function grant(call: Call): Promise<void> {
  const usage = 'role grant command requires role name, permission type, and key [endkey] as its argument'
  const [name = '', type = '', key = '', end] = call.operands(usage, 3, 4)
  const permType = TYPES.get(type.toLowerCase())
  if (permType === undefined) throw badArguments(`invalid permission type: ${type}`)
  const perm = { permType, ...rangeOf(key, end, call.flags) }
  await confirm(call, Auth.method.roleGrantPermission, { name, perm }, `Role ${name} updated`)
}

async function revoke(call: Call): Promise<void> {
  const usage = 'role revoke-permission command requires role name and key [endkey] as its argument'
  const [role = '', key = '', end] = call.operands(usage, 2, 3)
  const range = rangeOf(key, end, call.flags)
  await confirm(
    call,
    Auth.method.roleRevokePermission,
    { role, ...range },
    revokedLine(role, key, range.rangeEnd),
  )
}

function rangeOf(key: string, end: string | undefined, flags: Flags) {
  const [flag, other] = ['from-key', 'prefix'].filter(name => flags.on(name))
  if (other !== undefined) throw badArguments('--from-key and --prefix flags are mutually exclusive')
  if (flag !== undefined && end !== undefined)
    throw badArguments(`unexpected endkey argument with --${flag} flag`)
  // No key is empty, so the smallest one stands for that.
  return spanOf(
    bytesOf(key || (flag === undefined ? '\0' : '')),
    end === undefined ? undefined : bytesOf(end),
    flags,
  )
}

function nameOf(call: Call, command: string): string {
  return call.operands(`role ${command} command requires role name as its argument`, 1)[0]!
}
