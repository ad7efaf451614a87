// The sections of HAProxy's configuration for routes.

import { isWildcardHost, normalHost, wildcardOver } from '#lib/apps/ingress/hosts.ts'
import type { Wants } from '#lib/apps/ingress/wants.ts'
import { HEALTH_PATH } from '#lib/apps/ingress/wants.ts'
import { DIRECT_VISITOR, FORWARDING_HEADERS, trustRules } from './forwarded.ts'
import { ROUTE_LIMIT } from './limits.ts'
import { routeLog, UNKNOWN_LOG } from './log.ts'
import { maintenanceRules, maintenanceSections } from './maintenance.ts'
import { addressRules, COMPRESSION, passwordRules, redirectRules } from './rules.ts'
import { HELD, serversName, serversOf } from './servers.ts'
import { type Keep, word } from './words.ts'

type Route = Wants['routes'][number]

interface WebInput {
  routes: readonly Route[]
  thumbprint: string
  isDrained?: boolean
  leftOut?: readonly string[]
}

const RETRY_AFTER_SECONDS = 30

/** `webSections` returns the frontend, which begins with `settings`, and its backends. @throws UserError */
export function webSections(
  settings: readonly string[],
  { routes, thumbprint, isDrained, leftOut = [] }: WebInput,
  keep: Keep,
): string[][] {
  const challenge = `http-request return status 200 content-type text/plain lf-string '%[path,field(4,/)].${thumbprint}' if { path -m reg '^/\\.well-known/acme-challenge/[A-Za-z0-9_-]+$' }`
  return [
    [
      'frontend web',
      ...settings,
      // Otherwise a reload closes idle connections, perhaps just as a client sends a request.
      'option idle-close-on-response',
      ...healthRules(),
      ...(thumbprint === '' ? [] : [challenge]),
      ...DIRECT_VISITOR,
      'http-request set-var(txn.host) req.hdr(host),host_only,lower,rtrim(.)',
      // With a slash at both ends, /api matches /api and /api/v1, but not /apiary.
      'http-request set-var-fmt(txn.path) %[path]/',
      ...choiceRules(routes, leftOut),
      'default_backend unknown',
    ],
    // No request goes here. A weight is the one switch that a running proxy takes without its experimental mode.
    ['backend health', `server open 127.0.0.1:1${isDrained ? HELD : ''}`],
    [
      'backend unknown',
      ...UNKNOWN_LOG,
      "http-request deny status 404 content-type text/plain string 'No app has this address.'",
    ],
    ...new Map(routes.map(route => [backendName(route), backendOf(route, keep)])).values(),
    ...maintenanceSections(routes),
  ]
}

/** An exact host wins over a wildcard, also for the paths that it has no route for. Then the longest path wins. */
function choiceRules(routes: readonly Route[], leftOut: readonly string[]): string[] {
  const isHost = (host: string): string =>
    isWildcardHost(host)
      ? `{ var(txn.host) -m reg '^[a-z0-9_-]+\\.${word(host.slice(2)).replaceAll('.', '\\.')}$' }`
      : `{ var(txn.host) -m str ${word(host)} }`
  const rule = (route: Route): string => {
    const { host, path } = route
    const paths = path === '' ? '' : ` { var(txn.path) -m beg ${word(path.replace(/\/?$/, '/'))} }`
    return `use_backend ${backendName(route)} if ${isHost(host)}${paths}`
  }
  const longestFirst = routes.toSorted((a, b) => b.path.length - a.path.length)
  const wildcards = longestFirst.filter(({ host }) => isWildcardHost(host))
  const covered = [...new Set([...routes.map(({ host }) => host), ...leftOut])].filter(
    // A host that is left out may be the reason of the refusal.
    host => normalHost(host) === host && wildcards.some(one => one.host === wildcardOver(host)),
  )
  return [
    ...longestFirst.filter(route => !wildcards.includes(route)).map(rule),
    ...covered.map(host => `use_backend unknown if ${isHost(host)}`),
    ...wildcards.map(rule),
  ]
}

/** The script `stop` sets `proc.stopping` some seconds before it ends the proxy. */
function healthRules(): string[] {
  const asked = `if { path ${HEALTH_PATH} }`
  const answer = (status: number, text: string): string =>
    `http-request return status ${status} content-type text/plain string ${text} hdr Cache-Control no-store ${asked}`
  return [
    `http-request set-log-level silent ${asked}`,
    `${answer(503, 'stopping')} { var(proc.stopping) -m found }`,
    `${answer(503, 'drained')} { nbsrv(health) eq 0 }`,
    answer(200, 'ok'),
  ]
}

/** Routes with one name share a backend, so the name has all by which their backends differ. */
function backendName(route: Route): string {
  const { app, host, isPlain, redirect, guard, isCompressed } = route
  return [
    isPlain ? 'http' : 'https',
    redirect ? word(`${app}:redirect:${redirect.scheme ?? 'same'}:${redirect.host}`) : serversName(route),
    ...(isCompressed ? ['gzip'] : []),
    ...(guard ? ['guard', word(host.replace(/^\*/, '_'))] : []),
  ].join(':')
}

/** Apps may share a host and trust different proxies, so only the backend can tell whether the visitor has HTTPS. */
function backendOf(route: Route, keep: Keep): string[] {
  const { isPlain, redirect, guard } = route
  // A redirect takes one hop, unless it first asks for a password.
  const needsHttps = !isPlain && (redirect === undefined || guard?.users !== undefined)
  const entry = [
    `backend ${backendName(route)}`,
    ...routeLog(route),
    ...ROUTE_LIMIT,
    ...trustRules(route.trustedProxies ?? [], keep),
    ...addressRules(guard, keep),
    ...(needsHttps ? ['http-request redirect scheme https code 308 if { var(txn.scheme) -m str http }'] : []),
    ...passwordRules(guard, keep),
  ]
  if (redirect !== undefined) return [...entry, ...redirectRules(redirect)]
  return [
    ...entry,
    ...maintenanceRules(route, keep),
    ...(route.isCompressed ? COMPRESSION : []),
    ...FORWARDING_HEADERS,
    `http-error status 503 content-type text/plain string 'This service is not available just now.' hdr Retry-After ${RETRY_AFTER_SECONDS} hdr Cache-Control no-store`,
    // A request fails if the service closes an idle connection just as it is sent. Some do so after 2 s, so we are first.
    'default-server pool-purge-delay 200ms',
    ...serversOf(route),
  ]
}
