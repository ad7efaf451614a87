import { open, realpath } from 'node:fs/promises'
import { basename } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { readUpTo, unlessAbsent } from '#lib/host/files.ts'
import { locate, readText, type Target } from './machine.ts'

/** blkid looks for signatures this far from each end of a device. The last copy of a LUKS header starts at 4 MiB. */
const EDGE_BYTES = 5 * 1024 ** 2

/** `needReadable` refuses a device whose ends cannot be read. blkid reports it as blank, without a message. */
export async function needReadable(device: string, target: Target): Promise<void> {
  const node = await unlessAbsent(realpath(locate(target, device)))
  // blkid does report a missing device.
  if (node === undefined) return
  const sectors = Number((await readText(locate(target, `/sys/class/block/${basename(node)}/size`))) ?? 0)
  const buffer = Buffer.alloc(EDGE_BYTES)
  try {
    await using file = await open(node, 'r')
    for (const at of [0, Math.max(0, sectors * 512 - EDGE_BYTES)]) await readUpTo(file, buffer, at)
  } catch (error) {
    throw new UserError(
      `${device} cannot be read (${errorCode(error)}), and may hold data`,
      'see dmesg for errors of the disk',
    )
  }
}
