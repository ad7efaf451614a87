// How a route is written: `[http://][*.]HOST[/PATH]=[h2c://|https://]SERVICE[:PORT]`.

import type { Route } from '../revision.ts'
import { normalHost } from './hosts.ts'

const FROM = /^(?:(https?):\/\/)?(\*\.)?([^/]+)(\/[\w./:@=-]{0,500})?$/i
const TO = /^(?:(http|https|h2c|grpc):\/\/)?([^:/]+)(?::(\d{1,5}))?$/

type From = Pick<Route, 'host' | 'path' | 'isPlain'>

/** `readFrom` reads the left side of a route into its normal form. It returns undefined for any other text. */
export function readFrom(text: string): From | undefined {
  const [, scheme = '', wildcard = '', name = '', path = ''] = FROM.exec(text) ?? []
  const host = normalHost(name)
  if (host === undefined) return undefined
  return { host: wildcard + host, path: normalPath(path), isPlain: scheme.toLowerCase() === 'http' }
}

/** `readTo` reads the right side of a route. It returns undefined for any other text. */
export function readTo(text: string): (Pick<Route, 'service' | 'protocol'> & { port?: number }) | undefined {
  const [, scheme = 'http', service, port] = TO.exec(text) ?? []
  if (service === undefined) return undefined
  return {
    service,
    ...(port !== undefined && { port: Number(port) }),
    ...(scheme !== 'http' && { protocol: scheme === 'https' ? 'https' : 'h2c' }),
  }
}

/** `placeOf` returns the host and path, which only one route can have. A stored route may have a last slash. */
export function placeOf({ host, path }: Pick<Route, 'host' | 'path'>): string {
  return host + normalPath(path)
}

/** `routeKey` is the same for all spellings of a route's left side, with HTTPS or without. Other text stays as it is. */
export function routeKey(text: string): string {
  const from = readFrom(text)
  return from === undefined ? text : placeOf(from)
}

/** `normalFrom` returns the left side as an app remembers it. Other text stays as it is. */
export function normalFrom(text: string): string {
  return (readFrom(text)?.isPlain ? 'http://' : '') + routeKey(text)
}

/** `toText` writes the right side of a route. */
export function toText({ protocol, service, target, redirect }: Route): string {
  if (redirect !== undefined)
    return `redirect to ${redirect.scheme ? `${redirect.scheme}://` : ''}${redirect.host}`
  return `${protocol === undefined ? '' : `${protocol}://`}${service}:${target}`
}

/** `flagWord` writes a word for a command line, where a shell would expand the star of a wildcard. */
export function flagWord(word: string): string {
  return word.includes('*') ? `'${word}'` : word
}

/** `flagValue` is `flagWord` for `NAME=VALUE`. */
export function flagValue(name: string, value = ''): string {
  return flagWord(`${name}=${value}`)
}

/** `/api/` matches the same requests as `/api`. `/api//` matches fewer, and so stays. */
function normalPath(path: string): string {
  return path.replace(/(?<!\/)\/$/, '')
}
