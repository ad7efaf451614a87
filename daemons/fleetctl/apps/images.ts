// What `fleetctl apps` prints about newer images.

import { dateText, imageText, installCommand } from '#lib/apps/auto-update/status.ts'
import type { AppBody } from '#lib/apps/shapes.ts'

/** `imageNotes` has a line for each image of an app that is out of date, for the list of all apps. */
export function imageNotes({ name: app, images = [] }: AppBody): string[] {
  return images.flatMap(({ name, autoUpdate, newer }) => {
    if (newer === undefined) return []
    const fate =
      autoUpdate?.mode !== 'update'
        ? ''
        : newer.state === 'reported'
          ? ', which is held'
          : ', whose update waits'
    return `${app}: ${name} has a newer image since ${dateText(newer.since)}${fate}`
  })
}

/** `imageLines` says how each image of one app stands. */
export function imageLines({ name: app, images = [] }: AppBody, now: number): string[] {
  return images.flatMap(image => {
    const { name, services, newer } = image
    const line = `image ${name} (${services.join(', ')}): ${imageText(image, now)}`
    if (newer === undefined) return line
    // A held image may need more than a command, as a database's next major version does.
    const lead =
      newer.state !== 'reported'
        ? 'to install it now'
        : newer.why === undefined
          ? 'to install it'
          : 'once you have dealt with that'
    return [line, `  ${lead}: ${installCommand(app, image)}`]
  })
}
