// The troubles and the weekly message about the images of apps.

import { DAY_MS, WEEK_MS } from '../apps/auto-update/asking.ts'
import { needsPerson } from '../apps/auto-update/status.ts'
import { registryOf } from '../apps/images/reference.ts'
import type { AppsBody } from '../apps/shapes.ts'
import type { Trouble } from './shapes.ts'
import { counted } from './words.ts'

const FAILING_MS = 3 * DAY_MS
/** A notice is cut at 300 characters. */
const LIST_LENGTH_MAX = 280

/** `imageTroubles` warns once for each registry that has told nothing about an image for three days. */
export function imageTroubles(body: AppsBody | undefined, now: number): Trouble[] {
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
  for (const { app, name, autoUpdate } of stale) {
    const text = `${name} (${app}${autoUpdate?.mode === 'update' ? ', held' : ''})`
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
