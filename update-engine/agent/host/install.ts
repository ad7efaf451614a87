import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import { failpoint } from '#lib/failpoint.ts'
import { UpdateError } from '../../release/failure.ts'
import type { Release } from '../../release/release.ts'
import { encodeState, readOrRepair } from '../../slots/grubenv.ts'
import { verifyRange } from '../../slots/host/verity.ts'
import { beginInstall, finishInstall, otherSlot, type SlotName, type SlotState } from '../../slots/state.ts'
import { treeBytes } from '../../slots/verity.ts'
import { rangeBytesOf } from '../source.ts'
import { assemble } from './assemble.ts'
import { checkBootFiles, writeBootFiles } from './bootfiles.ts'
import { BootSupply } from './bootsupply.ts'
import { forgetBuffers, sizeOf } from './device.ts'
import type { Machine } from './machine.ts'
import { Patcher, type Patching } from './patcher.ts'
import { ChunkStream } from './stream.ts'
import { findWritten, listWanted, missingOf, readSeed, rootOf } from './wanted.ts'

export interface Installation extends Patching {
  /** `planned` receives the download size as soon as it is known. */
  planned: (bytes: number) => void
  progress: (phase: 'downloading' | 'verifying' | 'finalizing', part: number) => void
  /** `remember` runs after everything is written and verified, and before the slot is marked bootable. */
  remember: (slot: SlotName) => Promise<void>
}

/**
 * `install` writes a release into the inactive slot. The steps are ordered so that an interruption at any moment leaves
 * a complete old or new system, and the next attempt resumes from the data on disk:
 *
 *   1 mark the slot as empty for the boot loader     one sector
 *   2 write the data, then the hash tree
 *   3 write kernel, initrd and slot.cfg
 *   4 read everything back from the disk
 *   5 put the slot first in the boot order           one sector
 */
export async function install(installation: Installation): Promise<void> {
  const { machine, running, release } = installation
  const slot = otherSlot(running.slot)
  await using target = await open(machine.slotDevice(slot), 'r+')
  await using own = await open(machine.slotDevice(running.slot), 'r')
  await checkRoom(target, slot, release)
  const supply = new BootSupply(release, installation.source, join(machine.stateFolder, 'boot'))
  await using patcher = new Patcher(installation)
  const plan = await planDownload(installation, own, target, supply, patcher)
  await changeState(machine, running.slot, state => beginInstall(state, slot))
  failpoint('update.begun')
  await assemble({
    ...plan,
    running: own,
    target,
    verity: release.root.verity,
    progress: part => installation.progress('downloading', part),
  })
  await supply.fetch()
  await machine.repairEsp()
  const files = await machine.withEsp('rw', esp => writeBootFiles(esp, slot, { release, supply }))
  await supply.clear()
  installation.progress('verifying', 0)
  await forgetBuffers(machine.slotDevice(slot), target)
  const problem = await verifyRange(target, 0, release.root.verity)
  if (problem !== undefined)
    throw new UpdateError(
      'readBack',
      `slot ${slot} differs from what was written: ${problem}`,
      'the disk is failing',
    )
  await machine.withEsp('ro', esp => checkBootFiles(esp, slot, files))
  installation.progress('finalizing', 0)
  await installation.remember(slot)
  failpoint('update.remembered')
  await changeState(machine, running.slot, state => finishInstall(state, slot))
}

async function checkRoom(target: FileHandle, slot: SlotName, { root, version }: Release): Promise<void> {
  const room = await sizeOf(target)
  const needed = root.size + treeBytes(root.verity.dataBlocks)
  if (needed > room)
    throw new UpdateError(
      'tooSmall',
      `version ${version} needs ${needed} bytes, and slot ${slot} has ${room}`,
      'move its data away, and reinstall it, which erases its disk',
    )
}

/** `planDownload` finds the data to fetch, and rejects a download over the limit before it starts. */
async function planDownload(
  installation: Installation,
  own: FileHandle,
  target: FileHandle,
  supply: BootSupply,
  patcher: Patcher,
) {
  const { machine, running, release, source, downloadMax, rate } = installation
  const image = rootOf(release)
  const wanted = await listWanted(source, image, await readSeed(own, running.dataBlocks))
  await findWritten(target, wanted)
  await patcher.patchRoot(own, wanted)
  const missing = missingOf(wanted)
  const stream = new ChunkStream(source, `${image.folder}/${image.root.name}`, missing, rangeBytesOf(rate))
  await supply.plan(machine, running.slot, rangeBytesOf(rate), patcher)
  const bytes = patcher.fetched + stream.bytesAhead + supply.bytesAhead
  if (downloadMax > 0 && bytes > downloadMax)
    throw new UpdateError(
      'downloadMax',
      `version ${release.version} needs ${bytes} bytes, and DOWNLOAD_MAX allows ${downloadMax}`,
      'raise it in /etc/coreos/update.conf, or bring the release on a disk',
    )
  installation.planned(bytes)
  return { wanted, stream }
}

/** Changes the slot state in one sector. */
export async function changeState(
  machine: Machine,
  running: SlotName,
  change: (state: SlotState) => SlotState,
): Promise<void> {
  await machine.withEsp('rw', async esp => {
    const { state, environment } = readOrRepair(await esp.readEnvironment(), running)
    await esp.writeEnvironment(encodeState(change(state), environment))
  })
}
