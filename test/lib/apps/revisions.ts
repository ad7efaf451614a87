import type { Project, Source, Translation } from '#lib/apps/project.ts'
import type { Choices, ImageFacts, Revision } from '#lib/apps/revision.ts'
import { NO_CHOICES } from '#lib/apps/translate/choices.ts'
import { translate } from '#lib/apps/translate/translate.ts'

/** Services by name, as in Compose's JSON. One without `image` and `build` gets an image of its own name. */
export type Services = Record<string, object>

export interface AppOptions {
  app?: string
  folder?: string
  number?: number
  running?: Revision | undefined
  choices?: Partial<Choices>
  /** Other keys at the top of the file. The volumes that services name are defined without it. */
  top?: Record<string, unknown>
  sources?: Record<string, Source>
  variables?: Record<string, string>
  dataPaths?: string[]
  images?: Record<string, ImageFacts>
  /** The metadata of each machine. */
  machines?: Record<string, string>[]
}

export const FOLDER = '/projects/shop'

/** `projectOf` returns a project as `fleetctl` would send it. */
export function projectOf(services: Services, options: AppOptions = {}): Project {
  const { app = 'shop', folder = FOLDER, top = {}, sources = {}, variables = {} } = options
  const mounts = Object.values(services).flatMap(
    service => (service as { volumes?: { type: string; source?: string }[] }).volumes ?? [],
  )
  const volumes = mounts
    .filter(mount => mount.type === 'volume' && mount.source !== undefined)
    .map(({ source }) => [source, { name: `${app}_${source}` }])
  const whole = Object.entries(services).map(([name, service]) => [
    name,
    'build' in service ? service : { image: `${name.toLowerCase()}:1`, ...service },
  ])
  const compose = {
    name: app,
    services: Object.fromEntries(whole),
    volumes: Object.fromEntries(volumes),
    ...top,
  }
  return { name: app, folder, compose, sources, variables }
}

/** `translationOf` runs the real `translate`. The number is by default the one after `running`. */
export function translationOf(services: Services, options: AppOptions = {}): Translation {
  const { running, number = (running?.number ?? 0) + 1, dataPaths = [], images = {} } = options
  const choices = { ...NO_CHOICES, ...options.choices }
  return translate({
    project: projectOf(services, options),
    choices,
    number,
    dataPaths,
    images,
    ...(running && { running }),
    ...(options.machines && { machines: options.machines.map(metadata => ({ metadata })) }),
  })
}

/** `revisionOf` returns the revision of these services, and throws if they are refused. */
export function revisionOf(services: Services, options: AppOptions = {}): Revision {
  const { revision, refusals } = translationOf(services, options)
  if (revision === undefined) throw new Error(refusals.join('\n'))
  return revision
}

/** `volume` returns an item of a service's `volumes`. */
export function volume(name: string, target: string): object {
  return { type: 'volume', source: name, target }
}

/** `bind` returns an item of a service's `volumes`. The source may begin with `./`. */
export function bind(source: string, target: string): object {
  return { type: 'bind', source: source.replace(/^\.(?=\/|$)/, FOLDER), target }
}

/** `after` returns a value of `depends_on`. */
export function after(...services: string[]): Record<string, object> {
  return Object.fromEntries(services.map(name => [name, { condition: 'service_started', required: true }]))
}

/** `afterJob` returns a value of `depends_on` that makes the other service a job. */
export function afterJob(service: string): Record<string, object> {
  return { [service]: { condition: 'service_completed_successfully', required: true } }
}

/** `fileSource` returns the client's finding of a file with this text. */
export function fileSource(text: string, mode = 0o644): Source {
  const bytes = Buffer.from(text)
  const entries = [{ path: '', kind: 'file', mode, content: bytes.toString('base64') } as const]
  return { kind: 'file', isEmpty: text === '', bytes: bytes.length, entries }
}
