import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'

/** `Destination` is a server as the user's ssh takes it. The host may be a name of the user's ssh_config. */
export interface Destination {
  user?: string
  host: string
  port?: number
}

/** `Resolved` is what the user's ssh_config makes of a destination. */
export interface Resolved {
  host: string
  port: number
  /** The lines of `ssh -G`, by their keyword. */
  options: ReadonlyMap<string, readonly string[]>
  /** The files that IdentityFile and CertificateFile stand for, by their values in `options`. */
  paths?: ReadonlyMap<string, string>
}

export const SSH_PORT = 22
/** Neither part begins with a dash, which ssh would read as an option. */
const PLAIN = /^(?:(\w[\w.@-]{0,63})@)?(\w[\w.-]{0,252}|[\da-f]*:[\da-f]*:[\da-f:.]*)$/i
const URI = /^ssh:\/\/(?:(\w[\w.-]{0,63})@)?(?:(\w[\w.-]{0,252})|\[([\da-f:.]+)\])(?::(\d{1,5}))?\/?$/i

/** `parseDestination` reads `[USER@]HOST` or `ssh://[USER@]HOST[:PORT]`. @throws UserError */
export function parseDestination(text: string): Destination {
  const [, user, name, literal, port] = URI.exec(text) ?? PLAIN.exec(text) ?? []
  const host = name ?? literal
  if (host === undefined || Number(port ?? SSH_PORT) > 65_535)
    throw new UserError(
      `'${printable(text)}' is not a server for ssh`,
      'write USER@HOST, ssh://USER@HOST:PORT, or a name of your ssh_config',
    )
  return { host, ...(user && { user }), ...(port && { port: Number(port) }) }
}

/** `formatDestination` writes what `parseDestination` and ssh read. */
export function formatDestination({ user, host, port }: Destination): string {
  const before = user === undefined ? '' : `${user}@`
  if (port === undefined) return `${before}${host}`
  return `ssh://${before}${host.includes(':') ? `[${host}]` : host}:${port}`
}

/** `readResolved` reads the output of `ssh -G`. */
export function readResolved(text: string): Resolved {
  const options = new Map<string, string[]>()
  for (const [, key, value] of text.matchAll(/^(\S+) (.*)$/gm))
    options.set(key!, [...(options.get(key!) ?? []), value!])
  return {
    host: options.get('hostname')?.[0] ?? '',
    port: Number(options.get('port')?.[0] ?? SSH_PORT),
    options,
  }
}
