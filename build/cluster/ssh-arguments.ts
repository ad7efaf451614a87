// Arguments for the user's own ssh. Its configuration, agent and jump hosts apply to all that is not set here.

import { UserError } from '#lib/errors.ts'
import { shellQuote } from '../vm/machine/arguments.ts'
import { type Destination, parseDestination, type Resolved } from './destination.ts'
import type { Script } from './script.ts'
import type { Machine } from './settings.ts'

/** `Route` is the way to one login: ssh's options, and the host that follows them. */
export interface Route {
  options: string[]
  host: string
}

/** `Sudo` says how a login becomes root. */
export type Sudo = { kind: 'none' } | { kind: 'free' } | { kind: 'password'; password: string }

/** The output of a script follows this line. A server's shell may greet before it. */
export const BEGINNING = 'orlop-script-begins\n'
/** Settings of the user's that are for a person at a shell, and would break a script or be repeated for each one. */
export const FOR_SCRIPTS = {
  RemoteCommand: 'none',
  RequestTTY: 'no',
  ClearAllForwardings: 'yes',
  ForwardAgent: 'no',
  ForwardX11: 'no',
  LogLevel: 'ERROR',
  ConnectTimeout: '30',
  ServerAliveInterval: '15',
  ServerAliveCountMax: '8',
}

/** `optionsOf` turns settings into arguments. */
export function optionsOf(settings: Readonly<Record<string, string | number>>): string[] {
  return Object.entries(settings).flatMap(([name, value]) => ['-o', `${name}=${value}`])
}

/** `userRoute` leads to a server as the user typed it. */
export function userRoute({ user, host, port }: Destination): Route {
  return { options: [...(user ? ['-l', user] : []), ...(port ? ['-p', String(port)] : [])], host }
}

/** `quotedPath` writes a path as ssh's configuration takes it. @throws UserError */
export function quotedPath(path: string): string {
  if (/\$\{|\p{Cc}/u.test(path))
    throw new UserError(`ssh cannot read the path ${JSON.stringify(path)}`, 'rename the folder')
  return `"${path.replaceAll(/["\\]/g, '\\$&').replaceAll('%', '%%')}"`
}

/**
 * `machineSettings` lead to Orlop on a server. Its host key must be the one in the cluster's folder.
 *
 * @param resolved what this user's ssh_config makes of the machine's destination
 */
export function machineSettings(
  machine: Machine,
  resolved: Resolved,
  knownHosts: string,
): Record<string, string> {
  const typed = parseDestination(machine.ssh)
  const isUnknown = resolved.host === typed.host.toLowerCase()
  const port = typed.port ?? (isUnknown ? machine.port : undefined)
  return {
    ...(isUnknown && machine.host && { HostName: machine.host }),
    ...(port && { Port: String(port) }),
    User: 'core',
    HostKeyAlias: machine.name,
    UserKnownHostsFile: quotedPath(knownHosts),
    GlobalKnownHostsFile: '/dev/null',
    StrictHostKeyChecking: 'yes',
    UpdateHostKeys: 'no',
    CheckHostIP: 'no',
  }
}

/**
 * `remoteCommand` has a POSIX shell read a script from its input, whatever the login shell is. So no secret stands on a
 * command line, or in sudo's log.
 */
export function remoteCommand(sudo: Sudo): string {
  const prefix = { none: '', free: 'sudo -n ', password: "sudo -k -S -p '' " }[sudo.kind]
  const steps = [
    'login_home=$1 connection=$2',
    'read -r size',
    'code=$(dd bs=$size count=1 iflag=fullblock 2>/dev/null)',
    `echo ${BEGINNING.trim()}`,
    'eval "$code"',
  ]
  return `${prefix}sh -c ${shellQuote(steps.join('; '))} sh "$HOME" "$SSH_CONNECTION"`
}

/** `inputOf` returns what `remoteCommand` reads. Because of the braces, no part runs of a script that was cut off. */
export function inputOf({ text }: Script, sudo: Sudo): Buffer {
  const code = `{\nexport LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"\numask 022\n${text}\n}`
  return Buffer.from(
    `${sudo.kind === 'password' ? `${sudo.password}\n` : ''}${Buffer.byteLength(code)}\n${code}`,
  )
}

/** `sshConfigOf` returns the block of an ssh_config for a machine, with the user's way to it. */
export function sshConfigOf(machine: Machine, resolved: Resolved, knownHosts: string): string {
  const own = (key: string) => (resolved.options.get(key) ?? []).filter(value => value !== 'none')
  const settings = {
    HostName: resolved.host,
    Port: resolved.port,
    ...machineSettings(machine, resolved, knownHosts),
  }
  const lines = [
    ...Object.entries(settings).map(([key, value]) => `${key} ${value}`),
    ...own('proxyjump').map(value => `ProxyJump ${value}`),
    ...own('proxycommand').map(value => `ProxyCommand ${value}`),
    // ssh tries the keys of these names anyway, unless another one is named.
    ...own('identityfile').flatMap(path => (path.startsWith('~/.ssh/id_') ? [] : `IdentityFile "${path}"`)),
  ]
  return [`Host ${machine.name}`, ...lines.map(line => `  ${line}`)].join('\n')
}

/**
 * `sshStandIn` returns a script that fleetctl finds as its `ssh`. fleetctl names machines by their addresses in the
 * cluster and jumps through the first one; the script takes each machine's own route instead.
 */
export function sshStandIn(routes: ReadonlyMap<string, Route>): string {
  const cases = [...routes].map(([address, { options, host }]) => {
    const command = ['ssh', ...options].map(shellQuote).join(' ')
    return `  core@${address}) host=${shellQuote(host)}; go() { exec ${command} "$@"; }; break ;;`
  })
  return `#!/bin/sh
PATH=\${PATH#*:}
host=
for word; do case $word in
${cases.join('\n')}
esac; done
[ -n "$host" ] || { echo 'ssh: that machine is not one of this cluster' >&2; exit 255; }
destination=$word
for word; do
  shift
  case \${destination:+before}:$word in
    before:ProxyCommand=*) word=ControlMaster=no ;;
    before:"$destination") word=$host destination= ;;
  esac
  set -- "$@" "$word"
done
go "$@"
`
}
