// Machines keep the folder that was applied last. A clone that has not seen it could bring a revoked login back.

import { createHash } from 'node:crypto'
import { printable } from '#lib/printable.ts'
import { describeOrlop, type OrlopVersion } from '../version.ts'

/** The files that make up a cluster, by their paths in its folder. */
export type Files = Readonly<Record<string, string>>

/** `Applied` is the record on the machines, format 1. */
export interface Applied {
  format: 1
  /** It counts the changes, so that a return to an earlier content is still a new revision. */
  serial: number
  by: string
  at: string
  files: Files
  /** The newest Orlop that the cluster has been given, from 0.5.0 on. */
  orlop?: OrlopVersion
}

/**
 * An entry among a record's files that no folder has. Release 9600a615 compares no versions where it builds by itself, but
 * it refuses a record that its folder has not seen, and prints this entry as the difference. Newer ones leave it out.
 */
const ORLOP_ENTRY = 'Orlop'

export const HISTORY_FILE = 'applied'
/** An attempt that reached no machine adds a line too. */
const HISTORY_MAX = 100
const DIFFERENCES_MAX = 20
const LINE_LENGTH_MAX = 160

/** `revisionOf` returns the line of a record in the folder's history. */
export function revisionOf({ serial, files }: Pick<Applied, 'serial' | 'files'>): string {
  return `${serial} ${digestOf(files)}`
}

function digestOf(files: Files): string {
  const sorted = Object.entries(files)
    .filter(([path]) => path !== ORLOP_ENTRY)
    .sort(([a], [b]) => (a < b ? -1 : 1))
  return createHash('sha256').update(JSON.stringify(sorted)).digest('hex').slice(0, 32)
}

/** `newest` returns the record with the highest serial. A machine that was away has an older one. */
export function newest(records: readonly (Applied | undefined)[]): Applied | undefined {
  // Such a machine may also have missed `withOrlop`, which keeps the serial.
  const rank = (one: Applied | undefined) => (one?.serial ?? 0) * 2 + Number(one?.orlop !== undefined)
  return records.reduce((best, one) => (rank(one) > rank(best) ? one : best), undefined)
}

/** `withOrlop` names the cluster's Orlop in a record. Its revision stays, so the folder has nothing to commit. */
export function withOrlop(record: Applied, orlop: OrlopVersion): Applied {
  const advice = `the cluster has Orlop ${describeOrlop(orlop)}, and yours is older: upgrade it, and do not overrule`
  return { ...record, files: { ...record.files, [ORLOP_ENTRY]: advice }, orlop }
}

/** `descends` tells whether a folder has seen the record, or is equal to it. */
export function descends(
  folder: { files: Files; history: readonly string[] },
  record: Applied | undefined,
): boolean {
  if (record === undefined || folder.history.includes(revisionOf(record))) return true
  return digestOf(folder.files) === digestOf(record.files)
}

/** `nextRecord` returns the record for these files: the last one, unless they differ from it. */
export function nextRecord(files: Files, last: Applied | undefined, by: string, nowMs: number): Applied {
  if (last !== undefined && digestOf(files) === digestOf(last.files)) return last
  const serial = (last?.serial ?? 0) + 1
  const next: Applied = { format: 1, serial, by, at: new Date(nowMs).toISOString(), files }
  return last?.orlop ? withOrlop(next, last.orlop) : next
}

/** `withRevision` adds a record to a history. */
export function withRevision(history: readonly string[], record: Applied): string[] {
  return [...new Set([...history, revisionOf(record)])].slice(-HISTORY_MAX)
}

/** `differences` lists the lines that the folder would add to the record (+), and take from it (-). */
export function differences(record: Files, folder: Files): string[] {
  const paths = [...new Set([...Object.keys(record), ...Object.keys(folder)])].sort()
  const lines = paths.flatMap(path => {
    if (path === ORLOP_ENTRY) return []
    const [old, now] = [record, folder].map(files => new Set((files[path] ?? '').split('\n')))
    const only = (one: Set<string>, other: Set<string>, sign: string) =>
      [...one.difference(other)].flatMap(line =>
        line.trim() === '' ? [] : `${path}: ${sign} ${shorten(line)}`,
      )
    return [...only(old!, now!, '-'), ...only(now!, old!, '+')]
  })
  const more = lines.length - DIFFERENCES_MAX
  return [...lines.slice(0, DIFFERENCES_MAX).map(printable), ...(more > 0 ? [`and ${more} more lines`] : [])]
}

/** The end of a long line stays, because a key's comment is there. */
function shorten(line: string): string {
  const half = LINE_LENGTH_MAX / 2
  return line.length > LINE_LENGTH_MAX ? `${line.slice(0, half)}…${line.slice(-half)}` : line
}
