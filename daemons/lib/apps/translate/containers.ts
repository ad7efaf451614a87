// Compose describes containers in three places: `services`, `jobs`, and a service's `pre_start`. They are all read alike.

import { fieldsOf } from '../../object.ts'
import { CONTAINER_KEYS } from './container-keys.ts'
import { Field, isMapping } from './field.ts'
import type { Report } from './report.ts'

export const JOBS_MAX = 50
export const STEPS_MAX = 10

/** `Origin` says where a container stands in the file. A step has `inherited` these keys from its service. */
export type Origin =
  { kind: 'service' } | { kind: 'job' } | { kind: 'step'; of: string; number: number; inherited: string[] }

export interface Container {
  name: string
  field: Field
  origin: Origin
}

/** A symbol outlasts a copy of its entry, and no file can have one. */
const ORIGIN = Symbol('origin')
/** These say what the service's own process is, or that a step would run that in place of its command. */
const NOT_INHERITED = ['command', 'entrypoint', 'healthcheck', 'tty', 'environment']

/**
 * `withAllContainers` adds the jobs and the steps to the services of Compose's JSON, so that whatever looks for images or
 * files finds theirs. It leaves an entry whose name is taken to `translate`, and changes nothing the second time.
 */
export function withAllContainers(compose: unknown): unknown {
  const file = fieldsOf(compose)
  const added = [
    ...Object.entries(fieldsOf(file.jobs))
      .slice(0, JOBS_MAX)
      .map(([name, job]) => [name, { ...fieldsOf(job), [ORIGIN]: { kind: 'job' } }] as const),
    ...Object.entries(fieldsOf(file.services)).flatMap(([name, service]) => stepsOf(name, fieldsOf(service))),
  ]
  if (added.length === 0 || !isMapping(file.services ?? {})) return compose
  return { ...file, services: { ...Object.fromEntries(added), ...fieldsOf(file.services) } }
}

/** `stepName` returns the name by which a step of `pre_start` is shown. They count from 1. */
export function stepName(service: string, number: number): string {
  return `${service}-pre_start-${number}`
}

function stepsOf(name: string, service: Record<string | symbol, unknown>): (readonly [string, object])[] {
  if (ORIGIN in service || !Array.isArray(service.pre_start)) return []
  return service.pre_start.slice(0, STEPS_MAX).map((value, at) => {
    const step = fieldsOf(value)
    const hasOwnImage = step.image !== undefined && step.image !== service.image
    // Newer versions of Compose give each step all that it inherits, so also a network. What it then lacks was reset.
    const isResolved = step.networks !== undefined || step.network_mode !== undefined
    const inheritable = [
      ...(hasOwnImage ? [] : ['image', 'pull_policy']),
      ...(isResolved ? [] : [...Object.keys(CONTAINER_KEYS), 'networks', 'network_mode', 'tmpfs']),
    ]
    const inherited = inheritable.filter(
      // Another image has other users.
      key =>
        key in service && !(key in step) && !NOT_INHERITED.includes(key) && !(key === 'user' && hasOwnImage),
    )
    const own = Object.entries(fieldsOf(step.environment)).filter(([, text]) => text !== null)
    const merges = !isResolved && isMapping(step.environment ?? {})
    const entry = {
      ...Object.fromEntries(inherited.map(key => [key, service[key]])),
      ...step,
      ...(merges && { environment: { ...fieldsOf(service.environment), ...Object.fromEntries(own) } }),
      [ORIGIN]: { kind: 'step', of: name, number: at + 1, inherited },
    }
    return [stepName(name, at + 1), entry] as const
  })
}

/** `containersOf` returns all containers of a file, sorted by name. Each field has its place in the file. */
export function containersOf(compose: unknown, report: Report): Container[] {
  const entries = new Map(new Field(withAllContainers(compose), '', report).get('services').entries())
  return [...entries].map(([name, field]): Container => {
    const origin = (field.value as Record<symbol, Origin> | undefined)?.[ORIGIN] ?? { kind: 'service' }
    if (origin.kind === 'service') return { name, field, origin }
    if (origin.kind === 'job') return { name, field: new Field(field.value, `jobs.${name}`, report), origin }
    const service = entries.get(origin.of) ?? field
    return { name, field: new StepField(field.value, service, origin), origin }
  })
}

/** `StepField` gives an inherited key its place in the service, so that a mistake in it is told once. */
class StepField extends Field {
  readonly #service: Field
  readonly #inherited: readonly string[]

  constructor(value: unknown, service: Field, { number, inherited }: Extract<Origin, { kind: 'step' }>) {
    super(value, `${service.place}.pre_start.${number}`, service.report)
    this.#service = service
    this.#inherited = inherited
  }

  override get(key: string): Field {
    return this.#inherited.includes(key) ? this.#service.get(key) : super.get(key)
  }
}
