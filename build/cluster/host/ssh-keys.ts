// The keys that the user's ssh offers to a server, by the rules of ssh_config(5).

import { userInfo } from 'node:os'
import { tryTool } from '#lib/host/run.ts'
import { type Resolved, readResolved } from '../destination.ts'
import { distinct, findLogins, fingerprintOf, type Login } from '../logins.ts'
import { keyFiles, type Route } from '../ssh-arguments.ts'

/**
 * `expandKeyPaths` returns the field `paths` of `Resolved`. `ssh -G` prints the paths of keys as they were written, but
 * expands that of the control socket by the same rules. So ssh itself does the work, and opens nothing.
 */
export async function expandKeyPaths({ options }: Resolved, route: Route): Promise<Map<string, string>> {
  const paths = new Map<string, string>()
  for (const path of [...(options.get('identityfile') ?? []), ...(options.get('certificatefile') ?? [])]) {
    if (path === 'none') continue
    if (!/%|\$\{|^~[^/]/.test(path)) {
      paths.set(path, inHome(path))
      continue
    }
    const { stdout } = await tryTool('ssh', ['-G', '-T', '-S', path, ...route.options, '--', route.host])
    // A path that ssh cannot expand ends the login too, which then says why.
    const [expanded] = readResolved(stdout.toString()).options.get('controlpath') ?? []
    if (expanded !== undefined) paths.set(path, expanded)
  }
  return paths
}

/** `offeredKeys` returns the keys that ssh can use without asking. A certificate is none: authorized_keys cannot list it. */
export async function offeredKeys(resolved: Resolved): Promise<Login[]> {
  const files = keyFiles(resolved, 'identityfile')
  const [inAgent, ...inFiles] = await Promise.all([
    agentKeys(resolved),
    ...files.map(async path => findLogins(await keygen('-y', '-P', '', '-f', path))),
  ])
  const isOnlyNamed = resolved.options.get('identitiesonly')?.[0] === 'yes'
  const named = isOnlyNamed && inAgent.length > 0 ? await fingerprintsIn(files) : []
  const allowed = inAgent.filter(({ key }) => !isOnlyNamed || named.includes(fingerprintOf(key)))
  return distinct([...allowed, ...inFiles.flat()]).filter(({ key }) => !key.includes('-cert-'))
}

async function agentKeys({ options }: Resolved): Promise<Login[]> {
  const [agent = 'SSH_AUTH_SOCK'] = options.get('identityagent') ?? []
  const variable = /^\$(\w+)$|^(SSH_AUTH_SOCK)$/.exec(agent)
  const socket = variable ? process.env[(variable[1] ?? variable[2])!] : inHome(agent)
  if (agent === 'none' || !socket) return []
  // With `env`, a missing ssh-add is an agent without keys.
  const { stdout } = await tryTool('env', [`SSH_AUTH_SOCK=${socket}`, 'ssh-add', '-L'])
  return findLogins(stdout.toString())
}

/** An IdentityFile names a key of the agent by being its public key, by having one beside it, or by its unencrypted head. */
async function fingerprintsIn(files: readonly string[]): Promise<string[]> {
  const lines = await Promise.all(
    files.flatMap(path => [path, `${path}.pub`]).map(path => keygen('-l', '-E', 'sha256', '-f', path)),
  )
  return lines.flatMap(line => (/-CERT\)$/m.test(line) ? [] : (line.split(' ')[1] ?? [])))
}

async function keygen(...words: string[]): Promise<string> {
  return (await tryTool('ssh-keygen', words)).stdout.toString()
}

/** ssh takes the home from the list of users, whatever HOME says. */
function inHome(path: string): string {
  return path.replace(/^~(?=\/)/, () => userInfo().homedir)
}
