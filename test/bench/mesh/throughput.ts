import { WEB_FILES, web, within } from '../../vm/mesh/containers.ts'
import { addressOf, type Lab } from '../../vm/mesh/lab.ts'

/** Megabits a second, of each round. */
export interface Throughput {
  containersMbit: number[]
  bareMbit: number[]
}

/** The host's speed varies from second to second, so the turns are short and many. */
const ROUNDS = 20
const SECONDS = 3
const BOTH = [1, 2]
/** It is a plain port, so the mesh does not route it into its own tunnel. */
const BARE_PORT = 8087

/**
 * `measureThroughput` downloads from machine 2 to machine 1, in turns between two containers and through a WireGuard
 * link of the machines' own. For that link the mesh's firewall is switched off.
 */
export async function measureThroughput(lab: Lab): Promise<Throughput> {
  const both = (script: (machine: number) => string) =>
    Promise.all(BOTH.map(one => lab.said(one, script(one))))
  const [, server] = await both(() => `${WEB_FILES}\n${web('web')}`)
  await lab.said(2, `truncate -s 100G /var/www/large\n${web('bare', '--network host')}`)
  await Promise.all([1, 2, 3].map(one => lab.said(one, 'systemctl stop fleet.socket fleet etcd')))
  const keys = await both(() => 'umask 077; wg genkey | tee /run/bare.key | wg pubkey')
  await both(
    (own, other = 3 - own) => `set -e
    ip link add bare0 type wireguard; ip address add 10.99.0.${own}/24 dev bare0
    ip link set bare0 mtu $(cat /sys/class/net/mesh0/mtu) up
    wg set bare0 listen-port ${BARE_PORT} private-key /run/bare.key peer ${keys[other - 1]} \\
      allowed-ips 10.99.0.${other} endpoint ${addressOf(other)}:${BARE_PORT}`,
  )
  const curl = (host: string) => `curl -s -m ${SECONDS} -o /dev/null -w %{speed_download} ${host}/large`
  const download = async (firewall: string, command: string): Promise<number> => {
    await both(() => `nft 'add table inet mesh ${firewall}'`)
    return (Number(await lab.until(1, command, /^[1-9]\d*$/)) * 8) / 1e6
  }
  const result: Throughput = { containersMbit: [], bareMbit: [] }
  for (let round = 0; round <= ROUNDS; round++) {
    result.containersMbit.push(await download('', within('web', curl(server!))))
    result.bareMbit.push(await download('{ flags dormant; }', curl('10.99.0.2')))
  }
  // The first round has the handshakes, and the emulator translates the code.
  return { containersMbit: result.containersMbit.slice(1), bareMbit: result.bareMbit.slice(1) }
}
