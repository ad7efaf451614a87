// Snapshots of a fragmented, nearly full STATE, with every fault that could make them write to another file.

import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { fetchUpdate, ONE_CPU, SETTLED } from './lib/encrypted.ts'
import { FILE_TIMEOUT_MS, machineFolder, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { Releases } from './lib/releases.ts'
import { asRoot, BOOT_MS, once, reboot } from './lib/shell.ts'
import {
  cutPower,
  DISK_BYTES,
  fragment,
  growsAfterSnapshot,
  HASHES,
  HOLD,
  isSound,
  LEFT,
  NOTHING_LEFT,
  OUT_OF_ROOM,
  overflows,
  showsOneInstant,
} from './lib/snapshot.ts'

const DECLINED = 'state-snapshot: no snapshot is taken:'
/** This filefrag moves the first block of the file into /var/kept/victim, in a list that is otherwise flawless. */
const WRONG_FILEFRAG = `#!/bin/bash
victim=$(/usr/sbin/filefrag -e -b512 /var/kept/victim | awk -F '[:.]+' 'NR == 4 { print $4 + 0 }')
/usr/sbin/filefrag "$@" | awk -F '[:.]+' -v victim=$victim 'NR != 4 { print; next }
  { printf "0: 0..7: %d..%d: 8:\\n", victim, victim + 7 }
  $6 > 8 { printf "0: 8..%d: %d..%d: %d:\\n", $3, $4 + 8, $5, $6 - 8 }'`
/** This dmsetup kills its caller after the call that matches $AFTER. */
const KILLING_DMSETUP = `#!/bin/bash
/usr/sbin/dmsetup "$@" || exit
[[ $* != *$AFTER ]] || kill -KILL $PPID`

t.setTimeout(2 * FILE_TIMEOUT_MS)
const { images } = await testImage({ quick: true })
const machine = await startMachine(t, await openLaboratory(), {
  ...ONE_CPU,
  disk: { base: images.raw, format: 'raw', sizeBytes: DISK_BYTES },
})
await machine.waitBoot({ timeoutMs: BOOT_MS })
const sh = (script: string) => asRoot(machine, script)
const step = { timeout: FILE_TIMEOUT_MS }

/** `wrap` returns a script that puts a program into /var/NAME, for PATH. */
const wrap = (name: string, text: string) =>
  `mkdir -p /var/${name}; cat > /var/${name}/${name} << 'END'\n${text}\nEND\nchmod +x /var/${name}/${name}`

await t.test('STATE is fragmented', step, t => fragment(t, machine))
await t.test('a snapshot shows one instant', step, t => showsOneInstant(t, machine))
await t.test('an overflow fails the snapshot, and no write', step, t => overflows(t, machine))

await t.test('a wrong extent is refused before any write', step, async t => {
  t.equal(
    await sh(`${wrap('filefrag', WRONG_FILEFRAG)}
      PATH=/var/filefrag:$PATH state-snapshot run dd if=/dev/zero of=/var/ballast bs=1M count=1 conv=notrunc,fsync
      ${LEFT}; ${HASHES}`),
    `${DECLINED} byte 0 of the reserved file is not where filefrag says\n${NOTHING_LEFT}\nhashes 0`,
  )
})

await t.test('a killed process leaves STATE writable, and clean removes the rest', step, async t => {
  const mend = `echo x | dd of=/var/probe conv=fsync status=none && ls /state/*.cow; state-snapshot clean; ${LEFT}`
  const mended = `/state/snapshot.cow\n${NOTHING_LEFT}`
  await sh(wrap('dmsetup', KILLING_DMSETUP))
  for (const call of [
    'create orlop-cow',
    'reload orlop-origin',
    'resume orlop-origin',
    'deferred orlop-snapshot',
  ]) {
    const killed = `(AFTER='${call}' PATH=/var/dmsetup:$PATH state-snapshot run true; echo $?) 2> /dev/null`
    t.equal(await sh(`${killed}; ${mend}`), `137\n${mended}`, `after ${call}`)
  }
  t.match(await sh(`${HOLD}; state-snapshot clean`), /has a snapshot in use/, 'but not that of a living one')
  t.equal(
    await sh(`kill -KILL $(pgrep -x state-snapshot); ${mend}`),
    `/state/snapshot.cow\n${NOTHING_LEFT}\norlop-snapshot`,
    'a reader that lives on keeps only a device of errors',
  )
  t.equal(
    await sh(`touch /run/go; ${once('! dmsetup info orlop-snapshot &> /dev/null')}; ${LEFT}`),
    NOTHING_LEFT,
  )
})

await t.test('a unit with private mounts cleans up after its killed process', step, async t => {
  const unit = `systemd-run -q --collect --wait --pipe -p PrivateMounts=yes -p 'ExecStopPost=/usr/bin/state-snapshot clean'`
  t.equal(
    await sh(
      `${unit} state-snapshot run sh -c 'ls $SNAPSHOT/var/kept; kill -KILL $PPID; sleep 100'; ${LEFT}`,
    ),
    `comb\nvictim\n${NOTHING_LEFT}`,
  )
})

await t.test('a STATE that fills up gets the room back', step, async t => {
  const fill = 'fallocate -l $((($(stat -f -c %a /state) / 256 - 100) * 1024))K /var/filler'
  t.equal(
    await sh(`state-snapshot run bash -c '${fill}; ${once('test ! -e /state/snapshot.cow')}'; ${LEFT}`),
    `${OUT_OF_ROOM}\n${NOTHING_LEFT}`,
  )
  t.match(await sh('state-snapshot run true; rm /var/filler'), /taken: STATE has 3\d\d MiB free, and .* 512$/)
})

await t.test('other programs see through the device', step, async t => {
  t.match(await sh('orlop-reset --disk /dev/vda --dry-run'), /--disk \/dev\/vda is in use/)
  t.equal(
    await sh('cat /sys/block/vda/vda6/holders/*/queue/discard_max_bytes | grep -cv ^0'),
    '1',
    'discards',
  )
})

await t.test('a power cut, and a fall-back to 7c77519a', { ...step, skip: releasedIsMissing }, async t => {
  const work = await machineFolder(t)
  const releases = await Releases.open(join(work, 'releases'))
  t.teardown(() => releases.close())
  const root = await layReleased(join(work, 'old'), '7c77519a')
  const { buildSlot } = await import(join(root, 'build/host/image.ts'))
  const { Cache } = await import(join(root, 'build/cache/host/cache.ts'))
  const parts = await buildSlot({
    root,
    progress: silent,
    quick: true,
    cache: await Cache.open(),
    version: '0.3.0',
  })
  await releases.offer('0.3.0', () => parts)
  await fetchUpdate(machine, releases)
  await cutPower(t, machine)
  t.match(machine.boots.at(-1), { slot: 'b', version: '0.3.0' })
  t.equal(
    await sh(`${SETTLED}; findmnt -no SOURCE /state; ls /state/*.cow; ${HASHES}`),
    'running\n/dev/vda6\n/state/snapshot.cow\nhashes 0',
  )
  await reboot(machine, `${once('test -e /run/orlop/boot-complete')}; slotctl set-active a; systemctl reboot`)
})

await t.test('every file has its hash, and e2fsck finds nothing', step, t => isSound(t, machine))
await t.test('STATE grows when the snapshot has ended', step, t => growsAfterSnapshot(t, machine))

await t.test('a restart leaves the file system clean', step, async t => {
  await reboot(machine)
  t.match(await sh('cat /run/orlop/fsck.log'), /^STATE: clean, .*$/)
})
