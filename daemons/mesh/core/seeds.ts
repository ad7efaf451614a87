// The other machines that the settings of etcd and fleet name.

import { contains, endpointOf, isAddress, isHostName, splitEndpoint } from './address.ts'
import { DOOR_PORT, type Settings } from './types.ts'

type Environment = Readonly<Record<string, string>>

export interface SeedSources {
  readonly hosts: string[]
  /** The domain whose SRV records name etcd's members. */
  readonly srv: string | null
  /** The URL of a discovery token. */
  readonly token: string | null
}

/** `seedSources` reads the environment of etcd and fleet. */
export function seedSources(env: Environment): SeedSources {
  return {
    hosts: hostsOf(`${env.ETCD_INITIAL_CLUSTER ?? ''},${env.FLEET_ETCD_SERVERS ?? ''}`),
    srv: isHostName(env.ETCD_DISCOVERY_SRV) ? env.ETCD_DISCOVERY_SRV : null,
    token: urlsOf(env.ETCD_DISCOVERY).length === 1 ? env.ETCD_DISCOVERY! : null,
  }
}

/** `outsideHosts` returns the seeds that need not be machines of the cluster: those of an etcd that fleet uses by v3. */
export function outsideHosts(env: Environment): string[] {
  if (env.FLEET_ETCD_API !== '3') return []
  const founders = hostsOf(env.ETCD_INITIAL_CLUSTER ?? '')
  return hostsOf(env.FLEET_ETCD_SERVERS ?? '').filter(host => !founders.includes(host))
}

/** `hostsOf` finds the hosts in a list such as `name=URL,URL`. It leaves out loopback, IPv6 and repeats. */
export function hostsOf(text: string): string[] {
  const doors = urlsOf(text).flatMap(url => endpointOf(url.hostname, DOOR_PORT) ?? [])
  return [...new Set(doors.map(door => splitEndpoint(door).host))]
}

/** `etcdWarnings` says where the settings of etcd and those of the mesh do not fit together. */
export function etcdWarnings(
  { ports, allow }: Pick<Settings, 'ports' | 'allow'>,
  env: Environment,
): string[] {
  const warnings = new Set<string>()
  for (const name of ['ETCD_LISTEN_CLIENT_URLS', 'ETCD_LISTEN_PEER_URLS']) {
    for (const url of urlsOf(env[name])) {
      if (isLoopback(url) || ports.includes(portOf(url))) continue
      warnings.add(`etcd listens on port ${portOf(url)}, which is not guarded; add it to coreos.mesh.ports`)
    }
  }
  for (const name of ['ETCD_ADVERTISE_CLIENT_URLS', 'ETCD_INITIAL_ADVERTISE_PEER_URLS']) {
    if (urlsOf(env[name]).some(url => url.hostname.startsWith('[') && !isLoopback(url)))
      warnings.add(
        `${name} has an IPv6 address, but the mesh carries only IPv4; use one of coreos.mesh.addresses`,
      )
  }
  for (const url of urlsOf(env.ETCD_DISCOVERY)) {
    const { hostname } = url
    if (isLoopback(url) || !ports.includes(portOf(url))) continue
    if (isAddress(hostname) && allow.some(network => contains(network, hostname))) continue
    warnings.add(
      `etcd's discovery URL has the guarded port ${portOf(url)}; add the address of ${url.hostname} to coreos.mesh.allow`,
    )
  }
  return [...warnings]
}

function urlsOf(text = ''): URL[] {
  return (text.match(/https?:\/\/[^\s,"'\\]+/g) ?? []).flatMap(
    word => URL.parse(word.replace(/(?<=:\d+)]$/, '')) ?? [],
  )
}

function portOf({ port, protocol }: URL): number {
  return Number(port || (protocol === 'https:' ? 443 : 80))
}

function isLoopback({ hostname }: URL): boolean {
  return /^(localhost|127(\.\d+){3}|\[::1])$/.test(hostname)
}
