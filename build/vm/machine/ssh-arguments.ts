import { UserError } from '#lib/errors.ts'

/** How to reach a machine by SSH. File names are relative to the machine's folder, ssh's working directory. */
export interface SshTarget {
  user: string
  port: number
  forwardAgent?: boolean
  /** Commands share one connection, which is kept for a while after the last one. */
  isShared?: boolean
  /** Arguments for ssh that go before ours, because ssh uses the first value of a repeated option. */
  options?: readonly string[]
}

export const SSH_FILES = {
  key: 'id_ed25519',
  publicKey: 'id_ed25519.pub',
  knownHosts: 'known_hosts',
  /** The socket of the shared connection, one per user. ssh(1) replaces %r with the user name. */
  control: 'ssh-%r.sock',
} as const

/** Covers the TCP connection and the greeting, which can take a busy emulated machine more than 20 s. */
const CONNECT_TIMEOUT_S = 60
/** A guest that answers nothing for interval × count seconds is gone. */
const ALIVE_INTERVAL_S = 15
const ALIVE_COUNT_MAX = 8
/** `PERSIST_S` is how long a shared connection is kept while nobody uses it. */
const PERSIST_S = 60

/**
 * Arguments of `ssh` for a machine: nothing of the user's own configuration, keys or agents, and the host key that
 * was seen first is the one that is trusted.
 *
 * @param command what the guest's shell runs; undefined for a login shell
 */
export function sshArguments(target: SshTarget, command: string | undefined, terminal: boolean): string[] {
  // biome-ignore format: a flag and its value belong on one line
  return [
    ...(target.options ?? []),
    '-F', 'none', '-i', SSH_FILES.key, '-p', String(target.port),
    ...Object.entries(sshOptions(target)).flatMap(([name, value]) => ['-o', `${name}=${value}`]),
    ...(splitSshWords(target.options ?? []).letters.match(/t/i) ? [] : [terminal ? '-t' : '-T']),
    `${target.user}@127.0.0.1`,
    ...(command === undefined ? [] : ['--', command]),
  ]
}

function sshOptions(target: SshTarget): Record<string, string> {
  return {
    BatchMode: 'yes',
    IdentitiesOnly: 'yes',
    IdentityAgent: target.forwardAgent === true ? 'SSH_AUTH_SOCK' : 'none',
    ForwardAgent: target.forwardAgent === true ? 'yes' : 'no',
    UserKnownHostsFile: SSH_FILES.knownHosts,
    GlobalKnownHostsFile: '/dev/null',
    // The key of the guest is made at its first boot; the forwarded port changes, the machine does not.
    StrictHostKeyChecking: 'accept-new',
    HostKeyAlias: 'machine',
    CheckHostIP: 'no',
    // An emulated processor runs it nine times faster than ChaCha20. The usual ones follow.
    Ciphers: '^aes128-gcm@openssh.com',
    LogLevel: 'ERROR',
    ConnectTimeout: String(CONNECT_TIMEOUT_S),
    ServerAliveInterval: String(ALIVE_INTERVAL_S),
    ServerAliveCountMax: String(ALIVE_COUNT_MAX),
    ...(target.isShared === true
      ? { ControlMaster: 'auto', ControlPath: SSH_FILES.control, ControlPersist: String(PERSIST_S) }
      : {}),
  }
}

/**
 * The block of an ssh_config(5) that reaches a machine as `orlop ssh` does.
 *
 * @param folder of the machine, as an absolute path
 * @throws UserError when the format cannot hold that path
 */
export function sshConfig(name: string, folder: string, target: SshTarget): string {
  if (/\$\{|\p{Cc}/u.test(folder))
    throw new UserError(`ssh cannot read the path ${JSON.stringify(folder)}`, 'choose another ORLOP_HOME')
  const path = (file: string) => `"${`${folder}/${file}`.replaceAll(/["\\]/g, '\\$&').replaceAll('%', '%%')}"`
  // The user's own ssh may ask questions, and `ssh -A` must still find the agent.
  const { BatchMode: _batch, IdentityAgent: _agent, ForwardAgent: _forward, ...shared } = sshOptions(target)
  const options = {
    HostName: '127.0.0.1',
    Port: target.port,
    User: target.user,
    IdentityFile: path(SSH_FILES.key),
    ...shared,
    UserKnownHostsFile: path(SSH_FILES.knownHosts),
  }
  return [`Host ${name}`, ...Object.entries(options).map(([key, value]) => `  ${key} ${value}`)].join('\n')
}

/** Options of ssh(1) that take a value: what follows in the word, or else the next one. */
const WITH_VALUE = /[bceilmopBDEFIJLOPQRSwW]/

/** Words for ssh, as they follow a host on its own command line. */
export interface SshWords {
  options: string[]
  /** The letters of the options, such as `AL` for `-A -L 8080:localhost:80`. */
  letters: string
  command: string[]
}

/** Tells ssh's own options, which begin with a dash, from the command behind them. */
export function splitSshWords(words: readonly string[]): SshWords {
  let letters = ''
  let at = 0
  for (; /^-[^-]/.test(words[at] ?? ''); at++) {
    const word = words[at]!.slice(1)
    const value = word.search(WITH_VALUE)
    letters += value < 0 ? word : word.slice(0, value + 1)
    if (value === word.length - 1) at += 1
  }
  const command = words.slice(words[at] === '--' ? at + 1 : at)
  return { options: words.slice(0, at), letters, command }
}
