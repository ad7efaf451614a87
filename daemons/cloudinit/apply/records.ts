/** The records of what a configuration has done to data disks. `orlop-reset` keeps them, because it keeps the disks. */
export const RECORDS = ['volumes.json', 'written.json'] as const
export type RecordName = (typeof RECORDS)[number]

interface Evidence {
  /** The machine runs on an empty STATE in memory. */
  isStateLost: boolean
  file: { text: string } | 'absent' | 'unreadable'
  hasWitness: boolean
}

export type Reading = { kind: 'found'; text: string } | { kind: 'new' } | { kind: 'unknown'; why: string }

/** `recordPath` says where a record is stored. */
export function recordPath(name: RecordName): string {
  return `/var/lib/orlop/wiped/${name}`
}

/** `witnessPath` names an empty file that proves that the record existed. It is in /etc, so that one loss does not take both. */
export function witnessPath(name: RecordName): string {
  return `/etc/orlop/recorded/${name}`
}

/** `judgeRecord` tells a record that was never written from a lost one, after which every wipe would act again. */
export function judgeRecord(name: RecordName, { isStateLost, file, hasWitness }: Evidence): Reading {
  if (isStateLost) return { kind: 'unknown', why: 'STATE is lost, and with it the record of earlier wipes' }
  if (file === 'unreadable') return { kind: 'unknown', why: `${recordPath(name)} cannot be read` }
  if (file !== 'absent') return { kind: 'found', text: file.text }
  if (!hasWitness) return { kind: 'new' }
  return {
    kind: 'unknown',
    why: `${recordPath(name)} is lost (restore it, or remove ${witnessPath(name)} to start a new record)`,
  }
}
