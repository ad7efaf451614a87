// Jobs, in Compose's spelling and by swarm-cronjob's labels: docs/jobs.md.

import type { Job } from '../revision.ts'
import { JOBS_MAX } from './containers.ts'
import { type Context, type Draft, ignored } from './draft.ts'
import { type Field, isMapping, type Keys, skip } from './field.ts'
import { readLabelSchedule, readSchedule } from './schedule.ts'
import { readService, SERVICE_KEYS } from './service-keys.ts'

const LABEL = 'swarm.cronjob'
const ENABLE = `${LABEL}.enable`
/** The values that Go takes for true. */
const TRUE = /^(1|t|true)$/i

function refused(why: string, wayOut: string, ...keys: string[]): Keys<Draft> {
  return Object.fromEntries(keys.map(key => [key, (field: Field) => field.refuse(why, wayOut)]))
}

const JOB_KEYS: Keys<Draft> = {
  ...SERVICE_KEYS,
  ...refused('a run is one container', 'Take it out. mem_limit and cpus set limits', 'deploy', 'scale'),
  ...refused('a run is never repeated', 'Take it out, and let the command retry', 'restart'),
  ...refused('each run has a container of its own', 'Take it out', 'container_name'),
  ...refused('a job has no hooks', 'Put those commands into its own', 'pre_start', 'post_start', 'pre_stop'),
  ...refused('a job has no links', 'Use depends_on', 'links'),
  ports: ignored('a run gets no requests'),
  triggers: skip,
}

/** `readJob` reads an entry of `jobs`. */
export function readJob(draft: Draft): void {
  readService(draft, JOB_KEYS)
  const triggers = draft.field.get('triggers').allow('manual', 'schedule')
  const [manual, entries] = [triggers.get('manual'), triggers.get('schedule').list()]
  const isManual = manual.isEmpty ? undefined : manual.flag()
  if (isManual === undefined && entries.length === 0)
    triggers.refuse('it does not say when the job runs', 'Give it a schedule, or manual: true')
  if (isManual && entries.length > 0)
    manual.refuse(
      'true means that the job has no schedule',
      'Take it out: a job with a schedule can be run by hand too',
    )
  if (isManual === false && entries.length === 0)
    triggers.report.note(`${draft.name} never runs: it has no schedule, and manual is false`)
  if (entries.length > 1)
    triggers
      .get('schedule')
      .refuse('a job has one schedule', 'Join them, as in "0 2,14 * * *", or make a second job')
  const schedule = entries[0] && readSchedule(entries[0])
  makeJob(draft, { ...(schedule && { schedule }), ...(isManual === false && { forbidsManual: true }) })
}

/** `readJobLabels` makes a job of a service that has swarm-cronjob's labels. */
export function readJobLabels(draft: Draft): void {
  const { name, field, context } = draft
  const labels = field.get('deploy').get('labels')
  const pairs = new Map(isMapping(labels.value) ? labels.pairs() : [])
  const isJob = TRUE.test(pairs.get(ENABLE) ?? '')
  const others = [...pairs.keys()].filter(key => !isJob || ![ENABLE, `${LABEL}.schedule`].includes(key))
  if (others.some(key => !isJob || !key.startsWith(`${LABEL}.`)))
    ignored('it is a setting of Swarm')(labels, draft)
  if (/(^|\/)swarm-cronjob(:|@|$)/.test(draft.image))
    context.report.note(`${name} is not needed, and finds no Swarm: the cluster runs the jobs itself`)
  if (!isJob && draft.labels.has(ENABLE))
    context.report.note(`${name} has no schedule: ${ENABLE} counts only in deploy.labels`)
  if (!isJob) return

  if (draft.count !== 0 || draft.isGlobal) {
    const wayOut = 'Give it deploy.replicas: 0, and no deploy.mode'
    // An earlier release ignored the labels, and such an app keeps deploying.
    if (context.input.running?.services.some(one => one.name === name && one.count > 0))
      context.report.note(`${name} stays a service, and its schedule is ignored. ${wayOut}`)
    else labels.get(ENABLE).refuse(`${name} would run all the time, and not at its times`, wayOut)
    return
  }
  for (const key of others.filter(one => one.startsWith(`${LABEL}.`)))
    context.report.noteFor(
      name,
      `${key} is ignored: a time gets one container, unless the run before is in progress`,
    )
  for (const hook of ['pre_start', 'post_start', 'pre_stop'])
    if (!field.get(hook).isEmpty) JOB_KEYS[hook]!(field.get(hook), draft)
  if (!field.get('ports').isEmpty) JOB_KEYS.ports!(field.get('ports'), draft)
  Object.assign(draft, { ports: [], tcpTargets: [], bindings: new Map() })
  const schedule = readLabelSchedule(labels.get(`${LABEL}.schedule`))
  makeJob(draft, schedule ? { schedule } : {})
}

/** With no instances, no release runs it as a service, while each keeps its image and its data. */
function makeJob(draft: Draft, job: Omit<Job, 'name'>): void {
  Object.assign(draft, { job: { name: draft.name, ...job }, isJob: true, count: 0, names: [] })
}

/** `jobsOf` returns the list of a revision, once all containers have been read and linked. */
export function jobsOf(file: Field, drafts: ReadonlyMap<string, Draft>, { report }: Context): Job[] {
  const written = file.get('jobs').entries()
  const jobs = [...drafts.values()].flatMap(({ job }) => job ?? [])
  const count = new Set([...written.map(([name]) => name), ...jobs.map(({ name }) => name)]).size
  if (count > JOBS_MAX)
    report.refuse('jobs', `the app has ${count}, and may have ${JOBS_MAX}`, 'Split it into several apps')
  else
    for (const [name, field] of written)
      if (drafts.get(name)?.field.place !== field.place)
        field.refuse('a service has this name too', 'Rename one')
  for (const { name, schedule, after = [] } of jobs) {
    const closed = after.find(other => drafts.get(other)!.job!.forbidsManual)
    if (closed !== undefined)
      report.note(`${name} cannot be run by hand: it depends on ${closed}, whose manual is false`)
    if (schedule !== undefined && after.length > 0)
      report.note(
        `as in Compose, only a run by hand of ${name} runs ${after.join(', ')} first, and not its schedule`,
      )
  }
  return jobs
}
