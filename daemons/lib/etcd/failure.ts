import { alertWords, refusalWords } from '../tls/words.ts'
import { EndpointError } from './errors.ts'

/** `CONNECT` maps network error codes to the messages that operators know from Go programs. */
const CONNECT: ReadonlyMap<string, string> = new Map([
  ['ECONNREFUSED', 'connect: connection refused'],
  ['EHOSTUNREACH', 'connect: no route to host'],
  ['ENETUNREACH', 'connect: network is unreachable'],
  ['EACCES', 'connect: permission denied'],
  ['EADDRNOTAVAIL', 'connect: cannot assign requested address'],
  ['ETIMEDOUT', 'i/o timeout'],
  ['ENOENT', 'connect: no such file or directory'],
])

interface SystemError {
  code?: unknown
  message?: unknown
  address?: unknown
  port?: unknown
  hostname?: unknown
  reason?: unknown
  errors?: unknown
}

/**
 * Puts an error of a connection into words.
 *
 * @param error what Node's http, net or tls gave
 */
export function describeConnection(error: unknown): EndpointError {
  const all = fieldsOf(error)
  // A name with several addresses gives the errors of all.
  const first = Array.isArray(all.errors) && all.errors.length > 0 ? fieldsOf(all.errors[0]) : all
  const code = typeof first.code === 'string' ? first.code : ''
  const options = { cause: error }
  if (code === 'ENOTFOUND' || code === 'EAI_AGAIN') {
    const why = code === 'ENOTFOUND' ? 'no such host' : 'server misbehaving'
    return new EndpointError(`dial tcp: lookup ${String(first.hostname)}: ${why}`, true, options)
  }
  const connect = CONNECT.get(code)
  if (connect !== undefined) {
    const network = first.port === undefined ? 'unix' : 'tcp'
    return new EndpointError(`dial ${network} ${addressOf(first)}: ${connect}`, true, options)
  }
  const trust = refusalWords(code) ?? alertWords(String(first.message))
  if (trust !== undefined) return new EndpointError(trust, false, options)
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID')
    return new EndpointError(`x509: ${String(first.reason)}`, false, options)
  if (code === 'ECONNRESET') {
    const reset = first.message !== 'socket hang up'
    return new EndpointError(reset ? 'read tcp: connection reset by peer' : 'EOF', false, options)
  }
  if (code === 'EPROTO' && /wrong version number|packet length too long/.test(String(first.message)))
    return new EndpointError(refusalWords('ERR_SSL_WRONG_VERSION_NUMBER')!, false, options)
  if (code === 'EPIPE') return new EndpointError('write tcp: broken pipe', false, options)
  return new EndpointError(typeof first.message === 'string' ? first.message : String(error), false, options)
}

function fieldsOf(error: unknown): SystemError {
  return typeof error === 'object' && error !== null ? error : {}
}

function addressOf({ address, port }: SystemError): string {
  const host = String(address)
  if (port === undefined) return host
  return host.includes(':') ? `[${host}]:${String(port)}` : `${host}:${String(port)}`
}
