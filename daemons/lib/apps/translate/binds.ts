import { isOnlyRead, mountsOf } from '../mounted.ts'
import type { Revision } from '../revision.ts'
import type { Context, Draft } from './draft.ts'
import { overlaps } from './paths.ts'
import { shownPath } from './sent.ts'

/** `checkBinds` refuses the mistakes in bind mounts that show only when all services have been read. */
export function checkBinds(context: Context, revision: Revision): void {
  const { report, input, missing = [] } = context
  const mounts = mountsOf(revision)
  for (const { field, shown, home } of new Map(missing.map(one => [one.home, one])).values())
    if (isOnlyRead(mounts, home))
      field.refuse(
        `${shown} is missing, and no service writes it`,
        `Create it, or add --empty-data ${shown} for an empty folder`,
      )
  const sent = revision.services.flatMap(({ files }) => files.map(({ source }) => source))
  for (const path of input.send ?? [])
    if (!sent.includes(path))
      report.refuse(
        `--send ${shownPath(context, path)}`,
        'nothing is sent from there',
        'Name the source of a mount that has content, and that no --data covers',
      )
  for (const path of input.emptyData ?? [])
    if (!context.bound?.includes(path))
      report.refuse(
        `--empty-data ${shownPath(context, path)}`,
        'no service mounts it as data',
        'Name the source of a mount',
      )
}

/** `usesWrittenPath` tells whether a service mounts a path of the system that it, or another at home, writes. */
export function usesWrittenPath({ name, context: { systemPaths = [] } }: Draft): boolean {
  return systemPaths.some(
    own =>
      own.service === name && systemPaths.some(other => other.isWritable && overlaps(own.path, other.path)),
  )
}
