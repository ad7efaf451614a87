import { UserError } from '#lib/errors.ts'
import type { TlsFiles } from '#lib/etcd/host/transport.ts'
import type { Config } from '../../config/config.ts'
import { hasUrl, readInitialCluster } from '../../config/urls.ts'
import { memberId } from '../../member/identity.ts'
import type { ClusterMember } from '../../member/service.ts'
import { fetchMembers } from '../../peer/host/fetch.ts'
import type { PeerTls } from '../../peer/host/tls.ts'
import {
  checkNotBootstrapped,
  type FirstStep,
  firstStep,
  foundingOrigin,
  joiningOrigin,
  type Origin,
  type PeerAnswer,
} from '../plan.ts'
import { clusterOfToken, parseTokenUrl, registrationOf } from '../token.ts'
import type { DataFolder } from './data.ts'
import { discoverCluster, readToken } from './discovery.ts'
import { discoverBySrv, type Resolver, sameResolvedUrls } from './names.ts'
import { checkPair } from './pairing.ts'
import { rejoin } from './rejoin.ts'

/** The timeout for asking a peer when a cluster is founded. The peer may not be up yet. */
const FOUNDING_ASK_MS = 1_000
const JOINING_ASK_MS = 5_000

export type Role =
  /** `origin` is undefined for a member whose log is whole. */
  { kind: 'member'; origin: Origin | undefined } | { kind: 'proxy'; peerUrls: readonly string[] }

export interface BootstrapOptions {
  config: Config
  data: DataFolder
  peerTls: PeerTls | undefined
  /** The TLS files for https client URLs. */
  clientTls: TlsFiles | undefined
  resolver: Resolver
  log(line: string): void
  signal?: AbortSignal
}

/**
 * `bootstrap` decides the role of this process, and records it for the next start.
 *
 * @throws UserError with what to do about it
 */
export async function bootstrap(options: BootstrapOptions): Promise<Role> {
  const { config, data, log } = options
  const state = await data.state()
  if (state !== 'both') await checkPair(data)
  const step = firstStep(state, config)
  if (step === 'restart') {
    if (config.proxy !== 'off' || config.discovery !== '' || config.rejoin)
      log(`${config.dataDir} holds a member's data: --proxy, --discovery and --rejoin have no effect`)
    return { kind: 'member', origin: await data.readOrigin() }
  }
  if (step === 'proxy') {
    const peerUrls = (await data.readProxy()) ?? (await proxyUrls(options))
    await data.writeProxy(peerUrls)
    return { kind: 'proxy', peerUrls }
  }
  const found = await originBy(step, options)
  if (Array.isArray(found)) {
    log('discovery cluster full, falling back to proxy')
    await data.writeProxy(found)
    return { kind: 'proxy', peerUrls: found }
  }
  await data.writeOrigin(found)
  return { kind: 'member', origin: found }
}

/** The origin of a new member; or the peer URLs of the others when it is to be a proxy. */
async function originBy(
  step: Exclude<FirstStep, 'restart' | 'proxy'>,
  options: BootstrapOptions,
): Promise<Origin | string[]> {
  const { config, resolver } = options
  const own = { name: config.name, peerUrls: config.initialAdvertisePeerUrls }
  if (step === 'discovery') return await byDiscovery(options)
  const cluster =
    step === 'srv'
      ? await discoverBySrv(config.discoverySrv, config.discoverySrvName, own, resolver)
      : readInitialCluster(config.initialCluster)
  const urls = [...cluster.values()].flat()
  const others = urls.filter(url => !hasUrl(own.peerUrls, url))
  const fetch = () => fetchMembers(others, JOINING_ASK_MS, options.peerTls)
  // A running cluster may know its members by other names than the flags.
  const equalAmong = (members: readonly ClusterMember[]) =>
    sameResolvedUrls([...urls, ...own.peerUrls, ...members.flatMap(({ peerUrls }) => peerUrls)], resolver)
  if (step === 'rejoin') {
    if (others.length === 0)
      throw new UserError('--rejoin needs --initial-cluster with the peer URLs of the other members')
    return await rejoin({
      peerUrls: own.peerUrls,
      fetch,
      equal: await equalAmong((await fetch()).members),
      tls: options.clientTls,
      log: options.log,
    })
  }
  if (config.initialClusterState === 'existing') {
    const running = await fetch()
    return joiningOrigin(cluster, running, own, await equalAmong(running.members))
  }
  const origin = foundingOrigin(cluster, config.initialClusterToken, own, await equalAmong([]))
  checkNotBootstrapped(origin, await askAll(others, options.peerTls))
  return origin
}

async function byDiscovery(options: BootstrapOptions): Promise<Origin | string[]> {
  const { config, data } = options
  const { discovery: url, name, initialAdvertisePeerUrls: peerUrls } = config
  checkDiscovery(config)
  const id = memberId(peerUrls, url)
  try {
    const stand = await discoverCluster({
      url,
      id,
      value: registrationOf(name, peerUrls),
      mayBeRegistered: await data.isDiscovering(url, id),
      beforeRegister: () => data.markDiscovery(url, id),
      log: options.log,
      signal: options.signal,
    })
    const cluster = clusterOfToken(stand.found)
    if (stand.kind === 'full') {
      if (config.discoveryFallback === 'proxy') return [...cluster.values()].flat()
      throw new UserError(
        'failed to join discovery cluster (discovery: cluster is full)',
        `the token is used up: make a new one for a new cluster, join this one with 'etcdctl member add NAME URL', or let it be a proxy with --discovery-fallback proxy`,
      )
    }
    const origin = foundingOrigin(cluster, url, { name, peerUrls })
    const others = [...cluster.values()].flat().filter(other => !hasUrl(peerUrls, other))
    checkNotBootstrapped(origin, await askAll(others, options.peerTls))
    return origin
  } catch (error) {
    if (error instanceof UserError)
      options.log('discovery token URL was used, but failed to bootstrap the cluster.')
    throw error
  }
}

/** The peer URLs that a new proxy asks. */
async function proxyUrls(options: BootstrapOptions): Promise<string[]> {
  const { config, resolver } = options
  if (config.discovery !== '') {
    checkDiscovery(config)
    const { log, signal } = options
    const found = await readToken({ url: config.discovery, log, signal })
    return [...clusterOfToken(found).values()].flat()
  }
  if (config.discoverySrv !== '') {
    const any = { name: config.name, peerUrls: config.initialAdvertisePeerUrls }
    // A proxy is not a member, so no record needs to match it.
    const cluster = await discoverBySrv(config.discoverySrv, config.discoverySrvName, any, resolver, true)
    return [...cluster.values()].flat()
  }
  return [...readInitialCluster(config.initialCluster).values()].flat()
}

function checkDiscovery({ discovery, discoveryProxy }: Config): void {
  parseTokenUrl(discovery)
  if (discoveryProxy !== '')
    throw new UserError('--discovery-proxy is not supported', 'reach the discovery service directly')
}

/** `askAll` returns the cluster as each responding peer sees it. */
async function askAll(peerUrls: readonly string[], tls: PeerTls | undefined): Promise<PeerAnswer[]> {
  const answers = await Promise.allSettled(
    peerUrls.map(async url => ({ url, ...(await fetchMembers([url], FOUNDING_ASK_MS, tls)) })),
  )
  return answers.flatMap(answer => (answer.status === 'fulfilled' ? [answer.value] : []))
}
