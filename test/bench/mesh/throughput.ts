import { WEB_FILES, web, within } from '../../vm/mesh/containers.ts'
import { addressOf, type Lab, nameOf } from '../../vm/mesh/lab.ts'

/** Megabits a second, of each round. */
export interface Throughput {
  containersMbit: number[]
  bareMbit: number[]
}

const ROUNDS = 5
const SECONDS = 10
const BOTH = [1, 2]
const BARE_PORT = 51_820

/**
 * `measureThroughput` downloads from machine 2 to machine 1, in turns between two containers and through a WireGuard
 * link of the machines' own. For that link the mesh is taken down, with its firewall.
 */
export async function measureThroughput(lab: Lab): Promise<Throughput> {
  const both = (script: (machine: number) => string) =>
    Promise.all(BOTH.map(one => lab.said(one, script(one))))
  const [, server] = await both(() => `${WEB_FILES}\n${web('web')}`)
  await lab.said(2, `truncate -s 100G /var/www/large\n${web('bare', '--network host')}`)
  await both(() => 'systemctl stop fleet.socket fleet etcd')
  await lab.orlop.shown('suspend', nameOf(3))
  const keys = await both(() => 'umask 077; wg genkey | tee /run/bare.key | wg pubkey')
  const bareLink = (own: number, other = 3 - own): string => `set -e
    mtu=$(cat /sys/class/net/mesh0/mtu); systemctl stop mesh; ip link del mesh0; nft delete table inet mesh
    ip link add bare0 type wireguard; ip address add 10.99.0.${own}/24 dev bare0; ip link set bare0 mtu $mtu up
    wg set bare0 listen-port ${BARE_PORT} private-key /run/bare.key peer ${keys[other - 1]} \\
      allowed-ips 10.99.0.${other} endpoint ${addressOf(other)}:${BARE_PORT}`
  const download = async (host: string, place = (command: string) => command): Promise<number> => {
    const curl = (seconds: number) =>
      place(`curl -s -m ${seconds} -o /dev/null -w %{speed_download} ${host}/large`)
    // The first seconds have the handshake, and the emulator translates the code.
    await lab.until(1, curl(2), /^[1-9]/)
    return (Number(await lab.asked(1, curl(SECONDS))) * 8) / 1e6
  }
  const result: Throughput = { containersMbit: [], bareMbit: [] }
  for (let round = 0; round < ROUNDS; round++) {
    await Promise.all(BOTH.map(one => lab.until(one, "meshctl status | grep -cE ' (up|down.*)$'", '2')))
    result.containersMbit.push(await download(server!, command => within('web', command)))
    await both(bareLink)
    result.bareMbit.push(await download('10.99.0.2'))
    await both(() => 'ip link del bare0; systemctl start mesh')
  }
  return result
}
