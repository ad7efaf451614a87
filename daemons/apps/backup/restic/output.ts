// What restic 0.18 prints, as far as we read it.

import { UserError } from '#lib/errors.ts'
import { isObject, jsonIn } from '#lib/object.ts'
import { printable } from '#lib/printable.ts'

/** restic's exit statuses, two of ours for a run that we end, and one for a snapshot that is not there. */
export const STATUS = {
  incomplete: 3,
  absent: 10,
  locked: 11,
  password: 12,
  silent: -1,
  full: -2,
  unknownId: -3,
} as const

const REASON_LENGTH_MAX = 300
/** restic tries a request again for 15 minutes. These many take about 5 seconds and a minute. */
const RETRIES_MAX = { opening: 3, later: 6 }
const NETWORK = /dial tcp|timeout|deadline|EOF|connection|no such host|\(50[234]\)/i
const UNKNOWN_ID = /failed to (load|find) snapshot|no matching ID/
const SSH = 'subprocess ssh: '
/** restic may end before it has passed on all of ssh's lines, so the first of its warning has to be enough. */
const HOST_KEY = /^@{20}|^No \S+ host key is known|^Host key verification failed/
const WRONG_HOST_KEY = 'its host key is not the one that --known-hosts gave'
const RETRY = /^(.*?) returned error, retrying after \S+: (.*)$/

/** `ResticError` has one of `STATUS`, or 1. */
export class ResticError extends UserError {
  readonly status: number

  constructor(status: number, message: string, hint?: string) {
    super(message, hint)
    this.status = status
  }
}

/** `hasStatus` tells whether restic has ended in this way. */
export function hasStatus(error: unknown, status: number): error is ResticError {
  return error instanceof ResticError && error.status === status
}

/** `Complaints` reads restic's stderr. */
export class Complaints {
  readonly #retries = new Map<string, number>()
  #first = ''
  #fatal = ''
  #last = ''
  #ssh = 'ssh has exited; check the address, the login and the host key'
  #verdict: number | undefined

  /** It is true once waiting for restic has no use. */
  get isHopeless(): boolean {
    return this.#verdict !== undefined
  }

  hear(line: string): void {
    if (/HTTP response \(507\)/.test(line)) this.#verdict ??= STATUS.full
    if (this.isHopeless || line.trim() === '') return
    const [, request, why] = RETRY.exec(line) ?? []
    if (request !== undefined) {
      const count = (this.#retries.get(request) ?? 0) + 1
      this.#retries.set(request, count)
      if (count < RETRIES_MAX[request.includes('<config') ? 'opening' : 'later']) return
      this.#verdict = STATUS.silent
      this.#fatal = why!
      return
    }
    const { message_type: type, message = '', error, item = '' } = jsonOf(line) ?? {}
    if (type === 'exit_error' || line.startsWith('Fatal:')) this.#fatal = type ? String(message) : line
    else if (type === 'error') this.#first ||= `${item && `${item}: `}${(error as Error)?.message ?? message}`
    else if (line.startsWith(SSH)) this.#hearSsh(line.slice(SSH.length))
    else this.#last = line
  }

  #hearSsh(line: string): void {
    if (this.#ssh !== WRONG_HOST_KEY) this.#ssh = HOST_KEY.test(line) ? WRONG_HOST_KEY : line
  }

  /** @param place names the repository's machine or URL; `secrets` are cut from restic's words */
  failure(exit: number, place: string, secrets: readonly string[]): ResticError {
    const status = this.#verdict ?? (exit === 1 && UNKNOWN_ID.test(this.#fatal) ? STATUS.unknownId : exit)
    // restic only says that the connection was closed.
    if (this.#fatal.includes('unable to start the sftp session'))
      return new ResticError(STATUS.silent, `${place} cannot be reached: ${printable(this.#ssh)}`)
    const said =
      (this.isHopeless ? this.#fatal : this.#first) || this.#fatal || this.#last || `status ${exit}`
    const plain = secrets.reduce((text, secret) => text.replaceAll(secret, '***'), said.split('\n', 1)[0]!)
    const why = printable(plain.replace(/^Fatal: /, '')).slice(0, REASON_LENGTH_MAX)
    const messages: Record<number, [string, string?]> = {
      [STATUS.absent]: [`${place} has no repository`],
      [STATUS.locked]: [
        `${place} is locked: ${why}`,
        'if that restic has died, wait 30 minutes or run restic unlock --remove-all',
      ],
      [STATUS.password]: [`the password does not open the repository at ${place}`],
      [STATUS.silent]: NETWORK.test(why)
        ? [`${place} does not answer: ${why}`]
        : [`${place} refuses: ${why}`],
      [STATUS.full]: [`${place} has no room`, 'free some there, or choose another place'],
      [STATUS.incomplete]: [`a file cannot be read: ${why}`],
    }
    return new ResticError(status, ...(messages[status] ?? [`restic on ${place}: ${why}`]))
  }
}

/** `jsonOf` reads a line of `--json`. restic prints some plain lines in between. */
export function jsonOf(line: string): Record<string, unknown> | undefined {
  const value = line.startsWith('{') ? jsonIn(line) : undefined
  return isObject(value) ? value : undefined
}

/** `literal` turns a name into a pattern of restic that matches nothing else. */
export function literal(name: string): string {
  return name.replaceAll(/[\\*?[]/g, '\\$&')
}
