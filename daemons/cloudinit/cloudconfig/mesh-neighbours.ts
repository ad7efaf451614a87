import { contains, isAddress, type Settings } from '../../mesh/client.ts'
import type { Origin } from '../plan/plan.ts'
import { translateEtcd } from './etcd.ts'
import { Findings } from './findings.ts'
import { settingsOf } from './section-variables.ts'
import { ETCD2 } from './sections.ts'
import type { View } from './view.ts'

/** The host may be empty, where an address of the machine is not filled in. */
const URL = /\bhttp(s?):\/\/(?:[^\s,/@]*@)?(\[[^\s,\]]*\]|[^\s,/:]*)(?::(\d+))?/g
const LOOPBACK = /^(localhost|127\.[\d.]+|\[::1\])$/

/** `checkNeighbours` warns of settings of etcd and flannel that do not go with the mesh. */
export function checkNeighbours(coreos: View, mesh: Settings, findings: Findings): void {
  const etcd = coreos.map('etcd2')
  for (const { key, value } of settingsOf(etcd, ETCD2)) checkUrls(key, value, etcd.at(key), mesh, findings)
  for (const { key, value } of translateEtcd(coreos.map('etcd'), new Findings()))
    checkUrls(key, value, coreos.at('etcd'), mesh, findings)
  const flannel = coreos.map('flannel')
  for (const key of ['interface', 'public_ip'].filter(key => flannel.has(key)))
    findings.warning(flannel.at(key), `flannel: ${key} is ignored in a mesh: set coreos.mesh.addresses`)
}

function checkUrls(key: string, value: string, origin: Origin, mesh: Settings, findings: Findings): void {
  const problems = [...value.matchAll(URL)].flatMap(([, secure, host = '', digits]) => {
    const port = Number(digits ?? (secure ? 443 : 80))
    return LOOPBACK.test(host) ? [] : (problemOf(key, host, port, mesh) ?? [])
  })
  for (const problem of new Set(problems)) findings.warning(origin, problem)
}

function problemOf(key: string, host: string, port: number, { ports, allow }: Settings): string | undefined {
  switch (key) {
    case 'listen_client_urls':
    case 'listen_peer_urls':
      if (ports.includes(port)) return undefined
      return `etcd listens on port ${port}, which is open to all: add it to coreos.mesh.ports`
    case 'advertise_client_urls':
    case 'initial_advertise_peer_urls':
      if (!host.startsWith('[')) return undefined
      return 'etcd advertises an IPv6 address, which the mesh does not carry: use $private_ipv4'
    case 'discovery': {
      // A name may stand for any of the allowed addresses.
      const isAllowed = allow.some(network => !isAddress(host) || contains(network, host))
      if (isAllowed || !ports.includes(port)) return undefined
      return `the discovery service is on the guarded port ${port}: add its address to coreos.mesh.allow`
    }
    default:
      return undefined
  }
}
