import { parseUnit } from '../../fleet/unit/file.ts'
import { matchesMetadata, readRequirements } from '../../fleet/unit/requirements.ts'
import { isWithin } from '../archive/manifest.ts'
import type { Home } from '../head.ts'
import { APPS_UNIT, homeUnit, instanceOf, unitName } from '../names.ts'
import type { Project, Translation } from '../project.ts'
import type { ImageFacts, Revision } from '../revision.ts'
import { busyReason, touchedBy } from '../rollout/begin.ts'
import { hasAppsUnit } from '../rollout/fixtures.ts'
import type { AppState, FleetView } from '../rollout/view.ts'
import type { DeployBody, PlanBody } from '../shapes.ts'
import { applyChoices, NO_CHOICES } from '../translate/choices.ts'
import { translate } from '../translate/translate.ts'
import { changesBetween } from './changes.ts'
import { planHome } from './home.ts'
import { clashes, needsProxy, type Proxies, proxyRemarks } from './ingress.ts'

/** `Cluster` is all that a plan must know besides the request. */
export interface Cluster {
  app: AppState | undefined
  /** The app itself may be among them. */
  apps: readonly AppState[]
  view: FleetView
  proxies?: Proxies | undefined
}

export interface Plan {
  body: PlanBody
  /** Absent if there is a refusal. */
  revision?: Revision
  /** The machine that `--home` names. */
  home?: Home
}

type Images = Record<string, ImageFacts>

/** `runningOf` returns the revision that a deploy builds on. */
export function runningOf(app: AppState | undefined): Revision | undefined {
  return app?.revisions.get(app.head.good || app.head.target)
}

/** `outline` plans without images, so that a mistake is told before gigabytes are pulled or built. */
export function outline(request: DeployBody, cluster: Cluster): { isRefused: boolean; needsProxy: boolean } {
  const { revision, refusals } = translated(request, cluster.app, {})
  if (revision === undefined) return { isRefused: true, needsProxy: false }
  return {
    isRefused: refusals.length + clashes(revision, cluster.apps).length > 0,
    needsProxy: needsProxy(revision),
  }
}

/** `planOf` says what a deploy would do, and all reasons why it cannot. @throws UserError for an invalid request */
export function planOf(request: DeployBody, cluster: Cluster, images: Images): Plan {
  const { app, view } = cluster
  const { revision, notes, refusals } = translated(request, app, images)
  const number = (app?.head.last ?? 0) + 1
  const base = { app: request.project.name, revision: number, index: app?.index ?? 0, images, unsent: {} }
  if (revision === undefined) return { body: { ...base, changes: [], notes, refusals, seeds: [] } }
  const touched = touchedBy(app, revision, view)
  const home = planHome(app, revision, touched, view, request)
  const changes = [...changesBetween(app?.revisions.get(app.head.good), revision, touched), ...home.changes]
  if (changes.length === 0 && app?.head.phase === 'failed')
    changes.push({ sign: '~', name: app.name, detail: 'is rolled out again' })
  // A user who has taken a wrong change back would else see its failure until the next change.
  if (changes.length === 0 && app?.head.failure !== undefined)
    changes.push({ sign: '~', name: app.name, detail: 'its failure is cleared; nothing restarts' })
  const proxy = proxyRemarks(revision, cluster.proxies)
  const body = {
    ...base,
    changes,
    notes: [...notes, ...proxy.notes, ...home.notes],
    refusals: [
      ...refusals,
      ...clashes(revision, cluster.apps),
      ...proxy.refusals,
      ...unmetConstraints(revision, view),
      ...takenNames(revision, app, view),
      ...home.refusals,
    ],
    seeds:
      request.start === 'restore'
        ? []
        : seedsOf(request.project, revision, home.isFresh ? [] : app?.head.made),
  }
  return body.refusals.length > 0 ? { body } : { body, revision, ...(home.home && { home: home.home }) }
}

function translated(
  { project, choices: changes }: DeployBody,
  app: AppState | undefined,
  images: Images,
): Translation {
  const running = runningOf(app)
  const choices = applyChoices(running?.choices ?? NO_CHOICES, changes)
  const known = { number: (app?.head.last ?? 0) + 1, dataPaths: app?.head.dataPaths ?? [] }
  const translation = translate({ project, choices, ...known, ...(running && { running }), images })
  const busy = busyReason(app)
  return { ...translation, refusals: [...(busy === undefined ? [] : [busy]), ...translation.refusals] }
}

/** The leader would replace or destroy a user's own unit that has one of an app's names. */
function takenNames({ app }: Revision, known: AppState | undefined, view: FleetView): string[] {
  const isOwn = (name: string): boolean =>
    view.units.get(name)!.options?.some(({ section }) => section === 'X-Container') === true
  const taken = [...view.units.keys()].filter(name =>
    name === APPS_UNIT
      ? !hasAppsUnit(view)
      : known === undefined && (name === homeUnit(app) || (instanceOf(name)?.app === app && !isOwn(name))),
  )
  return taken.map(name => `${name}: apps need this name, and a unit has it. Give that unit another name`)
}

/** Only changed services count: a machine that is away for a moment must not hold up the deploy of another. */
function unmetConstraints({ app, number, services }: Revision, { machines }: FleetView): string[] {
  return services.flatMap(({ name, since, unit, isAtHome, count }) => {
    if (isAtHome || since !== number || count === 0) return []
    const { metadata } = readRequirements(unitName({ app, service: name, since, index: 1 }), parseUnit(unit))
    if (machines.values().some(machine => matchesMetadata(metadata, machine.metadata))) return []
    const pairs = [...metadata].flatMap(([key, values]) => [...values].map(value => `${key}=${value}`))
    return [
      `services.${name}.deploy.placement.constraints: no machine has the metadata ${pairs.join(', ')}. Set it in fleet's metadata, or take the constraint out`,
    ]
  })
}

function seedsOf(
  { sources }: Project,
  { data, choices }: Revision,
  made: readonly string[] = [],
): PlanBody['seeds'] {
  return data.flatMap(datum => {
    if (datum.kind === 'volume' || made.some(key => isWithin(datum.path, key))) return []
    const { source, path } = datum
    const found = sources[source]
    const hasContent = found !== undefined && found.kind !== 'missing' && !found.isEmpty
    return hasContent && choices.data.some(named => isWithin(source, named)) ? [{ source, path }] : []
  })
}
