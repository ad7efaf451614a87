import { compareVersions } from '../../update-engine/release/version.ts'

const DEV_VERSION = /(?:^|[-.])dev\.\d{6}\.\d{1,6}$/

/**
 * Returns a version for a trial release. It is above `base` and every earlier one, so that machines take it, and
 * below the next version that `base` could get. 0.1.0 gives 0.1.1-dev.261218.171305, from the date and the time of day.
 */
export function trialVersion(base: string, nowMs: number): string {
  const [date = '', time = ''] = new Date(nowMs).toISOString().slice(2, 19).replaceAll(/[-:]/g, '').split('T')
  // The parts become numbers because versions allow no leading zeros.
  const mark = `dev.${Number(date)}.${Number(time)}`
  const [numbers = '', ...words] = base.split('-')
  if (words.length > 0) return `${base}.${mark}`
  const [major, minor, patch] = numbers.split('.')
  return `${major}.${minor}.${Number(patch) + 1}-${mark}`
}

/** The version that the next trial release has to be above: that of the checkout, or a higher one that was released. */
export function trialBase(own: string, released: readonly string[]): string {
  return [own, ...released.filter(version => !DEV_VERSION.test(version))].sort(compareVersions).at(-1)!
}

/** Returns the trial versions that are no longer needed: all but the latest `keep`. */
export function oldTrials(versions: readonly string[], keep: number): string[] {
  return versions
    .filter(version => DEV_VERSION.test(version))
    .sort(compareVersions)
    .slice(0, -keep)
}
