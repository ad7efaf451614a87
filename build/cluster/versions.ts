import { compareVersions, VERSION } from '../../update-engine/release/version.ts'

/** Machines patch from as many, and a roll-back needs the one before. */
const KEPT = 3

/** `nextVersion` returns `YYYY.MDD.N`, or the next one after the last release if that is not lower. */
export function nextVersion(last: string | undefined, nowMs: number): string {
  const now = new Date(nowMs)
  const today = `${now.getUTCFullYear()}.${(now.getUTCMonth() + 1) * 100 + now.getUTCDate()}.0`
  if (last === undefined || compareVersions(today, last) > 0) return today
  return last.replace(/^(\d+\.\d+\.)(\d+).*$/, (_, day, count) => `${day}${Number(count) + 1}`)
}

/** `spentVersions` returns the releases that can be deleted: those below the newest three that no machine runs. */
export function spentVersions(versions: readonly string[], running: readonly string[]): string[] {
  return versions
    .toSorted(compareVersions)
    .slice(0, -KEPT)
    .filter(version => !running.includes(version))
}

/** `commonVersion` returns the version that most machines run, and the lower one of two. */
export function commonVersion(running: readonly string[]): string | undefined {
  const count = (version: string) => running.filter(other => other === version).length
  return running.toSorted((a, b) => count(b) - count(a) || compareVersions(a, b))[0]
}

/** `reportedVersion` reads the version that a server reports. It becomes a part of paths, so anything else is 0.0.0. */
export function reportedVersion(text = ''): string {
  return VERSION.test(text.trim()) ? text.trim() : '0.0.0'
}
