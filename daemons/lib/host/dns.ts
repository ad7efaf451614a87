import { Resolver } from 'node:dns/promises'
import { UserError } from '../errors.ts'

/** The timeout of one query to one server, and the number of tries. */
const QUERY_TIMEOUT_MS = 2_000
const QUERY_TRIES_MAX = 3

/**
 * `dnsResolver` asks this machine's name servers, or the given ones.
 *
 * @param servers such as `10.0.0.1,127.0.0.1:5353`, of the variable ORLOP_DNS_SERVERS; '' for those of the machine
 * @throws UserError when these are not addresses
 */
export function dnsResolver(servers: string): Resolver {
  const dns = new Resolver({ timeout: QUERY_TIMEOUT_MS, tries: QUERY_TRIES_MAX })
  if (servers === '') return dns
  try {
    dns.setServers(servers.split(',').map(server => server.trim()))
  } catch {
    throw new UserError(
      `ORLOP_DNS_SERVERS: ${servers} is not a list of addresses`,
      'such as 10.0.0.1,127.0.0.1:5353',
    )
  }
  return dns
}
