// The folder that a release has beside those that machines read: the installer's files, and two records of its build.

import { mkdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { replaceFile } from '#lib/host/durable.ts'
import { readIfThere } from '#lib/host/files.ts'
import type { Warning } from '../../refresh/warnings.ts'
import { KIT_FILES } from '../builder/job.ts'

/** It has the hash of the release's system. */
const SYSTEM_FILE = 'system'
/** A build that finds the same system compresses nothing, and so would not learn again that a slot is nearly full. */
const WARNINGS_FILE = 'warnings.json'

/** `saveInstallerFiles` fills the folder. @param at returns the path of one of the parts of a build */
export async function saveInstallerFiles(
  folder: string,
  at: (name: string) => string,
  system: string,
  warnings: readonly Warning[],
): Promise<void> {
  await mkdir(folder, { recursive: true })
  for (const name of KIT_FILES) await replaceFile(join(folder, name), await readFile(at(name)))
  if (warnings.length > 0) await replaceFile(join(folder, WARNINGS_FILE), JSON.stringify(warnings))
  await replaceFile(join(folder, SYSTEM_FILE), system)
}

/** `systemIn` returns the hash of the release's system. */
export function systemIn(folder: string): Promise<string> {
  return readFile(join(folder, SYSTEM_FILE), 'utf8')
}

/** `withKeptWarnings` adds the warnings of the release's own build to those of a later one that found the same system. */
export async function withKeptWarnings(folder: string, fresh: readonly Warning[]): Promise<Warning[]> {
  const kept: Warning[] = JSON.parse((await readIfThere(join(folder, WARNINGS_FILE)))?.toString() ?? '[]')
  return [...fresh, ...kept.filter(({ key }) => !fresh.some(one => one.key === key))]
}
