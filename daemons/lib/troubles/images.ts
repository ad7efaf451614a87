// The troubles and the weekly message about the images of apps.

import { DAY_MS, WEEK_MS } from '../apps/auto-update/asking.ts'
import type { ImageBody } from '../apps/auto-update/shapes.ts'
import { installCommand, needsPerson } from '../apps/auto-update/status.ts'
import { registryOf } from '../apps/images/reference.ts'
import type { AppBody, AppsBody } from '../apps/shapes.ts'
import { isStopped } from './routes.ts'
import type { Trouble } from './shapes.ts'
import { counted } from './words.ts'

const FAILING_MS = 3 * DAY_MS
/** A notice is cut at 300 characters. */
const LIST_LENGTH_MAX = 280

/** `imageTroubles` tells of the cases in which an image waits for a person, and cannot wait for the weekly message. */
export function imageTroubles(body: AppsBody | undefined, now: number): Trouble[] {
  const ofApps = (body?.apps ?? []).flatMap(app =>
    (app.images ?? []).flatMap(image => troublesOfImage(app, image)),
  )
  return [...ofApps, ...registryTroubles(body, now)]
}

function troublesOfImage({ name: app, phase, services }: AppBody, image: ImageBody): Trouble[] {
  const { name, autoUpdate, newer } = image
  if (newer === undefined || autoUpdate?.mode !== 'update') return []
  if (newer.behind !== undefined)
    return [
      {
        key: `image behind ${app} ${name}`,
        level: 'warn',
        what: `${app}: ${name} and ${newer.behind} may not match`,
        why: `Only the second was updated. The first is held, because ${newer.why}`,
        command: `fleetctl apps ${app}`,
      },
    ]
  const ill = services.find(
    one => image.services.includes(one.name) && one.ready < one.wanted && !isStopped(one),
  )
  if (ill === undefined || phase !== 'running' || newer.state === 'reported' || ill.cause?.kind === 'home')
    return []
  return [
    {
      key: `image waits ${app} ${name}`,
      level: 'warn',
      what: `${app}: ${ill.name} is not healthy, and has a newer image`,
      why: 'Only a healthy app is updated by itself. If that image is the fix, install it',
      command: installCommand(app, image),
      alert: { source: `app ${app}` },
    },
  ]
}

/** One warning stands for all images of a registry that has told nothing for three days. */
function registryTroubles(body: AppsBody | undefined, now: number): Trouble[] {
  const failing = imagesIn(body).filter(({ failure }) => failure && now - failure.since >= FAILING_MS)
  return [...Map.groupBy(failing, ({ name }) => registryOf(name))].map(([registry, images]) => {
    const { app, name, failure } = images[0]!
    const more = new Set(images.map(image => image.name)).size - 1
    return {
      key: `registry ${registry}`,
      level: 'warn',
      what: `${app}: ${name}${more > 0 ? ` and ${counted(more, 'other image')}` : ''} cannot be kept fresh`,
      why: failure!.why,
      since: failure!.since,
      command: `fleetctl apps ${app}`,
    }
  })
}

/** `imageNews` lists the images that stay out of date. Its key changes once a week, and each key is told once. */
export function imageNews(body: AppsBody | undefined, now: number): Trouble[] {
  const at = body?.imagesReportedAt
  const stale = imagesIn(body).filter(image => needsPerson(image, now))
  if (at === undefined || now - at >= WEEK_MS || stale.length === 0) return []
  // A marked image comes first, since its owner believes it fresh.
  stale.sort((a, b) => Number(b.autoUpdate?.mode === 'update') - Number(a.autoUpdate?.mode === 'update'))
  const shown: string[] = []
  for (const { app, name, newer } of stale) {
    const fate = newer!.state !== 'reported' ? ', waits' : newer!.why === undefined ? '' : ', held'
    const text = `${name} (${app}${fate})`
    if ([...shown, text].join(', ').length <= LIST_LENGTH_MAX) shown.push(text)
  }
  const more = stale.length - shown.length
  return [
    {
      key: `newer images ${at}`,
      level: 'warn',
      what: `${counted(stale.length, 'image')} of apps ${stale.length === 1 ? 'is' : 'are'} out of date`,
      why: `${shown.join(', ')}${more > 0 ? ` and ${more} more` : ''}`,
      since: at,
      command: 'fleetctl apps',
    },
  ]
}

function imagesIn(body: AppsBody | undefined) {
  return (body?.apps ?? []).flatMap(({ name: app, images = [] }) => images.map(image => ({ app, ...image })))
}
