import type { TestFile } from './discover.ts'
import { FILLERS } from './table.ts'

/** `Changes` lists the paths that each of the last commits changed, the newest commit first. */
export type Changes = readonly (readonly string[])[]

/** The longer ago a commit, the less it counts. */
const COMMITS_MAX = 50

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
 * The tests that fit into a time, as far as anybody can know, in their order.
 *
 * @param pace how many times as long as on an idle host things take
 */
export function fitting(files: readonly TestFile[], seconds: number, pace: number): TestFile[] {
  let left = seconds
  return files.filter(file => {
    const costs = costOf(file) * pace
    if (costs > left) return false
    left -= costs
    return true
  })
}

/** Seconds of the host: two of those that leave a core to others go on at once. */
export function costOf({ listed }: TestFile): number {
  if (listed === undefined) return 1
  return listed.needs === 'machine' || listed.needs === 'machines' ? listed.seconds : listed.seconds / 2
}

/**
 * `sideBySide` returns the tests that get one core each, longest first, or none when they cannot fill the lanes twice. A
 * boot with one emulated processor costs a quarter less than one with two, and leaves no core idle.
 */
export function sideBySide(files: readonly TestFile[], lanes: number): TestFile[] {
  const single = files.filter(({ listed }) => listed?.needs === 'machine' || listed?.needs === 'processor')
  if (lanes < 2 || single.length < 2 * lanes) return []
  return single.sort((a, b) => b.listed!.seconds - a.listed!.seconds)
}

/** `ImageKind` names one of the two images of a system (docs/image.md#two-images-of-one-system). */
export type ImageKind = 'quick' | 'released'

/**
 * `imageFor` says which image is built before the machines of these files start, if any. The quick tier boots what
 * `npm start` boots, because compressing the released image takes minutes. The long proofs are about what is released.
 */
export function imageFor(files: readonly TestFile[]): ImageKind | undefined {
  const tiers = files.filter(({ path }) => path.startsWith('test/vm/')).map(({ listed }) => listed?.tier)
  if (tiers.includes('long')) return 'released'
  return tiers.includes('quick') ? 'quick' : undefined
}

/**
 * `widthFor` says how many checks and tests without a machine run at a time. Quick tests often wait for a process or a
 * timer, and one more of them fills the cores meanwhile. The long proofs fill them by themselves.
 */
export function widthFor(files: readonly TestFile[], cores: number): number {
  return files.some(({ listed }) => listed?.tier === 'long') ? cores : cores + 1
}

/** `fillersOf` returns the tests that are held back for the time when the quick tier's machines wait. */
export function fillersOf(files: readonly TestFile[]): TestFile[] {
  if (imageFor(files) !== 'quick') return []
  return FILLERS.flatMap(filler => files.filter(({ path }) => path === filler))
}
