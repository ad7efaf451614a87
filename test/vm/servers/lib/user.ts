import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { shellQuote } from '../../../../build/vm/machine/arguments.ts'
import type { Hall } from './server.ts'
import { ADDRESSES } from './uplink.ts'

/** The relay always connects, so only the wait for the greeting shows that a server is down. */
const CONNECT_SECONDS_MAX = 30

/** `User` is a person's account on the host. */
export interface User {
  home: string
  publicKey: string
  /** This process's environment without an SSH agent, with the user's HOME, and with the user's `ssh` first in PATH. */
  env: NodeJS.ProcessEnv
}

/** `addUser` makes a home with a key. OpenSSH ignores $HOME, so the user's `ssh` names the configuration. */
export async function addUser(
  { laboratory: { tools, cache }, folder, uplink }: Hall,
  name: string,
): Promise<User> {
  const home = join(folder, name)
  const [bin, key, config] = [join(home, 'bin'), join(home, '.ssh/id_ed25519'), join(home, '.ssh/config')]
  for (const path of [bin, join(home, '.ssh')]) await mkdir(path, { recursive: true, mode: 0o700 })
  await tools.run('ssh-keygen', ['-q', '-t', 'ed25519', '-N', '', '-C', name, '-f', key])
  const hosts = ADDRESSES.map(
    address => `Host ${address}\n  ProxyCommand ${uplink.relayCommand(uplink.hostPort(address, 22))}\n`,
  )
  await writeFile(
    config,
    `${hosts.join('')}Host *
  # Nothing outside the site can be reached.
  ProxyCommand false
  IdentityFile "${key}"
  IdentitiesOnly yes
  UserKnownHostsFile "${join(home, '.ssh/known_hosts')}"
  GlobalKnownHostsFile /dev/null
  StrictHostKeyChecking accept-new
  ConnectTimeout ${CONNECT_SECONDS_MAX}
`,
  )
  for (const [program, words] of Object.entries({ ssh: ['-F', config], 'ssh-keygen': [] })) {
    const command = [join(tools.programs, program), ...words].map(shellQuote).join(' ')
    await writeFile(join(bin, program), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 })
  }
  const { SSH_AUTH_SOCK: _, ...inherited } = process.env
  // The cache would otherwise move with HOME.
  const env = { ...inherited, HOME: home, PATH: `${bin}:${inherited.PATH}`, ORLOP_CACHE: cache.root }
  return { home, publicKey: (await readFile(`${key}.pub`, 'utf8')).trim(), env }
}
