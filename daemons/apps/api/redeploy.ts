// The work behind POST /v1/apps/APP/redeploy (#lib/apps/redeploy.ts).

import { normalName, registryOf } from '#lib/apps/images/reference.ts'
import { isAppName } from '#lib/apps/names.ts'
import { pullerOf } from '#lib/apps/plan/pullers.ts'
import { chooseImages, type ImageChoice, planRedeploy } from '#lib/apps/plan/redeploy.ts'
import { checkTags } from '#lib/apps/plan/tags.ts'
import type { RedeployAnswer, RedeployBody, RedeployPlan } from '#lib/apps/redeploy.ts'
import type { ImageFacts } from '#lib/apps/revision.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { isMapping, own } from '#lib/apps/translate/field.ts'
import { DEFAULT_ARCH } from '#lib/architecture.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { inParallel } from '#lib/parallel.ts'
import { ImageUnavailable, PULLS_MAX } from '../docker/image.ts'
import { HeadChanged } from '../store/store.ts'
import { beginRollout, isFacts, type Planning } from './deploy.ts'
import { failureOf, Refusal } from './refusal.ts'

/** Each try pulls again, so that a slow pull cannot bring back an image that a later redeploy has replaced. */
const TRIES_MAX = 3

type Outcome =
  Exclude<RedeployAnswer, { kind: 'begun' }> | { kind: 'begun'; plan: RedeployPlan; app: AppState }

interface Found {
  images: Record<string, ImageFacts>
  refusals: string[]
}

/** `readRedeploy` checks a request. @throws Refusal */
export function readRedeploy(value: unknown): RedeployBody {
  const { tags, stopsAfter, planned, by, skipsBackup, isRestricted } = (value ?? {}) as Partial<RedeployBody>
  const isFlag = (flag: unknown = false): boolean => typeof flag === 'boolean'
  const isPlan = Number.isSafeInteger(planned?.index) && isMapping(planned?.images)
  const fields = {
    stopsAfter: [undefined, 'plan', 'dry-run'].includes(stopsAfter),
    isRestricted: isFlag(isRestricted),
    // The facts of a plan are believed, and a restricted caller could leave a label out of them.
    planned:
      planned === undefined || (!isRestricted && isPlan && Object.values(planned.images).every(isFacts)),
    skipsBackup: isFlag(skipsBackup) && !(isRestricted && skipsBackup),
    by: by === undefined || typeof by === 'string',
  }
  const [invalid] = Object.entries(fields).find(([, isValid]) => !isValid) ?? []
  if (invalid !== undefined) throw new Refusal(400, `the request has an invalid ${invalid}`)
  try {
    checkTags(tags)
  } catch (error) {
    throw error instanceof UserError ? new Refusal(400, error.message, error.hint) : error
  }
  return value as RedeployBody
}

/** `redeploy` plans new images for an app, and begins their roll-out unless the request stops before. */
export async function redeploy(name: string, request: RedeployBody, planning: Planning): Promise<Outcome> {
  for (let tries = 1; tries <= TRIES_MAX; tries++)
    try {
      return await attempt(name, request, planning)
    } catch (error) {
      if (!(error instanceof HeadChanged)) throw error
    }
  return { kind: 'busy', reason: `${name} keeps changing; wait until that is done` }
}

async function attempt(name: string, request: RedeployBody, planning: Planning): Promise<Outcome> {
  const { planned, stopsAfter } = request
  const app = isAppName(name) ? await planning.store.read(name) : undefined
  const choice = chooseImages(app, request, await planning.look())
  if (choice.kind !== 'chosen') return choice
  if (planned !== undefined && planned.index !== choice.app.index)
    throw new Refusal(409, `${name} has changed since the plan`, 'run the command again to see the new one')
  const { images, refusals } = await findImages(choice, request, planning)
  if (refusals.length > 0) return { kind: 'refused', refusals }
  // A pull takes long. "Nothing new" and a plan must be true of the app as it is now, and they write no head.
  if ((await planning.store.read(name))?.index !== choice.app.index) throw new HeadChanged(name)
  const outcome = planRedeploy(choice, request, images, await planning.look())
  if (stopsAfter === 'dry-run' && (outcome.kind === 'ready' || outcome.kind === 'unchanged'))
    return withGuesses(choice, outcome)
  if (outcome.kind !== 'ready') return outcome
  const { plan, revision, head } = outcome
  if (stopsAfter !== undefined) return { kind: 'planned', plan }
  return { kind: 'begun', plan, app: await beginRollout(choice.app, revision, head, request, planning) }
}

async function findImages(
  { app, running, names }: ImageChoice,
  { planned, stopsAfter, isRestricted }: RedeployBody,
  { pull, look }: Planning,
): Promise<Found> {
  const found: Found = { images: {}, refusals: [] }
  const view = await look()
  const find = async (name: string): Promise<void> => {
    const { name: service, image } = running.services.find(one => names.get(one.name) === name)!
    const runs = image.isSent || normalName(image.name) !== normalName(name) ? undefined : image.facts
    const given = own(planned?.images, name)
    if (planned !== undefined && given === undefined)
      throw new Refusal(400, 'the request lacks the images of its plan')
    // A digest cannot move, so its registry need not be up.
    const known = given ?? (name.includes('@') ? runs : undefined)
    // Another tag of an image mostly has the same volumes and health check, and another ID.
    const { id: _, ...alike } = image.facts ?? ({} as ImageFacts)
    const guess =
      stopsAfter === 'dry-run' ? (runs ?? { ...alike, reference: name, orlopLabels: [] }) : undefined
    const users = [...names.keys()].filter(one => names.get(one) === name)
    try {
      const puller = pullerOf(running, users, app.head.home, view)
      found.images[name] = known ?? guess ?? (await pull(name, running.arch ?? DEFAULT_ARCH, puller))
    } catch (error) {
      if (describeFailure(error) === undefined || failureOf(error)?.code === 503) throw error
      // The usual advice names the user of the cluster's login, and a job's log may be public.
      const why =
        isRestricted && error instanceof ImageUnavailable
          ? `cannot pull ${name}: its registry lacks or denies it; check that it is pushed, and fleetctl login ${registryOf(name)}`
          : describeFailure(error)
      found.refusals.push(`${service}: ${why}`)
    }
  }
  await inParallel([...new Set(names.values())], find, PULLS_MAX)
  // The pulls end in any order.
  found.refusals.sort()
  return found
}

/** A dry run cannot know whether a tag has moved. */
function withGuesses(
  { app, names }: ImageChoice,
  outcome: { kind: 'ready'; plan: RedeployPlan } | Extract<RedeployAnswer, { kind: 'unchanged' }>,
): Outcome {
  const { changes = [], notes } = outcome.kind === 'ready' ? outcome.plan : { notes: outcome.notes }
  const uncertain = [...names]
    .filter(([service, name]) => !name.includes('@') && !changes.some(one => one.name === service))
    .map(([name]) => ({ sign: '~' as const, name, detail: 'restarts if the pull gives another image' }))
  if (outcome.kind === 'unchanged' && uncertain.length === 0) return outcome
  const note = `a dry run does not pull ${[...new Set(names.values())].join(', ')}, and so cannot tell whether an image exists or fits`
  const plan = { app: app.name, revision: app.head.last + 1, index: app.index, images: {} }
  return { kind: 'planned', plan: { ...plan, changes: [...changes, ...uncertain], notes: [...notes, note] } }
}
