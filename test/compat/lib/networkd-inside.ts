// The part of networkd.test.ts that runs in the private namespaces. It prints its result as JSON.

import { execFileSync, spawn, spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { NETWORK_COMMANDS, readNetwork } from '../../../build/cluster/network/read.ts'
import { patience } from '../../lib/pace.ts'

const env = { PATH: `${process.env.PATH}:/usr/sbin:/sbin` }
const ip = (lines: string[]) => execFileSync('ip', ['-batch', '-'], { input: lines.join('\n'), env })
const run = (command: string) => spawnSync('sh', ['-c', command], { encoding: 'utf8', env }).stdout
const CARDS = [0, 1, 2]
const plug = (name: string) =>
  CARDS.flatMap(n => [
    `link add ${name}${n} address 02:00:00:00:00:0${n} type veth peer name far${n}`,
    `link set far${n} up`,
  ])

/** Addresses, MTUs and routes, without the names of the cards and the protocols. */
function state(name: string): string[] {
  const lines: string[] = []
  for (const n of CARDS) {
    const [link] = JSON.parse(run(`ip -j address show dev ${name}${n}`))
    lines.push(`${n} mtu ${link.mtu}`)
    for (const { local, prefixlen, scope } of link.addr_info)
      if (scope === 'global') lines.push(`${n} ${local}/${prefixlen}`)
    for (const family of [4, 6]) {
      for (const { dst, gateway, metric } of JSON.parse(run(`ip -j -${family} route show dev ${name}${n}`))) {
        lines.push(`${n} ${dst} via ${gateway} metric ${metric}`)
      }
    }
  }
  // Asks the routing table, and sends nothing.
  for (const to of ['192.0.2.1', '198.51.100.9']) {
    const [{ gateway, prefsrc } = { gateway: '', prefsrc: '' }] = JSON.parse(
      run(`ip -j route get ${to}`) || '[]',
    )
    lines.push(`to ${to} via ${gateway} from ${prefsrc}`)
  }
  return lines.sort()
}

ip([
  ...plug('old'),
  ...CARDS.map(n => `link set old${n} up`),
  'link set old1 mtu 1400',
  'address add 203.0.113.5 peer 203.0.113.1 dev old0',
  'address add 203.0.113.77/32 dev old0',
  'address add 2001:db8::5/64 dev old0 nodad',
  'route add default via 203.0.113.1',
  'route add ::/0 via fe80::1 dev old0',
  'address add 198.51.100.5/26 dev old1 noprefixroute',
  'route add 198.51.100.0/26 via 198.51.100.1 dev old1 onlink',
  'route add 172.16.0.0/12 via 198.51.100.1 dev old1 onlink metric 50',
  'address add 10.0.0.57/24 dev old2 valid_lft 600 preferred_lft 600 metric 2048',
])
const before = state('old')
const sections = Object.fromEntries(
  Object.entries(NETWORK_COMMANDS).map(([name, command]) => [name, run(command)]),
)
// A veth stands in for a card. It has a kind and no permanent address, so both the report and the match are adapted.
const network = readNetwork({
  ...sections,
  links: sections.links!.replaceAll('"info_kind":"veth"', ''),
  resolver: 'nameserver 192.0.2.53',
  upstream: '',
})
mkdirSync('/run/systemd/network', { recursive: true })
mkdirSync('/run/systemd/netif')
for (const { name, content } of network.files) {
  writeFileSync(`/run/systemd/network/${name}`, content.replaceAll('PermanentMACAddress=', 'MACAddress='))
}
ip([...CARDS.map(n => `link delete old${n}`), ...plug('new'), 'address add 10.0.0.1/24 dev far2'])

const [networkd, dnsmasq] = JSON.parse(process.argv[2]!)
const DHCP = '-d -C /dev/null -p 0 -i far2 -9 -5 -F 10.0.0.10,10.0.0.200'.split(' ')
for (const [{ file, args, env: own }, more] of [
  [dnsmasq, DHCP],
  [networkd, []],
]) {
  spawn(file, [...args, ...more], {
    env: { ...own, SYSTEMD_LOG_TARGET: 'console' },
    stdio: ['ignore', 'ignore', 'inherit'],
  })
}
const deadline = Date.now() + patience(20_000)
let after = state('new')
while (after.join() !== before.join() && Date.now() < deadline) {
  await setTimeout(200)
  after = state('new')
}
process.stdout.write(JSON.stringify({ network, before, after }), () => process.exit(0))
