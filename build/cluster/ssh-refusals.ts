// The refusals of ssh, a server or sudo to run a script as root, and the way out. They have no statuses that tell their
// failures apart, so their words decide. Words that no rule knows are still shown.

import { printable } from '#lib/printable.ts'
import { type Destination, formatDestination } from './destination.ts'

/** All but `connection` are refusals of a server that has answered. With `account` it lets the user in, and runs nothing. */
export type Obstacle = 'connection' | 'login' | 'account' | 'sudo'

export interface Refusal {
  kind: Obstacle
  reason: string
}

/** `SshExit` is what is left of an ssh whose script has not begun. */
export interface SshExit {
  status: number
  stdout: string
  stderr: string
}

export const SSH_FAILED = 255
export const LOGIN_REFUSED = /Permission denied|Host key verification failed|Too many authentication/
const QUOTED_LINES_MAX = 3
const QUOTED_LENGTH_MAX = 400
/** These lines come with logins that work, too. */
const ASIDE = /^Warning: Permanently added|^sudo: unable to resolve host|setlocale/
/** cloud-init's forced command for root names the image's own user, or NONE. Old images of Amazon word it their own way. */
const OTHER_USER = /^Please login as the (?:user "(?!NONE")(\w[\w.-]{0,63})"|(\w[\w.-]{0,63}) user) rather/
const EXPIRED = /password has expired|password is expired|Password expired|change your password/i
const NO_SHELL = /account is (currently )?not available|allows sftp connections only|^Please login as/
const ANOTHER_USER = 'log in as another user, who is root or has sudo'

/** `refusalOf` says why a script has not begun. */
export function refusalOf({ status, stdout, stderr }: SshExit, destination: Destination): Refusal {
  const [printed, errors] = [linesIn(stdout), linesIn(stderr)]
  if (status === SSH_FAILED) return failureOfSsh(errors)
  const find = (words: RegExp) => [...printed, ...errors].findLast(line => words.test(line))
  const account = (line: string, way: string): Refusal => ({
    kind: 'account',
    reason: `it says ${quoted([line])}; ${way}`,
  })
  const [redirection, expired, closed] = [OTHER_USER, EXPIRED, NO_SHELL].map(find)
  if (redirection !== undefined) {
    const [, user, older] = OTHER_USER.exec(redirection)!
    return account(redirection, `name it as ${formatDestination({ ...destination, user: (user ?? older)! })}`)
  }
  if (expired !== undefined) return account(expired, changePassword(destination))
  if (closed !== undefined) return account(closed, ANOTHER_USER)
  if (errors.some(line => /^(sudo|sudo-rs|doas): /.test(line)))
    return { kind: 'sudo', reason: `it says ${quoted(errors)}` }
  // The kind is `connection`, since a system that starts or shuts down ends logins in the same way.
  const said = printed.length > 0 ? printed : errors
  const detail =
    said.length > 0 ? `says ${quoted(said)}` : `ends with status ${status}, as the shell /bin/false does`
  return { kind: 'connection', reason: `the login runs no command, and ${detail}` }
}

function failureOfSsh(errors: string[]): Refusal {
  const refused = errors.findLast(line => LOGIN_REFUSED.test(line))
  if (refused !== undefined) {
    const way = refused.includes('Too many')
      ? '; give it an IdentityFile and `IdentitiesOnly yes` in ~/.ssh/config'
      : ''
    return { kind: 'login', reason: `${refused}${way}` }
  }
  const ended = errors.findLast(line => /account has expired/.test(line))
  if (ended !== undefined) return { kind: 'account', reason: `it says ${quoted([ended])}; ${ANOTHER_USER}` }
  const last = errors.at(-1) ?? 'the connection was closed'
  // The reason for a closed connection stands before that line: it is PAM's, or a jump host's.
  const before = last.startsWith('Connection closed by') ? errors.slice(0, -1) : []
  return { kind: 'connection', reason: before.length > 0 ? `${last} after ${quoted(before)}` : last }
}

/** `wantsPassword` reads what sudo or sudo-rs says without a password, or to a wrong one. */
export function wantsPassword(said: string): boolean {
  return /(password|authentication) is required|incorrect (password|authentication)|(Sorry|failed), try again/i.test(
    said,
  )
}

/** `sudoRefusal` explains a refusal of sudo that no password mends. */
export function sudoRefusal(said: string, user: string, destination: Destination): string {
  const lines = linesIn(said)
  const add = (rule: string) => `add \`${rule}\` as the last line with visudo`
  let way = `log in as root, or have root ${add(`${user} ALL=(ALL) NOPASSWD: ALL`)}`
  if (/must have a tty/.test(said)) way = `${add(`Defaults:${user} !requiretty`)}, or log in as root`
  else if (EXPIRED.test(said)) way = changePassword(destination)
  else if (!/not in the sudoers|not allowed to|may not run|can't do that/.test(said))
    way = 'mend that, or log in as root'
  return `sudo ${lines.length > 0 ? `says ${quoted(lines)}` : 'fails without a word'}; ${way}`
}

/** `noSudoRefusal` explains a server without sudo. @param doas what doas has said, if the server has it */
export function noSudoRefusal(doas: string | undefined, user: string): string {
  if (doas === undefined)
    return `${user} is not root, and the server has neither sudo nor doas; log in as root, or install sudo`
  // doas reads a password only from a terminal, and a script has none.
  return `doas says ${quoted(linesIn(doas))}; log in as root, or make \`permit nopass ${user}\` the last rule of doas.conf`
}

function changePassword(destination: Destination): string {
  return `set a new password with \`ssh ${formatDestination(destination)}\` first`
}

function linesIn(text: string): string[] {
  return text
    .split('\n')
    .map(line => printable(line).trim().slice(0, QUOTED_LENGTH_MAX))
    .filter(line => line !== '' && !ASIDE.test(line))
}

function quoted(lines: readonly string[]): string {
  return `'${lines.slice(-QUOTED_LINES_MAX).join(' ').slice(-QUOTED_LENGTH_MAX)}'`
}
