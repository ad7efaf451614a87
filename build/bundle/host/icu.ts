import { readFile, writeFile } from 'node:fs/promises'
import { trimIcu } from '../icu.ts'
import { blankStripper } from '../stripper.ts'

/** `trimIcuIn` applies `trimIcu` and `blankStripper` to a file. @throws as `trimIcu` */
export async function trimIcuIn(path: string): Promise<void> {
  const bytes = await readFile(path)
  trimIcu(bytes)
  blankStripper(bytes)
  await writeFile(path, bytes)
  // The buffer is freed now. This process may idle while the packer runs, and then no collection would free its 110 MB.
  bytes.buffer.transfer(0)
}
