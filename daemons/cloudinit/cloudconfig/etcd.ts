import { shown } from '../source/shown.ts'
import type { Findings } from './findings.ts'
import { type Setting, settingsOf } from './section-variables.ts'
import { ETCD } from './sections.ts'
import type { View } from './view.ts'

/** Matches a discovery URL as etcd requires it: a service followed by a token. */
const DISCOVERY = /^https?:\/\/[^\s/<>$]+\/[^\s<>$]+$/
/** Matches a host of `URL` that is an address. An IPv4 address in IPv6's form is left out: it has two spellings. */
const ADDRESS = /^([\d.]+|\[(?!::ffff:).+\])$/
/** Maps the keys of etcd 0.4 to their names since 2.0. */
const RENAMED: Readonly<Record<string, string>> = {
  ca_file: 'trusted_ca_file',
  cert_file: 'cert_file',
  cors: 'cors',
  data_dir: 'data_dir',
  discovery: 'discovery',
  key_file: 'key_file',
  name: 'name',
  peer_ca_file: 'peer_trusted_ca_file',
  peer_cert_file: 'peer_cert_file',
  peer_election_timeout: 'election_timeout',
  peer_heartbeat_interval: 'heartbeat_interval',
  peer_key_file: 'peer_key_file',
  snapshot_count: 'snapshot_count',
  verbose: 'debug',
  very_verbose: 'debug',
  very_very_verbose: 'debug',
}
/** Keys whose `HOST:PORT` is a URL today. */
const ADDRESSES: Readonly<Record<string, string>> = {
  addr: 'advertise_client_urls',
  bind_addr: 'listen_client_urls',
  peer_addr: 'initial_advertise_peer_urls',
  peer_bind_addr: 'listen_peer_urls',
}
/** Keys whose function is now automatic or configured differently. */
const ENDED: Readonly<Record<string, string>> = {
  cluster_active_size: 'the size is a property of the discovery token',
  peers: 'name them in initial-cluster of etcd2',
  peers_file: 'name them in initial-cluster of etcd2',
}

/** `translateEtcd` converts `coreos.etcd`, written for etcd 0.4, to current settings in the section's order. */
export function translateEtcd(section: View, findings: Findings): Setting[] {
  const settings = new Map<string, string>()
  for (const { key, value } of settingsOf(section, ETCD)) {
    const address = ADDRESSES[key]
    const renamed = RENAMED[key]
    if (address !== undefined) settings.set(address, urlOf(value, section, key))
    else if (renamed !== undefined) settings.set(renamed, value)
    else
      findings.warning(
        section.at(key),
        `${key} is an etcd 0.4 setting and is ignored: ${ENDED[key] ?? 'it has no replacement'}`,
      )
  }
  return [...settings].map(([key, value]) => ({ key, value }))
}

/** `checkEtcd` finds mistakes that etcd would otherwise report only when it starts. */
export function checkEtcd(coreos: View, findings: Findings): void {
  for (const name of ['etcd', 'etcd2']) {
    const section = coreos.map(name)
    const url = section.line('discovery')
    if (url === undefined) continue
    const isToken = url.includes('<')
    if (!DISCOVERY.test(url))
      findings.warning(
        section.at('discovery'),
        `discovery: ${url} is not a token URL${isToken ? ': replace it with the URL of your token' : ''}`,
      )
    for (const other of ['initial_cluster', 'discovery_srv'])
      if (section.has(other))
        findings.warning(
          section.at(other),
          `etcd accepts only one of discovery and ${other.replaceAll('_', '-')}`,
        )
  }
  if (coreos.has('etcd') && coreos.has('etcd2'))
    findings.warning(coreos.at('etcd'), 'etcd and etcd2 set up the same service: keep etcd2')
  checkPeerUrls(coreos.map('etcd2'), findings)
}

/** `checkPeerUrls` warns of a member that advertises a URL which its entry of `initial-cluster` cannot mean. */
function checkPeerUrls(section: View, findings: Findings): void {
  const isProxy = ['on', 'readonly'].includes(section.word('proxy') ?? 'off')
  if (isProxy || section.has('discovery') || section.has('discovery_srv')) return
  const items = (key: string) => (section.line(key)?.split(',') ?? []).map(one => one.trim()).filter(Boolean)
  const members = items('initial_cluster').map(item => item.split('=').map(part => part.trim()))
  const name = section.line('name')
  // A name such as %H is known only on the machine, so any entry may be this member's.
  const own = members.filter(([one]) => one === name)
  const listed = (own.length > 0 ? own : members).map(([, url = '']) => URL.parse(url))
  const stray = items('initial_advertise_peer_urls').find(text => {
    const url = URL.parse(text)
    return listed.length > 0 && !listed.some(other => mayBeSame(url, other))
  })
  if (stray === undefined) return
  const place = own.length > 0 ? `initial-cluster for ${shown(name ?? '')}` : 'initial-cluster'
  findings.warning(
    section.at('initial_advertise_peer_urls'),
    `${shown(stray)} is not in ${place}, so etcd will not start: correct one of the two`,
  )
}

/**
 * `mayBeSame` is false only for URLs that differ on every machine. etcd resolves names before it compares, and a URL
 * with an unknown variable or a specifier of systemd does not parse.
 */
function mayBeSame(left: URL | null, right: URL | null): boolean {
  if (left === null || right === null) return true
  if (left.protocol !== right.protocol || left.port !== right.port) return false
  return left.hostname === right.hostname || !ADDRESS.test(left.hostname) || !ADDRESS.test(right.hostname)
}

/** `urlOf` turns an address into a URL, with https if a certificate is configured. */
function urlOf(address: string, section: View, key: string): string {
  if (/^https?:/.test(address)) return address
  const certificate = key.startsWith('peer') ? 'peer_cert_file' : 'cert_file'
  return `${section.has(certificate) ? 'https' : 'http'}://${address}`
}
