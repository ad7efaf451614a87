import { backupBytes, type Entry, type Geometry } from './gpt.ts'

/** `Named` is a partition as a configuration names it. The number 0 names none. */
export interface Named {
  number: number
  label?: string | undefined
  guid?: string | undefined
}

/** `kept` have their numbers in the new table. */
type Verdict = { action: 'install'; kept: Entry[] } | { action: 'refuse'; why: string }

/** The image's partitions, in the order of their numbers. */
const SYSTEM = ['BIOS', 'ESP', 'ROOT-A', 'ROOT-B', 'OEM', 'STATE']
/** Configurations for other systems name their root, which the installation replaces too. */
const REPLACED = new Set([...SYSTEM, 'root', 'ROOT'])
const NUMBER_MAX = 128

/**
 * `judgeKept` decides which partitions of a disk outlive an installation.
 *
 * @param named is `unknown` if only the installed machine can fetch the whole configuration
 */
export function judgeKept(
  table: readonly Entry[] | 'none' | 'damaged',
  named: readonly Named[] | 'unknown',
  disk: Geometry,
  imageBytes: number,
): Verdict {
  if (table === 'none') return { action: 'install', kept: [] }
  if (table === 'damaged')
    return { action: 'refuse', why: 'its GPT is damaged, so its data partitions cannot be found' }
  const own = table.filter(({ label }) => !REPLACED.has(label))
  // In doubt, all that the user has added to an earlier installation stays.
  const isOrlop = SYSTEM.every(label => table.some(one => one.label === label))
  const wanted = named === 'unknown' ? (isOrlop ? own : []) : named
  const reserved = new Set([...wanted, ...own].map(({ number }) => number))
  const kept: Entry[] = []
  for (const old of own) {
    const name = wanted.find(one => isMatch(one, old))
    if (name === undefined) continue
    if (old.offset < imageBytes || old.offset + old.size > disk.size - backupBytes(disk))
      return {
        action: 'refuse',
        why: `the system would overwrite partition ${old.label || old.number}, which the configuration names`,
      }
    const isFree = (number: number) =>
      number > SYSTEM.length && number <= NUMBER_MAX && !kept.some(one => one.number === number)
    const spare = Array.from({ length: NUMBER_MAX }, (_, index) => index + 1).filter(
      one => !reserved.has(one),
    )
    const number = [name.number, old.number, ...spare].find(isFree)
    if (number === undefined) return { action: 'refuse', why: 'it has too many partitions to keep' }
    kept.push({ ...old, number })
  }
  return { action: 'install', kept }
}

function isMatch({ number, label, guid }: Named, old: Entry): boolean {
  return guid === old.guid || (label ? label === old.label : number === old.number)
}
