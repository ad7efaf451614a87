import { type Arch, DEFAULT_ARCH } from '../../architecture.ts'
import { UserError } from '../../errors.ts'
import { printable } from '../../printable.ts'
import type { ImageFacts } from '../revision.ts'

/** The platform of the default architecture. */
export const PLATFORM: string = platformOf()
const ID_DIGITS = 12
const SENT = /^localhost\/([a-z0-9][a-z0-9_-]*)\/[a-z0-9][a-z0-9._-]*:([0-9a-f]{12})$/
const REASON_LENGTH_MAX = 500
const VERSION_LABELS = ['org.opencontainers.image.version', 'org.label-schema.version', 'version']
const MAJOR_LENGTH_MAX = 60

/** Its times are in nanoseconds. One that is 0 or absent comes from the image, else from Docker. */
export interface HealthCheck {
  Test?: string[] | null
  Interval?: number
  StartPeriod?: number
  StartInterval?: number
}

export interface ImageConfig {
  Os: string
  Architecture: string
  Config: {
    Volumes?: Record<string, unknown> | null
    User?: string
    Env?: string[] | null
    Labels?: Record<string, string> | null
    Healthcheck?: HealthCheck | null
  } | null
}

/** `platformOf` returns Docker's name for the images that an architecture runs. */
export function platformOf(arch: Arch = DEFAULT_ARCH): string {
  return `linux/${arch}`
}

/** `sentName` names an image that travels without a registry. @param id the hash of its configuration, in hex */
export function sentName(app: string, service: string, id: string): string {
  // Docker's names have stricter rules for dots and underscores than a service's.
  const part = service.toLowerCase().replaceAll(/[._-]{2,}|[._-]$/g, found => `${'-'.repeat(found.length)}0`)
  return `localhost/${app}/${part}:${id.slice(0, ID_DIGITS)}`
}

/** `sentParts` takes the name of a sent image apart, and returns undefined for any other. */
export function sentParts(reference: string): { app: string; id: string } | undefined {
  const [, app, id] = SENT.exec(reference) ?? []
  return app === undefined ? undefined : { app, id: id! }
}

/** `factsOf` reads an image's configuration. @throws UserError if machines of that architecture cannot run it */
export function factsOf(
  reference: string,
  { Os, Architecture, Config }: ImageConfig,
  arch: Arch = DEFAULT_ARCH,
): ImageFacts {
  if (`${Os}/${Architecture}` !== platformOf(arch))
    throw new UserError(
      `${reference.split('@')[0]} is an image for ${printable(`${Os}/${Architecture}`)}`,
      `use one for ${platformOf(arch)}`,
    )
  const check = Config?.Healthcheck
  return {
    reference,
    ...(arch !== DEFAULT_ARCH && { arch }),
    volumes: Object.keys(Config?.Volumes ?? {}).sort(),
    hasHealthCheck: (check?.Test?.[0] ?? 'NONE') !== 'NONE',
    startPeriodMs: Math.ceil((check?.StartPeriod ?? 0) / 1e6),
  }
}

/** `majorsOf` returns an image's variables that end in `_MAJOR`, and the first number of its version label. */
export function majorsOf({ Config }: ImageConfig): Record<string, string> {
  const variables = (Config?.Env ?? []).flatMap(pair => {
    const [, name, value] = /^(\w+_MAJOR)=(.*)$/s.exec(pair) ?? []
    return name === undefined ? [] : [[name, value!].map(text => printable(text.slice(0, MAJOR_LENGTH_MAX)))]
  })
  const labels = Config?.Labels ?? {}
  const label = VERSION_LABELS.map(name => labels[name]).find(text => text && !isOfBase(text, labels)) ?? ''
  // The digits of a commit's hash are no version.
  const [number] = /\d{1,20}/.exec(label.replaceAll(/\b(?=\d*[a-f])[0-9a-f]{7,}\b/g, '')) ?? []
  return { ...Object.fromEntries(variables), ...(number && { 'the version label': number }) }
}

/** An image inherits the labels of its base. Ubuntu and Red Hat set a version there, and their name beside it. */
function isOfBase(version: string, labels: Readonly<Record<string, string>>): boolean {
  const names = ['ref.name', 'title'].map(key => labels[`org.opencontainers.image.${key}`])
  const isUbuntus = names.includes('ubuntu') && /^\d\d\.(04|10)$/.test(version)
  return isUbuntus || (/^ubi\d/.test(labels.name ?? '') && version === labels.version)
}

/** `reasonOf` makes one line of Docker's words. */
export function reasonOf(text: string): string {
  const line = printable(text).replaceAll(/\s+/g, ' ').trim()
  return line.replace(/^Error response from daemon: /, '').slice(0, REASON_LENGTH_MAX)
}
