// The lines of a backend for a route's guard, redirect and compression: docs/apps-ingress.md.

import type { Guard, Route } from '#lib/apps/revision.ts'
import { UserError } from '#lib/errors.ts'
import { normalNetwork } from '#lib/network.ts'
import { type Keep, word } from './words.ts'

/** HAProxy compares the start of a type. Events are left out, because each of them would grow. */
const COMPRESSED_TYPES = [
  ...['html', 'plain', 'css', 'javascript', 'xml', 'csv', 'markdown', 'calendar'].map(one => `text/${one}`),
  ...['json', 'javascript', 'xml', 'wasm'].map(one => `application/${one}`),
  ...['ld+json', 'manifest+json', 'xhtml+xml', 'rss+xml', 'atom+xml'].map(one => `application/${one}`),
  'image/svg+xml',
]

export const COMPRESSION = ['compression algo gzip', `compression type ${COMPRESSED_TYPES.join(' ')}`]

/** `addressRules` refuses the visitors that a guard does not allow. They follow the rules of trust. @throws UserError */
export function addressRules(guard: Guard | undefined, keep: Keep): string[] {
  if (guard === undefined) return []
  // A CDN would hand its copy to everybody.
  const rules = ['http-response add-header Cache-Control private']
  if (guard.allow === undefined) return rules
  if (guard.allow.some(network => normalNetwork(network) !== network))
    throw new UserError('an allowed network is invalid')
  const list = keep(guard.allow.map(network => `${network}\n`).join(''), 'acl')
  return [
    `acl allowed var(txn.visitor) -m ip -f ${list}`,
    'http-request set-var(txn.kind) str(address) unless allowed',
    "http-request deny status 403 content-type text/plain string 'Your address is not allowed here.' hdr Cache-Control no-store unless allowed",
    ...rules,
  ]
}

/** `passwordRules` asks for a password. They follow the redirect to HTTPS, or browsers would send it in the clear. */
export function passwordRules(guard: Guard | undefined, keep: Keep): string[] {
  if (guard?.users === undefined) return []
  if (guard.logins === undefined) throw new UserError('the passwords of a route are missing')
  const { salt, hashes } = guard.logins
  const list = keep(hashes.map(hash => `${word(hash)}\n`).join(''), 'acl')
  const header = 'req.fhdr(Authorization)'
  return [
    `acl basic "${header},word(1,' ')" -m str -i basic`,
    `acl known "${header},word(2,' '),concat(${word(salt)}),sha2(256),hex,lower" -m str -f ${list}`,
    'http-request set-var(txn.kind) str(password) unless basic known',
    // A browser's first request never has one.
    `http-request set-log-level silent unless { ${header} -m found }`,
    `http-request deny status 401 content-type text/plain string 'This address needs a password.' hdr WWW-Authenticate 'Basic realm="restricted", charset="UTF-8"' hdr Cache-Control no-store unless basic known`,
    'http-request del-header Authorization',
  ]
}

/** `redirectRules` answers every request with the same path and query at another host. @throws UserError */
export function redirectRules({ host, scheme }: NonNullable<Route['redirect']>): string[] {
  const prefix = `${scheme === undefined ? '%[var(txn.scheme)]' : word(scheme)}://${word(host)}`
  return ['http-request set-var(txn.kind) str(redirect)', `http-request redirect prefix ${prefix} code 308`]
}
