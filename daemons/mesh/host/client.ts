// The client of /run/mesh.sock.

import { UserError } from '#lib/errors.ts'
import { ClientError, request } from '#lib/http/host/client.ts'
import { type Answers, COMMANDS_PATH, type Request } from '../ctl/protocol.ts'
import { SOCKET_FILE } from './files.ts'

/** Longer than any command waits in the daemon, except flannel's, which waits for its configuration. */
const ANSWER_MS_MAX = 120_000

/** `askDaemon` runs a command in meshd. @throws UserError if it fails, or meshd does not answer */
export async function askDaemon<Asked extends Request>(
  root: string,
  command: Asked,
  signal?: AbortSignal,
): Promise<Answers[Asked['kind']]> {
  const socketPath = root + SOCKET_FILE
  const { status, headers, body } = await request({
    socketPath,
    signal,
    method: 'POST',
    url: `http://meshd${COMMANDS_PATH}`,
    body: JSON.stringify(command),
    ...(command.kind === 'flannel' ? {} : { timeoutMs: ANSWER_MS_MAX }),
  }).catch(error => Promise.reject(error instanceof ClientError ? explain(error, socketPath) : error))
  if (headers['content-type'] !== 'application/json')
    throw new UserError(`meshd answers with status ${status}`, 'see journalctl -u mesh')
  const answer = JSON.parse(body.toString())
  if (status !== 200) throw new UserError(answer.message)
  return answer
}

function explain({ kind, code, message }: ClientError, socketPath: string): UserError {
  if (code === 'EACCES')
    return new UserError(`${socketPath}: permission denied`, 'use sudo, or join the group fleet')
  if (kind === 'connect')
    return new UserError(
      'meshd does not run',
      'it needs coreos.mesh.secret in the user-data; see systemctl status mesh',
    )
  return new UserError(
    `meshd has not answered (${message})`,
    'a change may have been made: see meshctl status',
  )
}
