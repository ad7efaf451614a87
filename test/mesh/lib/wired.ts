// The image's `ip` and `nft` on the host's kernel, in four namespaces. A pair of virtual cards stands in for the tunnel.
//
//     wire ── eth0 ─┬─ machine ─┬─ mesh0 ── peer
//                   └─ docker0 ── containers

import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Test } from 'tap'
import { DEFAULTS } from '../../../daemons/mesh/core/settings.ts'
import { Kernel } from '../../../daemons/mesh/kernel/host/kernel.ts'
import type { Tool } from '../../../daemons/mesh/kernel/host/tool.ts'
import type { Containers } from '../../../daemons/mesh/kernel/plan.ts'
import { temporaryFolder } from '../../cli/lib/folder.ts'
import { MockKernel } from '../../lib/mesh-kernel.ts'
import { peerAt } from '../../lib/mesh-views.ts'
import { patience } from '../../lib/pace.ts'
import { Namespace, openNetworkTools } from './namespace.ts'

export const [SELF, PUBLIC, PEER, GUEST] = ['192.0.2.1', '198.51.100.1', '192.0.2.2', '10.183.0.1']
export const [STRANGER, ALLOWED] = ['192.0.2.50', '192.0.2.60']
/** The rule on the metadata services gets these addresses in place of the real ones. */
const STAND_INS: Record<string, string> = {
  '169.254.169.254': '192.0.2.254',
  '169.254.42.42': '192.0.2.253',
  '168.63.129.16': '192.0.2.252',
}
export const METADATA = Object.values(STAND_INS)
export const [ORDINARY, TRUSTED, SAME_NETWORK, OTHER_NETWORK] = [
  '10.184.8.2',
  '10.184.8.3',
  '10.184.16.2',
  '10.184.17.2',
]
const PORTS = [...DEFAULTS.ports, 22, 80, 2382, 2383, 8087]
export const DROPPED = 'dropped'
export const DROPPED_MS = 500

export const CONTAINERS: Containers = {
  range: ['10.184.8.0/21', '10.184.16.0/21', '10.184.24.0/21'],
  block: '10.184.8.0/21',
  pairs: [['10.184.16.0/24', '10.184.8.0/24']],
  trusted: [TRUSTED],
  bridges: ['shop'],
  masquerade: undefined,
}
export const PEERS = [
  peerAt(2, { block: '10.184.16.0/21' }),
  peerAt(9, { addresses: [GUEST], state: 'guest', endpoint: null }),
]
export const MORE = {
  self: peerAt(1, { addresses: [SELF, PUBLIC] }),
  allowed: [`${ALLOWED}/32`],
  containers: CONTAINERS,
}
/** What Docker does for its bridge, for `-p 4001:80`, `-p 8080:80`, `-p 2222:22` and `-p 53:53/udp`. */
const DOCKER = `table ip nat {
  chain in { type nat hook prerouting priority -100;
    fib daddr type local tcp dport { 4001, 8080 } dnat to ${ORDINARY}:80; fib daddr type local tcp dport 2222 dnat to ${ORDINARY}:22;
    fib daddr type local udp dport 53 dnat to ${ORDINARY}; }
  chain out { type nat hook postrouting priority 100; ip saddr 10.184.8.0/24 oifname != "docker0" masquerade; }
}`

/** A namespace, a source, a destination, and the source that the server sees there. */
type Row = readonly [Namespace, string, string, string]

/** `expect` tries all rows at once. */
export async function expect(
  t: Test,
  rows: readonly Row[],
  action: 'reach' | 'reachUdp' = 'reach',
): Promise<void> {
  const seen = await Promise.all(
    rows.map(([namespace, from, to, wanted]) => {
      const [, host, port] = /(.*):(\d+)/.exec(to)!
      return namespace.do(
        action,
        from,
        host!,
        Number(port),
        wanted === DROPPED ? DROPPED_MS : patience(5_000),
      )
    }),
  )
  for (const [at, [, from, to, wanted]] of rows.entries())
    t.equal(seen[at], wanted, `${from} to ${to}: ${wanted}`)
}

/** `build` makes the namespaces and their servers. The mesh has no plan yet. */
export async function build(t: Test) {
  const tools = await openNetworkTools()
  const machine = await Namespace.open(t, tools)
  const open = () => Namespace.open(t, tools, machine)
  const [wire, peer, containers] = await Promise.all([open(), open(), open()])
  const outside = [STRANGER, ALLOWED, PEER, ...METADATA].map(address => `${address}/24`)
  await machine.link('eth0', wire, [...outside, '10.184.16.9/32', 'fd00::50/64'])
  await machine.link(
    'mesh0',
    peer,
    [PEER, GUEST, SAME_NETWORK, OTHER_NETWORK].map(address => `${address}/32`),
  )
  await machine.link('docker0', containers, [`${ORDINARY}/24`, `${TRUSTED}/24`, '172.18.0.2/32'])
  await machine.ip(
    `address add ${SELF}/24 dev eth0`,
    'address add fd00::1/64 dev eth0 nodad',
    'address add 10.184.8.1/24 dev docker0',
  )
  await machine.ip(`route add default via ${STRANGER}`, 'route add 172.18.0.2 dev docker0')
  await machine.do('sysctl', 'ipv4/ip_forward', '1')
  // Otherwise the kernel itself would drop forged packets, and no rule would be proved.
  for (const card of ['all', 'eth0', 'mesh0', 'docker0'])
    await machine.do('sysctl', `ipv4/conf/${card}/rp_filter`, '0')
  await machine.nft(DOCKER)
  for (const namespace of [wire, peer]) await namespace.ip(`route add default via ${SELF} dev eth0 onlink`)
  await containers.ip('route add default via 10.184.8.1')
  for (const namespace of [machine, wire, peer, containers]) await namespace.do('listen', PORTS)
  const wireGuard = new MockKernel()
  await wireGuard.tool('ip', ['-batch', '-'], 'link add mesh0 type wireguard')
  const tool: Tool = (program, args, input) =>
    (program === 'wg' ? wireGuard : machine).tool(
      program,
      args,
      input?.replaceAll(/[\d.]{13,}/g, one => STAND_INS[one] ?? one),
    )
  const keyFile = join(await temporaryFolder(t, tmpdir(), 'orlop-mesh-'), 'key')
  /** Counts the packets of one attempt that reach the machine's own servers, since a forger may get no answer. */
  const arrivals = async (
    from: string,
    port: number,
    attempt: () => Promise<unknown> = () => wire.do('reach', from, SELF, port, DROPPED_MS),
  ) => {
    const count = `chain c { type filter hook input priority 100; iifname "eth0" ip saddr ${from} th dport ${port} counter; }`
    await machine.nft(`table ip count {}\ndelete table ip count\ntable ip count { ${count}; }`)
    await attempt()
    return Number(
      /packets (\d+)/.exec(String((await tool('nft', ['list', 'table', 'ip', 'count'])).stdout))![1],
    )
  }
  return {
    machine,
    wire,
    peer,
    containers,
    open,
    arrivals,
    tool,
    keyFile,
    kernel: new Kernel({ keyFile, tool }),
  }
}
