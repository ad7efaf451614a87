import { writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import type { Test } from 'tap'
import { temporaryFolder } from '../cli/lib/folder.ts'
import { openOriginals } from '../compat/lib/programs.ts'

/** `provideRsync` puts Debian's rsync first on this process's PATH, since the host may have none. */
export async function provideRsync(t: Test): Promise<void> {
  const folder = await temporaryFolder(t, tmpdir(), 'orlop-rsync-')
  const { file, args } = (await openOriginals()).command('rsync', [])
  const words = [file, ...args].map(word => `'${word.replaceAll("'", "'\\''")}'`)
  await writeFile(join(folder, 'rsync'), `#!/bin/sh\nexec ${words.join(' ')} "$@"\n`, { mode: 0o755 })
  process.env.PATH = `${folder}${delimiter}${process.env.PATH}`
}
