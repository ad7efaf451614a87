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

/** `Sudo` says how a login becomes root. `free` is sudo without a password. */
export type Sudo =
  { kind: 'none' } | { kind: 'free' } | { kind: 'doas' } | { kind: 'password'; password: string }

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

/** The keys that ssh tries if no IdentityFile is named. The list differs between its versions. */
const DEFAULT_KEY = /^~\/\.ssh\/id_(rsa|dsa|xmss|(ecdsa|ed25519)(_sk)?)$/
const DEFAULT_KEYS_MIN = 5
const KEY_FILES = ['IdentityFile', 'CertificateFile']
/** These tokens stand for the name and the user of a login, which are others for Orlop than for the old system. */
const LOGIN_TOKEN = /%[Cknr]/
/** The other settings that lead to a server or choose a key, each with the value that need not be written. */
const WAY_IN = {
  ProxyJump: 'none',
  ProxyCommand: 'none',
  ProxyUseFdpass: 'no',
  IdentitiesOnly: 'no',
  IdentityAgent: '',
  PKCS11Provider: 'none',
  SecurityKeyProvider: 'internal',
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
  return quoted(path.replaceAll('%', '%%'))
}

function quoted(value: string): string {
  return `"${value.replaceAll(/["\\]/g, '\\$&')}"`
}

/** `keyFiles` returns the files that a keyword of `ssh -G` names. */
export function keyFiles({ options, paths }: Resolved, keyword: string): string[] {
  return (options.get(keyword) ?? []).flatMap(path => paths?.get(path) ?? [])
}

/**
 * `missingKeys` returns the arguments that give the login to Orlop the keys of the login to the old system. It lacks
 * those that the user's ssh_config chooses by the user, as with `Match user root` or `IdentityFile ~/.ssh/%r`.
 */
export function missingKeys(old: Resolved, orlop: Resolved): string[] {
  const files = KEY_FILES.flatMap(name => {
    const present = keyFiles(orlop, name.toLowerCase())
    const missing = keyFiles(old, name.toLowerCase()).filter(path => !present.includes(path))
    // ssh tries its default keys only while none is named, and the cluster's key may be one of them.
    const kept = missing.length > 0 && name === 'IdentityFile' && hasDefaultKeys(orlop) ? present : []
    return [...missing, ...kept].flatMap(path => optionsOf({ [name]: quotedPath(path) }))
  })
  const [agent] = orlop.options.has('identityagent') ? [] : (old.options.get('identityagent') ?? [])
  return agent === undefined ? files : [...files, ...optionsOf({ IdentityAgent: quotedPath(agent) })]
}

function hasDefaultKeys({ options }: Resolved): boolean {
  const paths = options.get('identityfile') ?? []
  return paths.length >= DEFAULT_KEYS_MIN && paths.every(path => DEFAULT_KEY.test(path))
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
  const [methods = 'publickey'] = resolved.options.get('preferredauthentications') ?? []
  const shunsKeys =
    resolved.options.get('pubkeyauthentication')?.[0] === 'false' || !methods.includes('publickey')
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
    // Orlop takes no password, whatever the old system took.
    ...(shunsKeys && { PubkeyAuthentication: 'yes', PreferredAuthentications: 'publickey' }),
  }
}

/**
 * `remoteCommand` has a POSIX shell read a script from its input, whatever the login shell is. So no secret stands on a
 * command line, or in sudo's log.
 */
export function remoteCommand(sudo: Sudo): string {
  const prefix = { none: '', free: 'sudo -n ', doas: 'doas -n ', password: "sudo -k -S -p '' " }[sudo.kind]
  const steps = [
    'login_home=$1 connection=$2',
    `echo ${BEGINNING.trim()}`,
    'read -r size',
    'code=$(dd bs=$size count=1 iflag=fullblock 2>/dev/null)',
    // An empty script would end well, as if the work were done.
    `eval "\${code:?did not arrive}"`,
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
  const settings = {
    HostName: resolved.host,
    Port: resolved.port,
    ...machineSettings(machine, resolved, knownHosts),
  }
  const lines = [
    ...Object.entries(settings).map(([key, value]) => `${key} ${value}`),
    ...wayIn(resolved, parseDestination(machine.ssh).host),
    ...keyLines(resolved),
  ]
  return [`Host ${machine.name}`, ...lines.map(line => `  ${line}`)].join('\n')
}

function wayIn({ options }: Resolved, host: string): string[] {
  return Object.entries(WAY_IN).flatMap(([name, usual]) => {
    const [value = usual] = options.get(name.toLowerCase()) ?? []
    if (value === usual) return []
    // %n is the name that was typed, and the block has another.
    if (name.startsWith('Proxy'))
      return `${name} ${value.replaceAll(/%./g, token => (token === '%n' ? host : token))}`
    // `ssh -G` has expanded the agent's path already.
    return `${name} ${name === 'IdentityAgent' ? quotedPath(value) : value.includes(' ') ? quoted(value) : value}`
  })
}

/** Paths stay as the user wrote them where they mean the same in the new block. */
function keyLines(resolved: Resolved): string[] {
  return KEY_FILES.flatMap(name => {
    if (name === 'IdentityFile' && hasDefaultKeys(resolved)) return []
    return (resolved.options.get(name.toLowerCase()) ?? []).map(path => {
      const expanded = LOGIN_TOKEN.test(path) ? resolved.paths?.get(path) : undefined
      return `${name} ${expanded === undefined ? quoted(path) : quotedPath(expanded)}`
    })
  })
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
