import type { Request } from '#lib/http/request.ts'

// A reverse proxy describes the original request in headers. Any client can send them too, so they shape only the
// answer to that client and the address shown for it, and never grant a right.

const HOST = /^[\w.:[\]-]{1,255}$/
const PREFIX = /^(?:\/[\w.~%-]+){1,16}$/
const ADDRESS = /^(?:\d{1,3}(?:\.\d{1,3}){3}|[0-9a-f]{0,4}:[0-9a-f:.]{1,40})$/i
const LOCAL_HOST = /^(?:localhost|127\.\d+\.\d+\.\d+|\[::1\])(?::\d+)?$/i
const PROXY_HEADERS = ['forwarded', 'via', 'x-real-ip'].concat(
  ['for', 'host', 'proto', 'prefix'].map(name => `x-forwarded-${name}`),
)

/** Checks whether a request shows signs of a proxy. A plain `proxy_pass` of nginx adds no header, but speaks HTTP/1.0. */
export function isProxied(request: Request): boolean {
  return request.minor === 0 || PROXY_HEADERS.some(name => request.header(name) !== undefined)
}

/** Checks whether a host, with or without a port, is one by which a computer reaches itself. */
export function isLocalHost(host: string | undefined): boolean {
  return LOCAL_HOST.test(host ?? '')
}

/** The host and port that the client asked for. */
export function hostOf(request: Request): string | undefined {
  const host =
    firstOf(request.header('x-forwarded-host')) ?? forwarded(request, 'host') ?? request.header('host')
  return host !== undefined && HOST.test(host) ? host : undefined
}

/** Checks whether the client used https, to this server or to its proxy. */
export function isHttps(request: Request): boolean {
  const scheme = (firstOf(request.header('x-forwarded-proto')) ?? forwarded(request, 'proto'))?.toLowerCase()
  return scheme === undefined ? request.peer?.isEncrypted === true : scheme === 'https'
}

/** The path below which the proxy shows this server, without a slash at its end; empty when it names none. */
export function prefixOf(request: Request): string {
  const prefix = firstOf(request.header('x-forwarded-prefix'))?.replace(/\/$/, '')
  return prefix !== undefined && PREFIX.test(prefix) ? prefix : ''
}

/** The address at which the client reached this server, without a slash at its end. */
export function baseOf(request: Request): string | undefined {
  const host = hostOf(request)
  return host === undefined
    ? undefined
    : `${isHttps(request) ? 'https' : 'http'}://${host}${prefixOf(request)}`
}

/** The client's IP address. The nearest proxy appends the one that it saw, so the last of a list counts. */
export function addressOf(request: Request): string | undefined {
  const list = request.header('x-forwarded-for') ?? request.header('x-real-ip')
  const named = list?.slice(list.lastIndexOf(',') + 1).trim()
  const address = named !== undefined && ADDRESS.test(named) ? named : request.peer?.address
  return (address?.startsWith('::ffff:') && address.includes('.') ? address.slice(7) : address) || undefined
}

/** The first proxy of a chain saw the client's own request. */
function firstOf(list: string | undefined): string | undefined {
  return list?.split(',', 1)[0]?.trim() || undefined
}

/** A parameter of `Forwarded` (RFC 7239). */
function forwarded(request: Request, name: string): string | undefined {
  const pairs = firstOf(request.header('forwarded'))?.split(';')
  const pair = pairs?.find(pair => pair.trim().toLowerCase().startsWith(`${name}=`))
  return pair
    ?.slice(pair.indexOf('=') + 1)
    .trim()
    .replaceAll('"', '')
}
