// The files of a stream on the backup machine, and which of them a backup needs.

import type { Point } from '#lib/apps/backup/shapes.ts'
import type { Stream } from './frames.ts'

export type PointName = Pick<Point, 'generation' | 'number'>

/** `LogFile` has frames with one `begun`. */
export interface LogFile {
  name: string
  sequence: number
  begun: number
}

/** `logFile` names a file. */
export function logFile(sequence: number, begun: number): LogFile {
  return { name: `${sequence}-${begun}.log`, sequence, begun }
}

/** `logFilesIn` returns the files among some names, in the order in which they were written. */
export function logFilesIn(names: readonly string[]): LogFile[] {
  return names
    .flatMap(name => {
      const [, sequence, begun] = /^(\d{1,15})-(\d{1,15})\.log$/.exec(name) ?? []
      return sequence === undefined ? [] : { name, sequence: Number(sequence), begun: Number(begun) }
    })
    .sort((a, b) => a.sequence - b.sequence)
}

/** `filesFor` returns the files that may go beyond a backup. There are none unless the stream was alive when that was begun. */
export function filesFor(point: PointName, stream: Stream, files: readonly LogFile[]): LogFile[] {
  const isServed = stream.generation === point.generation && stream.after < point.number
  return isServed ? files.filter(({ begun }) => begun >= point.number) : []
}

/** `obsoleteFiles` returns the files that the newest whole backup has made useless. */
export function obsoleteFiles(newest: PointName, stream: Stream, files: readonly LogFile[]): LogFile[] {
  if (newest.generation < stream.generation) return []
  return files.filter(({ begun }) => newest.generation > stream.generation || begun < newest.number)
}
