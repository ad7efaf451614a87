import type { TestFile } from './discover.ts'
import type { ImageKind } from './listed.ts'

/** `Changes` lists the paths that each of the last commits changed, the newest commit first. */
export type Changes = readonly (readonly string[])[]

/** The longer ago a commit, the less it counts. */
const COMMITS_MAX = 50
/** A unit test that needs longer is broken. */
const UNIT_LIMIT_MS = 120_000
/** A file hangs when it takes `LIMIT_TIMES` as long as usual, and `LIMIT_SPARE_MS` more for filling an empty cache. */
const LIMIT_TIMES = 3
const LIMIT_SPARE_MS = 180_000

/**
 * Tests in the order in which they are worth their time: first those that stand nearest to the last changes, then the
 * others in turn, so that each comes up regularly.
 *
 * @param turn any number that goes up from run to run, such as that of the commits
 */
export function orderByNeed(files: readonly TestFile[], changes: Changes, turn: number): TestFile[] {
  const recent = changes.slice(0, COMMITS_MAX)
  const age = (file: TestFile) => {
    const found = recent.findIndex(paths => paths.some(path => concerns(file, path)))
    return found < 0 ? COMMITS_MAX : found
  }
  const near = files.filter(file => age(file) < COMMITS_MAX).toSorted((a, b) => age(a) - age(b))
  const others = files.filter(file => age(file) === COMMITS_MAX)
  const first = others.length === 0 ? 0 : turn % others.length
  return [...near, ...others.slice(first), ...others.slice(0, first)]
}

function concerns({ path, listed }: TestFile, changed: string): boolean {
  if (changed === path) return true
  return listed?.of.some(folder => changed.startsWith(`${folder}/`)) ?? false
}

/**
 * `fitting` returns the tests that should fit into a time at pace 1, in their order.
 *
 * @param lanes so many run at once, except those that need the whole host
 */
export function fitting(files: readonly TestFile[], seconds: number, lanes: number): TestFile[] {
  let left = seconds
  return files.filter(file => {
    const cost = file.listed?.needs === 'machines' ? file.seconds : file.seconds / lanes
    if (cost > left || file.seconds > seconds) return false
    left -= cost
    return true
  })
}

/**
 * `limitMsOf` returns the time at pace 1 after which a file hangs. A recorded pass does not lower it, since that run may
 * have found its images and saved machines in the cache.
 */
export function limitMsOf({ listed, seconds }: TestFile): number {
  if (listed === undefined) return UNIT_LIMIT_MS
  return Math.max(seconds, listed.seconds) * 1000 * LIMIT_TIMES + LIMIT_SPARE_MS
}

/** `imageOf` names the image that must be built before a file starts, if any. */
export function imageOf({ listed }: TestFile): ImageKind | undefined {
  return (
    listed?.image ?? (listed?.needs === 'machine' || listed?.needs === 'machines' ? 'released' : undefined)
  )
}

/** `imageFor` names the one image that serves all these files. A test of the quick one also takes the released one. */
export function imageFor(files: readonly TestFile[]): ImageKind | undefined {
  const kinds = files.map(imageOf)
  return (['released', 'quick'] as const).find(kind => kinds.includes(kind))
}

/**
 * `widthFor` says how many checks and tests run at a time. Quick tests often wait for a process or a timer, and one
 * more of them fills the cores meanwhile. The long proofs fill them by themselves.
 */
export function widthFor(files: readonly TestFile[], cores: number, lanes: number): number {
  return files.every(({ listed }) => listed === undefined || listed.tier === 'quick') ? cores + 1 : lanes
}
