// The original etcd runs on this host. Machines see it as three hosts of their network, at the port that the mesh guards.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import type { Test } from 'tap'
import { HOST_FROM_GUEST } from '../../../build/vm/cluster/host/discovery.ts'
import { OriginalCluster } from '../../lib/etcd/original.ts'

/** Nobody has these addresses in QEMU's user network, so no other packet for them leaves a machine. */
export const OUTSIDE_ADDRESSES = ['10.0.2.201', '10.0.2.202', '10.0.2.203']
const PORT = 2379
/** The members' client URLs for the machines, with commas. */
export const OUTSIDE_URLS = OUTSIDE_ADDRESSES.map(address => `http://${address}:${PORT}`).join(',')

/** The members share the processors with three emulated machines. */
const FLAGS = ['--heartbeat-interval=200', '--election-timeout=2000']
const RULES = '/etc/outside.nft'
const UNIT = `[Unit]
Before=mesh.service fleet.service locksmithd.service

[Service]
Type=oneshot
ExecStart=nft -f ${RULES}

[Install]
WantedBy=multi-user.target`

export interface Outside {
  original: OriginalCluster
  /** A script for root that connects a machine to the members, also for its later boots. */
  plugIn: string
}

/** `startOutside` starts three members of the original without the v2 API. They end with the test. */
export async function startOutside(t: Test): Promise<Outside> {
  const original = await OriginalCluster.start(t, { size: 3, flags: FLAGS })
  const ports = await Promise.all(original.endpoints.map(url => relay(t, new URL(url))))
  const plugIn = `echo '${rulesFor(ports)}' > ${RULES}
    echo '${UNIT}' > /etc/systemd/system/outside.service
    systemctl enable -q --now outside`
  return { original, plugIn }
}

/** Machines reach only 127.0.0.1 of this host, and each member has another loopback address. Returns the port. */
async function relay(t: Test, member: URL): Promise<number> {
  const sockets = new Set<Socket>()
  const join = (from: Socket, to: Socket): void => {
    sockets.add(from.setNoDelay())
    from.on('error', () => to.destroy()).on('close', () => sockets.delete(from))
    from.pipe(to)
  }
  const server = createServer(near => {
    const far = connect(Number(member.port), member.hostname)
    join(near, far)
    join(far, near)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return (server.address() as AddressInfo).port
}

/** Packets are rewritten after all filters and restored before them. With NAT the filters would see the relay's port. */
function rulesFor(ports: readonly number[]): string {
  const each = (rule: (address: string, port: number) => string): string =>
    ports.map((port, at) => rule(OUTSIDE_ADDRESSES[at]!, port)).join('\n    ')
  const host = HOST_FROM_GUEST
  return `table ip outside
flush table ip outside
table ip outside {
  chain leaving {
    type route hook output priority 200
    ${each((address, port) => `ip daddr ${address} tcp dport ${PORT} ip daddr set ${host} tcp dport set ${port}`)}
  }
  chain arriving {
    type filter hook prerouting priority -400
    ${each((address, port) => `ip saddr ${host} tcp sport ${port} ip saddr set ${address} tcp sport set ${PORT}`)}
  }
}`
}
