// Snapshots of a fragmented, nearly full STATE, with every fault that could make them write to another file.

import t from 'tap'
import { releasedIsMissing } from '../lib/released.ts'
import { ONE_CPU } from './lib/encrypted.ts'
import { FILE_TIMEOUT_MS, startMachine } from './lib/guest.ts'
import { openLaboratory, testImage } from './lib/image.ts'
import { asRoot, BOOT_MS, once, reboot } from './lib/shell.ts'
import {
  DISK_BYTES,
  fallsBack,
  fragment,
  growsAfterSnapshot,
  HOLD,
  isSound,
  KILLING_DMSETUP,
  LEFT,
  NOTHING_LEFT,
  OUT_OF_ROOM,
  overflows,
  refusesWrongExtent,
  showsOneInstant,
  wrap,
} from './lib/snapshot.ts'

t.setTimeout(2 * FILE_TIMEOUT_MS)
const { images } = await testImage({ quick: true })
const machine = await startMachine(t, await openLaboratory(), {
  ...ONE_CPU,
  disk: { base: images.raw, format: 'raw', sizeBytes: DISK_BYTES },
})
await machine.waitBoot({ timeoutMs: BOOT_MS })
const sh = (script: string) => asRoot(machine, script)
const step = { timeout: FILE_TIMEOUT_MS }

await t.test('STATE is fragmented', step, t => fragment(t, machine))
await t.test('a snapshot shows one instant', step, t => showsOneInstant(t, machine))
await t.test('an overflow fails the snapshot, and no write', step, t => overflows(t, machine))

await t.test('a wrong extent is refused before any write', step, t => refusesWrongExtent(t, machine))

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

await t.test('a power cut, and a fall-back to 7c77519a', { ...step, skip: releasedIsMissing }, t =>
  fallsBack(t, machine, '/dev/vda6'),
)
await t.test('every file has its hash, and e2fsck finds nothing', step, t => isSound(t, machine))
await t.test('STATE grows when the snapshot has ended', step, t => growsAfterSnapshot(t, machine))

await t.test('a restart leaves the file system clean', step, async t => {
  await reboot(machine)
  t.match(await sh('cat /run/orlop/fsck.log'), /^STATE: clean, .*$/)
})
