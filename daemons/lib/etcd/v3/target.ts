/** A `Target` says how to reach one endpoint. */
export interface Target {
  /** The endpoint as it was given. */
  endpoint: string
  isSecure: boolean
  /** The name that the server's certificate must have. */
  host: string
  address: { host: string; port: number } | { path: string }
}

const CLIENT_PORT = 2379

/**
 * `parseTarget` reads an endpoint: `HOST:PORT`, or a URL of `http`, `https`, `unix` or `unixs`.
 *
 * @param hasTls decides for an endpoint without a scheme
 * @throws Error naming the endpoint when it is none of these
 */
export function parseTarget(endpoint: string, hasTls: boolean): Target {
  const socket = /^unix(s?):(?:\/\/)?(.+)$/.exec(endpoint)
  if (socket !== null) {
    const path = socket[2]!
    // etcd names such sockets `HOST:PORT`.
    const host = path.slice(path.lastIndexOf('/') + 1).split(':')[0]!
    return { endpoint, isSecure: socket[1] === 's', host, address: { path } }
  }
  const hasScheme = endpoint.includes('://')
  // A scheme that URL does not know keeps ports 80 and 443.
  const url = URL.parse(hasScheme ? endpoint.replace(/^https?:/i, 'etcd:') : `etcd://${endpoint}`)
  if (url === null || url.protocol !== 'etcd:' || url.hostname === '')
    throw new Error(`endpoint ${JSON.stringify(endpoint)} is not HOST:PORT or an http, https or unix URL`)
  const isSecure = hasScheme ? /^https:/i.test(endpoint) : hasTls
  const usualPort = !hasScheme ? CLIENT_PORT : isSecure ? 443 : 80
  const host = url.hostname.replace(/^\[(.*)\]$/, '$1')
  return { endpoint, isSecure, host, address: { host, port: url.port === '' ? usualPort : Number(url.port) } }
}
