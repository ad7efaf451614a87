import { type Arch, DEFAULT_ARCH } from '../../architecture.ts'
import type { Policy } from '../../firewall/policy.ts'
import { ARCH_KEY } from '../../fleet/architecture.ts'
import { parseUnit } from '../../fleet/unit/file.ts'
import { matchesMetadata, readRequirements } from '../../fleet/unit/requirements.ts'
import { publishedOf } from '../access/published.ts'
import type { Firewalls } from '../access/reach.ts'
import { isWithin } from '../archive/manifest.ts'
import type { Home } from '../head.ts'
import { rememberedChoices } from '../ingress/rules.ts'
import { lastMounts } from '../mounted.ts'
import { APPS_UNIT, homeUnit, instanceOf, unitName } from '../names.ts'
import type { KnownChoices, Project, Translation } from '../project.ts'
import type { ImageFacts, Revision } from '../revision.ts'
import { busyReason, touchedBy } from '../rollout/begin.ts'
import { hasAppsUnit } from '../rollout/fixtures.ts'
import type { AppState, FleetView } from '../rollout/view.ts'
import type { Change, DeployBody, PlanBody } from '../shapes.ts'
import { applyChoices, NO_CHOICES } from '../translate/choices.ts'
import { neighboursOf } from '../translate/networks.ts'
import { visitorNotes } from '../translate/separation.ts'
import { translate } from '../translate/translate.ts'
import { changesBetween } from './changes.ts'
import { missingChoices } from './choices.ts'
import { planData, twinNotes } from './data.ts'
import { differenceNotes } from './differences.ts'
import { guardNotes } from './guards.ts'
import { type Contents, machinesNamed, planHome, unevenPaths } from './home.ts'
import { clashes, needsProxy, orderChanges, type Proxies, proxyRemarks } from './ingress.ts'
import { dockerClashes, portNotes } from './ports.ts'
import { pullerOf } from './pullers.ts'
import { planSharing } from './sharing.ts'
import { spreadNotes, spreadServices } from './spread.ts'
import { applyTags, withFileNames } from './tags.ts'

/** `Cluster` is all that a plan must know besides the request. */
export interface Cluster {
  app: AppState | undefined
  /** The app itself may be among them. */
  apps: readonly AppState[]
  view: FleetView
  proxies?: Proxies | undefined
  /** The firewall's, on the machine that plans. */
  policy?: Policy | undefined
  /** Of all machines. Without them, the plan does not say who reaches a port. */
  firewalls?: Firewalls | undefined
  /** The machines that have a ledger of the app, although etcd names no home. */
  holders?: readonly string[]
  /** The machines that could not be asked for such a ledger. */
  unreachable?: readonly string[]
  /** Of the app's paths below /etc, if fleet is to choose its home. */
  contents?: Contents | undefined
}

export interface Plan {
  body: PlanBody & KnownChoices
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
export function outline(
  request: DeployBody,
  cluster: Cluster,
): { isRefused: boolean; needsProxy: boolean; hasPorts?: boolean; arch?: Arch } {
  const { revision, refusals } = translated(request, cluster, {})
  if (revision === undefined) return { isRefused: true, needsProxy: false }
  return {
    isRefused:
      refusals.length +
        clashes(revision, cluster.apps).length +
        dockerClashes(revision, cluster.apps).refusals.length >
      0,
    needsProxy: needsProxy(revision),
    hasPorts: publishedOf(revision).length > 0,
    ...(revision.arch && { arch: revision.arch }),
  }
}

/** `pullerFor` returns the ID of the machine on which a plan should pull the image of these services. */
export function pullerFor(
  request: DeployBody,
  cluster: Cluster,
  services: readonly string[],
): string | undefined {
  const { app, view } = cluster
  // An image's own volume may tie a service to the home, and the next image mostly has the same.
  const known = (runningOf(app)?.services ?? []).flatMap(({ name, image }) =>
    image.facts ? [[name, image.facts]] : [],
  )
  const { revision } = translated(request, cluster, Object.fromEntries(known))
  const home = request.home === undefined ? app?.head.home : machinesNamed(view, request.home)[0]
  return revision && pullerOf(revision, services, home, view)
}

/** `planOf` says what a deploy would do, and all reasons why it cannot. @throws UserError for an invalid request */
export function planOf(request: DeployBody, cluster: Cluster, images: Images): Plan {
  const { app, view, firewalls } = cluster
  const { revision, notes, refusals } = translated(request, cluster, images)
  const number = (app?.head.last ?? 0) + 1
  const base = {
    app: request.project.name,
    revision: number,
    index: app?.index ?? 0,
    images,
    unsent: {},
    knownChoices: ['trustedProxies', 'hasAccessLog', 'tags', 'autoUpdate'] as const,
    knowsFirewall: true,
    knowsFileRoutes: true,
    knowsJobs: true,
  }
  if (revision === undefined) return { body: { ...base, changes: [], notes, refusals, seeds: [] } }
  const touched = touchedBy(app, revision, view)
  const home = planHome(app, revision, touched, view, request)
  const data = app && planData(app, revision, view, home.home ?? app.head.home, request)
  const made = home.isFresh ? [] : (app?.head.made ?? [])
  const sharing = planSharing(revision, cluster, home, request.share)
  const good = app?.revisions.get(app.head.good)
  const reminders = [
    ...portNotes(good, revision, firewalls),
    ...guardNotes(good, revision),
    ...unusedSources(request.project, revision, made),
    ...sharing.notes,
    ...spreadNotes(app, revision, view),
  ]
  const changes = [
    ...changesBetween(good, revision, touched, firewalls),
    ...home.changes,
    ...(data?.changes ?? []),
    ...orderChanges(revision, cluster.proxies),
  ]
  if (changes.length === 0) changes.push(...changesAfterFailure(app))
  const proxy = proxyRemarks(revision, cluster.proxies, good)
  const bound = dockerClashes(revision, cluster.apps)
  const body = {
    ...base,
    ...(revision.arch && { arch: revision.arch }),
    changes,
    notes: [
      ...notes,
      ...differenceNotes(good, revision),
      ...proxy.notes,
      ...bound.notes,
      ...home.notes,
      ...reminders,
      ...(app ? [] : twinNotes(revision, cluster.apps)),
    ],
    ...(reminders.length > 0 && { reminders }),
    refusals: [
      ...refusals,
      ...clashes(revision, cluster.apps),
      ...bound.refusals,
      ...proxy.refusals,
      ...unmetConstraints(revision, view),
      ...takenNames(revision, app, view),
      ...home.refusals,
      ...(data?.refusals ?? []),
      ...sharing.refusals,
      ...forgottenHomes(revision, cluster),
      ...unevenPaths(revision, cluster.contents),
    ],
    seeds: request.start === 'restore' ? [] : seedsOf(request, revision, made),
  }
  if (body.refusals.length > 0) return { body }
  return { body, revision: sharing.revision, ...(home.home && { home: home.home }) }
}

function changesAfterFailure(app: AppState | undefined): Change[] {
  if (app?.head.phase === 'failed') return [{ sign: '~', name: app.name, detail: 'is rolled out again' }]
  if (app?.head.failure === undefined) return []
  // A user who has taken a wrong change back would else see its failure until the next change.
  return [{ sign: '~', name: app.name, detail: 'its failure is cleared; nothing restarts' }]
}

function translated(
  { project, choices: changes, send = [], emptyData = [], home }: DeployBody,
  { app, apps, view, policy }: Cluster,
  images: Images,
): Translation {
  const running = runningOf(app)
  const old = rememberedChoices(running?.choices ?? NO_CHOICES)
  const choices = applyChoices({ ...old, data: old.data.filter(path => !send.includes(path)) }, changes)
  const dataKeys = lastMounts(app)
    .map(({ key }) => key)
    .filter(key => app?.head.made.includes(key))
  const others = apps.flatMap(other => (other.name === project.name ? [] : (runningOf(other) ?? [])))
  const known = {
    number: (app?.head.last ?? 0) + 1,
    dataPaths: app?.head.dataPaths ?? [],
    neighbours: neighboursOf(others),
    internalNetworks: others.flatMap(other => other.internalNetworks ?? []),
    machines: [...view.machines.values()],
    spread: spreadServices(app, view, home === undefined ? app?.head.home : machinesNamed(view, home)[0]),
    dataKeys,
    send,
    emptyData,
    policy,
  }
  const tagged = applyTags(project, changes.tags, running)
  const input = { project: tagged.project, choices, ...known, ...(running && { running }), images }
  const translation = translate(input)
  if (translation.revision) translation.revision = withFileNames(translation.revision, tagged)
  const busy = busyReason(app)
  const refusals = [
    ...(busy === undefined ? [] : [busy]),
    ...missingChoices(old, changes),
    ...tagged.refusals,
  ]
  const { revision, notes } = translation
  const visitors = revision && policy?.closed ? visitorNotes(revision, running, others) : []
  return { ...translation, notes: [...notes, ...visitors], refusals: [...refusals, ...translation.refusals] }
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
function unmetConstraints({ app, number, services, jobs }: Revision, { machines }: FleetView): string[] {
  return services.flatMap(({ name, since, unit, isAtHome, count, stepOf }) => {
    const runs = count > 0 || jobs?.some(job => job.name === name)
    if (isAtHome || since !== number || !runs || stepOf !== undefined) return []
    const { metadata } = readRequirements(unitName({ app, service: name, since, index: 1 }), parseUnit(unit))
    if (machines.values().some(machine => matchesMetadata(metadata, machine.metadata))) return []
    const pairs = [...metadata]
      .flatMap(([key, values]) => [...values].map(value => `${key}=${value}`))
      .filter((pair, _, all) => pair !== `${ARCH_KEY}=${DEFAULT_ARCH}` || all.length === 1)
    return [
      `services.${name}.deploy.placement.constraints: no machine has the metadata ${pairs.join(', ')}. Set it in fleet's metadata, or take the constraint out`,
    ]
  })
}

/** An etcd that is new, or restored to an older state, is not proof of a first deploy. */
function forgottenHomes({ app }: Revision, { holders = [], unreachable = [] }: Cluster): string[] {
  if (holders.length === 0 && unreachable.length > 0)
    return [
      `--home: cannot tell whether ${app} has data on ${unreachable.join(', ')} (unreachable). Deploy when all machines are up, or add --home MACHINE to start empty there`,
    ]
  return holders.map(
    name =>
      `--home: ${name} has data of ${app}, of which etcd has no record. Add --home ${name} to use it, or name another machine to start empty`,
  )
}

function unusedSources({ sources }: Project, { data }: Revision, made: readonly string[]): string[] {
  return data.flatMap(datum =>
    datum.kind !== 'volume' &&
    sources[datum.source]?.isEmpty === false &&
    made.some(key => isWithin(datum.path, key))
      ? `your ${datum.source} is not used, because it is data on the home. To mount yours read-only, name it by --send`
      : [],
  )
}

function seedsOf(
  { project: { sources }, emptyData = [] }: DeployBody,
  { data, choices }: Revision,
  made: readonly string[],
): PlanBody['seeds'] {
  return data.flatMap(datum => {
    if (datum.kind === 'volume' || made.some(key => isWithin(datum.path, key))) return []
    const { source, path } = datum
    if (emptyData.includes(source)) return []
    const found = sources[source]
    const hasContent = found !== undefined && found.kind !== 'missing' && !found.isEmpty
    return hasContent && choices.data.some(named => isWithin(source, named)) ? [{ source, path }] : []
  })
}
