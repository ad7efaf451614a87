// Which images the cluster updates by itself: docs/apps-images.md, "Images stay fresh".

import { parseDuration } from '../../cli/duration.ts'
import { normalName, parseReference } from '../images/reference.ts'
import type { AutoUpdate, Choices, Service } from '../revision.ts'
import type { Context, Draft } from './draft.ts'

const PODMAN = 'io.containers.autoupdate'
const WATCHTOWER = 'com.centurylinklabs.watchtower'
const ENABLE = `${WATCHTOWER}.enable`
const MONITOR_ONLY = `${WATCHTOWER}.monitor-only`
const COOLDOWN = `${WATCHTOWER}.cooldown-delay`
/** The cluster remembers only so many moves of a tag, at one a day. */
const COOLDOWN_DAYS_MAX = 30
const DAY_MS = 86_400_000
/** Go's spellings, by which Watchtower reads its labels. */
const [TRUE, FALSE] = [/^(1|t|true)$/i, /^(0|f|false)$/i]
/** Programs that look for newer images by the tags of Docker's containers. Some names are common, so they have an owner. */
const UPDATER =
  /(^|\/)(watchtower|diun|wud|whats-up-docker|ouroboros|tugtainer|dockcheck|(containrrr|mazzolino)\/shepherd|shizunge\/gantry|sergi0g\/cup|codeswhat\/drydock)$/
const UPDATER_LABEL = /^(diun|wud|com\.ouroboros|com\.centurylinklabs\.watchtower)\./

/** `UpdateChoice` is what the labels and the flag ask for one service. `place` is where a refusal points. */
type UpdateChoice = { kind: 'none' | 'never' | 'monitor' | 'all' } | { kind: 'update'; place: string }

/** `updateLabelOf` names the label by which a service asks for updates, if it has one. */
export function updateLabelOf(labels: Readonly<Record<string, unknown>>): string | undefined {
  // Podman takes `image` for `registry`.
  if (labels[PODMAN] === 'registry' || labels[PODMAN] === 'image') return PODMAN
  return TRUE.test(`${labels[ENABLE]}`) ? ENABLE : undefined
}

/** `withAutoUpdates` marks the services whose images are updated or monitored. Those with one image share a mark. */
export function withAutoUpdates(
  services: readonly Service[],
  drafts: ReadonlyMap<string, Draft>,
  context: Context,
): Service[] {
  const { report, input } = context
  const choice = input.choices.autoUpdate
  for (const draft of drafts.values()) noteUpdater(draft)
  if (choice === 'off') return [...services]
  for (const name of Array.isArray(choice) ? choice : [])
    if (!drafts.has(name))
      report.refuse(
        `--auto-update ${name}`,
        'the app has no such service',
        'Give the list again without it, or remove all with --auto-update=',
      )
  const marks = new Map<string, AutoUpdate | undefined>()
  const groups = Map.groupBy(services, ({ name, image }) => (image.isSent ? name : normalName(image.name)))
  for (const group of groups.values()) {
    const mark = markOf(group, drafts, choice)
    for (const { name } of group) marks.set(name, mark)
  }
  return services.map(service => {
    const autoUpdate = marks.get(service.name)
    return autoUpdate === undefined ? service : { ...service, autoUpdate }
  })
}

function markOf(
  group: readonly Service[],
  drafts: ReadonlyMap<string, Draft>,
  choice: Choices['autoUpdate'],
): AutoUpdate | undefined {
  const members = group.map(({ name }) => drafts.get(name)!)
  const requests = members.map(draft => ({ draft, ...updateChoiceOf(draft, choice) }))
  const first = (kind: UpdateChoice['kind']) => requests.find(request => request.kind === kind)
  const { report } = members[0]!.context
  const fixed = whyFixed(group[0]!)
  if (fixed !== undefined) {
    for (const request of requests)
      if (request.kind === 'update' && !wasFixed(request.draft))
        report.refuse(request.place, `${request.draft.name} cannot be updated: ${fixed.why}`, fixed.wayOut)
      else if (request.kind !== 'none' && request.kind !== 'never')
        report.noteFor(request.draft.name, `an image that is ${fixed.word} is not updated`)
    return undefined
  }
  const [named, against] = [first('update'), first('monitor') ?? first('never')]
  if (named !== undefined && against !== undefined)
    report.note(
      `${named.draft.name} is not updated, because it shares its image with ${against.draft.name}, whose label forbids that`,
    )
  if (against !== undefined) return against.kind === 'monitor' ? { mode: 'monitor' } : undefined
  if (named === undefined && first('all') === undefined) return undefined
  const delays = members.flatMap(cooldownOf)
  return { mode: 'update', ...(delays.length > 0 && { cooldownMs: Math.max(...delays) }) }
}

function updateChoiceOf({ name, labels, field, stepOf }: Draft, choice: Choices['autoUpdate']): UpdateChoice {
  // A step inherits the labels of its service, also if it has another image.
  const own = stepOf === undefined ? Object.fromEntries(labels) : {}
  if (TRUE.test(own[MONITOR_ONLY] ?? '')) return { kind: 'monitor' }
  if (Array.isArray(choice) && choice.includes(name))
    return { kind: 'update', place: `--auto-update ${name}` }
  if (FALSE.test(own[ENABLE] ?? '') || own[PODMAN] === 'disabled') return { kind: 'never' }
  const label = updateLabelOf(own)
  if (label !== undefined) return { kind: 'update', place: `${field.get('labels').place}.${label}` }
  return { kind: choice === 'all' ? 'all' : 'none' }
}

function whyFixed({ image }: Service): { word: string; why: string; wayOut: string } | undefined {
  // Before its build, a service that runs the build of another has only this name for it.
  if (image.isSent || /^localhost\/.*:unbuilt$/.test(image.name))
    return {
      word: 'built or sent',
      why: 'its image is built or sent, and comes from no registry',
      wayOut: 'Take this out, or push the image and name only its tag',
    }
  if (!image.name.includes('@')) return undefined
  return {
    word: 'pinned',
    why: 'its image is pinned to a digest',
    wayOut: 'Take this out, or name only the tag',
  }
}

/** An earlier release ignored the labels, and a redeploy may pin a marked image. Such an app keeps deploying. */
function wasFixed({ name, context: { input } }: Draft): boolean {
  const { services = [], choices } = input.running ?? {}
  const old = services.find(one => one.name === name)
  if (old === undefined || whyFixed(old) === undefined) return false
  const isNamed = Array.isArray(choices?.autoUpdate) && choices.autoUpdate.includes(name)
  return isNamed || updateLabelOf((old.container.Labels ?? {}) as Record<string, string>) !== undefined
}

/** Watchtower adds days and weeks to Go's units. */
function cooldownOf({ labels, field, stepOf }: Draft): number[] {
  const text = labels.get(COOLDOWN)
  if (text === undefined || stepOf !== undefined) return []
  const inHours = text.replaceAll(
    /([\d.]+)([dw])/g,
    (_, count, unit) => `${count * (unit === 'd' ? 24 : 168)}h`,
  )
  const ms = parseDuration(inHours) ?? -1
  if (ms >= 0 && ms <= COOLDOWN_DAYS_MAX * DAY_MS) return [Math.ceil(ms)]
  field.report.refuse(
    `${field.get('labels').place}.${COOLDOWN}`,
    `it is not a duration of up to ${COOLDOWN_DAYS_MAX} days`,
    'Write it as 0, 12h, 3d or 1w',
  )
  return []
}

function noteUpdater({ name, image, labels, stepOf, context: { report } }: Draft): void {
  if (stepOf !== undefined) return
  if (UPDATER.test(parseReference(image).repository.toLowerCase()))
    report.note(
      `${name} does nothing here: containers are created from digests, so it never finds a newer image. Take it out, with its mount of Docker's socket. The cluster reports newer images itself, and installs those of the services that have the label ${PODMAN}: registry, or all with --auto-update all`,
    )
  for (const label of labels.keys())
    if (UPDATER_LABEL.test(label) && ![ENABLE, MONITOR_ONLY, COOLDOWN].includes(label))
      report.noteFor(name, `the label ${label} has no effect on the cluster's updates of images`)
  if (!['registry', 'image', 'disabled'].includes(labels.get(PODMAN) ?? 'disabled'))
    report.noteFor(name, `the label ${PODMAN} has no effect unless it is registry or disabled`)
  for (const label of [ENABLE, MONITOR_ONLY])
    if (![TRUE, FALSE].some(word => word.test(labels.get(label) ?? 'true')))
      report.noteFor(name, `the label ${label} has no effect unless it is true or false`)
}
