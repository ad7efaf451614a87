import { mkdtemp, rmdir } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { runTool } from '#lib/host/run.ts'
import type { KernelArguments } from '#lib/kernel-arguments.ts'
import { installArguments } from '../../slots/host/arguments.ts'
import { SMALL_SECTOR } from '../large-table.ts'

/**
 * `putArguments` gives kernel arguments to the system on a new disk. The ESP is mounted by its offset, because the
 * kernel may still know the disk's old partitions.
 *
 * @throws UserError
 */
export async function putArguments(disk: string, wanted: KernelArguments): Promise<void> {
  // partx counts in sectors of 512 bytes on every disk.
  const table = await runTool('partx', ['--raw', '--output', 'NAME,START', disk])
  const start = /^ESP (\d+)$/m.exec(table.toString())?.[1]
  if (start === undefined) throw new UserError(`${disk} has no ESP`)
  const folder = await mkdtemp(join(tmpdir(), 'orlop-install-'))
  try {
    await runTool('mount', ['-t', 'vfat', '-o', `loop,offset=${Number(start) * SMALL_SECTOR}`, disk, folder])
    await installArguments(folder, 'a', wanted).finally(() => runTool('umount', [folder]))
    await runTool('sync', [disk])
  } finally {
    await rmdir(folder)
  }
}
