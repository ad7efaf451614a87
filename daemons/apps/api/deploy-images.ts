// The images of a plan: docs/apps-images.md, "Where an image comes from".

import { sentParts } from '#lib/apps/images/image.ts'
import { normalName, parseReference } from '#lib/apps/images/reference.ts'
import type { ImageFacts, Revision } from '#lib/apps/revision.ts'
import type { DeployBody, WantedImage } from '#lib/apps/shapes.ts'
import { own } from '#lib/apps/translate/field.ts'
import { type ProjectImage, projectImagesOf } from '#lib/apps/translate/images.ts'
import type { Arch } from '#lib/architecture.ts'
import { describeFailure } from '#lib/errors.ts'
import { inParallel } from '#lib/parallel.ts'
import { ImageUnavailable, PULLS_MAX, PullFailed } from '../docker/image.ts'
import type { PulledFacts } from '../docker/marks.ts'

export interface ImageSources {
  /** Pulls an image, on that machine if it can, and returns its facts. */
  pull(name: string, arch?: Arch, machineId?: string): Promise<ImageFacts>
  /** Names the machine that is to pull the image of these services. */
  pullerOf?(services: readonly string[]): string | undefined
  /** Keeps an image that this machine has until the plan is deployed. */
  keep?(reference: string): Promise<void>
  /** In milliseconds since 1970. Without it, no digest is too old. */
  now?(): number
  /** A dry run has this. It is called in place of a pull or a build, and returns facts by service if it has a guess. */
  guess?(image: ProjectImage, work: 'pull' | 'build'): Record<string, ImageFacts>
}

/** The records are by service, as in `PlanBody`. */
export interface PlannedImages {
  images: Record<string, ImageFacts>
  unsent: Record<string, string>
  wanted: Record<string, WantedImage>
  refusals: string[]
  notes: string[]
  reminders: string[]
}

type Outcome =
  | { kind: 'known'; facts: ImageFacts }
  /** `refusal` stands if the client cannot bring the image. */
  | { kind: 'wanted'; wanted: WantedImage; refusal: string }
  | { kind: 'refused'; refusal: string }
  | { kind: 'guessed'; images: Record<string, ImageFacts> }

/** `planImages` finds one image for each name: one that the request brings, that runs, or that the registry has. */
export async function planImages(
  request: DeployBody,
  running: Revision | undefined,
  sources: ImageSources,
): Promise<PlannedImages> {
  const planned: PlannedImages = {
    images: {},
    unsent: {},
    wanted: {},
    refusals: [],
    notes: [],
    reminders: [],
  }
  const [all, outcomes] = [projectImagesOf(request.project), new Map<ProjectImage, Outcome>()]
  const find = async (image: ProjectImage): Promise<void> => {
    const given = image.services.map(service => own(request.images, service)).find(Boolean)
    const outcome: Outcome = given
      ? { kind: 'known', facts: given }
      : await outcomeOf(image, runningFacts(image, running), request.pull, sources)
    outcomes.set(image, outcome)
  }
  await inParallel(all, find, PULLS_MAX)
  for (const image of all) {
    const [outcome, runs] = [outcomes.get(image)!, runningFacts(image, running)]
    if (outcome.kind === 'guessed') {
      Object.assign(planned.images, outcome.images)
      continue
    }
    if (outcome.kind === 'known') {
      await sources.keep?.(outcome.facts.reference)
      for (const service of image.services)
        planned.images[service] = unchanged(service, own(request.images, service) ?? outcome.facts, running)
      if (runs !== undefined && isSent(runs)) remark(image, outcome.facts, request.pull, planned)
      continue
    }
    const key = outcome.kind === 'wanted' && outcome.wanted.isBuilt ? 'build' : 'image'
    const line = `services.${image.services[0]}.${key}: ${outcome.refusal}`
    planned.refusals.push(line)
    if (outcome.kind === 'refused') continue
    for (const service of image.services) {
      planned.unsent[service] = line
      planned.wanted[service] = outcome.wanted
    }
  }
  return planned
}

/** `assumedImages` returns the images of a plan if no tag has moved, or undefined if the plan asks no registry. */
export async function assumedImages(
  request: DeployBody,
  running: Revision | undefined,
  { keep: _, ...sources }: ImageSources,
): Promise<Record<string, ImageFacts> | undefined> {
  let asksRegistry = false
  const guess: ImageSources['guess'] = (image, work) => {
    asksRegistry ||= work === 'pull'
    const runs = runningFacts(image, running)
    return runs === undefined ? {} : Object.fromEntries(image.services.map(service => [service, runs]))
  }
  const { images } = await planImages(request, running, { ...sources, guess })
  return asksRegistry ? images : undefined
}

/** Services of one name may run different images, if an older release deployed them. The built one counts. */
function runningFacts({ name }: ProjectImage, running: Revision | undefined): ImageFacts | undefined {
  const images = (running?.services ?? [])
    .map(({ image }) => image)
    .filter(image => normalName(image.name) === normalName(name))
  return (images.find(({ isSent }) => isSent) ?? images[0])?.facts
}

async function outcomeOf(
  image: ProjectImage,
  runs: PulledFacts | undefined,
  resolvesAgain: boolean,
  { pull, pullerOf, now, guess }: ImageSources,
): Promise<Outcome> {
  const isBuilt = image.builders.length > 0
  const want = (refusal: string, reason?: string): Outcome => ({
    kind: 'wanted',
    wanted: { isBuilt, ...(reason !== undefined && { reason }), ...(runs && !isBuilt && { running: runs }) },
    refusal,
  })
  if (image.origin === 'build' && guess) return { kind: 'guessed', images: guess(image, 'build') }
  if (image.origin === 'build') return want('its image was not sent. Deploy it with fleetctl')
  if (image.origin === 'client')
    return want(
      `its pull_policy forbids a pull, and this computer's Docker lacks ${image.name}. Build or load it`,
    )
  const isOld = (now?.() ?? 0) - (runs?.pulledAt ?? 0) >= image.ageMsMax
  if (runs !== undefined && !resolvesAgain && !isOld && image.ageMsMax > 0) {
    // A copy that was sent stays the client's image, so that a rebuild is noticed and no registry replaces it.
    const isClients = isSent(runs) && image.missingDockerfile === undefined
    if (!isClients) return { kind: 'known', facts: runs }
    if (isBuilt && guess) return { kind: 'guessed', images: guess(image, 'build') }
    return want(
      `${image.name} was sent from a computer, and this one lacks it. Add --pull to ask its registry`,
    )
  }
  if (guess) return { kind: 'guessed', images: guess(image, 'pull') }
  try {
    return { kind: 'known', facts: await pull(image.name, undefined, pullerOf?.(image.services)) }
  } catch (error) {
    const refusal = describeFailure(error)
    if (refusal === undefined) throw error
    // A login that has expired must not turn a pulled image into an old copy of the client's.
    if (error instanceof ImageUnavailable && (runs === undefined || isSent(runs)))
      return want(refusal, error.message)
    if (!(error instanceof PullFailed)) return { kind: 'refused', refusal }
    const policy = isBuilt ? 'pull_policy: build builds it' : "pull_policy: never sends this computer's copy"
    return { kind: 'refused', refusal: `${refusal}. Without a registry, ${policy}` }
  }
}

/** `unchanged` keeps a service's reference if the new one is only another name for it, so that nothing restarts. */
function unchanged(service: string, facts: ImageFacts, running: Revision | undefined): ImageFacts {
  const { reference: old, name, fileName } = running?.services.find(one => one.name === service)?.image ?? {}
  const contentOf = (reference: string): string => sentParts(reference)?.id ?? normalName(reference)
  // A redeploy to another tag of the same bytes changes the name, and leaves the reference.
  const tagOf = (reference: string): string => parseReference(fileName === undefined ? reference : name!).tag
  const isAlias = (reference: string): boolean =>
    contentOf(reference) === contentOf(facts.reference) &&
    (isSent(facts) || tagOf(reference) === parseReference(facts.reference).tag)
  return old !== undefined && isAlias(old) ? { ...facts, reference: old } : facts
}

/** `remark` says what becomes of a sent image that runs, and that the file would have pulled. */
function remark(
  { name, origin, ageMsMax }: ProjectImage,
  facts: ImageFacts,
  resolvesAgain: boolean,
  { notes, reminders }: PlannedImages,
): void {
  if (origin !== 'registry') return
  if (!isSent(facts))
    notes.push(`${name} now comes from its registry, in place of the copy that a computer had sent`)
  else if (!resolvesAgain && ageMsMax === Number.POSITIVE_INFINITY)
    reminders.push(`${name} stays a copy that a computer has sent; --pull asks its registry`)
}

function isSent({ reference }: ImageFacts): boolean {
  return sentParts(reference) !== undefined
}
