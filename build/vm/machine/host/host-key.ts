// A machine that was reset has a new host key. It says so on its serial console, which nobody else can write to.

import {
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readFileSync,
  readSync,
  rmSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { FILES } from '../arguments.ts'
import { SSH_FILES } from '../ssh-arguments.ts'

const ANNOUNCEMENT = 'ORLOP: new ssh host key'
/** Holds the number of bytes of the console's log that were searched. */
const SEARCHED = 'known_hosts.searched'
/** A boot prints a few kilobytes, so this reaches back a thousand boots. */
const SEARCH_BYTES_MAX = 16 * 1024 * 1024

/** `forgetReplacedHostKey` drops the known host key of the machine in `folder` if it has made a new one since. */
export function forgetReplacedHostKey(folder: string): void {
  const [log, searched] = [join(folder, FILES.consoleLog), join(folder, SEARCHED)]
  if (!existsSync(log)) return
  const file = openSync(log, 'r')
  try {
    const { size } = fstatSync(file)
    const stored = existsSync(searched) ? Number(readFileSync(searched, 'utf8')) : 0
    const from = Math.max(stored <= size ? stored : 0, size - SEARCH_BYTES_MAX)
    const bytes = Buffer.alloc(size - from)
    readSync(file, bytes, 0, bytes.length, from)
    const at = bytes.lastIndexOf(ANNOUNCEMENT)
    if (at < 0) return
    rmSync(join(folder, SSH_FILES.knownHosts), { force: true })
    writeFileSync(searched, String(from + at + ANNOUNCEMENT.length))
  } finally {
    closeSync(file)
  }
}
