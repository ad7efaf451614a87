// One machine, configured at boot: by the user-data that people have from coreos-vagrant, again without a change, by one
// that is wrong, by Ignition on a config drive, and by a script from an address.

import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t from 'tap'
import type { Machine } from '../../build/vm/machine/host/machine.ts'
import type { MachineOptions } from '../../build/vm/machine/plan.ts'
import { patience } from '../lib/pace.ts'
import { FILE_TIMEOUT_MS, machineFolder, restart, said, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const laboratory = await openLaboratory()
const { images } = await testImage()
const METADATA = JSON.stringify({
  hostname: 'from-metadata',
  private_ipv4: '10.0.2.15',
  public_ipv4: '10.0.2.15',
  ssh_keys: ['ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGG5VSpRJdSYPaTvaDeLdEEkwz7LhSHo8mSAlAOJ4xOa platform'],
})
/** Under TCG, while others work on the same processors: what takes longer waits for something. docs/numbers.md measures. */
const PROVISION_MS_MAX = patience(60_000)

/** etcd is still about to start when the boot is complete; its clients give it half a minute. */
const KEPT_IN_ETCD =
  'for i in $(seq 30); do etcdctl get /message 2>/dev/null && exit; sleep 1; done; etcdctl get /message'

const VAGRANT = `#cloud-config

---
hostname: core-01
coreos:
  etcd2:
    advertise-client-urls: http://$public_ipv4:2379
    initial-advertise-peer-urls: http://$private_ipv4:2380
    listen-client-urls: http://0.0.0.0:2379,http://0.0.0.0:4001
    listen-peer-urls: http://$private_ipv4:2380,http://$private_ipv4:7001
    initial-cluster: core=http://$private_ipv4:2380
    name: core
  fleet:
    public-ip: "$public_ipv4"
    metadata: "role=worker,disk=ssd"
  update:
    reboot-strategy: off
  units:
    - name: etcd2.service
      command: start
    - name: rkt-api.service
      command: start
    - name: docker-tcp.socket
      command: start
      enable: true
      content: |
        [Unit]
        Description=Docker Socket for the API

        [Socket]
        ListenStream=2375
        Service=docker.service
        BindIPv6Only=both

        [Install]
        WantedBy=sockets.target
    - name: hello.service
      runtime: true
      command: start
      content: |
        [Service]
        Type=oneshot
        RemainAfterExit=yes
        ExecStart=/bin/sh -c 'echo said at $private_ipv4 > /run/hello'
write_files:
  - path: /etc/motd
    permissions: 0640
    owner: root:core
    content: |
      Welcome.
  - path: /opt/bin/packed
    permissions: '0755'
    encoding: gzip+base64
    content: H4sIAAAAAAACA1NW1E/KzNMvzuBKTc7IV8jIVeQCAEW0lugTAAAA
users:
  - name: elroy
    gecos: Elroy
    passwd: $6$5s2u6/jR$un0AvWnqilcgaNB3Mkxd5yYv6mTlWfOoCYHZmfi3LDKVltj.E8XNKEcwWm...
    groups: [sudo, docker]
    ssh_authorized_keys:
      - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGG5VSpRJdSYPaTvaDeLdEEkwz7LhSHo8mSAlAOJ4xOa elroy
ssh_authorized_keys:
  - ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGG5VSpRJdSYPaTvaDeLdEEkwz7LhSHo8mSAlAOJ4xOb you
`

const folder = await machineFolder(t)
async function start(more: Partial<MachineOptions>): Promise<Machine> {
  const machine = await startMachine(t, laboratory, {
    folder,
    disk: { base: images.raw, format: 'raw' },
    ...more,
  })
  await machine.waitBoot()
  return machine
}

const journal =
  'journalctl -b -o cat -t coreos-cloudinit -u coreos-cloudinit.service -u coreos-cloudinit-network.service'

t.test('the user-data of coreos-vagrant', async t => {
  const machine = await start({
    firmwareFiles: { 'opt/io.orlop/config': VAGRANT, 'opt/io.orlop/metadata': METADATA },
  })
  t.comment(await said(machine, journal))
  await t.test('names, files, users', async t => {
    t.equal(await said(machine, 'hostname; cat /etc/hostname'), 'core-01\ncore-01')
    t.equal(await said(machine, "stat -c '%a %U %G' /etc/motd; cat /etc/motd"), '640 root core\nWelcome.')
    t.equal(await said(machine, '/opt/bin/packed'), 'hm!')
    t.match(await said(machine, 'id elroy'), /uid=1000\(elroy\).*sudo.*docker/)
    t.match(await said(machine, 'sudo getent shadow elroy'), 'elroy:$6$5s2u6/jR$')
    t.match(await said(machine, 'sudo cat ~elroy/.ssh/authorized_keys.d/coreos-cloudinit'), ' elroy')
    t.match(
      await said(machine, 'cat ~core/.ssh/authorized_keys.d/coreos-cloudinit'),
      /AOJ4xOb you[\s\S]* platform/,
    )
    t.match(await said(machine, 'cat /etc/environment'), 'COREOS_PRIVATE_IPV4=10.0.2.15')
  })
  await t.test('units', async t => {
    t.equal(await said(machine, 'cat /run/hello'), 'said at 10.0.2.15')
    t.equal(
      await said(
        machine,
        'etcdctl set /message hello && curl -s http://10.0.2.15:4001/version | jq -r .etcdserver',
      ),
      'hello\n3.5.30',
    )
    t.equal(
      await said(machine, 'systemctl is-active docker-tcp.socket; systemctl is-enabled docker-tcp.socket'),
      'active\nenabled',
    )
    t.match(await said(machine, 'curl -s http://127.0.0.1:2375/version'), '"ApiVersion"')
    t.match(
      await said(machine, 'cat /run/systemd/system/etcd2.service.d/20-cloudinit.conf'),
      'ETCD_NAME=core',
    )
    t.match(
      await said(machine, 'cat /run/systemd/system/fleet.service.d/20-cloudinit.conf'),
      'FLEET_METADATA=role=worker,disk=ssd',
    )
    t.match(await said(machine, 'cat /etc/coreos/update.conf'), 'REBOOT_STRATEGY=off')
    t.notMatch(machine.console.transcript.text, /Failed to start.*locksmithd/)
  })
  await t.test('what is not here any more is named', async t => {
    t.match(await said(machine, journal), /warning: .*rkt/)
  })
  await t.test('again, at the next boot, nothing is touched', async t => {
    const before = await said(machine, "stat -c '%Y %i' /etc/motd /etc/hostname /etc/passwd /opt/bin/packed")
    await said(machine, 'etcdctl set /message "before the restart"; sudo systemctl enable etcd2 2>&1')
    await restart(machine)
    t.equal(await said(machine, KEPT_IN_ETCD), 'before the restart', 'etcd has its data')
    t.equal(await said(machine, 'systemctl show etcd -P NRestarts'), '0', 'and was started once')
    t.match(
      await said(machine, journal),
      /applied cloud-config of fw_cfg: \d+ changed, \d+ as they were, 0 failed/,
    )
    t.equal(
      await said(machine, "stat -c '%Y %i' /etc/motd /etc/hostname /etc/passwd /opt/bin/packed"),
      before,
    )
    t.equal(await said(machine, 'systemctl --failed --no-legend'), '')
    const ms = Number(
      (
        await said(
          machine,
          'systemctl show -P ExecMainStartTimestampMonotonic -P ExecMainExitTimestampMonotonic coreos-cloudinit',
        )
      )
        .split('\n')
        .reduce((start, end) => String((Number(end) - Number(start)) / 1000)),
    )
    t.comment(`configuring took ${ms} ms of the boot`)
    t.ok(ms > 0 && ms < PROVISION_MS_MAX, `${ms} ms`)
  })
  await machine.powerdown()
})

t.test('user-data that is wrong: the machine is up, and says where', async t => {
  const machine = await start({
    firmwareFiles: {
      'opt/io.orlop/config':
        '#cloud-config\nhostname: broken\nwrite_files:\n  - path: /etc/x\n   content: y\n',
      'opt/io.orlop/metadata': METADATA,
    },
  })
  t.equal(await said(machine, 'hostname'), 'from-metadata', 'what the platform says is applied all the same')
  t.match(await said(machine, 'systemctl --failed --no-legend'), 'coreos-cloudinit.service')
  t.match(await said(machine, journal), /fw_cfg: line 5.*error/)
  t.match(machine.console.transcript.text, /fw_cfg: line 5.*error/, 'on the console too')
  t.equal(await said(machine, 'cat /etc/x 2>&1 || true'), 'cat: /etc/x: No such file or directory')
  await machine.powerdown()
})

t.test('Ignition, with a file behind an address', async t => {
  const server = createServer((_request, response) => response.end('from the network\n'))
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  const { port } = server.address() as AddressInfo
  const config = {
    ignition: { version: '3.4.0' },
    storage: {
      files: [
        { path: '/etc/fetched', contents: { source: `http://10.0.2.2:${port}/x` }, mode: 0o600 },
        { path: '/etc/hostname', contents: { source: 'data:,ignited' }, overwrite: true, mode: 0o644 },
      ],
    },
    systemd: {
      units: [
        {
          name: 'lit.service',
          enabled: true,
          contents:
            '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/touch /run/lit\n[Install]\nWantedBy=multi-user.target\n',
        },
      ],
    },
    passwd: {
      users: [
        {
          name: 'core',
          sshAuthorizedKeys: [
            'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGG5VSpRJdSYPaTvaDeLdEEkwz7LhSHo8mSAlAOJ4xOc ign',
          ],
        },
      ],
    },
  }
  const machine = await start({ firmwareFiles: { 'opt/com.coreos/config': JSON.stringify(config) } })
  await machine.ssh.output(
    'while systemctl is-active coreos-cloudinit-network | grep -q activating; do sleep 1; done; true',
  )
  t.equal(await said(machine, 'sudo cat /etc/fetched; sudo stat -c %a /etc/fetched'), 'from the network\n600')
  t.equal(await said(machine, 'systemctl is-active lit.service; ls /run/lit'), 'active\n/run/lit')
  t.match(await said(machine, 'cat ~core/.ssh/authorized_keys.d/ignition'), ' ign')
  // The unit runs as in every boot, without the rest of one. The disk records the steps that were applied.
  await said(machine, 'sudo rm /etc/fetched && sudo systemctl restart coreos-cloudinit')
  t.match(await said(machine, journal), 'was applied at an earlier boot')
  t.equal(
    await said(machine, 'ls /etc/fetched 2>&1 || true'),
    "ls: cannot access '/etc/fetched': No such file or directory",
  )
})
