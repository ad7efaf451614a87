// The shipped extensions on one machine: installed by `orlop extension install`, used, and used again after a restart.
// The SMB server and the iSCSI target are Debian's, and run in the same guest.

import { once } from 'node:events'
import { readFile, truncate, writeFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import t, { type Test } from 'tap'
import { FILES, shellQuote } from '../../build/vm/machine/arguments.ts'
import { patience } from '../lib/pace.ts'
import { buildServers, TARGET } from './lib/extension-servers.ts'
import { FILE_TIMEOUT_MS, machineFolder, restart, said, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { Orlop } from './lib/orlop.ts'

t.setTimeout(FILE_TIMEOUT_MS)

const NAMES = ['cifs', 'compose', 'hardware', 'iscsi', 'nfs', 'qemu-agent', 'vmware']
const LUN = `/dev/disk/by-path/ip-127.0.0.1:3260-iscsi-${TARGET}-lun-1`
const LOGS = 'docker logs core-reader-1'
const DAEMONS = 'iscsid|vmtoolsd|VGAuthService|smartd|ipmievd|dmeventd|lvmpolld|rpcbind|dockerd'

const laboratory = await openLaboratory()
const { images } = await testImage({ quick: true })
const home = await machineFolder(t)
const orlop = new Orlop(home)
const agentSocket = join(home, 'agent')
const machine = await startMachine(t, laboratory, {
  folder: join(home, 'machines/test'),
  disk: { base: images.raw, format: 'raw' },
  firmware: 'uefi',
  // biome-ignore format: each flag stands beside its value
  extra: [
    '-chardev', `socket,id=agent,path=${agentSocket},server=on,wait=off`, '-device', 'virtio-serial-pci',
    '-device', 'virtserialport,chardev=agent,name=org.qemu.guest_agent.0',
    '-device', 'ipmi-bmc-sim,id=bmc', '-device', 'isa-ipmi-kcs,bmc=bmc',
    '-blockdev', `driver=file,node-name=data,filename=${await emptyDisk('data')}`,
    '-device', 'nvme,drive=data,serial=data',
    '-blockdev', 'driver=null-co,node-name=swap,size=16777216,read-zeroes=on',
    '-device', 'virtio-blk-pci,drive=swap,serial=scratch',
  ],
})
const servers = await buildServers(laboratory, await machineFolder(t))
await machine.waitBoot({ timeoutMs: patience(240_000) })

async function emptyDisk(name: string): Promise<string> {
  await writeFile(join(home, name), '')
  await truncate(join(home, name), 64 << 20)
  return join(home, name)
}

async function readConsole(): Promise<string> {
  return await readFile(join(machine.folder, FILES.consoleLog), 'utf8')
}

/** Runs a script as root. Its errors are part of the result, so that a failed check shows them. */
async function root(script: string): Promise<string> {
  return await said(machine, `sudo bash -ec ${shellQuote(script)} 2>&1 || echo "status $?"`)
}

/** Sends one command to the guest agent, and returns its answer. */
async function agent(execute: string): Promise<{ return?: unknown }> {
  const socket = connect(agentSocket)
  try {
    socket.write(`${JSON.stringify({ execute })}\n`)
    const [line] = await once(createInterface(socket), 'line', {
      signal: AbortSignal.timeout(patience(60_000)),
    })
    return JSON.parse(line)
  } finally {
    socket.destroy()
  }
}

async function checkAgent(t: Test): Promise<void> {
  t.match(JSON.stringify(await agent('guest-network-get-interfaces')), '"ip-address":"10.0.2.15"')
  t.ok(Number((await agent('guest-fsfreeze-freeze')).return) >= 1)
  t.strictSame(await agent('guest-fsfreeze-status'), { return: 'frozen' })
  t.ok(Number((await agent('guest-fsfreeze-thaw')).return) >= 1)
}

/** Checks the files of the extension `servers` that systemd reads once, at boot. */
async function checkSettings(t: Test): Promise<void> {
  t.equal(await root('ls -d /sys/module/dm_zero'), '/sys/module/dm_zero', 'modules-load.d')
  t.equal(await root('sysctl -n vm.swappiness vm.vfs_cache_pressure'), '17\n99', 'sysctl.d, where /etc wins')
  t.equal(await root('udevadm wait -t 60 /dev/mapper/scratch && echo open'), 'open', 'crypttab')
  const bus = 'org.freedesktop.DBus /org/freedesktop/DBus org.freedesktop.DBus'
  t.equal(await said(machine, `busctl call ${bus} RequestName su test.orlop 0 2>&1 || true`), 'u 1', 'D-Bus')
  t.equal(await root('id -u statd; stat -c %U /var/lib/nfs/sm'), '107\nstatd', 'sysusers.d and tmpfiles.d')
  t.equal(await root('echo yes > /opt/writable; cat /opt/writable'), 'yes')
  t.equal(await root('systemctl list-units --failed --no-legend'), '')
}

t.afterEach(async t => {
  if (!t.passing())
    t.comment(
      await root(
        'journalctl -b -o short-monotonic --no-hostname -n 150 _TRANSPORT=journal _TRANSPORT=stdout _TRANSPORT=syslog',
      ),
    )
})

t.test('all are installed together, and start no daemon that the machine has no use for', async t => {
  t.match(await orlop.shown('extension', 'install', ...NAMES), `test: installed ${NAMES.join(', ')}`)
  t.equal(await root(`pgrep -lx '${DAEMONS}' 2> /dev/null || true`), '')
  t.match(await root('vmware-rpctool "info-get guestinfo.a"'), /Failed sending message|vmx|VMware/i)
  await checkAgent(t)
  const again = await orlop.shown('extension', 'install', 'cifs', '--json', '--quiet')
  t.strictSame(JSON.parse(again), [{ machine: 'test', changed: [], unchanged: ['cifs'] }])
})

t.test('settings and generators act at the installation', async t => {
  await machine.ssh.copyIn(servers, 'servers.ext')
  const installed = await root(`
    head -c 32 /dev/urandom > /etc/scratch.key; chmod 600 /etc/scratch.key
    echo scratch /dev/disk/by-id/virtio-scratch /etc/scratch.key plain,cipher=aes-xts-plain64,size=256,nofail > /etc/crypttab
    mkdir -p /etc/sysctl.d; echo vm.vfs_cache_pressure = 99 > /etc/sysctl.d/90-own.conf
    extensionctl install servers.ext`)
  t.match(installed, /^installed servers: [^\n]*$/)
  await checkSettings(t)
})

t.test('the tools for hardware answer', async t => {
  t.match(await root('ethtool -i $(ls /sys/class/net | grep ^en)'), 'driver: virtio_net')
  t.match(await root('lspci'), 'Virtio network device')
  t.match(await root('nvme list'), 'QEMU NVMe Ctrl')
  t.match(await root('smartctl -H /dev/nvme0'), 'PASSED')
  t.match(await root('ipmitool mc info'), /IPMI Version +: 2\.0/)
  t.match(await root('efibootmgr'), 'BootCurrent')
})

let initiator = ''
t.test('a volume, an iSCSI disk and a share are mounted, and compose runs a container on them', async t => {
  const mounted = await root(`{
    vgcreate data /dev/nvme0n1; lvcreate -n one -L 16M data; mkfs.ext4 -q /dev/data/one
    iscsiadm -m discovery -t sendtargets -p 127.0.0.1
    iscsiadm -m node -o update -n node.startup -v automatic
    iscsiadm -m node --login; udevadm wait -t 60 ${LUN}; mkfs.ext4 -q ${LUN}
    printf 'username=core\\npassword=secret\\n' > /etc/share.credentials
    echo /dev/data/one /var/lvm ext4 defaults >> /etc/fstab
    echo ${LUN} /var/iscsi ext4 _netdev >> /etc/fstab
    echo //127.0.0.1/share /var/cifs cifs credentials=/etc/share.credentials,seal >> /etc/fstab
    systemctl daemon-reload; systemctl start var-lvm.mount var-iscsi.mount var-cifs.mount
    for name in lvm iscsi cifs; do echo $name > /var/$name/file; done
  } > /dev/null; findmnt -no FSTYPE /var/cifs`)
  t.equal(mounted, 'cifs')
  initiator = await root('cat /etc/iscsi/initiatorname.iscsi')
  t.match(initiator, /^InitiatorName=iqn\.\S+:[0-9a-f]+$/)
  const service = {
    image: 'busybox',
    restart: 'always',
    stop_grace_period: '0s',
    network_mode: 'none',
    command: ['sh', '-c', 'cat /lvm/file /iscsi/file /cifs/file; sleep 9999'],
    volumes: ['lvm', 'iscsi', 'cifs'].map(name => `/var/${name}:/${name}`),
  }
  await said(machine, `echo ${shellQuote(JSON.stringify({ services: { reader: service } }))} > compose.yaml`)
  await said(machine, 'docker compose up --detach')
  t.equal(await said(machine, LOGS), 'lvm\niscsi\ncifs')
})

t.test('everything works after a restart', async t => {
  await restart(machine)
  t.notMatch(
    await readConsole(),
    'rejecting I/O to offline device',
    'the iSCSI session ended before the network',
  )
  t.equal(await root('cat /var/{lvm,iscsi,cifs}/file'), 'lvm\niscsi\ncifs')
  t.equal(await root('cat /etc/iscsi/initiatorname.iscsi'), initiator)
  t.equal(await said(machine, LOGS), 'lvm\niscsi\ncifs\nlvm\niscsi\ncifs')
  await checkSettings(t)
  await checkAgent(t)
  const merged = Number(await root('systemctl show -P ActiveEnterTimestampMonotonic orlop-extensions'))
  const configured = Number(await root('systemctl show -P InactiveExitTimestampMonotonic coreos-cloudinit'))
  t.ok(merged > 0 && merged <= configured, 'coreos-cloudinit finds vmware-rpctool')
  t.equal(await root('journalctl -b -q -g "ordering cycle" _PID=1 || true'), '')
})

t.test('one is removed, and a file that another one also has stays', async t => {
  t.equal(await root('readlink /etc/request-key.conf'), '/usr/share/extensions/cifs/etc/request-key.conf')
  t.match(await orlop.shown('extension', 'remove', 'cifs', '--machine', 'test'), 'test: removed cifs')
  t.equal(await root('readlink /etc/request-key.conf'), '/usr/share/extensions/nfs/etc/request-key.conf')
  t.equal(await root('ls -A /etc/request-key.d'), 'id_resolver.conf')
})

t.test('a full disk leaves none out', async t => {
  const merged = await root(`
    for size in 1G 32M 1M 4K; do while fallocate -l $size /var/fill.$((++n)); do :; done; done 2> /dev/null
    systemd-sysext unmerge --no-reload 2> /dev/null
    extensionctl start
    extensionctl remove vmware || rm /var/fill.*
    extensionctl list --json | jq -r '[.[].state] | unique[]'; command -v vmtoolsd`)
  t.equal(
    merged,
    'extensionctl: no room for the list of extensions; free some space in /var\nused\n/usr/bin/vmtoolsd',
  )
})

t.test('the agent shuts the machine down', async t => {
  // This command has no answer.
  const socket = connect(agentSocket).on('error', () => {})
  t.teardown(() => socket.destroy())
  socket.write('{"execute":"guest-shutdown"}\n')
  await machine.ended
  t.match(await readConsole(), 'reboot: Power down')
})
