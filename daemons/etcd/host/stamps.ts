import { randomBytes } from 'node:crypto'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { replaceFile } from '#lib/host/durable.ts'
import { namesIn } from '#lib/host/files.ts'

/** This file in `member/` permits a start to create the log. */
export const FIRST_START_FILE = 'first-start'
/** A stamp is an empty file, which needs no room for data on a full disk. Older releases ignore it. */
const STAMP = /^pair-[0-9a-f]{16}$/

/** `stampsIn` lists the stamps of a folder. */
export async function stampsIn(folder: string): Promise<string[]> {
  return (await namesIn(folder)).filter(name => STAMP.test(name))
}

/** `stampPair` records that a member's folder and a log belong together, unless that is recorded already. */
export async function stampPair(memberFolder: string, walFolder: string): Promise<void> {
  if ((await stampsIn(memberFolder)).length === 0) {
    // A stamp that outlived an earlier log would pair this log with the earlier data.
    for (const stale of await stampsIn(walFolder)) await rm(join(walFolder, stale))
    const stamp = `pair-${randomBytes(8).toString('hex')}`
    for (const folder of [walFolder, memberFolder])
      await replaceFile(join(folder, stamp), '', { mode: 0o600 })
  }
  await rm(join(memberFolder, FIRST_START_FILE), { force: true })
}
