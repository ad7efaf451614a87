// Snapshots of a STATE on LUKS, whose sectors are not those of the partition.

import { join } from 'node:path'
import t from 'tap'
import { silent } from '#lib/progress.ts'
import { buildImage } from '../../build/host/image.ts'
import { releasedIsMissing } from '../lib/released.ts'
import { BOUND, ONE_CPU } from './lib/encrypted.ts'
import { FILE_TIMEOUT_MS, machineFolder, startMachine } from './lib/guest.ts'
import { openLaboratory, ROOT } from './lib/image.ts'
import { asRoot, BOOT_MS } from './lib/shell.ts'
import {
  cutPower,
  DISK_BYTES,
  fallsBack,
  fragment,
  growsAfterSnapshot,
  isSound,
  overflows,
  refusesWrongExtent,
  showsOneInstant,
} from './lib/snapshot.ts'
import { makeTpm } from './lib/tpm.ts'

t.setTimeout(2 * FILE_TIMEOUT_MS)
const laboratory = await openLaboratory()
const out = join(await machineFolder(t), 'out')
const options = { root: ROOT, out, cache: laboratory.cache, progress: silent }
const { images } = await buildImage({ ...options, quick: true, encryptsState: true })
const machine = await startMachine(t, laboratory, {
  ...ONE_CPU,
  disk: { base: images.raw, format: 'raw', sizeBytes: DISK_BYTES },
  extra: await (await makeTpm(t)).plug(),
})
await machine.waitBoot({ timeoutMs: BOOT_MS })
const step = { timeout: FILE_TIMEOUT_MS }

await t.test('STATE is encrypted and fragmented', step, async t => {
  await fragment(t, machine)
  t.equal(await asRoot(machine, 'orlop-encryption'), BOUND)
})
await t.test('a snapshot shows one instant', step, t => showsOneInstant(t, machine))
await t.test('an overflow fails the snapshot, and no write', step, t => overflows(t, machine))
await t.test('a wrong extent is refused before any write', step, t => refusesWrongExtent(t, machine))
await t.test('the power is cut during a snapshot', step, t => cutPower(t, machine))
await t.test('a power cut, and a fall-back to 7c77519a', { ...step, skip: releasedIsMissing }, t =>
  fallsBack(t, machine, '/dev/mapper/orlop-state'),
)
await t.test('every file has its hash, and e2fsck finds nothing', step, t => isSound(t, machine))
await t.test('STATE grows when the snapshot has ended', step, t => growsAfterSnapshot(t, machine))
