// A service's `pre_start`, `post_start` and `pre_stop`: docs/jobs.md, "Hooks".

import type { Hook, Service } from '../revision.ts'
import { STEPS_MAX, stepName } from './containers.ts'
import type { Draft } from './draft.ts'
import { type Field, type Keys, skip } from './field.ts'
import { readService, SERVICE_KEYS } from './service-keys.ts'

const HOOKS_MAX = 20
/** These belong to a service as a whole. */
const NOT_OF_A_STEP =
  'build depends_on deploy healthcheck links ports post_start pre_start pre_stop restart scale'

const STEP_KEYS: Keys<Draft> = {
  ...SERVICE_KEYS,
  ...Object.fromEntries(
    NOT_OF_A_STEP.split(' ').map(key => [
      key,
      (field: Field) => field.refuse('a step cannot have this key', 'Take it out'),
    ]),
  ),
  container_name: skip,
  per_replica: field => {
    if (field.flag())
      field.refuse(
        'a step runs once for the service, and not before each instance',
        "Work for each instance would be lost without it: put that into the service's entrypoint",
      )
  },
}

/** `readStep` reads a step of `pre_start`, which becomes a job of the roll-out with the mounts of its service. */
export function readStep(step: Draft, service: Draft): void {
  Object.assign(step, { stepOf: service.name, isJob: true })
  readService(step, STEP_KEYS)
  step.names = []
  step.metadata.push(...service.metadata)
  // A mount that the step has itself overrules the service's.
  const isShared = (target: string): boolean => !step.targets.has(target)
  step.mounts.push(...service.mounts.filter(({ Target }) => isShared(String(Target))))
  step.binds.push(...service.binds.filter(bind => isShared(bind.split(':')[1]!)))
  step.files.push(...structuredClone(service.files.filter(({ target }) => isShared(target))))
  step.targets = new Map([...service.targets, ...step.targets])
  step.volumes = new Map([...service.volumes, ...step.volumes])
  step.data = service.data.union(step.data)
  const { systemPaths = [] } = step.context
  systemPaths.push(
    ...systemPaths.filter(one => one.service === service.name).map(one => ({ ...one, service: step.name })),
  )
}

/** `settleHooks` reads the hooks of a service, and puts its steps between it and its dependencies. */
export function settleHooks(draft: Draft, drafts: ReadonlyMap<string, Draft>): void {
  if (draft.job !== undefined || draft.stepOf !== undefined) return
  for (const [key, name] of [
    ['post_start', 'postStart'],
    ['pre_stop', 'preStop'],
  ] as const) {
    const field = draft.field.get(key)
    if (field.isEmpty) continue
    if (draft.isJob)
      field.refuse(`${draft.name} is a job, and ends by itself`, 'Put those commands into its own')
    draft[name] = itemsOf(field, HOOKS_MAX).map(hookOf)
  }

  const field = draft.field.get('pre_start')
  if (draft.isGlobal && !field.isEmpty)
    field.refuse(
      'a step runs on one machine, and a global service on all',
      'That work would be lost on the others: put it into the entrypoint',
    )
  let before = draft.dependsOn
  for (const [at, item] of itemsOf(field, STEPS_MAX).entries()) {
    const step = drafts.get(stepName(draft.name, at + 1))
    if (step?.stepOf !== draft.name) {
      item.refuse(
        `${stepName(draft.name, at + 1)} is the name of this step`,
        'Rename the service or job that has it',
      )
      continue
    }
    Object.assign(step, { dependsOn: before, count: Math.min(1, draft.count) })
    if (at === 0 && draft.startsAfter) step.startsAfter = draft.startsAfter
    before = [step.name]
    draft.steps = [...(draft.steps ?? []), step.name]
  }
  if (draft.steps !== undefined) draft.dependsOn = [...draft.dependsOn, ...before]
}

/** Each item has its number in its place. */
function itemsOf(field: Field, max: number): Field[] {
  const items = field.numbered()
  if (items.length > max)
    field.refuse(`it has ${items.length} entries, and may have ${max}`, 'Join some in a script')
  return items.slice(0, max)
}

function hookOf(field: Field): Hook {
  field.allow('command', 'user', 'privileged', 'working_dir', 'environment')
  const Cmd = field.get('command').texts()
  if (Cmd.length === 0) field.get('command').refuse('it is missing', 'Name the command to run')
  const [User, WorkingDir] = [field.get('user').text(), field.get('working_dir').text()]
  const Env = field
    .get('environment')
    .pairs()
    .map(([name, value]) => `${name}=${value}`)
  return {
    Cmd,
    ...(User !== '' && { User }),
    ...(WorkingDir !== '' && { WorkingDir }),
    ...(Env.length > 0 && { Env }),
    ...(field.get('privileged').flag() && { Privileged: true }),
  }
}

/** `withStepsTogether` gives a service and its steps a new version if one of them has, as Compose recreates them. */
export function withStepsTogether(services: readonly Service[], number: number): Service[] {
  const changed = new Set(services.filter(({ since }) => since === number).map(one => one.stepOf ?? one.name))
  return services.map(one => (changed.has(one.stepOf ?? one.name) ? { ...one, since: number } : one))
}
