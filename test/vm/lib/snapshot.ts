// What a snapshot must do on STATE and on a data disk, plain and encrypted alike.

import { join } from 'node:path'
import type { Test } from 'tap'
import { silent } from '#lib/progress.ts'
import type { Machine } from '../../../build/vm/machine/host/machine.ts'
import { layReleased } from '../../lib/released.ts'
import { fetchUpdate, SETTLED, stateMiB } from './encrypted.ts'
import { machineFolder } from './guest.ts'
import { Releases } from './releases.ts'
import { asRoot, BOOT_MS, once, reboot } from './shell.ts'

/** `Subject` is the file system that a proof is about. */
export interface Subject {
  /** As messages name it. */
  name: string
  top: string
  /** The command that takes its snapshot. */
  run: string
  origin: string
  /** It ends the names of the snapshot's devices. */
  suffix: string
  /** More files whose hashes must not change. */
  kept: string
  /** It prints `protected` if the store cannot be taken from under the kernel, and `label` if links lead to the right device. */
  guards: string
}

const STATE: Subject = {
  name: 'STATE',
  top: '/state',
  run: 'state-snapshot run',
  origin: 'orlop-origin',
  suffix: '',
  kept: '/state/etc.upper/ssh /home',
  guards: `rm /state/snapshot.cow 2> /dev/null || echo protected
    [ /dev/disk/by-label/STATE -ef /dev/mapper/orlop-origin ] && echo label`,
}

export const DISK_BYTES = 8 * 1024 ** 3
export const NOTHING_LEFT = 'linear'
/** `left` prints the origin's target, and each trace of a snapshot. */
export const left = ({ origin, top }: Subject): string =>
  `dmsetup table ${origin} | cut -d' ' -f3; dmsetup table --inactive ${origin} | grep .
  { dmsetup ls; losetup -O REF; } | grep -oE 'orlop-(cow|snapshot)'; ls -A ${top} | grep cow; grep -o /run/orlop/snapshot /proc/mounts`
export const LEFT = left(STATE)
/** `hashes` prints only what differs. It reads the disk, since the cache would hide a block that was overwritten. */
export const hashes = ({ top }: Subject): string =>
  `sync; echo 3 > /proc/sys/vm/drop_caches; md5sum --quiet -c ${top}/var/sums; echo hashes $?`
/** `hold` leaves a snapshot open in a unit, until /run/go appears. */
export const hold = ({ run }: Subject): string => `rm -f /run/held /run/go
  systemd-run -q --collect -p KillMode=process ${run} sh -c 'cd $SNAPSHOT && touch /run/held; until [ -e /run/go ]; do sleep 0.5; done'
  ${once('test -e /run/held')}`
export const HOLD = hold(STATE)

/** This dmsetup kills its caller after the call that matches $AFTER. */
export const KILLING_DMSETUP = `#!/bin/bash
/usr/sbin/dmsetup "$@" || exit
[[ $* != *$AFTER ]] || kill -KILL $PPID`

/**
 * The free room ends up as holes of 1 MiB, each between two blocks of data: a write beyond either end of an extent
 * changes a hash. Only those blocks are written, so that an emulated machine need not hash the whole disk.
 */
const fragmenting = ({ top, kept }: Subject) => `set -e; mkdir -p ${top}/var/kept; cd ${top}/var/kept
  head -c 8M /dev/urandom > victim
  fallocate -l $((($(stat -f -c %a .) / 256 - 610) * 1024))K ../ballast
  fallocate -l 580M comb
  head -c 8K /dev/urandom > /run/tooth
  for ((at = 0; at < 580; at++)); do
    dd if=/run/tooth of=comb bs=8K seek=$((at * 128)) conv=notrunc status=none
  done
  sync
  for ((at = 579; at >= 0; at--)); do
    fallocate --$([ $at = 579 ] && echo punch-hole || echo collapse-range) -o $((at * 1024 + 8))K -l 1016K comb
  done
  truncate -s $((580 * 8))K comb
  find ${top}/var/kept ${kept} -type f ! -name credential -exec md5sum {} + > ../sums; sync`

/** The writer counts in two files, first in `a`. It records the longest time that one synced write took. */
const WRITER = `longest=0
  for ((count = 1; ; count++)); do
    for name in a b; do
      began=\${EPOCHREALTIME/./}
      printf '%08d' $count | dd of=$name conv=notrunc,fsync status=none
      took=$(((\${EPOCHREALTIME/./} - began) / 1000)); ((took > longest)) && longest=$took
    done
    [ -e /run/stop ] && echo $longest && break
  done`

const DECLINED = 'state-snapshot: no snapshot is taken:'
/** This filefrag moves the first block of the file into var/kept/victim, in a list that is otherwise flawless. */
const wrongFilefrag = ({ top }: Subject) => `#!/bin/bash
victim=$(/usr/sbin/filefrag -e -b512 ${top}/var/kept/victim | awk -F '[:.]+' 'NR == 4 { print $4 + 0 }')
/usr/sbin/filefrag "$@" | awk -F '[:.]+' -v victim=$victim 'NR != 4 { print; next }
  { printf "0: 0..7: %d..%d: 8:\\n", victim, victim + 7 }
  $6 > 8 { printf "0: 8..%d: %d..%d: %d:\\n", $3, $4 + 8, $5, $6 - 8 }'`

/** `wrap` returns a script that puts a program into /var/NAME, for PATH. */
export const wrap = (name: string, text: string): string =>
  `mkdir -p /var/${name}; cat > /var/${name}/${name} << 'END'\n${text}\nEND\nchmod +x /var/${name}/${name}`

/** `fragment` makes the file system nearly full, with its free room in hundreds of pieces, and records the hashes. */
export async function fragment(t: Test, machine: Machine, on = STATE): Promise<void> {
  t.equal(await asRoot(machine, `${SETTLED}; ${left(on)}`), `running\n${NOTHING_LEFT}`)
  t.equal(await asRoot(machine, fragmenting(on)), '')
  t.comment(await asRoot(machine, `df -m ${on.top}; lsblk`))
}

/** `showsOneInstant` takes a snapshot under a writer, and checks the file system in it. */
export async function showsOneInstant(t: Test, machine: Machine, on = STATE): Promise<void> {
  const inside = `cd $SNAPSHOT/var; first=$(cat a); sleep 2; echo 3 > /proc/sys/vm/drop_caches
    a=$((10#$(cat a))) b=$((10#$(cat b)))
    [ $first = $(cat a) ] && ((a - b == 0 || a - b == 1)) && ((10#$(cat ${on.top}/var/a) > a)) && echo one instant
    (($(dmsetup table orlop-cow${on.suffix} | wc -l) > 100)) && echo fragmented
    touch new 2> /dev/null && echo writable
    ${on.guards}
    exit 7`
  const script = `cat > /run/inside << 'END'\n${inside}\nEND
    write() { rm -f /run/stop; (cd ${on.top}/var; ${WRITER}) > /run/$1 & }
    write alone; sleep 3; touch /run/stop; wait
    write beside; ${on.run} bash /run/inside; echo status $?; touch /run/stop; wait; ${left(on)}`
  t.equal(
    await asRoot(machine, script),
    `one instant\nfragmented\nprotected\nlabel\nstatus 7\n${NOTHING_LEFT}`,
  )
  const [alone, beside] = (await asRoot(machine, 'cat /run/alone /run/beside')).split('\n')
  t.comment(`the longest synced write took ${beside} ms around a snapshot, and ${alone} ms without one`)
}

/** `overflows` fills the store to its last block. */
export async function overflows(t: Test, machine: Machine, on = STATE): Promise<void> {
  const flood = `dd if=/dev/zero of=${on.top}/var/ballast bs=4M count=66 oflag=direct conv=notrunc status=none && echo written`
  t.equal(
    await asRoot(
      machine,
      `${on.run} sh -c '${flood}; dmsetup status orlop-snapshot${on.suffix} | cut -d" " -f4'; echo status $?; ${left(on)}; ${hashes(on)}`,
    ),
    `written\nInvalid\n${outOfRoom(on)}\nstatus 1\n${NOTHING_LEFT}\nhashes 0`,
  )
}

export const outOfRoom = ({ name }: Subject): string =>
  `state-snapshot: the snapshot ran out of room, so what was read from it is invalid; make room on ${name}, or try again when less is written`
export const OUT_OF_ROOM = outOfRoom(STATE)

/** `refusesWrongExtent` plants a block of another file in the reserved file's list. */
export async function refusesWrongExtent(t: Test, machine: Machine, on = STATE): Promise<void> {
  const script = `${wrap('filefrag', wrongFilefrag(on))}
    PATH=/var/filefrag:$PATH ${on.run} dd if=/dev/zero of=${on.top}/var/ballast bs=1M count=1 conv=notrunc,fsync
    ${left(on)}; ${hashes(on)}`
  t.equal(
    await asRoot(machine, script),
    `${DECLINED} byte 0 of the reserved file is not where filefrag says\n${NOTHING_LEFT}\nhashes 0`,
  )
}

/** `resetDuringCopy` resets the machine while chunks are being copied to the store. */
export async function resetDuringCopy(t: Test, machine: Machine, on: Subject): Promise<void> {
  const flood = `dd if=/dev/zero of=${on.top}/var/ballast bs=32K count=4000 oflag=direct conv=notrunc`
  const copied = `dmsetup status orlop-snapshot${on.suffix} | grep -E ' [0-9]{4,}/'`
  t.match(
    await asRoot(machine, `${hold(on)}; systemd-run -q sh -c 'while :; do ${flood}; done'; ${once(copied)}`),
    /^0 \d+ snapshot \d+\//,
  )
  const count = machine.boots.length + 1
  await machine.reset()
  await machine.waitBoot({ count, timeoutMs: BOOT_MS })
}

/** `cutPower` leaves a STATE that needs only its journal. */
export async function cutPower(t: Test, machine: Machine): Promise<void> {
  await resetDuringCopy(t, machine, STATE)
  const log = await asRoot(machine, 'cat /run/orlop/fsck.log')
  t.match(log, /^STATE: recovering journal\n(STATE: Clearing orphaned .*\n)*STATE: clean, .*$/)
}

/** `installReleased` puts a released commit into the other slot, as version 0.3.0. */
export async function installReleased(t: Test, machine: Machine, commit: string): Promise<void> {
  const work = await machineFolder(t)
  const releases = await Releases.open(join(work, 'releases'))
  t.teardown(() => releases.close())
  const root = await layReleased(join(work, 'old'), commit)
  const { buildSlot } = await import(join(root, 'build/host/image.ts'))
  const { Cache } = await import(join(root, 'build/cache/host/cache.ts'))
  const cache = await Cache.open()
  const parts = await buildSlot({ root, progress: silent, quick: true, cache, version: '0.3.0' })
  await releases.offer('0.3.0', () => parts)
  await fetchUpdate(machine, releases)
}

/** `fallsBack` cuts the power with 7c77519a as the next slot, which must mount STATE from `device`. Then it returns to slot a. */
export async function fallsBack(t: Test, machine: Machine, device: string): Promise<void> {
  await installReleased(t, machine, '7c77519a')
  await cutPower(t, machine)
  t.match(machine.boots.at(-1), { slot: 'b', version: '0.3.0' })
  t.equal(
    await asRoot(machine, `${SETTLED}; findmnt -no SOURCE /state; ls /state/*.cow; ${hashes(STATE)}`),
    `running\n${device}\n/state/snapshot.cow\nhashes 0`,
  )
  await reboot(machine, `${once('test -e /run/orlop/boot-complete')}; slotctl set-active a; systemctl reboot`)
}

/** `isSound` checks the whole file system. A snapshot is the only still view of it that works under LUKS too. */
export async function isSound(t: Test, machine: Machine): Promise<void> {
  t.equal(
    await asRoot(machine, `${SETTLED}; ${LEFT}; ${hashes(STATE)}`),
    `running\n${NOTHING_LEFT}\nhashes 0`,
  )
  const check = await asRoot(
    machine,
    'state-snapshot run e2fsck -fn /dev/mapper/orlop-snapshot; echo status $?',
  )
  t.match(check, /Pass 5.*\nstatus 0$/s)
}

/** `growsAfterSnapshot` enlarges the disk during a snapshot. */
export async function growsAfterSnapshot(t: Test, machine: Machine): Promise<void> {
  const before = await stateMiB(machine)
  await asRoot(machine, HOLD)
  await machine.qmp.execute('block_resize', { 'node-name': 'disk', size: DISK_BYTES + 1024 ** 3 })
  t.match(await asRoot(machine, once('journalctl -b -u orlop-state-grow | grep snapshot')), /grows when/)
  t.equal(await stateMiB(machine), before)
  const grown = `[ $(df -m --output=size /state | tail -1) -gt ${before + 950} ] && echo grown`
  t.equal(await asRoot(machine, `touch /run/go; ${once(grown)}; ${LEFT}`), `grown\n${NOTHING_LEFT}`)
}
