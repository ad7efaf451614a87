import { backupTroubles } from '#lib/apps/backup/troubles.ts'
import { APPS_UNIT } from '#lib/apps/names.ts'
import { troublesOf } from '#lib/troubles/troubles.ts'
import { appRow, appTroubles, backupText, moveOf } from './apps.ts'
import { fixesOf } from './fixes.ts'
import { machinesOf } from './machines.ts'
import type { Seen } from './seen.ts'
import type { Overview, Trouble, UnitRow, UpdateRow } from './shapes.ts'
import { unitRows } from './units.ts'
import { updateOf } from './update.ts'
import { counted } from './words.ts'

const ONLY_FLEET =
  'This is what fleet knows. Apps, host names, memory, disks and updates come from appd, which needs the mesh'

/** `overviewOf` returns all that the page shows at the time `now`. */
export function overviewOf(seen: Seen, now: number): Overview {
  const { place, away, appdAway } = seen
  const [machines, units] = [machinesOf(seen), unitRows(seen)]
  const [update, fixes] = [updateOf(seen), fixesOf(seen, now)]
  const apps = seen.apps?.apps.map(app => {
    const backups = seen.apps?.backups?.apps.find(({ name }) => name === app.name)
    const troubles = [...appTroubles(app, now), ...(backups ? backupTroubles({ apps: [backups] }, now) : [])]
    return { ...appRow(app, troubles, now), ...(backups && { backup: backupText(backups, now) }) }
  })
  // Only a cluster with apps needs appd.
  const needsAppd = seen.units.some(({ name }) => name === APPS_UNIT)
  // Old troubles may be over, and must not look like news.
  const troubles: Trouble[] = away ? [{ level: 'bad', ...away }] : troublesOf(seen, now)
  // An appd that is away as a whole is said once.
  const unread = away || appdAway ? [] : [...(seen.unread ?? [])]
  return {
    place,
    verdict: verdictOf(seen, troubles, units, update),
    isStale: away !== undefined,
    troubles,
    ...(apps && { apps }),
    units,
    machines: machines.map(({ row }) => row),
    ...(update && { update }),
    ...(fixes && { fixes }),
    ...(unread.length > 0 && {
      note: unread.map(([what, why]) => `Cannot read ${what} (${why}).`).join(' '),
    }),
    ...(appdAway && !needsAppd && { note: `${ONLY_FLEET} (${appdAway.why}).` }),
  }
}

/** `advised` rewrites the commands that an overview advises. The page of staging must not lead to production. */
export function advised(overview: Overview, advise: (text: string) => string): Overview {
  const callOf = (command: string): string => advise(command).replace(/ \S+$/, '')
  const troubles = overview.troubles.map(trouble => ({
    ...trouble,
    ...(trouble.why && { why: advise(trouble.why) }),
    ...(trouble.command && { command: advise(trouble.command) }),
  }))
  return {
    ...overview,
    troubles,
    calls: { apps: callOf('fleetctl apps'), units: callOf('fleetctl list-units') },
  }
}

function verdictOf(
  seen: Seen,
  troubles: readonly Trouble[],
  units: readonly UnitRow[],
  update: UpdateRow | undefined,
): Overview['verdict'] {
  const [worst, ...others] = troubles
  if (worst !== undefined) {
    const more = others.length === 0 ? '' : `, and ${counted(others.length, 'more trouble')}`
    return { level: worst.level, text: worst.what + more }
  }
  const apps = seen.apps?.apps.filter(({ phase }) => phase !== 'removed') ?? []
  const size = [
    counted(seen.machines.length, 'machine'),
    apps.length === 0 && units.length > 0 ? counted(units.length, 'unit') : counted(apps.length, 'app'),
  ].join(', ')
  const [move] = [
    ...apps.flatMap(app => (moveOf(app) === undefined ? [] : `${app.name} is ${moveOf(app)}`)),
    ...apps.flatMap(({ name, maintenance }) => (maintenance ? `${name} is in maintenance` : [])),
    ...units.flatMap(({ name, level, state }) => (level === 'moving' ? `${name} is ${state}` : [])),
    // An update may wait for days for its window, so only a machine's turn counts.
    ...(update?.turn.map(name => `${name} restarts into ${update.version}`) ?? []),
  ]
  return { level: move === undefined ? 'good' : 'moving', text: `${size}: ${move ?? 'all is well'}` }
}
