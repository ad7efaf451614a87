// A backup is a snapshot of restic with our tags: docs/protocols/apps-backup.md, "Points".

import type { Point } from './shapes.ts'

export const WHOLE = 'whole'
/** It begins the tag of a backup that a check has found damaged. */
export const DAMAGED = 'damaged='
const CAUSES: readonly string[] = ['timer', 'user', 'deploy', 'restore', 'move']

/** `Stored` is a backup in one repository. Its copy in another has another `id`. */
export interface Stored extends Point {
  id: string
  /** The size of its files. */
  bytes: number
  isWhole: boolean
  /** It is the remains of a damaged backup of the same name. */
  isRepaired: boolean
  /** The hash of its files, which is the same in each repository. */
  tree?: string
  /** Some of its files cannot be read in this repository. */
  isDamaged?: boolean
  /** The tags by which this snapshot says so. */
  marks?: string[]
  /** The room that its data took on the home, where holes take none. */
  diskBytes?: number
}

interface Snapshot {
  id: string
  time: string
  tree?: string
  tags?: string[]
  summary?: { total_bytes_processed?: number }
}

/** `tagsOf` returns the value of restic's `--tag`. */
export function tagsOf({ number, generation, revision, cause }: Omit<Point, 'at'>): string {
  return `number=${number},generation=${generation},revision=${revision},cause=${cause}`
}

/** `parsePoints` reads `restic snapshots --json`, newest first. Snapshots that a person has made are left out. */
export function parsePoints(json: string): Stored[] {
  const points = (JSON.parse(json) as Snapshot[]).flatMap(
    ({ id, time, tree, tags = [], summary }): Stored[] => {
      const values = (name: string): string[] =>
        tags.flatMap(tag => (tag.startsWith(`${name}=`) ? tag.slice(name.length + 1) : []))
      // `recover` adds a second, higher generation.
      const [number = -1, generation = -1, revision = -1] = ['number', 'generation', 'revision'].map(name =>
        Math.max(...values(name).map(Number)),
      )
      if (![number, generation, revision].every(one => Number.isSafeInteger(one) && one >= 0)) return []
      const cause = (values('cause').find(one => CAUSES.includes(one)) ?? 'timer') as Point['cause']
      // `restic repair snapshots` cuts damaged files out, and keeps the other tags.
      const isRepaired = tags.includes('repaired')
      const isWhole = tags.includes(WHOLE) && !isRepaired
      const bytes = summary?.total_bytes_processed ?? 0
      const [marks, diskBytes] = [tags.filter(tag => tag.startsWith(DAMAGED)), Number(values('disk')[0])]
      const more = {
        ...(tree && { tree }),
        ...(marks.length > 0 && { marks }),
        ...(diskBytes >= 0 && { diskBytes }),
      }
      const at = Date.parse(time)
      return [{ id, number, generation, revision, cause, at, bytes, isWhole, isRepaired, ...more }]
    },
  )
  // Healing leaves a backup with two snapshots of the same files.
  const damaged = new Set(points.filter(({ marks }) => marks).map(nameOf))
  return points
    .map(point => (damaged.has(nameOf(point)) ? { ...point, isDamaged: true } : point))
    .sort(newestFirst)
}

/** `roomFor` returns what a backup needs when it is unpacked. */
export function roomFor({ bytes, diskBytes = bytes }: Stored): number {
  return Math.min(bytes, diskBytes)
}

/** `distinct` keeps the first snapshot of each backup. */
export function distinct<T extends Point>(points: readonly T[]): T[] {
  return [...Map.groupBy(points, nameOf).values()].map(([first]) => first!)
}

/** `newestFirst` orders backups. A former home that still runs has a lower generation, whatever its clock says. */
export function newestFirst(a: Point, b: Point): number {
  return b.generation - a.generation || b.number - a.number
}

/** `nameOf` names a backup in every repository. */
export function nameOf({ number, generation }: Point): string {
  return `${number}g${generation}`
}

/** `shortName` leaves out the generation, unless a newer backup has the same number. */
export function shortName(point: Point, all: readonly Point[]): string {
  const isHidden = all.some(
    ({ number, generation }) => number === point.number && generation > point.generation,
  )
  return isHidden ? nameOf(point) : String(point.number)
}

/** `findPoint` takes either name, or `''` for the newest. The backups are sorted. */
export function findPoint<T extends Point>(points: readonly T[], word: string): T | undefined {
  return points.find(point => ['', String(point.number), nameOf(point)].includes(word))
}

/** `bare` drops what belongs to one repository. */
export function bare({ number, generation, at, revision, cause }: Point): Point {
  return { number, generation, at, revision, cause }
}

/** `timeText` writes a time for people, with its day unless that is today. */
export function timeText(at: number, now: number): string {
  const [day, time] = new Date(at).toISOString().split('T') as [string, string]
  return `${new Date(now).toISOString().startsWith(day) ? '' : `${day} `}${time.slice(0, 5)} UTC`
}

/** `sizeText` writes bytes as disks are sold. */
export function sizeText(bytes: number): string {
  const power = Math.min(4, Math.max(1, Math.floor(Math.log10(Math.max(1, bytes)) / 3)))
  const value = bytes / 1000 ** power
  return `${value.toFixed(value < 10 ? 1 : 0)} ${' kMGT'[power]}B`
}
