import type { Firewalls } from '#lib/apps/access/reach.ts'
import type { Head } from '#lib/apps/head.ts'
import type { MachineFacts } from '#lib/apps/machines.ts'
import { isAppName } from '#lib/apps/names.ts'
import { autoUpdateRemarks, updatedServices } from '#lib/apps/plan/auto-update.ts'
import type { Contents } from '#lib/apps/plan/home.ts'
import type { Proxies } from '#lib/apps/plan/ingress.ts'
import { hasJobsOrHooks, jobRemarks } from '#lib/apps/plan/jobs.ts'
import { type Cluster, outline, type Plan, planOf, pullerFor, runningOf } from '#lib/apps/plan/plan.ts'
import { applyTags } from '#lib/apps/plan/tags.ts'
import type { Project } from '#lib/apps/project.ts'
import { type ImageFacts, keyOf, type Revision } from '#lib/apps/revision.ts'
import { headForDeploy, touchesData } from '#lib/apps/rollout/begin.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import type { DeployBody, PlanBody } from '#lib/apps/shapes.ts'
import { isAppPath } from '#lib/apps/translate/system.ts'
import { DEFAULT_ARCH } from '#lib/architecture.ts'
import type { Policy } from '#lib/firewall/policy.ts'
import { printable } from '#lib/printable.ts'
import type { AppStore } from '../store/store.ts'
import type { Backups, Dns } from '../world.ts'
import { assumedImages, type ImageSources, planImages } from './deploy-images.ts'
import { Refusal } from './refusal.ts'

const BY_CHARACTERS_MAX = 100

export interface Planning extends ImageSources {
  store: Pick<AppStore, 'read' | 'write'>
  apps(): Promise<AppState[]>
  look(): Promise<FleetView>
  /** Returns when two machines, or the only one, have a sent image. */
  secure(reference: string): Promise<void>
  proxies(): Promise<Proxies>
  /** Reads the firewall's policy, which can change at any time. */
  policy?(): Promise<Policy>
  /** Asks all machines for theirs. */
  firewalls?(): Promise<Firewalls>
  /** Names the machines that have a ledger of an app. */
  holders?(app: string): Promise<string[]>
  /** Asks the machines which of some paths have content. */
  contents?(paths: string[]): Promise<Contents>
  /** Names the machines that are down, and so cannot be asked for a ledger. */
  unreachable?(): Promise<string[]>
  /** Names the machines of a cluster that restart for updates without the reboot lock. */
  unlocked?(): Promise<string[]>
  /** Returns the facts of the machines that answer, by name. */
  machines?(): Promise<ReadonlyMap<string, MachineFacts>>
  /** Names the jobs of an app that a deploy leaves stopped. */
  stoppedJobs?(app: AppState): Promise<string[]>
  /** Says why the system's fixes do not arrive. */
  warning?(): Promise<string | undefined>
  backups?: Backups | undefined
  dns?: Pick<Dns, 'review'> | undefined
}

/** `readDeploy` checks the outer shape of a request. `translate` checks the project. @throws Refusal */
export function readDeploy(name: string, value: unknown): DeployBody {
  const {
    project,
    home,
    start,
    seed,
    images = {},
    abandon,
    share,
    send,
    emptyData,
  } = (value ?? {}) as Partial<DeployBody>
  const isTexts = (list: unknown = []): boolean =>
    Array.isArray(list) && list.every(item => typeof item === 'string')
  const fields = {
    project: project?.name === name && typeof project.sources === 'object' && project.sources !== null,
    home: home === undefined || typeof home === 'string',
    start: [undefined, 'restore', 'empty'].includes(start),
    seed: seed === undefined || [seed?.machineId, seed?.upload].every(word => /^\w+$/.test(word ?? '')),
    images: images !== null && Object.values(images).every(isFacts),
    abandon: isTexts(abandon),
    share: isTexts(share),
    send: isTexts(send),
    emptyData: isTexts(emptyData),
  }
  const [invalid] = Object.entries(fields).find(([, isValid]) => !isValid) ?? []
  if (invalid !== undefined) throw new Refusal(400, `the request has an invalid ${invalid}`)
  return value as DeployBody
}

/** `isFacts` checks the facts of an image that a request brings. */
export function isFacts(facts: ImageFacts | null): boolean {
  return (
    typeof facts?.reference === 'string' &&
    Number.isFinite(facts.startPeriodMs) &&
    Array.isArray(facts.volumes) &&
    facts.volumes.every(path => typeof path === 'string')
  )
}

/** `plan` says what a deploy would do. It pulls each image whose digest is not known, or is to be looked up again. */
export async function plan(request: DeployBody, planning: Planning): Promise<PlanBody> {
  const before = await clusterOf(request, planning)
  const { isRefused, needsProxy, hasPorts, arch = DEFAULT_ARCH } = outline(request, before)
  const proxies = needsProxy ? await planning.proxies() : undefined
  if (isRefused || (proxies?.having.length === 0 && proxies.lacking.length > 0))
    return planOf(request, { ...before, proxies }, {}).body
  const running = runningOf(before.app)
  // An app that changes its architecture keeps none of its images.
  const kept = (running?.arch ?? DEFAULT_ARCH) === arch ? running : undefined
  const sources: ImageSources = {
    ...planning,
    pull: (name, _, machineId) => planning.pull(name, arch, machineId),
    pullerOf: services => pullerFor(request, before, services),
  }
  const { project, fileNames, reminders: tags } = applyTags(request.project, request.choices.tags, running)
  const refused = await refusedAnyway(request, { ...before, proxies }, { project, kept }, planning)
  if (refused !== undefined) return refused
  const { images, unsent, wanted, ...said } = await planImages({ ...request, project }, kept, sources)
  // The client knows only the file's image, and would send that in place of a tag that its registry lacks.
  for (const service of fileNames.keys()) for (const asked of [unsent, wanted]) delete asked[service]
  said.reminders.push(...tags)
  for (const job of (before.app && (await planning.stoppedJobs?.(before.app))) ?? [])
    said.reminders.push(`the job ${job} stays stopped; fleetctl start ${project.name} ${job} starts it`)
  const firewalls = hasPorts ? await planning.firewalls?.() : undefined
  const cluster = { ...(await clusterOf(request, planning)), proxies, firewalls }
  const body = await planWithHolders(request, cluster, images, planning)
  const reminders = [...said.reminders, ...(body.reminders ?? [])]
  const [unlocked = [], warning] = await Promise.all([planning.unlocked?.(), planning.warning?.()])
  const { revision } = planOf(request, cluster, images)
  const backups = revision?.data.length
    ? ((await planning.backups?.notesFor(cluster.app, revision)) ?? [])
    : []
  const dns =
    revision && needsProxy
      ? await planning.dns?.review(revision, running, proxies?.withoutDns ?? [])
      : undefined
  const releases = await releaseRemarks(revision, running, planning)
  return {
    ...body,
    notes: [
      ...said.notes,
      ...said.reminders,
      ...body.notes,
      ...(dns?.notes ?? []),
      ...releases.flatMap(({ notes }) => notes),
      ...backups,
      ...lockNotes(unlocked),
    ],
    ...(reminders.length > 0 && { reminders }),
    ...(warning && { warning }),
    refusals: [
      ...said.refusals,
      ...body.refusals,
      ...(dns?.refusals ?? []),
      ...releases.flatMap(({ refusals }) => refusals),
    ],
    unsent,
    wanted,
  }
}

/** `releaseRemarks` asks the machines for their facts, but only if the revision has something that an older one lacks. */
async function releaseRemarks(
  revision: Revision | undefined,
  running: Revision | undefined,
  planning: Planning,
): Promise<{ notes: string[]; refusals: string[] }[]> {
  if (revision === undefined) return []
  const checks = [
    ...(hasJobsOrHooks(revision) ? [jobRemarks] : []),
    ...(updatedServices(revision).length > 0 ? [autoUpdateRemarks] : []),
  ]
  const machines = checks.length === 0 ? undefined : await planning.machines?.()
  return machines === undefined ? [] : checks.map(check => check(revision, running, machines))
}

/**
 * `refusedAnyway` returns a plan with the refusals that no image can lift, if a registry is about to be asked. They are
 * those that stand both if the images turn out to be the ones that run, and if nothing is known of them.
 */
async function refusedAnyway(
  request: DeployBody,
  cluster: Cluster,
  { project, kept }: { project: Project; kept: Revision | undefined },
  planning: Planning,
): Promise<PlanBody | undefined> {
  if (planning.guess !== undefined) return undefined
  const images = await assumedImages({ ...request, project }, kept, planning)
  if (images === undefined) return undefined
  const body = await planWithHolders(request, cluster, images, planning)
  if (body.refusals.length === 0) return undefined
  // An image's own volume may be the one that --share names, or that the archive fills.
  const blind: DeployBody = { ...request, share: [], ...(request.start && { start: 'empty' }) }
  const { refusals: others } = await planWithHolders(blind, cluster, {}, planning)
  const refusals = body.refusals.filter(line => others.includes(line))
  return refusals.length === 0 ? undefined : { ...body, refusals }
}

function lockNotes(machines: readonly string[]): string[] {
  if (machines.length === 0) return []
  const verb = machines.length === 1 ? 'restarts' : 'restart'
  return [
    `${machines.join(', ')} ${verb} for updates without the reboot lock, so several machines may be down at once. Set coreos.update.reboot-strategy to etcd-lock in the user-data`,
  ]
}

/** `planWithHolders` asks the machines for old data, but only if fleet is about to choose a home. */
async function planWithHolders(
  request: DeployBody,
  cluster: Cluster,
  images: Record<string, ImageFacts>,
  planning: Planning,
): Promise<PlanBody> {
  const { body, revision, home = cluster.app?.head.home } = planOf(request, cluster, images)
  if (revision?.homeMetadata === undefined || home !== undefined) return body
  // The only machine becomes the home, and so finds the data that it has.
  const holders = cluster.view.machines.size < 2 ? [] : ((await planning.holders?.(revision.app)) ?? [])
  const unreachable = (await planning.unreachable?.()) ?? []
  const paths = cluster.view.machines.size < 2 ? [] : revision.data.map(keyOf).filter(isAppPath)
  const contents = paths.length === 0 ? undefined : await planning.contents?.(paths)
  return planOf(request, { ...cluster, holders, unreachable, contents }, images).body
}

/** `deploy` writes the revision of a plan, if the app is still as the plan found it. */
export async function deploy(request: DeployBody, planning: Planning): Promise<AppState> {
  const { project, index, images = {}, start, seed } = request
  const cluster = await clusterOf(request, planning)
  if ((cluster.app?.index ?? 0) !== index)
    throw new Refusal(409, `${project.name} has changed since the plan`, 'deploy again')
  const { body, revision, home }: Plan = planOf(request, cluster, images)
  if (revision === undefined) throw new Refusal(422, body.refusals.join('; '))
  if (revision.services.some(({ image }) => image.facts === undefined))
    throw new Refusal(400, 'the request lacks the images of its plan')
  if (seed === undefined && (start === 'restore' || body.seeds.length > 0))
    throw new Refusal(400, 'the request lacks the upload that its data starts with')
  for (const { image } of revision.services) if (image.isSent) await planning.secure(image.reference)
  const head: Head = headForDeploy(cluster.app, revision, cluster.view, {
    home,
    seed: seed && { ...seed, isRestore: start === 'restore' },
  })
  return await beginRollout(cluster.app, revision, head, request, planning)
}

/** `beginRollout` writes a revision and its head, which asks for a backup first if data may change. @throws HeadChanged */
export async function beginRollout(
  app: AppState | undefined,
  revision: Revision,
  head: Head,
  request: Pick<DeployBody, 'by' | 'skipsBackup'>,
  planning: Planning,
): Promise<AppState> {
  const wantsBackup = !request.skipsBackup && touchesData(app, revision, head)
  if (wantsBackup && planning.backups?.isOn(revision.app)) head.needsPoint = true
  const by = printable(String(request.by ?? '').slice(0, BY_CHARACTERS_MAX))
  const deployed = planning.now && { at: planning.now(), by }
  return await planning.store.write(revision.app, app, head, {
    ...revision,
    ...(deployed && { deployed }),
  })
}

async function clusterOf({ project }: DeployBody, { store, look, apps, policy }: Planning): Promise<Cluster> {
  const app = isAppName(project.name) ? await store.read(project.name) : undefined
  return { app, view: await look(), apps: await apps(), policy: await policy?.() }
}
