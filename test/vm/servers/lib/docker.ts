import { type StdioOptions, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, symlink } from 'node:fs/promises'
import { createServer } from 'node:net'
import { join } from 'node:path'
import type { Test } from 'tap'
import { findCompose, findDocker } from '../../../compat/lib/compose.ts'
import type { Operator } from './operator.ts'

/** A Docker daemon needs root, so the user's computer borrows that of a machine, once there is one. */
export async function lendDocker(t: Test, { env, user }: Operator, destination: string): Promise<void> {
  const [socket, config] = [join(user.home, 'docker.sock'), join(user.home, 'docker')]
  let hasBase = false
  const run = (command: string, stdio: StdioOptions) =>
    spawn('ssh', ['-o', 'BatchMode=yes', destination, command], { env, stdio })
  const relay = createServer({ pauseOnConnect: true }, async connection => {
    // BuildKit does not ask a registry mirror without TLS.
    if (!hasBase) hasBase = (await once(run('docker pull nginx', 'ignore'), 'exit'))[0] === 0
    run('docker system dial-stdio', [connection, connection, 'ignore']).on('spawn', () =>
      connection.destroy(),
    )
  })
  await once(relay.listen(socket), 'listening')
  t.teardown(() => void relay.close())
  await mkdir(join(config, 'cli-plugins'), { recursive: true })
  await symlink(join(await findCompose(), 'docker-compose'), join(config, 'cli-plugins/docker-compose'))
  Object.assign(env, {
    DOCKER_HOST: `unix://${socket}`,
    DOCKER_CONFIG: config,
    PATH: `${env.PATH}:${await findDocker()}`,
  })
}
