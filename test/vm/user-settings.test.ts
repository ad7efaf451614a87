// A machine with what people bring from Flatcar: their own daemon.json, their own extension, and a cloud's disks.

import t from 'tap'
import { extensionBuilder } from './lib/extension.ts'
import { FILE_TIMEOUT_MS, machineFolder, said, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const CONFIG = `variant: flatcar
version: 1.1.0
storage:
  files:
    - path: /etc/docker/daemon.json
      contents: {inline: '{"live-restore": true}'}
    - path: /etc/extensions/mine/usr/lib/extension-release.d/extension-release.mine
      contents: {inline: ID=_any}
    - path: /etc/extensions/mine/usr/share/mine
`
const DISKS = `-device virtio-scsi-pci,id=google
-blockdev null-co,node-name=g,size=67108864,read-zeroes=on
-device scsi-hd,bus=google.0,drive=g,vendor=Google,product=PersistentDisk,serial=data
-blockdev null-co,node-name=n,size=67108864,read-zeroes=on
-device nvme,drive=n,serial=x`

const laboratory = await openLaboratory()
const tree = await (await extensionBuilder(laboratory, await machineFolder(t)))('tree')
const machine = await startMachine(t, laboratory, {
  disk: { base: (await testImage({ quick: true })).images.raw, format: 'raw' },
  firmwareFiles: { 'opt/com.coreos/config': CONFIG },
  extra: DISKS.split(/\s/),
})
await machine.waitBoot()
const asRoot = script => said(machine, `sudo bash -e <<'END'\n${script}\nEND`)

t.test("logs stay bounded with the user's daemon.json, unless it names a driver", async t => {
  const driver =
    "systemctl reset-failed docker; systemctl restart docker; docker info -f '{{.LoggingDriver}}'"
  t.equal(await asRoot("docker info -f '{{.LoggingDriver}} {{.LiveRestoreEnabled}}'"), 'local true')
  t.equal(await asRoot('systemctl --failed --no-legend'), '')
  t.match(
    await asRoot('nft list table inet docker-mss'),
    'maxseg size set rt mtu',
    'TCP fits the route without a mesh',
  )

  const logConfig =
    "docker inspect -f '{{.HostConfig.LogConfig.Config}}' $(docker create $(tar c -T /dev/null | docker import -) none)"
  t.equal(
    await asRoot(`echo '{"log-opts":{"labels":"a"}}' > /etc/docker/daemon.json; ${driver}; ${logConfig}`),
    'json-file\nmap[labels:a max-file:5 max-size:20m]',
  )
  t.equal(
    await asRoot(`echo '{"log-opts":{"labels":"a"},"labels":["x=y"]}' > /etc/docker/daemon.json
      systemctl reload docker; until docker info | grep -o x=y; do sleep 1; done`),
    'x=y',
    'a reload reads the changed file',
  )
  t.equal(
    await asRoot(`echo '{"log-driver":"local"}' > /etc/docker/daemon.json
      echo DOCKER_OPTS=--log-driver=journald > /etc/default/docker; ${driver}`),
    'journald',
  )
})

t.test("the user's extension is merged only with systemd-sysext.service", async t => {
  const merged = 'ls /usr/bin/tree /usr/share/mine 2> /dev/null | xargs'
  await machine.ssh.copyIn(tree.path, '/home/core/tree.ext')
  t.equal(await asRoot(`extensionctl install /home/core/tree.ext >&2; ${merged}`), '/usr/bin/tree')
  t.equal(await asRoot(`systemctl enable --now systemd-sysext; ${merged}`), '/usr/bin/tree /usr/share/mine')
  t.equal(await asRoot(`extensionctl remove tree >&2; ${merged}`), '/usr/share/mine')
})

t.test("a cloud's disks get their names and timeouts", async t => {
  const timeout = 'cat /sys/block/nvme0n1/queue/io_timeout'
  t.match(await asRoot('udevadm settle; readlink /dev/disk/by-id/google-data'), /^\.\.\/\.\.\/sd[a-z]$/)
  t.equal(await asRoot(timeout), '30000', 'any other disk keeps its timeout')
  // QEMU cannot change the model of an NVMe disk.
  const pretend = model => `mkdir -p /run/udev/rules.d
    echo 'KERNEL=="nvme0n1", ENV{ID_MODEL}="${model}"' > /run/udev/rules.d/61-model.rules
    echo 30000 > /sys/block/nvme0n1/queue/io_timeout; udevadm control --reload; udevadm trigger -w /dev/nvme0n1; ${timeout}`
  t.equal(
    await asRoot(`${pretend('MSFT NVMe Accelerator v1.0')}; readlink /dev/disk/azure/os`),
    '240000\n../../nvme0n1',
  )
  t.match(
    await asRoot(pretend('Amazon Elastic Block Store')),
    /^42949672\d\d$/,
    'the maximum, in whole ticks',
  )
})

t.test("timesyncd takes a cloud's servers", async t => {
  // A firmware that says Amazon would send the machine to the real metadata service. No packet leaves for the time either.
  const script = `systemctl is-enabled orlop-cloud-time
    ip route add unreachable 169.254.0.0/16; ip -6 route add unreachable fd00:ec2::/32
    mkdir -p /run/aws/sys/class/dmi/id; ln -s /run /run/aws/run; echo Amazon EC2 > /run/aws/sys/class/dmi/id/sys_vendor
    /usr/lib/orlop/cloud-time /run/aws; systemctl restart systemd-timesyncd; timedatectl show-timesync -P FallbackNTPServers`
  t.equal(await asRoot(script), 'enabled\n169.254.169.123 fd00:ec2::123')
})
