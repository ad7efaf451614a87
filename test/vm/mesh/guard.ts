// The steps of guard.test.ts, in their order. Machines 1 to 3 are members, and 4 is an outsider on their switch.

import { randomBytes } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Test } from 'tap'
import { silent } from '#lib/progress.ts'
import { findMirrors } from '../../../build/deb/host/apt.ts'
import { readLock } from '../../../build/deb/host/repository.ts'
import { Tools } from '../../../build/tools/host/tools.ts'
import { Machine } from '../../../build/vm/machine/host/machine.ts'
import { ROOT } from '../lib/image.ts'
import { get, WEB_FILES, web } from './containers.ts'
import { addressOf, type Lab, nameOf, type Step } from './lab.ts'

const MEMBERS = [1, 2, 3]
const OUTSIDER = 4
const GUARDED = '2375,2379,2380,2383,4001,7001,49153,49154'
const WHOLE = 'etcdctl cluster-health | grep -c "^member .* is healthy"'
const PATIENT = 60

/** The outsider counts its own attempts, and every answer to them, resets included. */
const COUNT = `nft -f - <<'END'
table inet probe {}
delete table inet probe
table inet probe {
  chain asked { type filter hook output priority -300; tcp dport { ${GUARDED} } counter; }
  chain answered { type filter hook prerouting priority -300; tcp sport { ${GUARDED} } counter; }
  chain ssh { type filter hook prerouting priority -300; ip saddr 172.17.8.0/24 tcp sport 22 counter; }
}
END`

export const STEPS: readonly Step[] = [
  ['a machine with a wrong secret gets nowhere', wrongSecret],
  ['a stranger reaches no guarded port, also while a member boots', stranger],
  ["nor does a stranger who uses a member's source address", forger],
  ['the switch carries no value of etcd', capture],
  ["a guest's file works with wg-quick", guest],
  ['a clock that is set back heals', clock],
  ['a lost disk heals', lostDisk],
  ['without etcd, a removed machine is shut out and never learns the new secret', removal],
]

async function wrongSecret(t: Test, lab: Lab): Promise<void> {
  // With `allow`, its own guard lets its attempts out.
  const mesh = { secret: randomBytes(32).toString('hex'), join: [addressOf(1)], allow: ['172.17.8.0/24'] }
  const userData = await lab.save('outsider.yml', `#cloud-config\ncoreos:\n  mesh: ${JSON.stringify(mesh)}\n`)
  await lab.up(OUTSIDER, '--user-data', userData)
  t.comment(await lab.until(OUTSIDER, 'meshctl status', /172\.17\.8\.101.*down: another secret/))
  await lab.said(OUTSIDER, `${COUNT}\n${knock(MEMBERS)}`)
  await expectSilence(t, lab)
  const status = await lab.said(1, 'meshctl status')
  t.comment(status)
  t.match(status, `refused in the last 10 minutes: ${addressOf(OUTSIDER)}`)
  t.notMatch(status, nameOf(OUTSIDER))
}

async function stranger(t: Test, lab: Lab): Promise<void> {
  const leave = 'systemctl stop mesh; ip link del mesh0; nft delete table inet mesh'
  const loop = `until [ -e /run/stop ]; do ${knock([2], 0.5)}; sleep 0.2; done`
  await lab.said(OUTSIDER, `${leave}\n${COUNT}\n(${loop}) > /dev/null 2>&1 &`)
  await lab.reboot(2)
  await lab.until(2, WHOLE, '3')
  await lab.said(OUTSIDER, 'touch /run/stop')
  await expectSilence(t, lab)

  const version = get(`${addressOf(2)}:2379/version`)
  await lab.said(1, `meshctl allow ${addressOf(OUTSIDER)}`)
  t.match(await lab.until(OUTSIDER, version, /etcdserver/), /etcdserver/, 'an allowed address gets in')
  t.ok((await counts(lab)).answered > 0, 'and the counter sees that')
  await lab.said(1, `meshctl disallow ${addressOf(OUTSIDER)}`)
  t.equal(await lab.said(OUTSIDER, version), 'dropped')

  await lab.said(2, 'systemctl stop mesh')
  for (const verb of ['start', 'reload', 'stop']) {
    await lab.said(2, `systemctl ${verb} nftables`)
    t.equal(await lab.said(OUTSIDER, version), 'dropped', `the guard outlasts a ${verb} of nftables.service`)
  }
  await lab.said(2, 'systemctl start mesh')
}

async function forger(t: Test, lab: Lab): Promise<void> {
  const [member, own, floating] = [addressOf(3), addressOf(2), '203.0.113.100']
  // The answers go to the true member, so core-02 counts what passes its firewall.
  const passed = `type filter hook input priority 100; iifname != { lo, mesh0 } ip saddr ${member}`
  await lab.said(
    2,
    `ip address add ${floating}/32 dev lo; nft -f - <<'END'
table ip probe {
  chain guarded { ${passed} tcp dport { ${GUARDED} } counter; }
  chain ssh { ${passed} tcp dport 22 counter; }
}
END`,
  )
  const dropped = async () => JSON.parse(await lab.said(2, 'meshctl status --json')).dropped.forged
  const before = await dropped()
  // It claims the address in no ARP packet, or it would only cut the member off.
  await lab.said(
    OUTSIDER,
    `sysctl -qw net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2
    ip address add ${member}/32 dev lo; ip route add ${floating} via ${own}
    curl -s -Z --parallel-immediate -m 5 --interface ${member} 'http://{${own},${floating}}:{22,${GUARDED}}' > /dev/null 2>&1 || true
    ip address del ${member}/32 dev lo`,
  )
  const table = await lab.said(
    2,
    `nft list table ip probe; nft delete table ip probe; ip address del ${floating}/32 dev lo`,
  )
  const [guarded, ssh] = [...table.matchAll(/packets (\d+)/g)].map(([, count]) => Number(count))
  t.ok(ssh! > 0, `${ssh} of its packets reached SSH`)
  t.equal(guarded, 0, "none reached a guarded port, at the machine's own address or at a floating one")
  const counted = (await dropped()) - before
  t.ok(counted >= 14, `the status counts ${counted} as forged`)
}

async function capture(t: Test, lab: Lab): Promise<void> {
  const [value, plain] = [randomBytes(16).toString('hex'), randomBytes(16).toString('hex')]
  const fileOf = (machine: number) => join(lab.orlop.home, `${machine}.pcap`)
  const everywhere = async (command: string, args: (machine: number) => Record<string, unknown>) => {
    for (const number of MEMBERS) {
      await using machine = (await Machine.open((await lab.status(number)).folder, lab.laboratory.host))!
      await machine.qmp.execute(command, args(number))
    }
  }
  const dump = { 'qom-type': 'filter-dump', id: 'dump', netdev: 'switch' }
  await everywhere('object-add', machine => ({ ...dump, file: fileOf(machine) }))
  await lab.said(1, `etcdctl --endpoints http://${addressOf(2)}:2379 set /value ${value}`)
  t.equal(await lab.said(3, 'etcdctl get --quorum /value'), value)
  await lab.said(OUTSIDER, `echo ${plain} > /dev/udp/${addressOf(1)}/9; ping -c 1 ${addressOf(1)}`)
  await everywhere('object-del', () => ({ id: 'dump' }))
  const frames = Buffer.concat(await Promise.all(MEMBERS.map(machine => readFile(fileOf(machine)))))
  t.ok(frames.includes(plain), `${frames.length} bytes hold what the stranger sent`)
  for (const text of [value, 'HTTP/1.1']) t.notOk(frames.includes(text), `but not ${text}`)
}

async function guest(t: Test, lab: Lab): Promise<void> {
  const lock = await readLock(ROOT)
  const context = { cache: lab.laboratory.cache, mirrors: findMirrors, progress: silent }
  const tools = await Tools.open({ ...lock, groups: { guest: ['wireguard-tools'] } }, context, 'guest')
  const script = await readFile(tools.path('usr/bin/wg-quick'))
  const container = await lab.said(2, `${WEB_FILES}\n${web('web')}`)
  const file = await lab.said(1, 'meshctl guest laptop 2> /dev/null')
  t.comment(
    await lab.said(
      OUTSIDER,
      `cd /root; umask 077; echo ${script.toString('base64')} | base64 -d > wg-quick
      echo '${file}' > orlop.conf; bash wg-quick up ./orlop.conf`,
    ),
  )
  for (const machine of MEMBERS)
    t.match(await lab.said(OUTSIDER, get(`${addressOf(machine)}:2379/version`, PATIENT)), /etcdserver/)
  t.equal(await lab.said(OUTSIDER, get(container, PATIENT)), '10.183.0.1', 'a container sees its address')
  const poll = `curl -s -o /dev/null -w %{http_code} ${addressOf(1)}:2383/v1/state`
  t.equal(await lab.said(OUTSIDER, poll), '403', 'it gets no roster, and so no secret')
  t.comment(await lab.said(3, 'meshctl remove laptop'))
  t.equal(await lab.said(OUTSIDER, get(`${addressOf(1)}:2379/version`)), 'dropped', 'it is removed')
  await lab.orlop.shown('destroy', nameOf(OUTSIDER))
}

async function clock(t: Test, lab: Lab): Promise<void> {
  const handshakes = "wg show mesh0 latest-handshakes | awk '$2 > 0' | wc -l"
  // Without the link the sessions end, as at a restart, and the next handshakes carry the wrong time.
  await lab.said(
    3,
    `systemctl stop mesh systemd-timesyncd; ip link del mesh0; date -s '-1 day'; systemctl start mesh`,
  )
  await lab.until(3, handshakes, '2')
  await lab.untilMeshed(MEMBERS)
  const [right, wrong] = await Promise.all([1, 3].map(machine => lab.said(machine, 'date +%s')))
  t.ok(Number(right) - Number(wrong) > 86_000, 'the clock is still a day behind')
  t.equal(await lab.until(3, 'etcdctl set /clock healed', 'healed'), 'healed')
}

async function lostDisk(t: Test, lab: Lab): Promise<void> {
  const key = 'wg show mesh0 public-key'
  const before = await lab.said(3, key)
  await lab.orlop.shown('destroy', nameOf(3))
  await lab.up(3)
  await lab.untilMeshed(MEMBERS)
  await lab.until(1, WHOLE, '3')
  t.equal(await lab.said(3, 'etcdctl get /clock'), 'healed')
  t.not(await lab.said(3, key), before)
  t.notMatch(await lab.said(1, 'wg show mesh0 peers'), before, 'the old key is gone')
}

async function removal(t: Test, lab: Lab): Promise<void> {
  await Promise.all(MEMBERS.map(machine => lab.said(machine, 'systemctl stop etcd')))
  const old = await lab.said(1, 'meshctl secret')
  const said = await lab.said(1, `meshctl remove ${nameOf(3)}`)
  const secret = /^[0-9a-f]{64}$/m.exec(said)![0]
  t.comment(said.replace(secret, 'SECRET'))
  t.match(said, 'heard by 2 of 2')
  t.equal(await lab.said(2, 'meshctl secret'), secret)

  await Promise.all([1, 2].map(machine => lab.reboot(machine)))
  await lab.untilMeshed([1, 2])
  for (const machine of [1, 2])
    t.match(await lab.said(machine, 'cat /etc/orlop/mesh.json'), old, 'it restarted with its old user-data')
  t.equal(await lab.until(2, 'etcdctl set /removed yes', 'yes'), 'yes')

  t.comment(await lab.until(3, 'meshctl status', /(down: another secret[\s\S]*){2}/))
  t.equal(await lab.said(3, 'meshctl secret'), old)
  const search = `(cat /var/lib/mesh/* /run/mesh/*; journalctl) 2>&1 | grep -c ${secret}`
  t.equal(await lab.asked(3, search), '0', 'the removed machine has the new secret nowhere')
  t.equal(await lab.said(3, get(`${addressOf(1)}:2379/version`)), 'dropped')
  await lab.said(3, 'systemctl stop mesh; rm /var/lib/mesh/*; systemctl start mesh')
  await lab.until(3, 'meshctl status', /(down: another secret[\s\S]*){2}/)
  t.notMatch(await lab.asked(1, 'meshctl status'), nameOf(3), 'a new key does not help it')

  await lab.orlop.shown('destroy', nameOf(3))
  await lab.up(3)
  await lab.untilMeshed(MEMBERS)
  t.equal(
    await lab.until(3, 'etcdctl get /removed', 'yes'),
    'yes',
    '`orlop up` gives a new machine the new secret',
  )
}

/** `knock` tries all guarded ports of these machines at once, and SSH to show that they can be reached. */
function knock(machines: readonly number[], seconds = 5): string {
  const urls = `'http://{${machines.map(addressOf)}}:{22,${GUARDED}}'`
  return `curl -s -Z --parallel-immediate -m ${seconds} ${urls} > /dev/null 2>&1; true`
}

async function counts(lab: Lab): Promise<Record<'asked' | 'answered' | 'ssh', number>> {
  const table = await lab.said(OUTSIDER, 'nft list table inet probe')
  const [asked, answered, ssh] = [...table.matchAll(/packets (\d+)/g)].map(([, count]) => Number(count))
  return { asked: asked!, answered: answered!, ssh: ssh! }
}

async function expectSilence(t: Test, lab: Lab): Promise<void> {
  const { asked, answered, ssh } = await counts(lab)
  t.ok(asked > 0 && ssh > 0, `${asked} packets to guarded ports; SSH answered with ${ssh}`)
  t.equal(answered, 0, 'no packet came from a guarded port')
}
