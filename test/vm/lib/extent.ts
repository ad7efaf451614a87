import { inspectDisk } from '../../../build/disk/host/inspect.ts'
import type { Tools } from '../../../build/tools/host/tools.ts'

/** Bytes from the beginning of an image to the first block of a file in slot a. */
export async function offsetInSlotA(path: string, image: string, tools: Tools): Promise<number> {
  const { partitions } = await inspectDisk(image, tools)
  const slot = partitions.find(partition => partition.label === 'ROOT-A')!.offset
  const { stdout } = await tools.run('dump.erofs', [`--offset=${slot}`, `--path=${path}`, '-e', image])
  const extent = /^\s+0:\s+0\.\.\s+\d+ \|\s+\d+ :\s+(\d+)\.\./m.exec(stdout)
  if (!extent) throw new Error(`dump.erofs tells no extent of ${path}: ${stdout}`)
  return slot + Number(extent[1])
}
