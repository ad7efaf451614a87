import { readFile } from 'node:fs/promises'
import type { Member } from '../../../cluster/lib/member.ts'

/** In MiB. */
export interface Memory {
  rss: number
  pss: number
  /** The part of `rss` that is not in files, so that the kernel cannot take it back. */
  anonymous: number
}

/** `memoryOf` asks the kernel: proc_pid_status(5), proc_pid_smaps(5). */
export async function memoryOf(member: Member): Promise<Memory> {
  const mebibytes = async (file: string, field: string): Promise<number> => {
    const text = await readFile(`/proc/${member.pid}/${file}`, 'utf8')
    return Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(text)![1]) / 1024
  }
  return {
    rss: await mebibytes('status', 'VmRSS'),
    pss: await mebibytes('smaps_rollup', 'Pss'),
    anonymous: await mebibytes('status', 'RssAnon'),
  }
}
