// A deploy never takes a service's data away unasked (docs/apps-data.md, "When a mount changes").

import { volumeOf } from '../archive/manifest.ts'
import type { DataMount, Home } from '../head.ts'
import { isOnlyRead, lastMounts, mountsOf } from '../mounted.ts'
import { dataFolder } from '../names.ts'
import { type Datum, keyOf, type Revision } from '../revision.ts'
import { judge, type Scene, type Verdict } from '../rollout/data.ts'
import { type AppState, type FleetView, unitsByService } from '../rollout/view.ts'
import type { Change, DeployBody } from '../shapes.ts'
import { holdsState, isWithin } from '../translate/paths.ts'
import { isAppPath } from '../translate/system.ts'

/** `Loss` is data that a service would start without. */
interface Loss {
  key: string
  why: string
  wayOut: string
}

/** `planData` refuses each loss that `--abandon` does not name. `home` is absent if fleet is to choose it. */
export function planData(
  app: AppState,
  revision: Revision,
  view: FleetView,
  home: Home | undefined,
  { abandon = [], send = [], start }: DeployBody,
): { changes: Change[]; refusals: string[] } {
  const now = mountsOf(revision)
  const unlisted = revision.data.map(keyOf).filter(key => isAppPath(key) && !app.head.made.includes(key))
  // An earlier release kept no record of such a path if it was only read. It is not new, and hides no data.
  const made = [...app.head.made, ...unlisted.filter(key => isOnlyRead(now, key))]
  const scene = { revision, before: lastMounts(app), now, made }
  // No service changes when such a path becomes data, and a plan without a change would not be deployed.
  const running = mountsOf(app.revisions.get(app.head.good))
  const changes: Change[] = revision.data
    .map(keyOf)
    .filter(key => isAppPath(key) && running.some(one => one.key === key && one.kind !== 'data'))
    .map(key => ({ sign: '+', name: 'data', detail: `${key}, as it is on the home` }))
  const refusals: string[] = []
  // The user has said what all data starts with, and `planHome` checks that.
  if (start !== undefined) return { changes, refusals }
  const losses = [...unrecorded(app, scene), ...leftBehind(app, scene, view, home)]
  const leave = (key: string, why: string) =>
    changes.push({ sign: '-', name: 'data', detail: `${why}; ${key} is not deleted` })
  for (const old of scene.before) {
    const verdict = judge(old, scene)
    if (verdict.kind === 'kept') continue
    const why = `${old.service} had ${old.key} on ${old.target}, and ${outcomeOf(verdict)}`
    const isAsked = verdict.kind === 'sent' && send.includes(verdict.source)
    if (isAsked) leave(old.key, why)
    else losses.push({ key: old.key, why, wayOut: `mount only ${spelling(app.name, old.key)} there` })
  }
  for (const { key, why, wayOut } of losses) {
    const word = volumeOf(key) ?? key
    if (abandon.includes(word)) leave(key, why)
    else
      refusals.push(
        `volumes: ${why}. To keep the data, ${wayOut}; to go on without it, add --abandon ${word}`,
      )
  }
  return { changes, refusals }
}

function outcomeOf(verdict: Exclude<Verdict, { kind: 'kept' }>): string {
  if (verdict.kind === 'sent') return 'gets sent files there'
  if (verdict.kind === 'unmounted') return 'gets no data there'
  const { service, key, target } = verdict.by
  return `${service} gets the ${verdict.kind === 'replaced' ? 'new' : 'existing'} ${key} on ${target}`
}

/** `spelling` names data as a Compose file must, on any computer. */
function spelling(app: string, key: string): string {
  const [volume, project] = [volumeOf(key), `${dataFolder(app)}/project`]
  if (volume !== undefined) return `a volume with "name: ${volume}"`
  return isWithin(key, project) ? `.${key.slice(project.length)}` : key
}

/** An older release kept only `made` of an app that it undeployed, so any new data may replace any that is unused. */
function unrecorded({ name, head }: AppState, { revision, before, made }: Scene): Loss[] {
  const keys = revision.data.map(keyOf)
  const fresh = keys.filter(key => !made.includes(key))
  const lacksImages = revision.services.some(({ image }) => image.facts === undefined)
  if (head.good !== 0 || before.length > 0 || fresh.length === 0 || lacksImages) return []
  return made
    .filter(key => !keys.includes(key))
    .map(key => ({
      key,
      why: `${name} had ${key}, and gets the new ${fresh.join(', ')}`,
      wayOut: `mount ${spelling(name, key)}`,
    }))
}

/** An older release let a service that writes to a path of the system run anywhere. Its files are where it runs. */
function leftBehind(
  app: AppState,
  { revision, before }: Scene,
  view: FleetView,
  home: Home | undefined,
): Loss[] {
  const units = unitsByService(view, app.name)
  const homeId = home?.id ?? (view.machines.size === 1 ? [...view.machines.keys()][0] : undefined)
  return before.flatMap(({ service, key }) => {
    if (!holdsState(key) || !revision.services.some(one => one.name === service && one.isAtHome)) return []
    const machines = (units.get(service) ?? []).flatMap(
      ({ name }) => view.machines.get(view.units.get(name)?.machineID ?? '') ?? [],
    )
    if (machines.length === 0 || machines.some(({ id }) => id === homeId)) return []
    const { name } = machines[0]!
    const wayOut = app.head.home
      ? `copy it to ${app.head.home.name} and abandon the original`
      : `add --home ${name}`
    return { key, why: `${service} had ${key} on ${name}, and moves to the app's home`, wayOut }
  })
}

/** `twinNotes` warns a new app that looks like another: Compose names an app after its folder, which may be renamed. */
export function twinNotes(revision: Revision, apps: readonly AppState[]): string[] {
  // A volume with a fixed name, or a host path, may hold data already. So may one whose name two apps arrive at.
  const isNew = (datum: Datum): boolean =>
    !apps.some(({ head }) => head.made.includes(keyOf(datum))) &&
    (datum.kind === 'volume'
      ? datum.name.startsWith(`${revision.app}_`) && !datum.isExternal && datum.options === undefined
      : isWithin(datum.path, dataFolder(revision.app)))
  const data = revision.data.every(isNew) ? ', with new data' : ''
  const mounts = mountsOf(revision).filter(({ kind }) => kind === 'data')
  const isTwin = (had: DataMount[]): boolean =>
    mounts.length > 0 &&
    mounts.every(now => had.some(old => old.service === now.service && old.target === now.target))
  return apps
    .filter(app => app.name !== revision.app && isTwin(lastMounts(app)))
    .map(({ name }) => `${revision.app} is a new app${data}. If you mean the app ${name}, add -p ${name}`)
}
