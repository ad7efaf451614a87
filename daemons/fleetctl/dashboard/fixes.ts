import { fixesLines } from '#lib/fixes/judge.ts'
import { FIXES_MAX } from '#lib/fixes/report.ts'
import { knownMachines } from '#lib/troubles/machines.ts'
import { reportOf, type Seen, versionsOf } from '#lib/troubles/seen.ts'
import type { FixesRow } from './shapes.ts'
import { counted } from './words.ts'

/** `fixesOf` tells what `orlop cluster status` does. It returns undefined for a cluster without a builder. */
export function fixesOf(seen: Seen, now: number): FixesRow | undefined {
  const [report, versions] = [reportOf(seen), versionsOf(seen)]
  if (report === undefined) return undefined
  const all = fixesLines(report, [...versions.values()], now, FIXES_MAX)
  const isFix = (line: string): boolean => line.startsWith(' ')
  const unknown = knownMachines(seen).length - versions.size
  return {
    lines: all.filter(line => !isFix(line)),
    waiting: all.filter(isFix).map(line => line.trim()),
    ...(unknown > 0 && { note: `This leaves out ${counted(unknown, 'machine')} whose version is not known` }),
  }
}
