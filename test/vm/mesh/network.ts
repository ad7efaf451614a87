// The steps of network.test.ts, in their order.

import type { Test } from 'tap'
import { get, lookUp, WEB_FILES, web, within } from './containers.ts'
import { addressOf, type Lab, nameOf, type Step } from './lab.ts'

const ALL = [1, 2, 3]
const PATIENT = 60
const HEALTH = "--health-cmd 'test -e /well' --health-interval 3s --health-retries 1 --health-start-period 1h"
/** The address of each container, by its name. */
const at: Record<string, string> = {}

export const STEPS: readonly Step[] = [
  ['containers reach those in networks of the same name, with true sources', reach],
  ['only a trusted container reaches guarded ports', trust],
  ['names work on machines and in containers, beside a container on port 53', names],
  ['killing meshd breaks no connection', killDaemon],
  ['without etcd: answers follow health and drains', health],
  ['without etcd: Docker and a machine restart, and a dead machine leaves the answers', restarts],
]

async function reach(t: Test, lab: Lab): Promise<void> {
  const start = async (machine: number, name: string, flags: string): Promise<void> => {
    at[name] = await lab.said(machine, web(name, flags))
  }
  await Promise.all(
    ALL.map(async machine => {
      await lab.said(machine, WEB_FILES)
      await start(machine, `web${machine}`, '--restart always -l orlop.name=web -l orlop.port=80')
      const network = machine === 3 ? 'other' : 'shop'
      await lab.said(machine, `docker network create ${network}`)
      await start(machine, `${network}${machine}`, `--network ${network} -l orlop.name=db.${network}`)
    }),
  )
  t.comment(await lab.until(1, 'meshctl status; meshctl names', /(healthy[\s\S]*){6}/))
  t.equal(new Set(Object.values(at)).size, 6, 'no two containers have one address')
  const ask = (from: string, to: string, seconds?: number) =>
    lab.said(Number(from.at(-1)), within(from, get(at[to]!, seconds)))
  for (const [from, to] of [
    ['web1', 'web2'],
    ['web3', 'web1'],
    ['shop1', 'shop2'],
  ] as const)
    t.equal(await ask(from, to, PATIENT), at[from], `${to} sees ${from} as ${at[from]}`)
  for (const [from, to] of [
    ['web1', 'shop2'],
    ['shop2', 'web1'],
    ['shop1', 'other3'],
    ['other3', 'shop2'],
  ] as const)
    t.equal(await ask(from, to), 'dropped', `${from} does not reach ${to}`)
  for (const to of ['web2', 'shop2', 'other3'])
    t.equal(await lab.said(1, get(at[to]!, PATIENT)), addressOf(1), `the machine reaches ${to}`)
  await lab.said(2, 'head -c 3000000 /dev/urandom > /var/www/large')
  t.equal(
    await lab.said(1, `${within('shop1', get(`${at.shop2}/large`, PATIENT))} | sha256sum`),
    await lab.said(2, 'sha256sum < /var/www/large'),
    'full packets fit the tunnel',
  )
}

async function trust(t: Test, lab: Lab): Promise<void> {
  const gateway = at.web1!.replace(/\d+$/, '1')
  const places = [addressOf(1), addressOf(2), gateway].flatMap(host => [`${host}:2379`, `${host}:49153`])
  const all = [...places, `${addressOf(2)}:2380`, `${addressOf(2)}:2383`]
  for (const container of ['web1', 'shop1']) {
    const answers = await lab.said(1, `${all.map(url => `${within(container, get(url))} &`).join('\n')} wait`)
    t.strictSame(answers.split('\n'), Array(all.length).fill('dropped'), `${container}: ${all.join(' ')}`)
  }
  const address = await lab.said(1, web('admin', '-l orlop.trusted=true'))
  for (const machine of [1, 2])
    t.match(
      await lab.said(1, within('admin', get(`${addressOf(machine)}:2379/version`, PATIENT))),
      /etcdserver/,
    )
  await lab.said(1, 'docker rm -f admin')
  t.equal(await lab.said(1, web('heir')), address, 'the next container gets that address')
  t.equal(await lab.said(1, within('heir', get(`${addressOf(2)}:2379/version`))), 'dropped', 'but no trust')
  await lab.said(1, 'docker rm -f heir')
}

async function names(t: Test, lab: Lab): Promise<void> {
  const webs = sorted(at.web1, at.web2, at.web3)
  await lab.said(1, 'docker run -d --init --name dns -p 53:53/udp busybox sleep 1000')
  t.equal(await lab.said(1, lookUp('web')), webs, 'on the machine')
  t.equal(await lab.said(1, lookUp('core-03.machine.cluster.internal')), addressOf(3))
  t.match(
    await lab.said(1, 'resolvectl query -t SRV web.cluster.internal'),
    / SRV 0 1 80 10-18\d-\d+-2\.cluster/,
  )
  t.equal(await lab.said(1, 'docker exec web1 wget -qO- web'), at.web1, 'on the default bridge')
  t.equal(await lab.said(1, 'docker exec shop1 wget -qO- db.shop'), at.shop1, 'in a named network')
  t.match(await lab.said(1, 'docker exec web1 nslookup -type=a localhost.'), '127.0.0.1', 'other names too')
  const onHost = 'docker run --rm --network host busybox wget -qO- db.other.cluster.internal'
  t.equal(await lab.asked(1, onHost), addressOf(1), "in the machine's network")
  await lab.said(1, 'docker rm -f dns')

  const unit = `[Service]\\nExecStart=/bin/sleep infinity\\n[X-Fleet]\\nMachineID=${await lab.said(2, 'cat /etc/machine-id')}`
  await lab.said(1, `cd /run; printf '${unit}\\n' > idle@.service; fleetctl start idle@7`)
  await lab.until(
    3,
    `${lookUp('idle.unit.cluster.internal')}; ${lookUp('7.idle.unit.cluster.internal')}`,
    `${addressOf(2)}\n${addressOf(2)}`,
  )
  await lab.said(1, 'fleetctl destroy idle@7')
  t.equal(await lab.until(3, lookUp('idle.unit.cluster.internal'), ''), '', 'a unit has a name while it runs')
}

async function killDaemon(t: Test, lab: Lab): Promise<void> {
  // One connection, which carries a line back and forth five times a second.
  await lab.said(2, 'docker exec -d shop2 nc -l -p 7 -e cat')
  await lab.until(2, within('shop2', 'ss -Hltn sport 7'), /LISTEN/)
  const talk = `exec 3<> /dev/tcp/${at.shop2}/7; n=0
    until [ -e /run/talk.end ]; do echo $((++n)) >&3; read -t ${PATIENT} back <&3; [ "$back" = $n ] || exit; echo $n; sleep 0.2; done; echo whole`
  await lab.said(1, `touch /run/talk; ${within('shop1', `bash -c '${talk}'`)} > /run/talk 2>&1 &`)
  const lines = async () => Number(await lab.said(1, 'wc -l < /run/talk'))
  await lab.orlop.until('the first line', async () => (await lines()) > 0)
  // systemctl may warn that a reload is due, which says nothing about meshd.
  const kill = '{ systemctl kill -s KILL mesh; systemctl stop mesh; } 2>/dev/null; pgrep -c meshd'
  t.strictSame(await Promise.all([1, 2].map(machine => lab.asked(machine, kill))), ['0', '0'])
  const before = await lines()
  t.equal(await lab.said(1, within('web1', get(at.web2!, PATIENT))), at.web1, 'a new connection is made')
  t.equal(await lab.said(1, 'etcdctl set /killed yes'), 'yes')
  t.equal(await lab.said(1, within('web1', get(`${addressOf(2)}:2379`))), 'dropped', 'the guard stays')
  t.equal(await lab.said(3, lookUp('web')), sorted(at.web1, at.web2, at.web3), 'and so do the instances')
  await Promise.all([1, 2].map(machine => lab.said(machine, 'systemctl start mesh')))
  await lab.untilMeshed(ALL)
  const end = await lab.until(1, 'touch /run/talk.end; tail -n 2 /run/talk', /whole/)
  t.ok(Number.parseInt(end, 10) > before, `the connection went on from line ${before}: ${end}`)
}

async function health(t: Test, lab: Lab): Promise<void> {
  await Promise.all(ALL.map(machine => lab.said(machine, 'systemctl stop etcd')))
  const address = await lab.said(2, web('api', HEALTH))
  const after = async (command: string, state: string, answer: string): Promise<void> => {
    await lab.said(2, command)
    await lab.until(1, 'meshctl names | awk \'$1 == "api" { print $4 }\'', state)
    t.equal(await lab.until(1, lookUp('api'), answer), answer, `${state || 'dead'}: '${answer}'`)
  }
  await after('true', 'starting', address)
  await after('docker exec api touch /well', 'healthy', address)
  await after('docker exec api rm /well', 'unhealthy', address)
  await after('docker exec api touch /well', 'healthy', address)
  t.equal(await lab.said(2, 'meshctl drain api'), 'heard by 3 of 3')
  t.match(await lab.said(3, 'meshctl names'), /^api .* drained$/m, 'a drain is known when it returns')
  await after('true', 'drained', '')
  await after('meshctl undrain api', 'healthy', address)
  await after('docker kill api', '', '')
}

async function restarts(t: Test, lab: Lab): Promise<void> {
  const address = (machine: number) =>
    lab.until(machine, `docker inspect -f '{{.NetworkSettings.IPAddress}}' web${machine}`, /^10\./)
  await lab.said(2, 'systemctl restart docker')
  t.equal(await address(2), at.web2, 'Docker keeps its block')
  await lab.until(1, lookUp('web'), sorted(at.web1, at.web2, at.web3))

  await lab.orlop.shown('suspend', nameOf(3))
  await lab.until(1, lookUp('web'), sorted(at.web1, at.web2))
  t.match(
    await lab.asked(1, 'meshctl status; meshctl names'),
    /^core-03 .* down[\s\S]*^web .* core-03 +unreachable$/m,
  )
  await lab.orlop.shown('resume', nameOf(3))
  await lab.untilMeshed(ALL)

  await lab.reboot(3)
  t.equal(await address(3), at.web3, 'the machine keeps its block')
  await lab.until(1, lookUp('web'), sorted(at.web1, at.web2, at.web3))
  t.equal(await lab.said(3, within('web3', get(at.web2!, PATIENT))), at.web3)
}

function sorted(...addresses: (string | undefined)[]): string {
  return addresses.sort().join(' ')
}
