// The one decision before anything in a repository is removed: docs/protocols/apps-backup.md, "Removals".
// Nothing automatic removes data that cannot be had again, unless retention asks for it.

import { nameOf, type Stored } from './points.ts'
import { missing, type Retention, surplusOf } from './retention.ts'

/** More damaged packs than this mean a failing disk, on which a repair would do more harm. They have about 1 GiB. */
export const REPAIRED_PACKS_MAX = 64

export type Removal =
  /** Forget the backups that retention no longer asks for, and prune. */
  | { kind: 'expired'; points: readonly Stored[]; retention: Retention; hasClockJumped: boolean }
  /** Forget the backups that the user has named, and prune. */
  | { kind: 'ordered'; points: readonly Pick<Stored, 'id'>[] }
  /** Rebuild the index, or change tags. Both replace files of restic, and lose nothing. */
  | { kind: 'rewrite' }
  /** Replace damaged packs by their sound parts, so that restic stores the rest again. */
  | { kind: 'packs'; count: number; hasSource: boolean }
  /** Delete the copies of those packs. */
  | { kind: 'packs kept aside'; areAllSound: boolean }
  /** Delete the repository of a former backup machine. */
  | HandedOver

export interface HandedOver {
  kind: 'handed over'
  /** All backups of that repository, and the number of its snapshots, of which some may not be backups. */
  offered: readonly Stored[]
  snapshots: number
  /** The backups of the repository that takes its place. */
  present: readonly Stored[]
  /** That repository has been read back whole. */
  isVerified: boolean
  /** It lies on the disk of the data itself. */
  isOnHome: boolean
  retention: Retention
}

export interface RemovalScene {
  /** A restore, a move or an export reads the app's backups, or may do so. */
  isRead: boolean
  /** etcd answers, so the settings and the readers are known. */
  isCurrent: boolean
}

export type Verdict =
  /** `points` are those to forget. */
  | { kind: 'remove'; points: readonly Pick<Stored, 'id'>[] }
  /** The same removal may be right in a while. */
  | { kind: 'wait'; why: string }
  | { kind: 'keep'; why: string }

/** `judge` decides a removal. In doubt it keeps. */
export function judge(removal: Removal, { isRead, isCurrent }: RemovalScene): Verdict {
  if (!isCurrent) return { kind: 'wait', why: 'etcd does not answer' }
  if (isRead) return { kind: 'wait', why: 'a restore, a move or an export may be reading the backups' }
  if (removal.kind === 'expired')
    return removal.hasClockJumped
      ? { kind: 'wait', why: 'the clock has jumped within the last day' }
      : { kind: 'remove', points: surplusOf(removal.points, removal.retention) }
  if (removal.kind === 'ordered') return { kind: 'remove', points: removal.points }
  const why = objectionTo(removal)
  return why === undefined ? { kind: 'remove', points: [] } : { kind: 'keep', why }
}

/** `lacking` names the backups that only a former backup machine has sound, and that retention asks for. */
export function lacking({
  offered,
  present,
  retention,
}: Pick<HandedOver, 'offered' | 'present' | 'retention'>): string[] {
  const whole = offered.filter(({ isWhole }) => isWhole)
  const sound = present.filter(({ isDamaged }) => !isDamaged)
  return missing(whole, sound, retention.keep, retention).map(nameOf)
}

function objectionTo(removal: Exclude<Removal, { kind: 'expired' | 'ordered' }>): string | undefined {
  switch (removal.kind) {
    case 'rewrite':
      return undefined
    case 'packs':
      if (removal.count > REPAIRED_PACKS_MAX) return `${removal.count} packs are damaged, too many to repair`
      // With nothing to heal from, the damaged pack is the nearest thing to the data.
      return removal.hasSource ? undefined : 'no other place has these backups, and the home is unreachable'
    case 'packs kept aside':
      return removal.areAllSound ? undefined : 'some backups are still damaged'
    case 'handed over': {
      if (removal.isOnHome) return 'the other repository would not survive the disk of the data'
      if (removal.snapshots !== removal.offered.length)
        return 'it has snapshots that are not backups of Orlop, or cannot be read'
      const names = lacking(removal)
      if (names.length > 0) return `no other place has its backups ${names.join(', ')}`
      // A copy stores nothing that its target seems to have, and that may be damaged.
      return removal.isVerified ? undefined : 'the other repository has not been read back'
    }
  }
}
