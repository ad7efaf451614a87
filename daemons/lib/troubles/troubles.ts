import { backupTroubles } from '../apps/backup/troubles.ts'
import { APPS_UNIT } from '../apps/names.ts'
import { appTroubles, moveOf } from './apps.ts'
import { etcdTroubles, updateTroubles } from './cluster.ts'
import { dnsTroubles } from './dns.ts'
import { builderTroubles, unseenWarnings } from './fixes.ts'
import { imageTroubles } from './images.ts'
import { knownMachines, machineTroubles } from './machines.ts'
import { isUp, lockHolderOf, restartingOf, type Seen } from './seen.ts'
import type { Trouble } from './shapes.ts'
import { unitRows, unitTroubles } from './units.ts'
import { byLevel } from './words.ts'

/** `troublesOf` returns all that is wrong at the time `now`, the worst first. Within a level, causes come first. */
export function troublesOf(seen: Seen, now: number): Trouble[] {
  const { apps = [], unreadable = [], backups } = seen.apps ?? {}
  // Only a cluster with apps needs appd.
  const appdAway = seen.units.some(({ name }) => name === APPS_UNIT) ? seen.appdAway : undefined
  const ofApps = apps.flatMap(app => {
    const backupAt = backups?.apps.find(({ name }) => name === app.name)?.last?.at
    const instances = app.services.flatMap(service => service.instances)
    // An instance that is not running yet may have come from the machine that restarts.
    const places = instances.map(({ state, machine }) =>
      state === 'waiting' || state === 'starting' ? undefined : machine?.id,
    )
    return explained(seen, appTroubles(app, now, backupAt), app.home ? [app.home.id, ...places] : places)
  })
  const ofUnits = unitRows(seen).flatMap(row =>
    explained(
      seen,
      unitTroubles(row),
      row.dots.map(({ machine }) => machine?.id),
    ),
  )
  const troubles: Trouble[] = [
    ...(appdAway ? [{ key: 'appd', level: 'warn', what: 'appd is unreachable', ...appdAway } as const] : []),
    ...knownMachines(seen).flatMap(machine => machineTroubles(seen, machine)),
    ...etcdTroubles(seen),
    ...unreadable.map(
      ({ name, reason }) =>
        ({ key: `unreadable ${name}`, level: 'bad', what: `${name} cannot be read`, why: reason }) as const,
    ),
    ...ofApps,
    ...ofUnits,
    ...ofBackups(seen, now),
    ...imageTroubles(seen.apps, now),
    ...dnsTroubles(seen.apps?.dns),
    ...updateTroubles(seen, now),
    ...builderTroubles(seen, now),
  ]
  // Two sentences about the ingress may have one key.
  return [...Map.groupBy(troubles.sort(byLevel), ({ key }) => key).values()].map(([first]) => first!)
}

/** `unseenOf` names the sources whose troubles `troublesOf` cannot know now. */
export function unseenOf(seen: Seen, now: number): string[] {
  const { apps = [], unreadable = [] } = seen.apps ?? {}
  const unsettled = apps.filter(app => moveOf(app) !== undefined || app.phase === 'failed')
  return [
    ...(['mesh', 'etcd'] as const).filter(list => seen.health?.[list] === undefined),
    ...knownMachines(seen)
      .filter(({ id }) => !isUp(seen, id) || seen.facts.get(id)?.facts === undefined)
      .map(({ id }) => `machine ${id}`),
    ...[...unsettled, ...unreadable].map(({ name }) => `app ${name}`),
    // All visitors may come through the machine that is silent.
    ...[...apps.filter(({ traffic }) => traffic?.silent), ...unreadable].map(({ name }) => `routes ${name}`),
    ...unseenWarnings(seen, now),
    // Another appd counts the lock's hour from the start.
    ...(seen.listing?.lockHolders ?? []).map(id => `lock ${id}`),
  ]
}

/** `explained` blames a planned restart for troubles in these places. An undefined place may be any machine. */
function explained(seen: Seen, troubles: Trouble[], places: readonly (string | undefined)[]): Trouble[] {
  const restartOf =
    restartingOf(seen).find(id => places.includes(id)) ??
    (places.includes(undefined) ? lockHolderOf(seen) : undefined)
  if (restartOf === undefined) return troubles
  // The page must not advise a restore, which loses data, while the home only restarts.
  return troubles.map(({ command, ...trouble }) => {
    const [alert, advice] = [{ ...trouble.alert, restartOf }, command === undefined ? {} : { command }]
    return trouble.losesData
      ? { ...trouble, alert: { ...alert, ...advice } }
      : { ...trouble, ...advice, alert }
  })
}

function ofBackups(seen: Seen, now: number): Trouble[] {
  const backups = seen.apps?.backups
  if (backups === undefined) return []
  // A home that is away makes no backups, and has its own trouble.
  const effects = backups.apps.flatMap(({ name, home }) =>
    home && !isUp(seen, home.id) ? `backup overdue ${name}` : [],
  )
  return backupTroubles(backups, now).map(trouble =>
    effects.includes(trouble.key) ? { ...trouble, alert: { kind: 'effect' } } : trouble,
  )
}
