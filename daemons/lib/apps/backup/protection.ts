// Whether the off-site place withstands the cluster's own login: docs/break-in.md, "Protect the backups".

/** `Protection` is what an attempt to destroy a test object has shown. */
export interface Protection {
  kind: 'protected' | 'deletable' | 'unknown'
  /** The evidence, or why there is none. */
  why: string
  /** The place refuses every deletion, so the cluster does not try to prune there. */
  isAppendOnly?: boolean
  /** The time of the attempt. */
  at: number
  /** When the place was last found protected, if it is not now. */
  protectedAt?: number
}

const VERDICTS: Readonly<Record<Protection['kind'], string>> = {
  protected: 'protected',
  deletable: 'root on a machine can delete these backups',
  unknown: 'not known whether root on a machine can delete these backups',
}

/** `protectionAfter` remembers a protection that is gone, also through attempts that have shown nothing. */
export function protectionAfter(old: Protection | undefined, fresh: Protection): Protection {
  const protectedAt = old?.kind === 'protected' ? old.at : old?.protectedAt
  return fresh.kind === 'protected' || protectedAt === undefined ? fresh : { ...fresh, protectedAt }
}

/** `protectionLines` tells the verdict, and what follows from it. */
export function protectionLines({ kind, why, isAppendOnly }: Protection): string[] {
  return [
    `${VERDICTS[kind]}: ${why}`,
    ...(isAppendOnly
      ? [
          'note: the cluster removes no old backups there, so that place grows until you prune it from elsewhere',
        ]
      : []),
  ]
}
