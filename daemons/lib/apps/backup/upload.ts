// What an app uploads in a month: docs/protocols/apps-backup.md, "The upload".

import { offsiteEveryOf } from './interval.ts'
import type { HomeRecord, UploadTally } from './records.ts'
import { everyOf, graceOf, paceOf } from './schedule.ts'
import type { Policy } from './settings.ts'
import type { Upload } from './shapes.ts'

const DAY_MINUTES = 24 * 60
const MONTH_DAYS = 30
/** A few backups by hand within minutes say nothing about a month. */
const MEASURED_MINUTES_MIN = 60
/** The first interval after a start is cut short, and its copy may be as large as that of a whole one. */
const FIRST_PART_MIN = 0.75

export interface UploadScene {
  policy: Policy
  home: HomeRecord
  minuteMs: number
}

/** `tallied` adds a copy: its bytes, and the time between its backup and the one that was off-site before. */
export function tallied(
  old: UploadTally | undefined,
  copy: { bytes: number; ms: number },
  scene: UploadScene,
): UploadTally {
  const { policy, home, minuteMs } = scene
  const [schedule, dayMs] = [scheduleOf(scene), DAY_MINUTES * minuteMs]
  // This copy lies across the change of the settings.
  if (old !== undefined && old.schedule !== schedule) return { schedule, days: [] }
  const days = [...(old?.days ?? [])]
  const intervalMs = offsiteEveryOf(policy, home, minuteMs)
  const graceMs = graceOf(Math.max(everyOf(policy, home, minuteMs), paceOf(home)), minuteMs)
  // An outage or a clock that has jumped would make the month look cheap.
  const isUsual = copy.ms > 0 && copy.ms <= intervalMs + graceMs
  if (!isUsual || (days.length === 0 && copy.ms < FIRST_PART_MIN * intervalMs)) return { schedule, days }
  const open = (days.at(-1)?.ms ?? dayMs) < dayMs ? days.pop()! : { bytes: 0, ms: 0 }
  days.push({ bytes: open.bytes + copy.bytes, ms: open.ms + copy.ms })
  while (sumOf(days.slice(1), 'ms') >= MONTH_DAYS * dayMs) days.shift()
  return { schedule, days }
}

/** `uploadOf` returns undefined until enough has been measured with the present settings. */
export function uploadOf(tally: UploadTally | undefined, scene: UploadScene): Upload | undefined {
  if (tally?.schedule !== scheduleOf(scene)) return undefined
  const [measuredBytes, measuredMs] = [sumOf(tally.days, 'bytes'), sumOf(tally.days, 'ms')]
  if (measuredMs < MEASURED_MINUTES_MIN * scene.minuteMs) return undefined
  const monthMs = MONTH_DAYS * DAY_MINUTES * scene.minuteMs
  const monthBytes = Math.round((measuredBytes * monthMs) / measuredMs)
  return { monthBytes, isProjected: measuredMs < monthMs, measuredBytes, measuredMs }
}

/** `scheduleOf` names what decides the upload. Skipped data is only counted, so that the record stays small. */
function scheduleOf({ policy, home, minuteMs }: UploadScene): string {
  return [policy.everyMs ?? '', offsiteEveryOf(policy, home, minuteMs), policy.skip?.length ?? 0].join()
}

function sumOf(days: UploadTally['days'], field: 'bytes' | 'ms'): number {
  return days.reduce((sum, day) => sum + day[field], 0)
}
