// The images of a project, and where each comes from: docs/apps-images.md, "Where an image comes from".

import { isDeepStrictEqual } from 'node:util'
import { normalName } from '../images/reference.ts'
import type { Project } from '../project.ts'
import { containersOf } from './containers.ts'
import type { Draft } from './draft.ts'
import { own } from './field.ts'
import { dockerfilesOf, type ImageNeed, imagesOf } from './needs.ts'
import { Report } from './report.ts'

const DAY_MS = 86_400_000
const UNIT_MS = { w: 7 * DAY_MS, d: DAY_MS, h: 3_600_000, m: 60_000, s: 1_000 }
const NAMED_AGES_MS = { always: 0, daily: DAY_MS, weekly: 7 * DAY_MS }
/** Compose asks no registry under these values of `pull_policy`. */
const UNPULLED = ['never', 'build']

/** `ProjectImage` is one image with all services that name it, in any spelling. */
export interface ProjectImage {
  /** As its first service names it. Without `image`, that is the name that Compose gives a build. */
  name: string
  /** Those with `build` come first. */
  services: string[]
  /** The services that Compose is asked to build, if the image is built. */
  builders: string[]
  /** `client` is the copy that the client's Docker has. */
  origin: 'build' | 'registry' | 'client'
  /** Set if a service has `build`, and is not built because the client lacks this file. */
  missingDockerfile?: string
  /** A deploy looks the tag up again if the last lookup is this old. */
  ageMsMax: number
}

interface User extends ImageNeed {
  /** The other names that its `build` gives the image. */
  tags: string[]
  missingDockerfile: string | undefined
}

/** `projectImagesOf` groups the services by their image. A wrong shape is passed over, as in `imagesOf`. */
export function projectImagesOf(project: Project): ProjectImage[] {
  const users = usersOf(project)
  const builders = users.filter(({ isBuilt }) => isBuilt)
  const keyOf = (user: User): string => {
    const key = normalName(user.name)
    if (builders.some(({ name }) => normalName(name) === key)) return key
    return normalName(builders.find(one => canBuild(one) && one.tags.includes(key))?.name ?? key)
  }
  const groups = Map.groupBy([...builders, ...users.filter(({ isBuilt }) => !isBuilt)], keyOf)
  return [...groups.values()].map(imageOf).sort((a, b) => (a.services[0]! < b.services[0]! ? -1 : 1))
}

function usersOf({ name: app, compose, sources }: Project): User[] {
  const services = new Map(containersOf(compose, new Report()).map(one => [one.name, one]))
  const dockerfiles = dockerfilesOf(compose)
  return imagesOf(compose).flatMap(need => {
    const { field, origin } = services.get(need.service)!
    const build = field.get('build')
    const path = dockerfiles.get(need.service)
    const user = {
      ...need,
      tags: build.get('tags').texts().map(normalName),
      missingDockerfile: path !== undefined && own(sources, path)?.kind === 'missing' ? path : undefined,
    }
    if (need.name !== '') return user
    if (origin.kind === 'step') return { ...user, name: `${app}-${origin.of}` }
    // Compose pulls only a name that the file gives.
    return need.isBuilt ? { ...user, name: `${app}-${need.service}`, pullPolicy: 'build' } : []
  })
}

/** Under `pull_policy: build` nothing else will do, so Compose is left to say what is missing. */
function canBuild({ isBuilt, missingDockerfile, pullPolicy }: User): boolean {
  return isBuilt && (missingDockerfile === undefined || pullPolicy === 'build')
}

function imageOf(users: readonly User[]): ProjectImage {
  const builders = users.filter(canBuild)
  const isBuilt = builders.some(({ pullPolicy }) => ageMsOf(pullPolicy) === Number.POSITIVE_INFINITY)
  const deciding = users.some(user => user.isBuilt) ? users.filter(user => user.isBuilt) : users
  const isPulled = deciding.some(({ pullPolicy }) => !UNPULLED.includes(pullPolicy))
  const missingDockerfile = builders.length === 0 ? users[0]!.missingDockerfile : undefined
  return {
    name: users[0]!.name,
    services: users.map(({ service }) => service),
    builders: builders.map(({ service }) => service),
    origin: isBuilt ? 'build' : isPulled ? 'registry' : 'client',
    ...(missingDockerfile !== undefined && { missingDockerfile }),
    ageMsMax: Math.min(...users.map(({ pullPolicy }) => ageMsOf(pullPolicy))),
  }
}

/** `ageMsOf` reads `always`, `daily`, `weekly` and the likes of `every_1d12h`. Any other policy keeps a digest. */
function ageMsOf(policy: string): number {
  if (!/^every_(\d+[wdhms])+$/.test(policy)) return own(NAMED_AGES_MS, policy) ?? Number.POSITIVE_INFINITY
  return policy
    .matchAll(/(\d+)([wdhms])/g)
    .reduce((sum, [, count, unit]) => sum + Number(count) * own(UNIT_MS, unit!)!, 0)
}

/** `settleImages` gives the services that share a build one image, and takes `build` from those that are pulled. */
export function settleImages(drafts: ReadonlyMap<string, Draft>, project: Project): void {
  for (const image of projectImagesOf(project)) {
    const users = image.services.map(service => drafts.get(service)!)
    noteImage(image, users)
    for (const draft of users) {
      const { app, input } = draft.context
      if (image.origin !== 'build') draft.isBuilt = false
      else if (draft !== users[0] && own(input.images, draft.name) === undefined) {
        // Before the build, as in `--print`, the name that the first service gets stands for the image.
        draft.isBuilt = false
        draft.image = `localhost/${app}/${users[0]!.name.toLowerCase()}:unbuilt`
      }
    }
  }
}

function noteImage(
  { name, origin, builders, missingDockerfile }: ProjectImage,
  users: readonly Draft[],
): void {
  const first = users[0]!
  const { report } = first.context
  if (missingDockerfile !== undefined) {
    const instead = origin === 'registry' ? `${name} is pulled` : `this computer's ${name} is sent`
    report.note(`${first.name} is not built, since ${missingDockerfile} is missing: ${instead}`)
  } else if (origin === 'registry' && builders.length > 0)
    report.note(`${first.name} is built only if its registry lacks ${name}, because of its pull_policy`)
  if (origin !== 'build') return
  const buildOf = (draft: Draft): unknown => draft.field.get('build').value
  for (const draft of users.slice(1).filter(({ stepOf }) => stepOf === undefined))
    if (!draft.isBuilt) report.noteFor(draft.name, `other services run the image that ${first.name} builds`)
    else if (!isDeepStrictEqual(buildOf(draft), buildOf(first)))
      report.note(
        `${first.name} and ${draft.name} build ${name} in different ways, and both run the build that ends last. Give each its own image name`,
      )
}
