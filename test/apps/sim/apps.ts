import type { Revision, Service } from '#lib/apps/revision.ts'
import { volume } from '../../lib/apps/revisions.ts'
import type { Random } from '../../sim/world/random.ts'

/**
 * A `Flaw` is the way in which an image is broken: it `crashes` and is restarted, `fails` for good, crashes `early`, while it
 * already serves, fails `late`, just after it has passed, `hangs` without ever passing, or is `missing` in the registry.
 */
export type Flaw = 'sound' | 'crashes' | 'fails' | 'early' | 'late' | 'hangs' | 'missing'

/** `Part` is one service as a user means it. */
export interface Part {
  name: string
  kind: 'start-first' | 'stop-first' | 'data' | 'job' | 'global'
  count: number
  parallelism: number | undefined
  dependsOn: string[]
  version: number
  flaw: Flaw
}

const NAMES = ['a', 'b', 'c', 'd', 'e']
const KINDS: readonly Part['kind'][] = [
  'start-first',
  'start-first',
  'stop-first',
  'data',
  'job',
  'job',
  'global',
]
/** `hangs` is rare, because it costs ten minutes of the world. */
const FLAWS: readonly Flaw[] = [
  'crashes',
  'crashes',
  'crashes',
  'fails',
  'fails',
  'early',
  'early',
  'late',
  'late',
  'hangs',
]
const BROKEN_PART = 0.25
/** The jobs of every this many versions run for longer than any deadline. */
const SLOW_EVERY = 5
const COUNT_MAX = 5
const PARALLELISMS = [undefined, undefined, 1, 2, 0]
const DONE = 'service_completed_successfully'

/** `Author` writes one version of an app after the other. */
export class Author {
  readonly #random: Random
  #parts: Part[] = []
  #version = 0

  constructor(random: Random) {
    this.#random = random
  }

  /** Returns the next version as Compose's JSON has it. A broken one is forgotten, as if the user mended it. */
  next(): { services: Record<string, object>; summary: string } {
    const random = this.#random
    this.#version++
    const kept = NAMES.flatMap(name => this.#changed(name))
    this.#parts = tidy(kept.length > 0 ? kept : [this.#fresh('a')])
    const broken = random.chance(BROKEN_PART) ? random.pick(this.#parts) : undefined
    const parts = this.#parts.map(part => (part === broken ? this.#broken(part) : part))
    return {
      services: Object.fromEntries(parts.map(part => [part.name, serviceOf(part, parts)])),
      summary: parts
        .map(part => `${part.count} ${part.kind} ${imageOf(part)} after [${part.dependsOn}]`)
        .join(', '),
    }
  }

  #changed(name: string): Part[] {
    const random = this.#random
    const part = this.#parts.find(other => other.name === name)
    if (part === undefined) return random.chance(this.#version === 1 ? 0.6 : 0.15) ? [this.#fresh(name)] : []
    const roll = random.next()
    if (roll < 0.08) return []
    if (roll < 0.16) return [this.#fresh(name)]
    const count = random.chance(0.25) ? random.between(1, COUNT_MAX) : part.count
    return [{ ...part, count, version: roll < 0.6 ? this.#version : part.version }]
  }

  #fresh(name: string): Part {
    const random = this.#random
    const dependsOn = NAMES.filter(other => other < name && random.chance(0.5))
    const count = random.between(1, COUNT_MAX)
    const parallelism = random.pick(PARALLELISMS)
    return {
      name,
      kind: random.pick(KINDS),
      count,
      parallelism,
      dependsOn,
      version: this.#version,
      flaw: 'sound',
    }
  }

  #broken(part: Part): Part {
    const random = this.#random
    const flaw = part.kind === 'job' ? 'fails' : random.pick(FLAWS)
    return { ...part, version: this.#version, flaw: random.chance(0.1) ? 'missing' : flaw }
  }
}

/** Drops dependencies on services that are gone. A job that nothing awaits is a plain service. */
function tidy(parts: readonly Part[]): Part[] {
  return parts.map(part => {
    const isAwaited = parts.some(({ dependsOn }) => dependsOn.includes(part.name))
    const kind = part.kind === 'job' && !isAwaited ? 'start-first' : part.kind
    const dependsOn = part.dependsOn.filter(name => parts.some(other => other.name === name))
    return { ...part, kind, dependsOn, count: kind.endsWith('-first') ? part.count : 1 }
  })
}

/** The image's name carries its flaw into revisions and units, where machines and checkers read it. */
function imageOf({ name, kind, version, flaw }: Part): string {
  return `${name}:${version}-${flaw}${kind === 'job' && version % SLOW_EVERY === 0 ? '-slow' : ''}`
}

function serviceOf(part: Part, parts: readonly Part[]): object {
  const { name, kind, count, parallelism, flaw } = part
  const conditions = parts
    .filter(other => part.dependsOn.includes(other.name))
    .map(other => [
      other.name,
      { condition: other.kind === 'job' ? DONE : 'service_started', required: true },
    ])
  return {
    image: imageOf(part),
    depends_on: Object.fromEntries(conditions),
    ...(kind === 'job' ? {} : { restart: flaw === 'fails' || flaw === 'late' ? 'no' : 'always' }),
    ...(kind === 'data' ? { volumes: [volume(name, '/data')] } : {}),
    ...(kind === 'global' ? { deploy: { mode: 'global' } } : {}),
    ...(kind.endsWith('-first')
      ? {
          deploy: {
            replicas: count,
            update_config: { order: kind, ...(parallelism !== undefined && { parallelism }) },
          },
        }
      : {}),
  }
}

/** `flawIn` reads the flaw from an image's name, or from a unit's text. */
export function flawIn(text: string): Flaw {
  return (/\b[a-e]:\d+-([a-z]+)/.exec(text)?.[1] as Flaw | undefined) ?? 'sound'
}

/** `isSlow` reads from an image's name, or from a unit's text, whether a job takes long. */
export function isSlow(text: string): boolean {
  return /\b[a-e]:\d+-[a-z]+-slow/.test(text)
}

/** `hasCheck` says of every third version that it has passed as soon as it serves, as with a health check. */
export function hasCheck(text: string): boolean {
  return Number(/\b[a-e]:(\d+)-/.exec(text)?.[1]) % 3 === 0
}

/** `flawOf` returns the flaw of a service. */
export function flawOf({ image }: Service): Flaw {
  return flawIn(image.name)
}

/** `brokenIn` returns the service of a revision that has a flaw, if any. */
export function brokenIn({ services }: Revision): Service | undefined {
  return services.find(service => flawOf(service) !== 'sound')
}
