// Machines with data disks, configured by Butane: the first boot, a changed configuration, a boot without one of the
// disks, and a first boot that needs the network.

import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import t, { type Test } from 'tap'
import { smbiosArguments } from '../../build/vm/machine/credentials.ts'
import type { Machine } from '../../build/vm/machine/host/machine.ts'
import { patience } from '../lib/pace.ts'
import { apply, asRoot, attach, finish, JOURNAL } from './lib/disks.ts'
import { FILE_TIMEOUT_MS, machineFolder, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const laboratory = await openLaboratory()
const { images } = await testImage({ quick: true })
const DISKS = ['mnt', 'media', 'data', 'seed']

const CONFIG = `variant: flatcar
version: 1.1.0
storage:
  filesystems:
    - {device: /dev/disk/by-id/virtio-mnt, format: ext4, path: /mnt/data, with_mount_unit: true}
    - {device: /dev/disk/by-id/virtio-media, format: ext4, label: EPHEMERAL, wipe_filesystem: true}
    - {device: /dev/disk/by-id/virtio-seed, format: ext4, path: /srv/seed}
    - device: /dev/disk/by-id/virtio-data
      format: ext4
      label: DATA
      wipe_filesystem: true
      path: /var/lib/data
      with_mount_unit: true
      mount_options: [noatime]
  directories:
    - {path: /var/lib/data/pg, mode: 0700}
  files:
    - {path: /var/lib/data/app.conf, overwrite: true, contents: {inline: configured}}
    - {path: /mnt/data/a, contents: {inline: a}}
    - {path: /media/ephemeral/b, contents: {inline: b}}
    - {path: /srv/seed/c, contents: {inline: c}}
    - {path: /etc/hosts, append: [{inline: "10.0.0.9 appended\\n"}]}
    - {path: /etc/hostname, contents: {inline: first}}
    - {path: /etc/sysctl.d/80-a.conf, contents: {inline: vm.max_map_count=262144}}
    - {path: /etc/modules-load.d/a.conf, contents: {inline: dummy}}
    - {path: /etc/tmpfiles.d/a.conf, contents: {inline: d /run/made 0755}}
    - {path: /etc/sysusers.d/a.conf, contents: {inline: u made 777}}
    - {path: /etc/locale.conf, overwrite: true, contents: {inline: LANG=POSIX}}
    - {path: /etc/fstab, append: [{inline: "tmpfs /mnt/fast tmpfs size=1m\\n"}]}
    - {path: /etc/systemd/timesyncd.conf.d/a.conf, contents: {inline: "[Time]\\nNTP=127.0.0.9\\n"}}
    - {path: /etc/systemd/journald.conf.d/a.conf, contents: {inline: "[Journal]\\nSystemMaxUse=40M\\n"}}
    - {path: /etc/systemd/network/10-a.link, contents: {inline: "[Match]\\nDriver=virtio_net\\n[Link]\\nName=lan0\\n"}}
systemd:
  units:
    - {name: fstrim.timer, enabled: false}
    - name: media-ephemeral.mount
      enabled: true
      contents: |
        [Mount]
        What=/dev/disk/by-label/EPHEMERAL
        Where=/media/ephemeral
        Type=ext4
        [Install]
        RequiredBy=local-fs.target
    - name: witness.service
      enabled: true
      contents: |
        [Service]
        Type=oneshot
        StandardOutput=file:/run/witness
        ExecStart=/bin/sh -c 'hostname; cat /proc/sys/vm/max_map_count; id -u made; printenv LANG; \\
          ls -d /run/made /sys/class/net/lan0 /sys/module/dummy; findmnt -no TARGET /mnt/fast; ls /var/lib/data'
        [Install]
        WantedBy=multi-user.target
`
const WITNESS = 'first 262144 777 POSIX /run/made /sys/class/net/lan0 /sys/module/dummy /mnt/fast app.conf'

async function start(t: Test, folder: string, config: string, disks: readonly string[]): Promise<Machine> {
  const disk = { base: images.raw, format: 'raw' } as const
  const firmwareFiles = { 'opt/io.orlop/config': config, 'opt/io.orlop/metadata': '{"hostname": "platform"}' }
  // A new machine would not start containerd, and so have none to restart for its settings.
  const wanted = smbiosArguments({
    'systemd.unit-dropin.multi-user.target': '[Unit]\nWants=containerd.service\n',
  })
  const extra = [...(await attach(folder, disks, 16)), ...wanted]
  const machine = await startMachine(t, laboratory, { folder, disk, firmwareFiles, extra })
  // The card may be renamed until then.
  await machine.console.waitFor('applied butane', { timeoutMs: patience(300_000) })
  await machine.waitBoot({ count: 1 })
  return machine
}

async function witness(machine: Machine): Promise<string> {
  await asRoot(machine, 'systemctl is-system-running --wait')
  return (await asRoot(machine, 'cat /run/witness')).replaceAll('\n', ' ')
}

const folder = await machineFolder(t)

await t.test('the first boot, and changed configurations', async t => {
  const machine = await start(t, folder, CONFIG, DISKS)
  const root = (script: string) => asRoot(machine, script)
  t.equal(
    await witness(machine),
    `${WITNESS} lost+found pg`,
    'a unit of the configuration finds all in place',
  )
  t.comment(await root(JOURNAL))
  t.equal(await root('systemctl --failed --no-legend'), '')
  t.equal(await root('timedatectl show-timesync -P SystemNTPServers'), '127.0.0.9')
  t.match(await root('journalctl -b -o cat -u systemd-journald'), /max 40(\.0)?M/)
  t.equal(await root('systemctl is-active fstrim.timer'), 'inactive', 'a disabled unit does not run')
  t.equal(
    await root(
      'for f in /mnt/data/a /media/ephemeral/b /var/lib/data/pg; do lsblk -dno SERIAL $(findmnt -no SOURCE -T $f); done',
    ),
    'mnt\nmedia\ndata',
    'files lie on the disks',
  )
  t.equal(
    await root('find /srv/seed -mindepth 1; debugfs -R "cat c" /dev/disk/by-id/virtio-seed 2>/dev/null'),
    'c',
  )

  await root(
    'cd /var/lib/data; echo precious > mine; echo edited > app.conf; cd /; systemctl stop var-lib-data.mount',
  )
  t.equal(await root('ls -A /var/lib/data'), '', 'and not beneath them')
  const changed = `${CONFIG}# A comment.\n`.replace(
    'by-id/virtio-data',
    await root(
      'cd /dev/disk; echo by-path/$(ls -l by-path | grep -m1 "$(readlink by-id/virtio-data)$" | awk \'{print $9}\')',
    ),
  )
  t.match(
    await apply(machine, changed, '--dry-run'),
    'labelled DATA: not wiped: this entry has already wiped it once',
  )
  t.match(await apply(machine, changed), /0 failed$/)
  t.equal(await root('cat /var/lib/data/{mine,app.conf}; grep -c appended /etc/hosts'), 'precious\nedited\n1')

  const relabelled = CONFIG.replaceAll('EPHEMERAL', 'OTHER')
  await root('touch /media/ephemeral/old')
  t.match(await apply(machine, relabelled, '--dry-run'), 'OTHER: DESTROYS the ext4 labelled EPHEMERAL on it')
  t.match(await apply(machine, relabelled), /0 failed$/)
  t.equal(
    await root('ls /media/ephemeral'),
    'b\nlost+found',
    'an entry that asks for another file system gets it',
  )
  await finish(t, machine)
})

await t.test('a boot with a new key, a disk that is gone, and one that never was there', async t => {
  const key = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGG5VSpRJdSYPaTvaDeLdEEkwz7LhSHo8mSAlAOJ4xOc new'
  const config = `${CONFIG}passwd: {users: [{name: core, ssh_authorized_keys: [${key}]}]}\n`
    .replace(/ {4}- .*virtio-media.*\n/, '')
    .replace(/ {4}- .*ephemeral\/b.*\n/, '')
    .replace(/ {4}- name: media-ephemeral.*?local-fs.target\n/s, '')
    .replace(
      '  directories:\n',
      `    - {device: /dev/vdx, format: ext4, path: /mnt/absent, with_mount_unit: true}\n$&`,
    )
    .replace('  files:\n', '$&    - {path: /mnt/absent/d, contents: {inline: d}}\n')
  const machine = await start(t, folder, config, ['data', 'seed', 'mnt'])
  const root = (script: string) => asRoot(machine, script)
  t.equal(await witness(machine), `${WITNESS} lost+found mine pg`, 'a later boot is like the first')
  const journal = await root(JOURNAL)
  t.comment(journal)
  t.equal(await root('cat /var/lib/data/{mine,app.conf}'), 'precious\nedited')
  t.equal(await root('cat ~core/.ssh/authorized_keys.d/ignition'), key)
  const lines = [
    '/dev/vdx did not appear within 90 seconds; nothing is written to /mnt/absent, and Docker does not start',
    'error: /media/ephemeral is not mounted',
  ]
  const screen = await root('cat /run/issue.d/*')
  for (const line of lines) t.ok(journal.includes(line) && screen.includes(line), line)
  t.equal(
    await root('find /mnt/absent /media/ephemeral -mindepth 1 2>/dev/null'),
    '',
    'nothing lies beneath them',
  )
  await root('systemctl disable media-ephemeral.mount')
  t.match(
    await root('timeout 60 docker ps; echo status $?'),
    /status 1$/,
    'Docker refuses, and does not hang',
  )
  t.match(await root('journalctl -b -o cat -u docker'), /Assertion failed/)
  await root('mkdir -p /mnt/absent; mount -t tmpfs none /mnt/absent')
  t.match(await root('docker ps'), /^CONTAINER ID/, 'and starts once the disks are there')
  await finish(t, machine)
})

await t.test('a first boot in which the configuration is applied when the network is up', async t => {
  const server = createServer(({ url }, response) =>
    response.writeHead(url === '/' ? 200 : 404).end('fetched'),
  )
  await new Promise<void>(resolve => server.listen(0, '127.0.0.1', resolve))
  t.teardown(() => server.close())
  const files = `$&    - {path: /srv/e, contents: {source: "http://10.0.2.2:${(server.address() as AddressInfo).port}/"}}
    - {path: /etc/systemd/resolved.conf.d/a.conf, contents: {inline: "[Resolve]\\nDomains=example.test\\n"}}
    - {path: /etc/containerd/config.toml, append: [{inline: "# changed\\n"}]}
    - {path: /etc/udev/rules.d/70-a.rules, contents: {inline: 'ACTION=="add", KERNEL=="vda", SYMLINK+="named"'}}
`
  const config = CONFIG.replace('  files:\n', files)
    .replace('path: /srv/seed}', 'path: /srv, with_mount_unit: true}')
    .replace('path: /mnt/data, with', 'path: /home/core, with')
  const machine = await start(t, await machineFolder(t), config, DISKS)
  const root = (script: string) => asRoot(machine, script)
  t.equal(await witness(machine), `${WITNESS} lost+found pg`)
  t.comment(await root(JOURNAL))
  t.equal(await root('systemctl --failed --no-legend'), '')
  t.equal(
    await root('cat /srv/e; echo; findmnt -no SOURCE /srv | tail -1 | xargs lsblk -dno SERIAL'),
    'fetched\nseed',
  )
  t.match(await root('resolvectl domain'), 'Global: example.test')
  t.equal(await root('readlink /dev/named; ls ~core/.ssh/authorized_keys.d'), 'vda\ncredential')
  t.equal(await root('journalctl -b -o cat -u containerd | grep -c "^Starting containerd"'), '2')
  const lacking = config.replace('/"}}', '/gone"}}')
  await apply(machine, lacking)
  t.match(await apply(machine, lacking), '404', 'a configuration that could not be fetched is tried again')
  await finish(t, machine)
})
