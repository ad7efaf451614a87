// The rule that deploys and rollbacks share (docs/apps-data.md, "When a mount changes").

import { UserError } from '../../errors.ts'
import { isWithin, volumeOf } from '../archive/manifest.ts'
import type { DataMount } from '../head.ts'
import { lastMounts, type Mount, mountsOf } from '../mounted.ts'
import type { Revision } from '../revision.ts'
import type { AppState } from './view.ts'

export type Verdict =
  | { kind: 'kept' }
  /** The service gets other data that exists. */
  | { kind: 'switched'; by: Mount }
  /** The service gets new data. */
  | { kind: 'replaced'; by: Mount }
  | { kind: 'sent'; source: string }
  | { kind: 'unmounted' }

export interface Scene {
  revision: Revision
  before: readonly DataMount[]
  now: readonly Mount[]
  made: readonly string[]
}

/** `judge` says what becomes of one place where a service had data. */
export function judge(old: DataMount, { revision, before, now, made }: Scene): Verdict {
  const isNew = ({ key }: Mount): boolean => !made.includes(key) && !before.some(one => one.key === key)
  const service = revision.services.find(({ name }) => name === old.service)
  if (service === undefined) {
    // A renamed service is recognised by the path in its container.
    const heirs = now.filter(
      one => one.target === old.target && !before.some(had => had.service === one.service),
    )
    const by = heirs.some(({ key }) => key === old.key) ? undefined : heirs.find(isNew)
    return by ? { kind: 'replaced', by } : { kind: 'kept' }
  }
  const own = now.filter(one => one.service === old.service)
  const same = own.find(({ target }) => target === old.target)
  if (same !== undefined && same.key !== old.key)
    return { kind: isNew(same) ? 'replaced' : 'switched', by: same }
  if (same !== undefined) {
    // New data below the old hides the files that are there.
    const by = own.find(
      one =>
        one.kind === 'data' &&
        isNew(one) &&
        isWithin(one.target, old.target) &&
        !showsSameFiles(old, one) &&
        !before.some(had => had.service === one.service && had.target === one.target),
    )
    return by ? { kind: 'replaced', by } : { kind: 'kept' }
  }
  const file = service.files.find(({ target }) => target === old.target)
  if (file !== undefined) return { kind: 'sent', source: file.source }
  if (own.some(one => one.key === old.key || showsSameFiles(one, old))) return { kind: 'kept' }
  // The image's own volumes are not known until it is pulled or built. The plan is made again then.
  return service.image.facts === undefined ? { kind: 'kept' } : { kind: 'unmounted' }
}

function showsSameFiles(outer: DataMount, inner: DataMount): boolean {
  return (
    isWithin(inner.target, outer.target) && inner.key === outer.key + inner.target.slice(outer.target.length)
  )
}

/** `checkRollback` is the rule of a deploy, but lets a service return to its earlier data. @throws UserError */
export function checkRollback(app: AppState, revision: Revision, abandon: readonly string[]): void {
  const scene = { revision, before: lastMounts(app), now: mountsOf(revision), made: app.head.made }
  for (const old of scene.before) {
    const [verdict, word] = [judge(old, scene), volumeOf(old.key) ?? old.key]
    if (verdict.kind === 'kept' || verdict.kind === 'switched' || abandon.includes(word)) continue
    throw new UserError(
      `${old.service} has ${old.key} on ${old.target}, but not in revision ${revision.number}`,
      `to roll back without that data, add --abandon ${word}`,
    )
  }
}
