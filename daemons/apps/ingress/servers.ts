// How a backend finds the instances of a service, and what it speaks to them.

import type { Destination } from '#lib/apps/ingress/wants.ts'
import { word } from './words.ts'

/** A service has at most 20 instances and one new one, but a global one has as many as there are machines. */
export const SERVERS_MAX = 32
/** A successor needs a resolver of its own, because each gives an address to only one server of a backend. */
export const RESOLVERS = ['mesh', 'successor']
/** Such servers follow their name, but get no request. */
export const HELD = ' weight 0'
/**
 * A quiet connection ends 15 to 25 s after its instance's kernel last could answer, also if the machine is back before
 * the mesh would end it. There is no `tcp-ut`, which would cut an upload to a living service that is slow to read.
 */
export const KEEP_ALIVE = ['option srvtcpka', 'srvtcpka-idle 10s', 'srvtcpka-intvl 3s', 'srvtcpka-cnt 5']
const PROTOCOLS = {
  http: '',
  h2c: ' proto h2',
  // A container's certificate is usually its own make, and the mesh has already said who has the address.
  https: ' ssl verify none sni var(txn.host) alpn h2,http/1.1',
}

/** `serversOf` returns the servers of a backend. The last refuses all connections, so that a request waits and retries. */
export function serversOf(to: Destination): string[] {
  const templates = waysOf(to).map(({ service, target, protocol }, at) => {
    const name = word(`${service}.${to.app}.cluster.internal:${target}`.toLowerCase())
    return `server-template ${RESOLVERS[at]} ${SERVERS_MAX} ${name} resolvers ${RESOLVERS[at]} init-addr none resolve-prefer ipv4${PROTOCOLS[protocol ?? 'http']}${to.isHeld ? HELD : ''}`
  })
  return [...templates, 'server wait 127.0.0.1:1 backup']
}

/** `serversName` is the same for destinations with the same servers. */
export function serversName(to: Destination): string {
  const ways = waysOf(to).map(
    ({ service, target, protocol }) => `${service}.${target}${protocol === undefined ? '' : `-${protocol}`}`,
  )
  return word(`${to.app}.${ways.join(':')}`)
}

/** With a successor, an instance refuses one of the two ports, and the proxy then tries another server. */
function waysOf(to: Destination): NonNullable<Destination['successor']>[] {
  return to.successor === undefined ? [to] : [to, to.successor]
}
