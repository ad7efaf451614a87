import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { isError } from '#lib/etcd/v3/failure.ts'
import { Auth } from '#lib/etcd/v3/generated/auth_pb.js'
import { messageView } from '../../views/view.ts'
import type { Call, Command } from '../call.ts'
import { fetchPage } from '../page.ts'

export const AUTH_COMMANDS: Command = {
  name: 'auth',
  usage: 'enable, disable or show authentication',
  commands: [
    { name: 'enable', usage: 'enable authentication; the user root must exist', run: enable },
    { name: 'disable', usage: 'disable authentication', run: disable },
    { name: 'status', usage: 'show whether authentication is enabled', run: status },
  ],
}

async function enable(call: Call): Promise<void> {
  refuseWords(call, 'enable')
  try {
    await call.ask(Auth.method.authEnable, {})
  } catch (error) {
    if (!isError(error, ERRORS.rootRoleMissing)) throw error
    await call.ask(Auth.method.roleAdd, { name: 'root' }).catch(error => {
      if (!isError(error, ERRORS.roleExists)) throw error
    })
    await call.ask(Auth.method.userGrantRole, { user: 'root', role: 'root' })
    await call.ask(Auth.method.authEnable, {})
  }
  await call.say('Authentication Enabled')
  if (/"enabled":\s*false/.test((await fetchPage(await call.options(), '/v2/auth/enable')) ?? ''))
    call.warn(
      "the keys of the v2 API are still open; close them with 'user add root', 'auth enable' and " +
        `"role revoke guest --path '/*' --readwrite", each after 'ETCDCTL_API=2 etcdctl -u root'`,
    )
}

async function disable(call: Call): Promise<void> {
  refuseWords(call, 'disable')
  await call.ask(Auth.method.authDisable, {})
  await call.say('Authentication Disabled')
}

async function status(call: Call): Promise<void> {
  refuseWords(call, 'status')
  const response = await call.ask(Auth.method.authStatus, {})
  const simple = () => [
    `Authentication Status: ${response.enabled}`,
    `AuthRevision: ${response.authRevision}`,
  ]
  await call.show(messageView(Auth.method.authStatus.output, response, { simple }))
}

function refuseWords(call: Call, command: string): void {
  call.operands(`auth ${command} command does not accept any arguments`, 0)
}
