// The notes in the plan of an app that backups will pause.

import { formatDuration } from '#lib/cli/duration.ts'

/** `Snapshots` is a machine's word on some paths: the volumes that have them, or why a snapshot cannot. */
export type Snapshots = { kind: 'volumes'; names: string[] } | { kind: 'none'; why: string }

/** `pauseNotesOf` returns one note for all machines that give the same answer, and none where one snapshot serves. */
export function pauseNotesOf(
  app: string,
  answers: readonly { name: string; snapshots: Snapshots }[],
  { pauseMs, everyMs }: { pauseMs: number; everyMs?: number | undefined },
): string[] {
  const noteOf = (snapshots: Snapshots): string => {
    if (snapshots.kind === 'none')
      return `each backup pauses ${app} for up to ${formatDuration(pauseMs)}, because ${snapshots.why}. ${everyMs === undefined ? 'Backups are then hourly, and one' : 'A backup'} fails if the changed files cannot be read in that time, as those of a large database`
    if (snapshots.names.length < 2) return ''
    return `each backup pauses ${app} for a moment, to take snapshots of ${snapshots.names.join(' and ')} at one instant`
  }
  return [...Map.groupBy(answers, ({ snapshots }) => noteOf(snapshots))]
    .filter(([note]) => note !== '')
    .map(
      ([note, machines]) =>
        `on ${machines
          .map(({ name }) => name)
          .sort()
          .join(', ')}, ${note}`,
    )
}
