import { normalName, parseReference, registryOf } from '../images/reference.ts'
import type { AutoUpdate, Image, Revision } from '../revision.ts'
import { shortHash } from '../rollout/tried.ts'
import type { AppState } from '../rollout/view.ts'

/** `Use` is a tag that an app runs, with all its services that have it. */
export interface Use {
  app: AppState
  running: Revision
  /** Its `normalName`. */
  name: string
  services: string[]
  image: Image
  /** The running one, cut by `shortHash`. */
  digest: string
  /** When the tag had that digest; 0 if that is not known. */
  pulledAt: number
  mark: AutoUpdate | undefined
}

/** `usesOf` returns the tags of an app's running revision. A sent or pinned image has none that could move. */
export function usesOf(app: AppState, now: number): Use[] {
  const running = app.revisions.get(app.head.good)
  if (running === undefined || app.head.phase === 'removing' || running.choices.autoUpdate === 'off')
    return []
  const pulled = running.services.filter(
    ({ image }) => !image.isSent && !image.name.includes('@') && image.reference.includes('@'),
  )
  return [...Map.groupBy(pulled, ({ image }) => normalName(image.name))].map(([name, group]) => {
    const { image, autoUpdate } = group[0]!
    const { pulledAt = 0 } = (image.facts ?? {}) as { pulledAt?: number }
    return {
      ...{ app, running, name, image },
      services: group.map(service => service.name),
      digest: shortHash(parseReference(image.reference).digest),
      // After a pull by a clock that was ahead, every answer would seem older than the pull.
      pulledAt: pulledAt > now ? 0 : pulledAt,
      // A redeploy can give a marked service the tag of one that is not, and those then change together.
      mark: group.every(one => one.autoUpdate?.mode === autoUpdate?.mode) ? autoUpdate : undefined,
    }
  })
}

/** `siblingsOf` returns the other updated images of an app with the same publisher and tag, as `a/ml:2` for `a/server:2`. */
export function siblingsOf({ app, name }: Use, now: number): Use[] {
  const familyOf = (text: string): string | undefined => {
    const { repository, tag } = parseReference(text)
    const publisher = repository.split('/').slice(0, -1).join('/')
    // Neither a registry nor Docker's library, which mirrors have too, makes its images one release.
    const isShared = publisher === '' || publisher === registryOf(text) || publisher.endsWith('/library')
    return isShared ? undefined : `${publisher}:${tag}`
  }
  const family = familyOf(name)
  if (family === undefined) return []
  return usesOf(app, now).filter(
    other => other.name !== name && other.mark?.mode === 'update' && familyOf(other.name) === family,
  )
}
