// What a plan says about the images that the cluster updates by itself.

import { formatDuration } from '../../cli/duration.ts'
import type { MachineFacts } from '../machines.ts'
import type { AutoUpdate, Revision, Service } from '../revision.ts'
import type { Change } from '../shapes.ts'

/** A new digest waits this long, because bad images get withdrawn. */
export const COOLDOWN_MS = 24 * 3_600_000

/** `markText` words a mark for a plan or a status. */
export function markText(mark: AutoUpdate | undefined): string {
  if (mark?.mode !== 'update') return `auto-update: ${mark === undefined ? 'no' : 'monitor only'}`
  const ms = mark.cooldownMs ?? COOLDOWN_MS
  const wait = formatDuration(ms)
    .replace(/(?<=m)0s$/, '')
    .replace(/(?<=h)0m$/, '')
  return `auto-update: ${ms === 0 ? 'without a wait' : `after ${wait}`}`
}

/** `askingChanges` tells that `--auto-update` has changed, where no service shows it. */
export function askingChanges(old: Revision | undefined, next: Revision): Change[] {
  const [was, now] = [String(old?.choices?.autoUpdate ?? ''), String(next.choices?.autoUpdate ?? '')]
  if (was === now) return []
  const detail =
    now === 'off'
      ? 'off: no registry is asked for newer images'
      : now === ''
        ? 'only the labels count'
        : `${now.replaceAll(',', ', ')}; remembered`
  return [{ sign: was === '' ? '+' : now === '' ? '-' : '~', name: '--auto-update', detail }]
}

/**
 * `reachesData` tells whether a new image for these services can change the app's data. Many programs migrate their
 * database when they start, so it counts if they depend on a service with data, also through others.
 */
export function reachesData({ services, data }: Revision, names: readonly string[]): boolean {
  const byName = new Map<string, Service>(services.map(service => [service.name, service]))
  const reached = new Set(names)
  for (const name of reached) for (const other of byName.get(name)?.dependsOn ?? []) reached.add(other)
  return (
    data.length > 0 &&
    services.some(one => reached.has(one.name) && (one.kind === 'job' || one.data.length > 0))
  )
}

/** `updatedServices` names the services whose images the cluster replaces. */
export function updatedServices({ services }: Revision): string[] {
  return services.flatMap(({ name, autoUpdate }) => (autoUpdate?.mode === 'update' ? name : []))
}

/** `autoUpdateRemarks` refuses a machine that would not update, and says when and how new marks take effect. */
export function autoUpdateRemarks(
  revision: Revision,
  running: Revision | undefined,
  machines: ReadonlyMap<string, MachineFacts>,
): { notes: string[]; refusals: string[] } {
  const older = [...machines].flatMap(([name, { knowsAutoUpdate }]) => (knowsAutoUpdate ? [] : name)).sort()
  const before = running === undefined ? [] : updatedServices(running)
  const added = updatedServices(revision).filter(name => !before.includes(name))
  const withData = added.filter(name => reachesData(revision, [name]))
  const hasWindow = machines.values().some(({ windowLeftMs }) => windowLeftMs !== undefined)
  const when = hasWindow ? 'in the reboot window' : 'at any hour, since no machine has a reboot window'
  const notes = [
    added.length > 0 &&
      `from now on the cluster installs newer images of ${added.join(', ')} by itself, ${when}`,
    withData.length > 0 &&
      `an update of ${withData.join(', ')} can change data, so it needs backups, and never crosses a major version`,
  ]
  const verb = older.length === 1 ? 'runs' : 'run'
  return {
    notes: notes.filter(note => note !== false),
    refusals:
      older.length === 0
        ? []
        : [
            `auto-update: ${older.join(', ')} ${verb} a release without it. Update the machines first, or add --auto-update off`,
          ],
  }
}
