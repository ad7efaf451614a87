// Data in the way of a restore or a move is only renamed: docs/protocols/apps-backup.md, "Old data".

import { lstat, rename, rm, rmdir } from 'node:fs/promises'
import { basename, dirname } from 'node:path'
import { volumeOf } from '#lib/apps/archive/manifest.ts'
import { UserError } from '#lib/errors.ts'
import { syncDirectory } from '#lib/host/durable.ts'
import { isThere, unlessAbsent } from '#lib/host/files.ts'
import type { Ledger } from './ledgers.ts'
import { holdsAnything } from './unpack.ts'

function oldName(path: string, generation: number): string {
  return `${path}.orlop-old-${generation}`
}

/** `withOld` returns a ledger's `old` with the parts that are about to be set aside. */
export function withOld(
  { old = [], created }: Ledger,
  parts: readonly { key: string; path: string }[],
  generation: number,
  isHeld: boolean,
) {
  const all = parts.map(({ key, path }) => {
    // A volume's `device` is a folder that may be older than the volume.
    const isOwn = created.includes(key) && (volumeOf(key) === undefined || basename(path) === '_data')
    return { path: oldName(path, generation), generation, isHeld, isOwn }
  })
  return [...old, ...all.filter(({ path }) => !old.some(one => one.path === path))]
}

/** `setAside` frees a name, and tells whether it held anything. */
export async function setAside(path: string, generation: number): Promise<boolean> {
  if (!(await holdsAnything(path))) {
    if ((await unlessAbsent(lstat(path)))?.isDirectory()) await rmdir(path)
    else await rm(path, { force: true })
    return false
  }
  if (await isThere(oldName(path, generation)))
    throw new UserError(`${path} has got content after it was set aside`, 'move it away')
  await rename(path, oldName(path, generation))
  await syncDirectory(dirname(path))
  return true
}
