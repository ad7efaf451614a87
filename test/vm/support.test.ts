// The administrator's tools on one machine: toolbox, and a support bundle of a machine that is full of secrets.

import t from 'tap'
import { REGISTRY_ADDRESS } from '../../build/vm/machine/plan.ts'
import { patience } from '../lib/pace.ts'
import { FILE_TIMEOUT_MS, said, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'

t.setTimeout(FILE_TIMEOUT_MS)

/** Each secret is this mark and the name of its place, so that a leak shows where it came from. */
const MARK = 'zq7mark'
const USER_DATA = `#cloud-config
hostname: patient
ssh_authorized_keys:
  - ${MARK}-quoted-by-cloudinit
write_files:
  - path: /etc/app.conf
    content: ${MARK}-user-data
  - path: /etc/default/toolbox
    content: TOOLBOX_DOCKER_IMAGE=busybox
coreos:
  update:
    reboot-strategy: off
    server: http://127.0.0.1:9/v1/${MARK}-update-server/
  fleet:
    metadata: word=${MARK}-metadata
  units:
    - name: etcd2.service
      command: start
    - name: fleet.service
      command: start
    - name: docker.service
      drop-ins:
        - name: proxy.conf
          content: |
            [Service]
            Environment=HTTPS_PROXY=http://me:${MARK}-proxy@127.0.0.1:9
            ExecStartPre=/bin/echo ${MARK}-drop-in
`
const PLANT = `set -e
etcdctl set /password ${MARK}-etcd
printf '[Unit]\\nDescription=${MARK}-description\\n[Service]\\nEnvironment=${MARK}-invalid A=${MARK}-fleet\\nExecStart=/bin/sh -c "echo ${MARK}-output; exit 3"\\n' > app.service
fleetctl start --no-block app.service
docker run -d --name web --log-driver journald --log-opt tag=dockerd -e A=${MARK}-environment -l a=${MARK}-label \\
  busybox sh -c 'echo failed to ${MARK}-container; sleep 9999'
docker exec web ${MARK}-exec || true
sudo systemd-run --unit once false ${MARK}-sudo
sudo mkdir -p /var/lib/systemd/pstore /var/lib/update_engine
printf 'Panic#1 Part1\\n<5>[    0.1] Kernel command line: ro a=${MARK}-pstore\\n<0>[    9.1] Kernel panic - not syncing\\n' |
  sudo tee /var/lib/systemd/pstore/dmesg-efi-1
echo '{"at":"2026-01-01T00:00:00Z","slot":"b","version":"0.0.1","reason":"planted","log":"${MARK}-boots"}' |
  sudo tee -a /var/lib/update_engine/boots.jsonl
sudo nft "add table inet mine { comment \\"${MARK}-nft\\"; }"
update_engine_client -check_for_update || sudo update_engine_client -check_for_update
mkdir /tmp/esp; sudo flock /run/orlop/esp.lock sh -ec "mount /run/orlop/dev/esp /tmp/esp
  sed -i 's/ audit=0/ audit=0 word=${MARK}-kernel ${MARK}-bare/' /tmp/esp/a/slot.cfg; umount /tmp/esp"
until systemctl is-failed --quiet app.service; do sleep 1; done`
/** An emulated machine on a busy host can need more than the usual 10 s for a command. */
const SUPPORT = `orlop-support --timeout ${Math.ceil(patience(30_000) / 1000)}`

const laboratory = await openLaboratory()
const { images } = await testImage({ quick: true })
const machine = await startMachine(t, laboratory, {
  disk: { base: images.raw, format: 'raw' },
  firmwareFiles: { 'opt/io.orlop/config': USER_DATA },
  // The image has no driver for this sound card.
  extra: ['-audiodev', 'none,id=silent', '-device', 'ES1370,audiodev=silent'],
})
await machine.waitBoot()
// If the mirror were ignored, the download would fail here instead of reaching Docker Hub.
await said(machine, 'echo 127.0.0.1 registry-1.docker.io from-hosts | sudo tee -a /etc/hosts')

const tried = async (command: string) => await said(machine, `(${command}\n) 2>&1; echo "status $?"`)
const LEFT_OVER =
  'for kind in containers images leases snapshots content; do sudo ctr -n toolbox $kind ls | tail -n +2; done'

/** Returns the files of the bundle at `path` by name. */
async function unpack(path: string): Promise<Record<string, string>> {
  const text = await said(machine, `cd $(mktemp -d) && tar --zstd -xf ${path} && cd * && tail -n +1 *`)
  const pieces = text.split(/^==> (\S+) <==\n/m).slice(1)
  return Object.fromEntries(
    pieces.flatMap((name, index) => (index % 2 === 0 ? [[name, pieces[index + 1]!]] : [])),
  )
}

function linesWith(files: Record<string, string>, secret: string): string[] {
  return Object.values(files).flatMap(text => text.split('\n').filter(line => line.includes(secret)))
}

t.test('toolbox without Docker', async t => {
  const wrong = `TOOLBOX_DOCKER_TAG=none`
  t.match(
    await tried(`${wrong} toolbox true`),
    /cannot download docker.io\/library\/busybox:none: .*\nstatus 1$/,
  )
  const both = await tried('toolbox touch /one & toolbox touch /two && wait $!')
  t.match(both, /status 0$/, 'two first runs at once')
  t.equal(both.match(/downloading/g)?.length, 1, 'share one download')
  const look = `ls /one /two; cat /proc/1/comm /media/root/etc/hostname; ls /media/root/run/orlop/boot-complete /dev/vda
    ip -4 address | grep -o 10.0.2.15/; grep -o from-hosts /etc/hosts; grep -o -m 1 ^nameserver /etc/resolv.conf
    mount -t tmpfs none /tmp && echo privileged; cat; exit 7`
  t.strictSame((await tried(`echo input | toolbox sh -c '${look}'`)).split('\n'), [
    '/one',
    '/two',
    'systemd',
    'patient',
    '/dev/vda',
    '/media/root/run/orlop/boot-complete',
    '10.0.2.15/',
    'from-hosts',
    'nameserver',
    'privileged',
    'input',
    'status 7',
  ])
  t.equal(await tried('TOOLBOX_USER=nobody toolbox id -un'), 'nobody\nstatus 0')
  t.match(await tried(`printf 'tty; exit 5\\n' | script -qec toolbox /dev/null`), /\/dev\/pts\/0.*status 5$/s)
  t.equal(await tried('toolbox yes | head -n 1'), 'y\nstatus 0', 'a closed pipe ends it')
  t.equal(await said(machine, LEFT_OVER), '', 'containerd keeps nothing')
  t.equal(await tried('systemctl is-active docker'), 'inactive\nstatus 3')
})

t.test('a bundle holds every part and no secret', async t => {
  t.match(await tried(PLANT), /status 0$/)
  const path = await said(machine, `sudo ${SUPPORT}`)
  t.equal(await said(machine, `stat -c '%a %U' ${path}`), '600 core')
  const files = await unpack(path)
  t.strictSame(linesWith(files, MARK), [])
  const hostKey = await said(machine, 'sudo sed -n 4p /etc/ssh/ssh_host_ed25519_key')
  t.strictSame(linesWith(files, hostKey), [])
  const journal = await said(machine, `sudo journalctl -b -o cat | grep -o '${MARK}-[a-z-]*' | sort -u`)
  for (const place of ['quoted', 'drop-in', 'description', 'invalid', 'output', 'container', 'sudo'])
    t.match(journal, `${MARK}-${place}`, `the journal itself has the secret '${place}'`)
  const expected: Record<string, RegExp[]> = {
    README: [/Read it before you send it/, /incomplete:\n {2}journalctl --boot=-1: .*\n\s*$/],
    'system.txt': [/^VERSION_ID=/m, /orlop\.slot=a/],
    'updates.txt': [/good/, /reason: "planted"/, /CURRENT_OP=/, /no extensions/],
    'journal.txt': [
      /kernel: Linux version/,
      /app.service: Main process exited.*status=3/,
      /dockerd: info: /,
      /> etcd: /,
      /> fleetd: /,
      /coreos-cloudinit: applied /,
      /ORLOP: initrd/,
    ],
    'initrd.txt': [/fsck\.log:/],
    'pstore.txt': [/Kernel panic/],
    'units.txt': [/^app.service loaded failed failed$/m],
    'disks.txt': [/IUse%/, /ROOT-A/, /^\/etc +etc +overlay/m],
    'network.txt': [/inet 10\.0\.2\.15/, /default via/, /DNS Servers/, /table inet mine/, /Universal time/],
    'hardware.txt': [/sys_vendor:QEMU/, /Without a driver:\n(.+\n)*.* 1274:5000 /, /## firmware that failed/],
    'docker.txt': [/^ServerVersion: /m, /^Proxy: set/m, /web +busybox +Up/, /^Images +1/m],
    'cluster.txt': [/cluster is healthy/, /^[0-9a-f]{32}\s+10\.0\.2\.15/m, /^app.service\s.*failed/m],
    'etc.txt': [/^\/etc\/app.conf$/m],
  }
  for (const [name, patterns] of Object.entries(expected))
    for (const pattern of patterns) t.match(files[name], pattern, `${name}: ${pattern}`)
})

t.test('after a power cut', async t => {
  // The cut comes while one toolbox runs and another is being unpacked.
  await said(
    machine,
    `echo '{"insecure-registries": ["${REGISTRY_ADDRESS}"]}' | sudo tee /etc/docker/daemon.json; docker rm -f web
    mkdir /tmp/slow; printf '#!/bin/sh\\ntouch /tmp/unpacking; sleep 9999\\n' > /tmp/slow/cp; chmod +x /tmp/slow/cp
    toolbox sh -c 'touch /media/root/tmp/running; sleep 9999' > /dev/null 2>&1 &
    echo TOOLBOX_DOCKER_IMAGE=${REGISTRY_ADDRESS}/library/busybox > /tmp/slow/.toolboxrc
    sudo env PATH=/tmp/slow:$PATH HOME=/tmp/slow toolbox true > /tmp/log 2>&1 &
    until [ -e /tmp/running ] && [ -e /tmp/unpacking ]; do kill -0 $! || { cat /tmp/log >&2; exit 1; }; sleep 1; done`,
  )
  t.match(
    await tried('toolbox ls /one; sudo journalctl --sync; sync'),
    '/one',
    'a download holds up no other toolbox',
  )
  await machine.reset()
  await machine.waitBoot({ count: 2 })

  t.equal(await tried('toolbox ls /one'), '/one\nstatus 0', 'the file is kept')
  await said(machine, `echo TOOLBOX_DOCKER_IMAGE=${REGISTRY_ADDRESS}/library/busybox > .toolboxrc`)
  await said(
    machine,
    `echo '{"insecure-registries": ["${REGISTRY_ADDRESS}"]}' | sudo tee /etc/docker/daemon.json`,
  )
  t.match(
    await tried('toolbox ls /one'),
    /downloading .*No such file.*\nstatus 1$/s,
    'another image is another toolbox',
  )
  t.match(
    await said(machine, 'toolbox --list'),
    /^\S+ +10\S+busybox:latest \(current\)\n\S+ +docker.io\/library\/busybox:latest$/,
  )
  t.equal(await said(machine, LEFT_OVER), '')
})

t.test('with STATE full and a command that hangs', async t => {
  await said(
    machine,
    `mkdir /tmp/slow; printf '#!/bin/sh\\nexec sleep 9999\\n' > /tmp/slow/lsmod; chmod +x /tmp/slow/lsmod
    sudo systemctl stop fleet etcd docker.service
    for size in 1G 32M 1M 4K; do while sudo fallocate -l $size /var/fill.$((++n)); do :; done; done 2> /dev/null`,
  )
  t.match(await tried('sudo dd if=/dev/zero of=/var/more bs=1M count=1'), 'No space left')
  t.match(
    await tried('sudo env PATH=/tmp/slow:$PATH orlop-support --since -1h --output - > /tmp/full.tar.zst'),
    /lsmod: not finished in 10 s\n.*Read it before you send it.*status 0$/s,
  )
  const files = await unpack('/tmp/full.tar.zst')
  t.match(await said(machine, 'cat /proc/cmdline'), `${MARK}-kernel`)
  t.strictSame(linesWith(files, MARK), [])
  t.match(files['journal.txt'], /command line: .* word=\[hidden\] \[hidden\]/)
  t.match(files['journal-previous.txt'], 'app.service: Main process exited')
  t.match(
    files.README,
    /lsmod: not finished in 10 s\n.*docker.service is inactive.*etcd.service is inactive/s,
  )
  t.equal(await tried('systemctl is-active docker etcd fleet'), 'inactive\ninactive\ninactive\nstatus 3')
  t.match(await tried('sudo orlop-support --since bad'), /invalid --since 'bad'.*\nstatus 2$/)
  t.match(await tried('toolbox echo works'), /^works\nstatus 0$|no space left.*\nstatus 1$/i)
  t.match(await tried('toolbox --remove --all'), /^removed .*\nremoved .*\nstatus 0$/)
  t.equal(await said(machine, 'sudo ls -A /var/lib/toolbox'), '')
})
