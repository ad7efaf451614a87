// The tags that replace those of the Compose file. A revision remembers one in `Image.fileName`, so a rollback, a
// failed roll-out and a recovery each leave the tags of the revision that then runs.

import { UserError } from '../../errors.ts'
import { fieldsOf } from '../../object.ts'
import { nearest } from '../../text/nearest.ts'
import { normalName } from '../images/reference.ts'
import type { Project } from '../project.ts'
import { readTagWords } from '../redeploy.ts'
import type { Revision } from '../revision.ts'
import { withAllContainers } from '../translate/containers.ts'
import { isMapping, own } from '../translate/field.ts'
import { type ProjectImage, projectImagesOf } from '../translate/images.ts'
import { Report } from '../translate/report.ts'

const NAMES_SHOWN_MAX = 8

export interface TaggedProject {
  /** With the tags in its `image`s, and without the `build`s that they replace. */
  project: Project
  /** By service that has such a tag, its image in the file. */
  fileNames: ReadonlyMap<string, string>
  reminders: string[]
  refusals: string[]
}

/** `withTag` gives an image's name another tag or digest. The repository keeps its spelling. */
export function withTag(name: string, tag: string): string {
  const repository = name.replace(/@.*/s, '').replace(/:[^:/]*$/, '')
  return tag.startsWith('@') ? `${repository}${tag}` : `${repository}:${tag}`
}

/** `checkTags` checks the tags of a request. With `mayEnd`, an empty one passes. @throws UserError */
export function checkTags(tags: unknown, { mayEnd = false } = {}): void {
  if (!isMapping(tags) || !Object.values(tags).every(tag => typeof tag === 'string'))
    throw new UserError('the request has invalid tags')
  readTagWords(
    Object.entries(tags).map(([name, tag]) => `${name}=${tag}`),
    { mayEnd },
  )
}

/** `serviceAdvice` helps with a name that is none of an app's services. */
export function serviceAdvice(name: string, services: readonly string[]): string {
  const meant = nearest(name, services)
  if (meant !== undefined) return `Did you mean ${meant}?`
  return `Name one of ${services.slice(0, NAMES_SHOWN_MAX).join(', ')}${services.length > NAMES_SHOWN_MAX ? ', …' : ''}`
}

/**
 * `applyTags` puts the tags of `--tag` into a project, and those that the running revision remembers. A tag belongs to
 * the file's image and not to a service, so a new job with that image runs the same code as the others.
 *
 * @throws UserError for a value of the wrong form
 */
export function applyTags(
  project: Project,
  tags: Readonly<Record<string, string>> = {},
  running?: Revision,
): TaggedProject {
  checkTags(tags, { mayEnd: true })
  const report = new Report()
  const services = { ...fieldsOf(fieldsOf(withAllContainers(project?.compose)).services) }
  const [fileNames, reminders] = [new Map<string, string>(), [] as string[]]
  const remembers = running?.services.some(({ image }) => image.fileName !== undefined)
  if (Object.keys(tags).length === 0 && !remembers) return { project, fileNames, reminders, refusals: [] }
  for (const name of Object.keys(tags))
    if (!Object.hasOwn(services, name))
      report.refuse(
        `--tag ${name}`,
        'the app has no such service',
        serviceAdvice(name, Object.keys(services)),
      )
  for (const image of projectImagesOf(project)) {
    const hasName = fieldsOf(services[image.services[0]!]).image !== undefined
    const name = chosenName(image, hasName, tags, running, report)
    if (name === undefined) continue
    // The copy that a computer has sent may run under the same name, and would be kept.
    const isSent = running?.services.some(one => one.image.isSent && image.services.includes(one.name))
    for (const service of image.services) {
      const { build: _, pull_policy: policy, ...rest } = fieldsOf(services[service])
      const isKept = policy !== undefined && policy !== 'never' && policy !== 'build'
      const pulling = isSent ? { pull_policy: 'always' } : isKept && { pull_policy: policy }
      services[service] = { ...rest, ...pulling, image: name }
      fileNames.set(service, image.name)
    }
    if (image.origin === 'registry' && normalName(name) === normalName(image.name)) continue
    const replaced = image.origin === 'build' ? 'a build' : `the file's ${image.name}`
    reminders.push(
      `${image.services.join(', ')}: ${name} runs in place of ${replaced}, until --tag ${image.services[0]}=`,
    )
  }
  const compose = { ...fieldsOf(project.compose), services }
  return { project: { ...project, compose }, fileNames, reminders, refusals: report.refusals }
}

/** Returns undefined if the image is the file's own. */
function chosenName(
  { name: fileName, services }: ProjectImage,
  hasName: boolean,
  tags: Readonly<Record<string, string>>,
  running: Revision | undefined,
  report: Report,
): string | undefined {
  const remembered = running?.services.find(
    ({ image }) => image.fileName !== undefined && normalName(image.fileName) === normalName(fileName),
  )?.image.name
  const [first, ...others] = services.filter(service => own(tags, service) !== undefined)
  if (first === undefined) return hasName ? remembered : undefined
  const tag = tags[first]!
  const other = others.find(service => tags[service] !== tag)
  if (other !== undefined)
    report.refuse(`--tag ${other}`, `it shares its image with ${first}`, 'Give a tag to only one of them')
  // The command that changes the file's image may also end its tag.
  const hadTag = running?.services.some(one => one.name === first && one.image.fileName !== undefined)
  if (tag === '' && remembered === undefined && !hadTag)
    report.refuse(`--tag ${first}=`, 'the app has no such --tag to remove', 'Leave the flag out')
  if (tag !== '' && !hasName)
    report.refuse(
      `--tag ${first}`,
      'its image is only built, and has no repository',
      `Name one by image: in ${services[0]}`,
    )
  return tag === '' || !hasName ? undefined : withTag(fileName, tag)
}

/** `withFileNames` makes a revision remember its tags. */
export function withFileNames(revision: Revision, { fileNames }: TaggedProject): Revision {
  const services = revision.services.map(service => {
    const fileName = fileNames.get(service.name)
    return fileName === undefined ? service : { ...service, image: { ...service.image, fileName } }
  })
  return { ...revision, services }
}
