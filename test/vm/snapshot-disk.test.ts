// A data disk passes what snapshot.test.ts proves of STATE. It also grows, is unmounted and is detached as it was without
// the device under it, and 9600a615 mounts it after a power cut.

import t from 'tap'
import { releasedIsMissing } from '../lib/released.ts'
import { apply } from './lib/disks.ts'
import { SETTLED } from './lib/encrypted.ts'
import { FILE_TIMEOUT_MS } from './lib/guest.ts'
import { asRoot, once, reboot } from './lib/shell.ts'
import {
  fragment,
  hashes,
  hold,
  installReleased,
  KILLING_DMSETUP,
  left,
  NOTHING_LEFT,
  outOfRoom,
  overflows,
  refusesWrongExtent,
  resetDuringCopy,
  type Subject,
  showsOneInstant,
  wrap,
} from './lib/snapshot.ts'
import { CONFIG, RENTED, RENTED_BYTES, RENTED_DEVICE, startWithDisks } from './lib/snapshot-disks.ts'

const DATA: Subject = {
  name: '/mnt/data',
  top: '/mnt/data',
  run: 'state-snapshot run --disk /mnt/data',
  origin: 'orlop-data-sda',
  suffix: '-sda',
  kept: '',
  guards: `losetup -D; losetup -O REF | grep -q orlop-cow-sda && [ "$(ls -A /mnt/data | xargs)" = 'lost+found var' ] && echo protected
    udevadm settle; [ /dev/disk/by-label/DATA -ef /dev/sda ] && echo label`,
}
const [LEFT, HOLD, HASHES] = [left(DATA), hold(DATA), hashes(DATA)]
const OTHERS = ['/mnt/vault', '/var/lib/docker', '/srv/listed']
const FREE_MIB = '$(($(stat -f -c %a /mnt/data) / 256))'
/** It prints nothing if the store's 256 MiB are free again. */
const ROOM_IS_BACK = once(`[ ${FREE_MIB} -gt 590 ]`)
const CHECK = `umount /mnt/data && e2fsck -fn ${RENTED}; echo status $?; systemctl start mnt-data.mount`
const SOUND = /^e2fsck .*\n(Pass \d.*\n|.*Optimize\? no\n\n)+DATA: .*\nstatus 0$/

t.setTimeout(3 * FILE_TIMEOUT_MS)
const machine = await startWithDisks(t)
const sh = (script: string) => asRoot(machine, script)
const step = { timeout: FILE_TIMEOUT_MS }
/** `eachHasSnapshots` changes a file during a snapshot of each other disk. */
const eachHasSnapshots = async () =>
  await sh(`for top in ${OTHERS.join(' ')}; do echo before > $top/word
    state-snapshot run --disk $top sh -c "echo after > $top/word; sync; cat \\$SNAPSHOT/word"; done | xargs`)

await t.test('the disk is fragmented', step, t => fragment(t, machine, DATA))
await t.test('a snapshot shows one instant', step, t => showsOneInstant(t, machine, DATA))
await t.test('an overflow fails the snapshot, and no write', step, t => overflows(t, machine, DATA))
await t.test('a wrong extent is refused before any write', step, t => refusesWrongExtent(t, machine, DATA))

await t.test('a killed process leaves the disk writable, and clean removes the rest', step, async t => {
  const mend = `echo x | dd of=/mnt/data/var/probe conv=fsync status=none && [ ${FREE_MIB} -lt 400 ] && echo reserved
    state-snapshot clean; ${LEFT}; ${ROOM_IS_BACK}`
  await sh(
    `${wrap('dmsetup', KILLING_DMSETUP)}\n${wrap('losetup', KILLING_DMSETUP.replace('dmsetup', 'losetup'))}`,
  )
  for (const call of [
    '--loop-ref *',
    'create orlop-cow-sda',
    'reload orlop-data-sda',
    'resume orlop-data-sda',
    'deferred orlop-snapshot-sda',
    'retry orlop-cow-sda',
  ]) {
    const killed = `(AFTER='${call}' PATH=/var/dmsetup:/var/losetup:$PATH ${DATA.run} true; echo $?) 2> /dev/null`
    t.equal(await sh(`${killed}; ${mend}`), `137\nreserved\n${NOTHING_LEFT}`, `after ${call}`)
  }
  t.match(
    await sh(`${HOLD}; state-snapshot clean`),
    /mnt\/data has a snapshot in use/,
    'not that of a living one',
  )
  const rush = `fallocate -l $((${FREE_MIB} - 20))M /mnt/data/var/rush; shred -n 1 -s 30M /mnt/data/var/rush
    dd if=/dev/zero of=/mnt/data/var/ballast bs=4M count=8 oflag=direct conv=notrunc status=none; rm /mnt/data/var/rush; sync`
  t.equal(
    await sh(`kill -KILL $(pgrep -x state-snapshot); ${rush}; ${mend}`),
    `reserved\n${NOTHING_LEFT}\norlop-snapshot`,
    'the blocks stay reserved, and a reader that lives on keeps only a device of errors',
  )
  t.equal(
    await sh(`touch /run/go; ${once('! dmsetup info orlop-snapshot-sda &> /dev/null')}; ${LEFT}; ${HASHES}`),
    `${NOTHING_LEFT}\nhashes 0`,
  )
})

await t.test('a unit with private mounts cleans up after its killed process', step, async t => {
  const unit = `systemd-run -q --collect --wait --pipe -p PrivateMounts=yes -p 'ExecStopPost=/usr/bin/state-snapshot clean'`
  t.equal(
    await sh(`${unit} ${DATA.run} sh -c 'ls $SNAPSHOT/var/kept; kill -KILL $PPID; sleep 100'; ${LEFT}`),
    `comb\nvictim\n${NOTHING_LEFT}`,
  )
})

await t.test('a disk that fills up gets the room back', step, async t => {
  const fill = `fallocate -l $((${FREE_MIB} - 100))M /mnt/data/var/filler`
  t.equal(
    await sh(`${ROOM_IS_BACK}; ${DATA.run} bash -c '${fill}; ${once(`[ ${FREE_MIB} -gt 300 ]`)}'; ${LEFT}`),
    `${outOfRoom(DATA)}\n${NOTHING_LEFT}`,
  )
  t.match(
    await sh(`${DATA.run} true; rm /mnt/data/var/filler`),
    /taken: \/mnt\/data has 3\d\d MiB free, and .* 512$/,
  )
})

await t.test('LUKS, the folder of Docker and a line of fstab have snapshots', step, async t => {
  await sh(`docker run -q --rm -v rows:/data busybox sh -c 'echo row > /data/rows'`)
  t.equal(await eachHasSnapshots(), 'before before before')
  t.match(await sh('systemctl show -P After srv-listed.mount'), 'network-online.target', '_netdev counts')
  t.match(await sh('systemctl show -P After mnt-vault.mount'), 'blockdev@dev-mapper-vault.target')
})

await t.test('other programs see through the device', step, async t => {
  t.equal(
    await sh('findmnt -no SOURCE /mnt/data; mount -a; grep -c " /srv/listed " /proc/mounts'),
    '/dev/sda\n1',
  )
  t.match(await sh(`wipefs --all ${RENTED}; mkfs.ext4 -F ${RENTED}`), /busy.*will not make a filesystem/s)
  t.match(await sh('fstrim -v /mnt/data'), /trimmed$/)
  t.equal(
    await sh(`mkdir /mnt/twice; mount ${RENTED} /mnt/twice; ls /mnt/twice/var/kept; umount /mnt/twice
      mount -o remount,noatime /mnt/data; findmnt -no OPTIONS /mnt/data`),
    'comb\nvictim\nrw,noatime,discard',
  )
  t.match(
    await sh(
      `tune2fs -c 77 ${RENTED} > /dev/null; umount /dev/sda; ls /sys/block/sda/holders; dumpe2fs -h /dev/sda`,
    ),
    /^dumpe2fs .*Maximum mount count: +77\n/s,
    'an unmounted disk is free at once, and has what tune2fs has set',
  )
  t.match(
    await sh(`touch /etc/orlop/no-disk-snapshots; systemctl start mnt-data.mount; ${DATA.run} true; ${HASHES}
      rm /etc/orlop/no-disk-snapshots; systemctl restart mnt-data.mount; ${LEFT}`),
    /^state-snapshot: no snapshot is taken: .* that has snapshots\nhashes 0\nlinear$/,
  )
  t.match(
    await sh(`umount /mnt/data; mount -o nonsense ${RENTED} /mnt/data; echo status $?; ls /sys/block/sda/holders
      systemctl start mnt-data.mount`),
    /^mount: [^\n]*nonsense.*status 32$/s,
    'a mount that fails says why, and leaves nothing',
  )
})

await t.test('a power cut, and a fall-back to 9600a615', { ...step, skip: releasedIsMissing }, async t => {
  await installReleased(t, machine, '9600a615')
  await resetDuringCopy(t, machine, DATA)
  t.match(machine.boots.at(-1), { slot: 'b', version: '0.3.0' })
  t.equal(
    await sh(`${SETTLED}; dmsetup ls | grep orlop-data; ls -A /mnt/data; ${HASHES}; cat ${OTHERS.map(top => `${top}/word`).join(' ')}
      docker run -q --rm -v rows:/data busybox cat /data/rows; ${ROOM_IS_BACK}`),
    'running\nlost+found\nvar\nhashes 0\nafter\nafter\nafter\nrow',
  )
  t.match(await sh(CHECK), SOUND)
  await reboot(machine, `${once('test -e /run/orlop/boot-complete')}; slotctl set-active a; systemctl reboot`)
})

await t.test('every file has its hash, and e2fsck finds nothing', step, async t => {
  t.equal(await sh(`${SETTLED}; ${LEFT}; ${HASHES}`), `running\n${NOTHING_LEFT}\nhashes 0`)
  t.match(await sh(CHECK), SOUND)
  t.equal(await eachHasSnapshots(), 'before before before', 'a later boot has snapshots too')
})

await t.test('the disk grows when the snapshot has ended', step, async t => {
  const size = '$(df -m --output=size /mnt/data | tail -1)'
  const before = Number(await sh(`echo ${size}; ${HOLD}`))
  await machine.qmp.execute('block_resize', { 'node-name': 'rented', size: RENTED_BYTES + 1024 ** 3 })
  const seen = `[ $(blockdev --getsize64 /dev/sda) -gt ${RENTED_BYTES} ]`
  t.equal(
    await sh(`${once(seen)}; systemd-run -q -u grow resize2fs ${RENTED}
      ${once('journalctl -o cat -u grow | grep -o "grows when.*"')}; echo ${size}`),
    `grows when that has ended\n${before}`,
  )
  const grown = `[ ${size} -gt ${before + 950} ] && echo grown`
  t.equal(await sh(`touch /run/go; ${once(grown)}; ${DATA.run} true; ${LEFT}`), `grown\n${NOTHING_LEFT}`)
})

await t.test('a disk that is detached stops Docker, and comes back', step, async t => {
  const isGone = `! systemctl -q is-active mnt-data.mount docker.service && ! dmsetup ls | grep -- -sd`
  const attach = async () => {
    await machine.qmp.execute('device_add', RENTED_DEVICE)
    return await sh(`${once(`test -e ${RENTED}`)}; systemctl start docker; ${DATA.run} true; ${HASHES}`)
  }
  await sh('systemctl start docker; sync')
  await machine.qmp.execute('device_del', { id: RENTED_DEVICE.id })
  t.equal(await sh(once(isGone)), '')
  t.equal(await attach(), 'hashes 0')
  await sh(`${HOLD}; sync`)
  await machine.qmp.execute('device_del', { id: RENTED_DEVICE.id })
  const ended = `${once(`test ! -e ${RENTED}`)}; touch /run/go; ${once('! pgrep -x state-snapshot')}`
  t.equal(await sh(`${ended}; systemctl stop mnt-data.mount; ${once(isGone)}`), '', 'also during a snapshot')
  t.equal(await attach(), 'hashes 0')
})

await t.test('a wipe that the configuration asks for acts on a mounted disk', step, async t => {
  const wiping = CONFIG.replace('path: /mnt/vault,', 'label: NEW, wipe_filesystem: true, $&')
  t.match(await apply(machine, wiping), /0 failed$/)
  t.equal(await sh(`state-snapshot run --disk /mnt/vault sh -c 'ls $SNAPSHOT'`), 'lost+found')
})

await t.test('a restart leaves the file systems clean', step, async t => {
  // A disk that is detached during a snapshot cannot be unmounted at once, so only later lines count.
  await sh('logger -t systemd the restart; journalctl --sync')
  await reboot(machine)
  t.equal(
    await sh(`${SETTLED}; journalctl -b -o cat -t kernel -t systemd-fsck | grep -E 'recovery complete|recovering journal'
      journalctl -b -1 -o cat -t systemd -t systemd-cryptsetup -t umount | sed -n '/^the restart$/,$p' |
        grep -E '^the restart|Failed unmounting (mnt|srv|var-lib)|still in use|umount: /(mnt|srv|var/lib)'; ${HASHES}`),
    'running\nthe restart\nhashes 0',
  )
})
