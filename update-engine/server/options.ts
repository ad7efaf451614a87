import { UserError } from '#lib/errors.ts'

/** The command line is wrong, as opposed to the work that it asks for: exit status 2. */
export class ServeUsageError extends UserError {}

/** A flag, for parsing and for the help. */
export interface ServeFlag {
  type: 'boolean' | 'string'
  /** The placeholder for the value in the help. */
  value?: string
  help: string
  default?: string
  /** The flag may be repeated. */
  multiple?: boolean
}

/** The flags of `orlop serve` and of `update-server`, which are one program. */
export const SERVE_FLAGS: Record<string, ServeFlag> = {
  data: { type: 'string', value: 'DIR', help: 'folder of the database; made when it is not there' },
  listen: { type: 'string', value: 'HOST:PORT', help: 'where to answer', default: '127.0.0.1:8000' },
  'tls-cert': { type: 'string', value: 'FILE', help: 'certificate and those between, in PEM: answers https' },
  'tls-key': { type: 'string', value: 'FILE', help: 'its private key' },
  release: { type: 'string', value: 'DIR', help: 'folder of releases; may be repeated', multiple: true },
  url: {
    type: 'string',
    value: 'URL',
    help: 'where machines fetch releases: a reverse proxy, or another server',
  },
  'secret-file': {
    type: 'string',
    value: 'FILE',
    help: 'has a secret: machines ask at /v1/update/SECRET, and nowhere else',
  },
  hook: { type: 'string', value: 'URL', help: 'told what becomes of roll-outs, by POST' },
  role: { type: 'string', value: 'ROLE', help: 'token: admin or viewer', default: 'viewer' },
  list: { type: 'boolean', help: 'token: show names and roles' },
  json: { type: 'boolean', help: 'token --list: print JSON' },
  remove: { type: 'boolean', help: 'token: revoke it' },
  server: { type: 'string', value: 'URL', help: 'fake: whom to ask', default: 'http://127.0.0.1:8000' },
  machines: { type: 'string', value: 'N', help: 'fake: how many', default: '1000' },
  failing: {
    type: 'string',
    value: 'PART',
    help: 'fake: which part of them no new version suits',
    default: '0',
  },
  speed: { type: 'string', value: 'N', help: 'fake: so many times as fast as real ones', default: '60' },
}

/** The server's command line, independent of the parser used. */
export interface Given {
  operands: readonly string[]
  text(flag: string): string | undefined
  all(flag: string): string[]
  set(flag: string): boolean
}

/** The server's subcommands other than serving. */
export const SERVE_TASKS = ['token', 'export', 'import', 'fake'] as const

/** Reads `HOST:PORT`. @throws ServeUsageError */
export function readAddress(text: string): { host: string; port: number } {
  const [, inner, plain, port] = /^(?:\[([0-9a-f:.]+)\]|([^:[\]]*)):(\d{1,5})$/i.exec(text) ?? []
  if (port === undefined || Number(port) > 65_535)
    throw new ServeUsageError(`--listen must be HOST:PORT, as 127.0.0.1:8000 or [::]:8000, not '${text}'`)
  return { host: inner ?? (plain || '0.0.0.0'), port: Number(port) }
}

/** Parses an HTTP or HTTPS URL and strips trailing slashes. @throws ServeUsageError */
export function readUrl(flag: string, text: string): string {
  if (/^https?:\/\/[^/]/i.test(text) && URL.canParse(text)) return text.replace(/\/+$/, '')
  throw new ServeUsageError(
    `--${flag} must be an address that begins with https:// or http://, not '${text}'`,
  )
}

/** Reads a number within bounds. @throws ServeUsageError */
export function readNumber(flag: string, text: string, { min, max }: { min: number; max: number }): number {
  const number = Number(text)
  if (text.trim() !== '' && number >= min && number <= max) return number
  throw new ServeUsageError(`--${flag} must be a number from ${min} to ${max}, not '${text}'`)
}
