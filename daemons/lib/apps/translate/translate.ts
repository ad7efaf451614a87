import { DEFAULT_ARCH } from '../../architecture.ts'
import { ARCH_KEY } from '../../fleet/architecture.ts'
import { storedRoutes } from '../ingress/rules.ts'
import { isAppName, isServiceName, NAME_BYTES_MAX, SERVICE_BYTES_MAX } from '../names.ts'
import type { TranslateInput, Translation } from '../project.ts'
import { keyOf, type Revision } from '../revision.ts'
import { kindsOf, settleArch } from './architecture.ts'
import { withAutoUpdates } from './auto-update.ts'
import { checkBinds } from './binds.ts'
import { containersOf } from './containers.ts'
import { type Context, type Draft, newDraft } from './draft.ts'
import { Field, isMapping, own } from './field.ts'
import { readStep, settleHooks, withStepsTogether } from './hooks.ts'
import { settleImages } from './images.ts'
import { jobsOf, readJob, readJobLabels } from './jobs.ts'
import { linkServices } from './links.ts'
import { addImageVolumes } from './mounts.ts'
import { DOCKER_NETWORKS, settleNames } from './networks.ts'
import { cleanPath, isMachinePath, isWithin } from './paths.ts'
import { portsOf, routesOf } from './ports.ts'
import { Report } from './report.ts'
import { rootNotes } from './root.ts'
import { readRouteEntries } from './route-entries.ts'
import { addMountPoints, checkSentSize } from './sent.ts'
import { settleSeparation } from './separation.ts'
import { serviceOf, settleTies } from './service.ts'
import { INSTANCES_MAX, readService } from './service-keys.ts'
import { noteDockerNames } from './socket.ts'

export const SERVICES_MAX = 100

/**
 * `translate` turns a Compose project into a revision (docs/apps-compose.md). The project may have any shape: all that
 * is wrong with it comes back as refusals.
 */
export function translate(input: TranslateInput): Translation {
  const report = new Report()
  const revision = revisionOf(input, report)
  for (const note of revision ? rootNotes(revision) : []) report.note(note)
  const { notes, refusals } = report
  return revision !== undefined && refusals.length === 0 ? { revision, notes, refusals } : { notes, refusals }
}

function revisionOf(input: TranslateInput, report: Report): Revision | undefined {
  const { project, choices, number } = input
  if (!isMapping(project) || typeof project.name !== 'string' || !isFolder(project.folder)) {
    report.refuse(
      'project',
      'it has no name, or its folder is not an absolute path',
      'Deploy it with fleetctl',
    )
    return undefined
  }
  const app = project.name
  if (!isAppName(app) || DOCKER_NETWORKS.includes(app))
    report.refuse(
      'name',
      `${JSON.stringify(app)} cannot be the name of an app`,
      `Give -p up to ${NAME_BYTES_MAX} of a-z, 0-9, _ and -, but not unit, machine, ${DOCKER_NETWORKS.join(', ')}`,
    )
  const file = new Field(project.compose, '', report)
  file.allow('name', 'version', 'services', 'jobs', 'volumes', 'networks', 'secrets', 'configs')
  const context = contextOf(input, file)
  const drafts = draftsOf(file, context)
  if (drafts.size === 0) return undefined
  settleImages(drafts, project)
  linkServices(drafts)
  applyScale(context, drafts)
  for (const draft of drafts.values()) settleHooks(draft, drafts)
  const jobs = jobsOf(file, drafts, context)
  const arch = settleArch(context, [...drafts.values()])
  checkSentSize(context)
  // Names can send the whole app home, so they are settled before any unit is written.
  const networks = [...drafts.values()].map(settleNames)
  settleSeparation(context, [...drafts.values()])
  const entries = readRouteEntries(file, app)
  const routes = routesOf(context, drafts, entries)
  const ports = portsOf(context, drafts, routes)
  settleTies([...drafts.values()])
  noteDockerNames([...drafts.values()])
  const names = [...drafts.keys()]
  const read = [...drafts.values()].map((draft, at) => serviceOf(draft, networks[at]!, routes, names))
  const services = withAutoUpdates(withStepsTogether(read, number), drafts, context)
  const data = [...context.data.values()].sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
  const sources = data.flatMap(datum => (datum.kind === 'volume' ? [] : datum.source))
  for (const path of choices.data)
    if (!sources.some(source => isWithin(source, path) && !isMachinePath(source, project.folder)))
      report.note(`--data ${path} has no effect: it must name the source of a mount, or a folder above one`)

  const atHome = services.filter(service => service.isAtHome).map(service => drafts.get(service.name)!)
  for (const service of services) if (!service.isAtHome) metadataOf([drafts.get(service.name)!])
  // The home's unit has no image, so fleet must be told its architecture wherever there is a choice.
  const kind = kindsOf(context).some(other => other !== arch) ? [`${ARCH_KEY}=${arch}`] : []
  const home = atHome.length > 0 && { homeMetadata: [...new Set([...metadataOf(atHome), ...kind])].sort() }
  const named = [...context.networkNames!].sort()
  const internal = [...context.internalNetworks!].sort()
  const revision = {
    app,
    number,
    ...(arch !== DEFAULT_ARCH && { arch }),
    services,
    ...(jobs.length > 0 && { jobs }),
    data,
    ports,
    ...storedRoutes(routes, choices, entries.length > 0),
    ...home,
    ...(named.length > 0 && { networkNames: named }),
    ...(internal.length > 0 && { internalNetworks: internal }),
  }
  checkBinds(context, revision)
  return revision
}

function contextOf(input: TranslateInput, file: Field): Context {
  const defined = (key: string) => new Map(file.get(key).entries())
  const top = {
    volumes: defined('volumes'),
    networks: defined('networks'),
    secrets: defined('secrets'),
    configs: defined('configs'),
  }
  return {
    input,
    app: input.project.name,
    report: file.report,
    top,
    data: new Map(),
    sentBytes: new Map(),
    isAllAtHome: false,
    networkNames: new Set(),
    internalNetworks: new Set(),
    archWishes: [],
    bound: [],
    missing: [],
    systemPaths: [],
  }
}

function isFolder(path: unknown): boolean {
  return typeof path === 'string' && cleanPath(path) === path
}

function draftsOf(file: Field, context: Context): Map<string, Draft> {
  const drafts = new Map<string, Draft>()
  const services = file.get('services')
  const containers = containersOf(file.value, file.report)
  const entries = containers.filter(({ origin }) => origin.kind === 'service')
  if (containers.length === 0) services.refuse('the app has none', 'Add one, or name its --profile')
  if (entries.length > SERVICES_MAX) {
    services.refuse(
      `the app has ${entries.length}, and may have ${SERVICES_MAX}`,
      'Split it into several apps',
    )
    return drafts
  }
  const byLowerCase = new Map<string, string>()
  // A step's name sorts after that of its service, which it needs.
  for (const { name, field, origin } of containers) {
    if (origin.kind === 'step' && !isServiceName(name))
      field.refuse(
        `its name ${name} is invalid`,
        `Give the service a name of up to ${SERVICE_BYTES_MAX - 13} characters`,
      )
    else if (!isServiceName(name))
      field.refuse(
        'its name is invalid',
        `Use up to ${SERVICE_BYTES_MAX} letters, digits and ._-, with a letter or digit first`,
      )
    const twin = byLowerCase.get(name.toLowerCase())
    if (twin !== undefined) field.refuse(`its name differs from ${twin} only in case`, 'Rename one')
    byLowerCase.set(name.toLowerCase(), name)
    const draft = newDraft(name, field, context)
    if (origin.kind === 'job') readJob(draft)
    else if (origin.kind === 'step') readStep(draft, drafts.get(origin.of) ?? draft)
    else {
      readService(draft)
      readJobLabels(draft)
    }
    // A job that dumps a database often has that database's image, and must not get a second volume for it.
    if (!draft.isJob) addImageVolumes(draft, own(context.input.images, name)?.volumes ?? [])
    addMountPoints(draft)
    drafts.set(name, draft)
  }
  return drafts
}

function applyScale({ input, report }: Context, drafts: ReadonlyMap<string, Draft>): void {
  for (const [name, count] of Object.entries(input.choices.scale)) {
    const refuse = (why: string) => report.refuse(`--scale ${name}`, why, `Remove it with --scale ${name}=`)
    const draft = drafts.get(name)
    if (draft === undefined) refuse('the app has no such service')
    else if (draft.job ?? draft.stepOf) refuse('a run is one container')
    else if (draft.isGlobal) refuse('a global service has one instance on each machine')
    else if (count > INSTANCES_MAX) refuse(`a service has at most ${INSTANCES_MAX} instances`)
    else draft.count = count
  }
}

/** Returns the constraints of services that share a machine. Two values of a key would mean either to fleet. */
function metadataOf(drafts: readonly Draft[]): string[] {
  const pairs = new Map<string, string>()
  for (const { metadata, field } of drafts)
    for (const pair of metadata) {
      const key = pair.split('=', 1)[0]!
      const other = pairs.get(key) ?? pair
      if (other !== pair)
        field
          .get('deploy')
          .get('placement')
          .get('constraints')
          .refuse(`its machine cannot have both ${other} and ${pair}`, 'Take one out')
      pairs.set(key, other)
    }
  return [...pairs.values()].sort()
}
