// The steps of rented.test.ts, in their order. A provider's devices are network namespaces on the machines.

import type { Test } from 'tap'
import { muslFiles } from '../apps/differential/musl.ts'
import { writing } from '../apps/differential/shell.ts'
import { get, WEB_FILES, web, within } from './containers.ts'
import { addressOf, type Lab, type Step } from './lab.ts'

const ALL = [1, 2, 3]
const [ONE, TWO, THREE] = [addressOf(1), addressOf(2), addressOf(3)]
const PATIENT = 60
const [FLOATING, BALANCED] = ['203.0.113.100', '203.0.113.200']
const [BALANCER, SITE] = ['172.17.8.200', '172.17.8.203']
const [UPLINK, FAR_AWAY] = ['198.51.100.1', '198.51.100.2']
/** It sets `$card` to the card on the switch. */
const CARD = "card=$(ip -o -4 address show to 172.17.8.0/24 | awk '{ print $2; exit }')"
const STOP_DOCKER = 'systemctl stop docker.socket docker.service'
/** The address of each container, by its name. */
const at: Record<string, string> = {}

export const STEPS: readonly Step[] = [
  ['a route for 10.0.0.0/8, a subnet within the range, and an MTU of 1450', cramped],
  ["a container's port 22, also as -p 2222:22", portTwentyTwo],
  ['a floating address', floating],
  ['a load balancer that keeps the source', balancer],
  ['a member as NAT gateway', gateway],
  ["a container whose MTU is larger than the card's", largeMtu],
  ['short names under musl', shortNames],
  ["the status blames a machine's own firewall", localFirewall],
  ['SSH reaches a machine at another site', otherSite],
]

async function cramped(t: Test, lab: Lab): Promise<void> {
  const before = await lab.said(3, "grep -o '10[0-9.]*/21' /var/lib/mesh/lease.json")
  await lab.said(
    3,
    `${STOP_DOCKER} mesh; rm /var/lib/mesh/lease.json; ip link del docker0
    etcdctl rm /_orlop/mesh/subnets/${before.replace('/', '-')}; ip route add 10.184.0.0/19 via 10.0.2.2`,
  )
  await Promise.all(
    ALL.map(machine =>
      lab.said(
        machine,
        `${STOP_DOCKER}; ${CARD}; ip link set $card mtu 1450
        ip route add 10.0.0.0/8 via 10.0.2.2; systemctl restart mesh; systemctl start docker`,
      ),
    ),
  )
  await lab.untilMeshed(ALL)
  await Promise.all(
    ALL.map(async machine => {
      await lab.said(machine, `${WEB_FILES}\ndocker network create shop`)
      at[`web${machine}`] = await lab.said(machine, web(`web${machine}`, '--network shop -p 8080:80'))
    }),
  )
  const status = await lab.said(3, 'meshctl status')
  t.comment(status)
  t.match(status, /^core-03 .* 10\.184\.32\.0\/21 +this machine$/m, 'a new block avoids the subnet')
  t.notMatch(status, 'overlaps')
  t.equal(await lab.said(1, within('web1', 'ip -o link show eth0 | grep -o "mtu [0-9]*"')), 'mtu 1370')
  await lab.said(3, 'head -c 3000000 /dev/urandom > /var/www/large')
  await lab.until(1, within('web1', get(at.web3!)), at.web1!)
  const fragments = `awk '/^Ip: [0-9]/ { print $20 }' /proc/net/snmp`
  const cut = await lab.said(3, fragments)
  t.equal(
    await lab.said(1, `${within('web1', get(`${at.web3}/large`, PATIENT))} | sha256sum`),
    await lab.said(3, 'sha256sum < /var/www/large'),
    '3 MB pass between containers',
  )
  t.equal(await lab.said(3, fragments), cut, 'and no packet had to be fragmented')
}

async function portTwentyTwo(t: Test, lab: Lab): Promise<void> {
  const git = await lab.said(2, web('git', '--network shop -p 2222:22').replace('0.0.0.0:80', '0.0.0.0:22'))
  for (const url of [`${git}:22`, `${TWO}:2222`]) {
    t.equal(await lab.said(1, get(url, PATIENT)), ONE, `core-01 reaches ${url}`)
    t.equal(
      await lab.said(1, within('web1', get(url, PATIENT))),
      url === `${git}:22` ? at.web1 : ONE,
      'so does its container',
    )
  }
}

async function floating(t: Test, lab: Lab): Promise<void> {
  await lab.said(2, `${CARD}; ip address add ${FLOATING}/32 dev $card`)
  await lab.said(1, `ip route add ${FLOATING} via ${TWO}`)
  await expectCarried(t, lab, FLOATING)
  t.equal(
    await lab.said(2, get(`--interface ${FLOATING} ${ONE}:8080`, PATIENT)),
    FLOATING,
    'it is a source too',
  )
}

async function balancer(t: Test, lab: Lab): Promise<void> {
  await lab.said(
    3,
    `${CARD}; ip netns add balancer; ip link add lb link $card netns balancer type macvlan mode bridge
    ip netns exec balancer sh -ec 'ip address add ${BALANCER}/24 dev lb; ip link set lb up
      sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.lb.send_redirects=0
      nft "table ip lb { chain in { type nat hook prerouting priority -100; ip daddr ${BALANCED} dnat to ${TWO}; }; }"'`,
  )
  // A provider's network sees all packets, and so can translate the replies back.
  await lab.said(1, `ip route add ${BALANCED} via ${BALANCER}`)
  await lab.said(2, `ip route add ${ONE} via ${BALANCER}`)
  await expectCarried(t, lab, BALANCED)
  await lab.said(2, `ip route del ${ONE}`)
  await lab.said(3, 'ip netns del balancer')
  const status = await lab.said(2, 'meshctl status')
  t.comment(status)
  t.match(status, /^packets dropped since the boot: .*\d+ with a member's address outside the tunnel/m)
}

/** core-01 and its container call core-02 at an address that is not in the roster. */
async function expectCarried(t: Test, lab: Lab, host: string): Promise<void> {
  t.equal(await lab.said(1, get(`${host}:8080`, PATIENT)), ONE, `core-01 reaches ${host}, as itself`)
  t.equal(await lab.said(1, within('web1', get(`${host}:8080`, PATIENT))), ONE, 'so does its container')
  t.match(await lab.asked(1, `ping -c 1 -W ${PATIENT} ${host}`), ' 1 received', 'and ping')
  // core-01's own guard does not stop a container's call to a stranger, so this one gets as far as core-02.
  t.equal(
    await lab.said(1, within('web1', get(`${host}:2379/version`))),
    'dropped',
    'etcd stays closed there',
  )
}

async function gateway(t: Test, lab: Lab): Promise<void> {
  await lab.said(
    2,
    `ip netns add internet; ip link add wan mtu 1450 type veth peer name far netns internet mtu 1500 gso_max_segs 1
    ip address add ${UPLINK}/24 dev wan; ip link set wan up
    ip netns exec internet sh -ec 'ip address add ${FAR_AWAY}/24 dev far; ip link set far up'
    head -c 300000 /dev/urandom > /var/www/large
    busybox=/proc/$(docker inspect -f '{{.State.Pid}}' web2)
    systemd-run -q nsenter --mount=$busybox/ns/mnt --net=/run/netns/internet /bin/httpd -f -p 0.0.0.0:80 -h /www
    iptables -t nat -A POSTROUTING -o wan -j MASQUERADE
    iptables -I DOCKER-USER -o wan -j ACCEPT; iptables -I DOCKER-USER -i wan -j ACCEPT`,
  )
  await lab.until(2, get(FAR_AWAY), UPLINK)
  await lab.said(1, `ip route add 198.51.100.0/24 via ${TWO}`)
  t.equal(await lab.said(1, get(FAR_AWAY, PATIENT)), UPLINK, 'core-01 goes out with the address of core-02')
  t.equal(
    await lab.said(1, `${within('web1', get(`${FAR_AWAY}/large`, PATIENT))} | wc -c`),
    '300000',
    'so does its container',
  )
}

/** The uplink of the last step drops what is too large for it, as a provider's network does. */
async function largeMtu(t: Test, lab: Lab): Promise<void> {
  await lab.said(
    2,
    `docker network create -o com.docker.network.driver.mtu=1500 wide\n${web('wide', '--network wide')}`,
  )
  const download = (seconds: number) => `${within('wide', `curl -s -m ${seconds} ${FAR_AWAY}/large`)} | wc -c`
  t.equal(await lab.asked(2, download(PATIENT)), '300000')
  t.equal(
    await lab.asked(2, `nft delete table inet docker-mss; ${download(5)}`),
    '0',
    'without the rule it hangs',
  )
}

async function shortNames(t: Test, lab: Lab): Promise<void> {
  // The names that nobody has must not leave the test.
  // A search domain goes with its server: musl gives up at one that nobody answers for.
  await lab.said(
    1,
    `for card in $(ls /sys/class/net | grep ^e); do resolvectl dns $card ''; resolvectl domain $card ''; done
    ${writing('/var/musl', await muslFiles(), 755)}`,
  )
  await lab.said(2, web('agent', '--network host').replace('0.0.0.0:80', '0.0.0.0:81'))
  await lab.until(1, 'meshctl names', /^agent /m)
  const script = `for name in web3 agent; do /musl/musl /musl/lookup $name | od -An -tu1 | xargs | tr " " .; done
    nslookup -type=a unknown. 2>&1 | grep -o "NXDOMAIN\\|REFUSED\\|SERVFAIL"`
  for (const network of ['shop', 'bridge'])
    t.equal(
      await lab.asked(1, `docker run --rm --network ${network} -v /var/musl:/musl busybox sh -c '${script}'`),
      `${at.web3}\n${TWO}\nNXDOMAIN`,
      `in the network ${network}`,
    )
}

async function localFirewall(t: Test, lab: Lab): Promise<void> {
  await lab.said(3, 'iptables -I INPUT -i mesh0 -j DROP')
  t.comment(await lab.until(1, 'meshctl status', /^core-03 .* down: the tunnel works, but a firewall/m))
  t.equal(await lab.said(1, banner(THREE)), 'SSH-2.0', 'SSH reaches the machine meanwhile')
  await lab.said(3, 'iptables -I INPUT -i mesh0 -j ACCEPT')
  await lab.untilMeshed(ALL)
}

async function otherSite(t: Test, lab: Lab): Promise<void> {
  await lab.said(
    3,
    `${CARD}; ip address add ${SITE}/32 dev $card
    ip route add ${ONE} dev $card src ${SITE}
    sed -i '0,/{/s//{"endpoint":"${SITE}:2382",/' /etc/orlop/mesh.json; systemctl restart mesh`,
  )
  await lab.until(1, 'cat /var/lib/mesh/state.json', new RegExp(SITE))
  await lab.said(
    1,
    `systemctl stop mesh; ip link del mesh0; ip route add unreachable ${THREE}
    sed -i 's/"endpoints":{[^}]*}/"endpoints":{}/' /var/lib/mesh/state.json; systemctl start mesh`,
  )
  await lab.untilMeshed(ALL)
  t.match(
    await lab.asked(1, `ip route get ${THREE} ipproto tcp dport 8087`),
    'No route to host',
    'no route leads there',
  )
  t.equal(await lab.until(1, banner(THREE), 'SSH-2.0'), 'SSH-2.0')
  t.equal(await lab.until(3, banner(ONE), 'SSH-2.0'), 'SSH-2.0', 'and back')
}

function banner(host: string): string {
  return `timeout ${PATIENT} bash -c 'head -c 7 < /dev/tcp/${host}/22'`
}
