import { UserError } from '#lib/errors.ts'

/** The command line is wrong, as opposed to the work that it asks for: exit status 2. */
export class ServeUsageError extends UserError {}

export interface ServeFlag {
  type: 'boolean' | 'string'
  /** The placeholder for the value in the help. */
  value?: string
  help: string
  default?: string
  multiple?: boolean
}

/** The flags of `orlop serve` and of `update-server`, which are one program. */
export const SERVE_FLAGS: Record<string, ServeFlag> = {
  data: { type: 'string', value: 'DIR', help: 'folder of the database; created if missing' },
  listen: { type: 'string', value: 'HOST:PORT', help: 'address to listen on', default: '127.0.0.1:8000' },
  'tls-cert': { type: 'string', value: 'FILE', help: 'certificate chain in PEM; enables HTTPS' },
  'tls-key': { type: 'string', value: 'FILE', help: 'its private key' },
  release: { type: 'string', value: 'DIR', help: 'folder of releases; may be repeated', multiple: true },
  url: {
    type: 'string',
    value: 'URL',
    help: 'base URL for release downloads: a reverse proxy, or another server',
  },
  'secret-file': {
    type: 'string',
    value: 'FILE',
    help: 'file with a secret; machines must use /v1/update/SECRET',
  },
  hook: { type: 'string', value: 'URL', help: 'web hook that receives roll-out events by POST' },
  role: { type: 'string', value: 'ROLE', help: 'token: admin or viewer', default: 'viewer' },
  list: { type: 'boolean', help: 'token: show names and roles' },
  json: { type: 'boolean', help: 'token --list: print JSON' },
  remove: { type: 'boolean', help: 'token: revoke it' },
  server: {
    type: 'string',
    value: 'URL',
    help: 'fake: URL of the update server',
    default: 'http://127.0.0.1:8000',
  },
  machines: { type: 'string', value: 'N', help: 'fake: number of machines', default: '1000' },
  failing: {
    type: 'string',
    value: 'PART',
    help: 'fake: fraction of machines whose updates fail',
    default: '0',
  },
  speed: { type: 'string', value: 'N', help: 'fake: speed-up over real time', default: '60' },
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
    throw new ServeUsageError(
      `--listen must be HOST:PORT, such as 127.0.0.1:8000 or [::]:8000, not '${text}'`,
    )
  return { host: inner ?? (plain || '0.0.0.0'), port: Number(port) }
}

/** Parses an HTTP or HTTPS URL and strips trailing slashes. @throws ServeUsageError */
export function readUrl(flag: string, text: string): string {
  if (/^https?:\/\/[^/]/i.test(text) && URL.canParse(text)) return text.replace(/\/+$/, '')
  throw new ServeUsageError(`--${flag} must be a URL that begins with https:// or http://, not '${text}'`)
}

/** Reads a number within bounds. @throws ServeUsageError */
export function readNumber(flag: string, text: string, { min, max }: { min: number; max: number }): number {
  const number = Number(text)
  if (text.trim() !== '' && number >= min && number <= max) return number
  throw new ServeUsageError(`--${flag} must be a number from ${min} to ${max}, not '${text}'`)
}
