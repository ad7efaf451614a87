// `start`, `stop` and `restart` of an app or a service. The commands for units do the work, and the waiting.

import { unitName } from '#lib/apps/names.ts'
import type { AgainBody, AppBody, Change, InstanceBody, ServiceBody } from '#lib/apps/shapes.ts'
import { Flags } from '#lib/cli/flags.ts'
import type { Command, Context } from '../../command.ts'
import { RESTART_COMMANDS } from '../../commands/restart.ts'
import { STATE_COMMANDS } from '../../commands/state.ts'
import { mayProceed } from '../../consent.ts'
import { Failure } from '../../io.ts'
import { changeLines } from '../revisions.ts'
import { linesText } from '../text.ts'
import { type Appd, appPath } from './appd.ts'
import { changesOf } from './follow.ts'
import { jobOf, jobPlan, switchJobs } from './jobs.ts'
import { existing, serviceOf } from './named.ts'

type Verb = 'start' | 'stop' | 'restart'

const QUESTIONS: Readonly<Record<Verb, string>> = { start: 'Start?', stop: 'Stop?', restart: 'Restart?' }

/** `control` returns the command. Services start after those that they depend on, and stop before them. */
export function control(verb: Verb): (context: Context, appd: Appd) => Promise<number> {
  return async (context, appd) => {
    const [name, ...words] = context.words
    const app = await existing(appd, name!, 'app or unit')
    const isJob = (word: string): boolean => verb !== 'restart' && jobOf(app, word) !== undefined
    const named = words.filter(word => !isJob(word)).map(word => serviceOf(app, word))
    const jobs = (app.jobs ?? []).filter(
      ({ name }) => isJob(name) && (words.length === 0 || words.includes(name)),
    )
    // A job that does harm can be stopped during a roll-out too.
    if (app.phase !== 'running' && app.phase !== 'failed' && (words.length === 0 || named.length > 0))
      throw new Failure(
        `${app.name} is ${app.phase}; ${app.phase === 'removed' ? 'deploy it' : 'wait until that is done'}`,
      )
    const job = named.find(({ kind }) => kind === 'job')
    if (job !== undefined)
      throw new Failure(`${job.name} is a job; fleetctl run ${app.name} ${job.name} runs it`)
    // Work that is done is repeated only by its name.
    const services = words.length > 0 ? named : app.services.filter(one => one.kind !== 'job' && !one.isDone)
    const ordered = inOrder(app.services).filter(service => services.includes(service))
    if (verb === 'stop') ordered.reverse()
    const plan = [
      ...ordered.flatMap(service => planOf(verb, service)),
      ...(verb === 'restart' ? [] : jobs.flatMap(job => jobPlan(verb, job))),
    ]
    const lines = plan.length > 0 ? [`${app.name}:`, ...changeLines(plan)] : []
    if (lines.length === 0 && context.flags.on('dry-run')) lines.push(`${app.name}: nothing to do`)
    if (!(await mayProceed(context, lines, plan.length > 0 ? QUESTIONS[verb] : undefined))) return 0
    // The commands for units must not ask again.
    const agreed = { ...context, io: { ...context.io, ask: undefined } }
    // A run must not meet its services half stopped, or half started.
    if (verb === 'stop') await switchJobs(verb, app, jobs, context, appd)
    for (const service of ordered) {
      const status =
        service.isDone && verb !== 'stop'
          ? await again(app, service, agreed, appd)
          : await apply(verb, service, agreed)
      if (status !== 0) return status
    }
    if (verb === 'start') await switchJobs(verb, app, jobs, context, appd)
    if (services.length + jobs.length === 0)
      context.io.out(linesText([`${app.name} has no service that keeps running`]))
    return 0
  }
}

/** `unitsOf` returns the units that are stopped, and those of the others that a command stops or restarts. */
function unitsOf(verb: Verb, { instances }: ServiceBody): { stopped: string[]; due: string[] } {
  const unitsWith = (holds: (instance: InstanceBody) => boolean): string[] => [
    ...new Set(instances.filter(holds).map(({ unit }) => unit)),
  ]
  return {
    stopped: unitsWith(({ state }) => state === 'stopped'),
    due: unitsWith(
      one => one.state !== 'stopped' && (verb !== 'start' || one.state === 'failed' || one.hasEnded === true),
    ),
  }
}

function planOf(verb: Verb, service: ServiceBody): Change[] {
  const { name, isDone } = service
  if (isDone && verb !== 'stop') return [{ sign: '~', name, detail: 'runs again' }]
  const { stopped, due } = unitsOf(verb, service)
  const told = (action: string, units: string[]): string[] =>
    units.length === 0 ? [] : [`${action} ${units.join(', ')}`]
  const parts = verb === 'stop' ? told('stops', due) : [...told('starts', stopped), ...told('restarts', due)]
  return parts.length === 0 ? [] : [{ sign: '~', name, detail: parts.join('; ') }]
}

async function apply(verb: Verb, service: ServiceBody, context: Context): Promise<number> {
  const { name, instances, why, isDone } = service
  const run = async (command: Verb, units: string[]): Promise<number> => {
    const own = [...STATE_COMMANDS, ...RESTART_COMMANDS].find(one => one.name === command)!
    return units.length === 0 ? 0 : await own.run({ ...context, words: units, flags: flagsFor(own, context) })
  }
  const { stopped, due } = unitsOf(verb, service)
  if (verb === 'restart' && instances.length === 0 && why !== '')
    throw new Failure(`${name} has no instance: it ${why}`)
  if (due.length === 0 && (verb === 'stop' || stopped.length === 0))
    context.io.out(
      linesText([
        `${name} ${isDone ? 'is done' : instances.length === 0 ? 'has no instance' : verb === 'stop' ? 'is stopped' : 'is started'} already`,
      ]),
    )
  if (verb === 'stop') return await run('stop', due)
  return (await run('start', stopped)) || (await run('restart', due))
}

/** One command may need the work of another, which has other flags. Instances restart one at a time. */
function flagsFor(command: Command, { flags: given }: Context): Flags {
  const flags = new Flags(command.flags ?? [])
  flags.set('no-block', String(given.on('no-block')))
  flags.set('block-attempts', String(given.number('block-attempts')))
  if (command.name === 'restart') flags.set('rolling', String(!given.on('no-block')))
  return flags
}

async function again(app: AppBody, service: ServiceBody, context: Context, appd: Appd): Promise<number> {
  const { name, since, wanted, instances } = service
  // The leader has not yet taken its units away.
  if (instances.length === wanted) return await apply('restart', service, context)
  const begun = await appd.json<AppBody>('POST', `${appPath(app.name)}/again`, {
    service: name,
  } satisfies AgainBody)
  const say = (line: string): void => context.io.out(linesText([line]))
  say(`${name} runs again, as ${unitName({ app: app.name, service: name, since, index: 1 })}`)
  if (context.flags.on('no-block')) return 0
  for await (const now of changesOf(appd, begun, context.io)) {
    const { ready = 0, why = 'is gone', instances = [] } = now?.services.find(one => one.name === name) ?? {}
    if (ready >= wanted) return 0
    if (why === 'is gone' || instances.some(({ state }) => state === 'failed' || state === 'restarting'))
      throw new Failure(`${name} ${why}; see fleetctl logs ${app.name} ${name}`)
  }
  return 1
}

function inOrder(services: readonly ServiceBody[]): ServiceBody[] {
  const [ordered, seen] = [[] as ServiceBody[], new Set<ServiceBody>()]
  const visit = (service: ServiceBody): void => {
    if (seen.has(service)) return
    seen.add(service)
    services.filter(({ name }) => service.dependsOn?.includes(name)).forEach(visit)
    ordered.push(service)
  }
  services.forEach(visit)
  return ordered
}
