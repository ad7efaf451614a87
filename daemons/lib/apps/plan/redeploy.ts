// A revision that differs from the running one only in images. Nothing is translated again, so no other service can
// change, whichever release made the running one.

import { describeFailure } from '../../errors.ts'
import type { Head } from '../head.ts'
import type { HealthCheck } from '../images/image.ts'
import { normalName } from '../images/reference.ts'
import type { RedeployAnswer, RedeployBody, RedeployPlan } from '../redeploy.ts'
import type { Image, ImageFacts, Revision, Service } from '../revision.ts'
import { busyReason, headForDeploy, headForRollback } from '../rollout/begin.ts'
import { type AppState, type FleetView, namesOf, stateOf } from '../rollout/view.ts'
import { own } from '../translate/field.ts'
import { withStepsTogether } from '../translate/hooks.ts'
import { cleanPath } from '../translate/paths.ts'
import { Report } from '../translate/report.ts'
import { rootReasons, rootText } from '../translate/root.ts'
import { withImageLine } from '../translate/unit-text.ts'
import { changesBetween } from './changes.ts'
import { runningOf } from './plan.ts'
import { serviceAdvice, withTag } from './tags.ts'

type Ending = Extract<RedeployAnswer, { kind: 'busy' | 'refused' | 'unchanged' }>
type Images = Readonly<Record<string, ImageFacts>>

/** `ImageChoice` is what a redeploy asks of the registries. */
export interface ImageChoice {
  kind: 'chosen'
  app: AppState
  running: Revision
  /** By service, the name to pull. All spellings of one name have become one. */
  names: ReadonlyMap<string, string>
  notes: string[]
}

/** `chooseImages` refuses all that it can before a pull. */
export function chooseImages(
  app: AppState | undefined,
  { tags, isRestricted }: RedeployBody,
  view: FleetView,
): ImageChoice | Ending {
  const reason = busyReason(app)
  if (reason !== undefined) return { kind: 'busy', reason }
  const running = runningOf(app)
  if (app === undefined || running === undefined)
    return { kind: 'refused', refusals: ['the app is not deployed. Begin with fleetctl deploy'] }
  const report = new Report()
  const named = namedImages(running, tags, report)
  const isAll = Object.keys(tags).length === 0
  const wanted = isAll ? running.services.flatMap(({ image }) => (image.isSent ? [] : image.name)) : []
  const spellings = new Map([...wanted, ...named.values()].map(name => [normalName(name), name]))
  const names = new Map<string, string>()
  for (const { name, image } of running.services) {
    // A service that has one of these names already changes too: a name stands for one image, as in a deploy.
    const asked = named.get(name) ?? (image.isSent ? undefined : image.name)
    const pulled = asked === undefined ? undefined : spellings.get(normalName(asked))
    if (pulled !== undefined) names.set(name, pulled)
  }
  const sent = isAll ? running.services.filter(({ image }) => image.isSent).map(({ name }) => name) : []
  if (sent.length > 0 && names.size === 0)
    report.refuse(
      app.name,
      'all its images were sent from a computer',
      'Name a tag of their registry as SERVICE=TAG, or run fleetctl deploy',
    )
  if (isRestricted) refuseRoot(running, report)
  const refusals = [...report.refusals, ...unfinished(app, running, view)]
  if (refusals.length > 0) return { kind: 'refused', refusals }
  const notes = sent.length === 0 ? [] : [`${sent.join(', ')}: an image that a computer has sent stays`]
  return { kind: 'chosen', app, running, names, notes }
}

/** Returns the new name of each service that a tag is meant for: those with one image in the file change together. */
function namedImages(
  { services }: Revision,
  tags: RedeployBody['tags'],
  report: Report,
): Map<string, string> {
  const names = new Map<string, string>()
  const all = services.map(({ name }) => name)
  for (const [name, tag] of Object.entries(tags)) {
    const { image } = services.find(one => one.name === name) ?? {}
    if (image === undefined) report.refuse(name, 'the app has no such service', serviceAdvice(name, all))
    else if (image.name === '')
      report.refuse(name, 'its image is only built, and has no repository', 'Name one by image:, and deploy')
    else {
      const next = withTag(fileNameOf(image), tag)
      const group = services.filter(
        one => normalName(fileNameOf(one.image)) === normalName(fileNameOf(image)),
      )
      const rival = group.find(one => (own(tags, one.name) ?? tag) !== tag)
      if (rival !== undefined && !names.has(name))
        report.refuse(name, `it shares its image with ${rival.name}`, 'Give a tag to only one of them')
      // A build has other names by `build.tags`, which only the file tells.
      const alias = services.find(
        one => image.isSent && one.image.reference === image.reference && !group.includes(one),
      )
      if (alias !== undefined)
        report.refuse(name, `${alias.name} runs the same build under another name`, 'Give both one image:')
      for (const one of group) names.set(one.name, next)
    }
  }
  return names
}

function fileNameOf({ name, fileName = name }: Image): string {
  return fileName
}

/** Any service counts, since new code can feed the one that is root through a volume or the network. */
function refuseRoot(running: Revision, report: Report): void {
  for (const service of running.services) {
    const reasons = rootReasons(service, running)
    if (reasons.length > 0)
      report.refuse(
        service.name,
        `it ${rootText(reasons)}`,
        'This key cannot change such an app: move the service to an app of its own',
      )
  }
}

/** A failed roll-out may have lacked the upload or the home that only its command had. A rollback knows those cases. */
function unfinished(app: AppState, running: Revision, view: FleetView): string[] {
  if (app.head.phase !== 'failed') return []
  try {
    headForRollback(app, running.number, view)
    return []
  } catch (error) {
    const line = describeFailure(error)
    if (line === undefined) throw error
    return [`${app.name} has failed, and only fleetctl deploy can mend it: ${line}`]
  }
}

/** `planRedeploy` returns the revision and the head that begins its roll-out. `images` has each name of the choice. */
export function planRedeploy(
  { app, running, names, notes }: ImageChoice,
  { tags, isRestricted = false }: RedeployBody,
  images: Images,
  view: FleetView,
): Ending | { kind: 'ready'; plan: RedeployPlan; revision: Revision; head: Head } {
  const number = app.head.last + 1
  const report = new Report()
  const services = running.services.map(service => {
    const name = names.get(service.name)
    if (name === undefined) return service
    checkImage(service, name, images[name]!, isRestricted, report)
    const isNamed = running.services.some(
      one =>
        own(tags, one.name) && normalName(fileNameOf(one.image)) === normalName(fileNameOf(service.image)),
    )
    return withImage(service, isNamed ? renamed(service.image, name) : service.image, images[name]!, number)
  })
  const { deployed: _, ...rest } = running
  const revision = { ...rest, number, services: withStepsTogether(services, number) }
  const begun = headForDeploy(app, revision, view)
  // After a failure nothing is known to run, so all is reconciled as in a deploy.
  const isFailed = app.head.phase === 'failed'
  const head = isFailed ? begun : { ...begun, touched: touchedByImages(revision) }
  checkTouched(app, running, head.touched, view, isRestricted, report)
  if (report.refusals.length > 0) return { kind: 'refused', refusals: report.refusals }
  const changes = changesBetween(running, revision, head.touched)
  if (isFailed) changes.push({ sign: '~', name: app.name, detail: 'is rolled out again' })
  if (changes.length === 0 && app.head.failure !== undefined)
    report.note(
      `the failure of revision ${app.head.failure.revision} is shown until a redeploy changes something, or until a deploy`,
    )
  const said = [...notes, ...report.notes]
  if (changes.length === 0) return { kind: 'unchanged', revision: running.number, notes: said }
  const plan = { app: app.name, revision: number, index: app.index, changes, notes: said, images }
  return { kind: 'ready', plan, revision, head }
}

function checkImage(
  { name: service, image, container, autoUpdate }: Service,
  name: string,
  facts: ImageFacts,
  isRestricted: boolean,
  report: Report,
): void {
  const pathsOf = (paths: readonly string[] = []): string =>
    [...new Set(paths.map(path => cleanPath(`/${path}`)))].sort().join(', ') || 'none'
  const [had, has] = [pathsOf(image.facts?.volumes), pathsOf(facts.volumes)]
  // Only a translation gives a new VOLUME its data, and only a deploy's plan protects the data of one that is gone.
  if (had !== has)
    report.refuse(
      service,
      `the VOLUMEs of ${name} are ${has}, and were ${had}`,
      'Check the mounts in the Compose file, and run fleetctl deploy with --tag or --pull',
    )
  if (image.facts?.hasHealthCheck && !facts.hasHealthCheck && container.Healthcheck === undefined)
    report.note(`${service} loses its health check, since ${name} has none`)
  if (autoUpdate?.mode === 'update' && name.includes('@') && !image.name.includes('@'))
    report.note(`${service} gets no automatic update while it is pinned to a digest`)
  if (isSameImage(image, facts)) return
  // Docker gives a container the labels of its image, and `orlop.trusted` opens the cluster's ports to it.
  if (!isRestricted)
    for (const label of facts.orlopLabels ?? [])
      report.note(`${name} gives its containers the label ${label}`)
  else if (facts.orlopLabels === undefined)
    report.refuse(service, `the machine that pulled ${name} does not report labels`, 'Update the machines')
  else if (facts.orlopLabels.length > 0)
    report.refuse(
      service,
      `${name} has the label ${facts.orlopLabels[0]}, which this key may not set`,
      'Move it from the image to the Compose file',
    )
}

/** A tag gets a new digest when only the image of another architecture changes. A digest that is named is meant. */
function isSameImage({ name, reference, facts: old }: Image, facts: ImageFacts): boolean {
  const isTwin = facts.id !== undefined && facts.id === old?.id && !name.includes('@')
  return isTwin || normalName(reference) === normalName(facts.reference)
}

/** The file's own tag needs no remembering, unless a deploy would build or send the image again. */
function renamed(image: Image, name: string): Image {
  const isSame = !image.isSent && normalName(image.name) === normalName(name)
  return isSame ? image : { ...image, name, fileName: fileNameOf(image) }
}

/** The result is what `translate` gives for that image, so that the next deploy restarts nothing. */
function withImage(service: Service, image: Image, facts: ImageFacts, since: number): Service {
  // Another tag for the same bytes is remembered, and is not worth a restart.
  if (isSameImage(image, facts)) return { ...service, image }
  const { reference } = facts
  const { StartPeriod = 0 } = (service.container.Healthcheck ?? {}) as HealthCheck
  return {
    ...service,
    since,
    startPeriodMs: StartPeriod / 1e6 || facts.startPeriodMs,
    unit: withImageLine(service.unit, reference),
    image: { ...image, reference, isSent: false, facts },
    container: { ...service.container, Image: reference },
  }
}

/** A deploy also restarts each service that is stopped or not ready. Here they are left alone. */
function touchedByImages({ number, services }: Revision): string[] {
  const touched = new Set(services.filter(({ since }) => since === number))
  for (const { dependsOn } of touched)
    for (const job of services) if (job.kind === 'job' && dependsOn.includes(job.name)) touched.add(job)
  return [...touched].map(({ name }) => name).sort()
}

function checkTouched(
  { name: app, head: { home } }: AppState,
  running: Revision,
  touched: readonly string[],
  view: FleetView,
  isRestricted: boolean,
  report: Report,
): void {
  for (const service of running.services) {
    const { name, isAtHome } = service
    const isTouched = touched.includes(name)
    if (isTouched && isAtHome && home !== undefined && !view.machines.has(home.id))
      report.refuse(name, `it lives on ${home.name}, which is unreachable`, 'Redeploy when that is back')
    if (!namesOf(app, service).some(unit => stateOf(view, unit) === 'stopped')) continue
    if (!isTouched) report.note(`${name} stays stopped; fleetctl start ${app} ${name} starts it`)
    else if (!isRestricted) report.note(`${name} is stopped, and starts with its new image`)
    else
      report.refuse(
        name,
        'it is stopped, and a new image would start it',
        `Run fleetctl start ${app} ${name} first`,
      )
  }
}
