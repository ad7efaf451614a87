// The steps of flannel.test.ts, on two machines whose flannel has the network 10.1.0.0/16.

import { randomBytes } from 'node:crypto'
import type { Test } from 'tap'
import { get, lookUp, WEB_FILES, web, within } from './containers.ts'
import { addressOf, type Lab, type Step } from './lab.ts'

const BOTH = [1, 2]
const PATIENT = 60
/** The address of the container on each machine. */
const at: Record<number, string> = {}

export const STEPS: readonly Step[] = [
  ['containers get addresses of its network, and reach one another', reach],
  ['flanneld restarts without etcd', withoutEtcd],
  ['with a secret they keep their addresses, and get names', withSecret],
]

async function reach(t: Test, lab: Lab): Promise<void> {
  await Promise.all(
    BOTH.map(async machine => {
      await lab.until(machine, 'systemctl is-active flanneld', 'active')
      at[machine] = await lab.said(machine, `${WEB_FILES}\n${web(`web${machine}`, '--restart always')}`)
      const subnet = await lab.said(machine, 'cat /run/flannel/subnet.env')
      t.match(at[machine], /^10\.1\.\d+\.2$/)
      t.match(subnet, `FLANNEL_SUBNET=${at[machine]!.replace(/2$/, '1')}/24`, subnet.replaceAll('\n', ' '))
    }),
  )
  t.comment(await lab.said(1, 'etcdctl ls /coreos.com/network/subnets'))
  await expectReach(t, lab)
  t.match(await lab.said(1, get(at[2]!, PATIENT)), /^10\.1\.\d+\.0$/, 'the machine reaches it too')
  t.match(
    await lab.said(1, within('web1', get(`${addressOf(2)}:2379/version`, PATIENT))),
    /etcdserver/,
    'nothing is guarded',
  )
  t.equal(await lab.said(1, 'systemctl is-system-running --wait; systemctl --failed --no-legend'), 'running')
}

async function withoutEtcd(t: Test, lab: Lab): Promise<void> {
  await lab.said(1, 'systemctl stop etcd')
  // The user's ExecStartPre= would fail without etcd, so the daemon runs by itself.
  const again =
    'systemd-run --unit=again -p Type=notify -p NotifyAccess=all -p EnvironmentFile=/run/flannel/options.env meshd --flannel'
  await lab.said(1, `systemctl stop flanneld; ip link del mesh0; ${again}`)
  await expectReach(t, lab)
  await lab.said(1, 'systemctl stop again; systemctl start etcd flanneld')
}

async function withSecret(t: Test, lab: Lab): Promise<void> {
  const section = `#cloud-config\ncoreos:\n  mesh:\n    secret: "${randomBytes(32).toString('hex')}"`
  const apply = `echo '${section}' > /run/mesh.yml; coreos-cloudinit --from-file /run/mesh.yml`
  await Promise.all(BOTH.map(machine => lab.said(machine, apply)))
  await lab.untilMeshed(BOTH)
  await lab.until(1, within('web1', get(at[2]!)), at[1]!)
  t.equal(await lab.until(1, lookUp('web2'), at[2]!), at[2])
  // flanneld notices the secret only when its watch ends, and leaves the link alone until then.
  t.equal(await lab.until(1, 'pgrep -c meshd', '1'), '1', 'one daemon keeps the tunnels')
  await lab.reboot(2)
  await lab.until(1, within('web1', get(at[2]!)), at[1]!)
  await expectReach(t, lab)
  t.comment(await lab.said(2, 'meshctl status'))
  t.equal(await lab.said(2, 'docker exec web2 wget -qO- web1'), at[2])
}

async function expectReach(t: Test, lab: Lab): Promise<void> {
  for (const [from, to] of [BOTH, BOTH.toReversed()] as [number, number][])
    t.equal(
      await lab.said(from, within(`web${from}`, get(at[to]!, PATIENT))),
      at[from],
      `${at[to]} sees ${at[from]}`,
    )
}
