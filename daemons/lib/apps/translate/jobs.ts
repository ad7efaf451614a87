// Jobs, in Compose's spelling and by swarm-cronjob's labels: docs/jobs.md.

import { isZone } from '../jobs/times.ts'
import type { Job } from '../revision.ts'
import { TIMEOUT_LABEL } from '../rollout/work.ts'
import { JOBS_MAX } from './containers.ts'
import { type Context, type Draft, ignored } from './draft.ts'
import { type Field, isMapping, type Keys, own, skip } from './field.ts'
import { readLabelSchedule, readSchedule } from './schedule.ts'
import { readService, SERVICE_KEYS } from './service-keys.ts'

const LABEL = 'swarm.cronjob'
const ENABLE = `${LABEL}.enable`
const SCHEDULE = `${LABEL}.schedule`
const IGNORED_LABELS: Readonly<Record<string, string>> = {
  [`${LABEL}.skip-running`]: 'a time is always skipped while a run is in progress',
  [`${LABEL}.replicas`]: 'a run is one container',
  [`${LABEL}.query-registry`]: 'a run has the image of the last deploy, and looks for no newer one',
  [`${LABEL}.registry-auth`]: "the cluster's own logins are used",
}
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
  const { report } = context
  if (isScheduler(draft))
    report.note(`${name} is not needed, and finds no Swarm: the cluster runs the jobs itself`)
  if (!isJob) {
    if (draft.labels.has(ENABLE))
      report.note(`${name} has no schedule: ${ENABLE} counts only in deploy.labels`)
    if (pairs.has(SCHEDULE)) report.note(`${name} does not run at its times: ${ENABLE} is not "true"`)
    else if (pairs.size > 0) ignored('it is a setting of Swarm')(labels, draft)
    return
  }

  if (draft.count !== 0 || draft.isGlobal) {
    const wayOut = draft.isGlobal
      ? 'Give it deploy.replicas: 0 in place of its mode. It then runs on one machine; for work on each, write a global timer unit'
      : 'Give it deploy.replicas: 0'
    // An earlier release ignored the labels, and such an app keeps deploying.
    if (context.input.running?.services.some(one => one.name === name && one.count > 0))
      report.note(`${name} stays a service, and its schedule is ignored. ${wayOut}`)
    else labels.get(ENABLE).refuse(`${name} would run all the time, and not at its times`, wayOut)
    return
  }
  for (const [key, value] of pairs)
    if (key === TIMEOUT_LABEL) draft.labels.set(key, value)
    else if (key !== ENABLE && key !== SCHEDULE)
      report.noteFor(
        name,
        `the label ${key} is ignored: ${own(IGNORED_LABELS, key) ?? 'it is a setting of Swarm'}`,
      )
  for (const hook of ['pre_start', 'post_start', 'pre_stop'])
    if (!field.get(hook).isEmpty) JOB_KEYS[hook]!(field.get(hook), draft)
  if (!field.get('ports').isEmpty) JOB_KEYS.ports!(field.get('ports'), draft)
  Object.assign(draft, { ports: [], tcpTargets: [], bindings: new Map() })
  const schedule = readLabelSchedule(labels.get(SCHEDULE))
  makeJob(draft, schedule ? { schedule } : {})
}

function isScheduler({ image }: Draft): boolean {
  return /(^|\/)swarm-cronjob(:|@|$)/.test(image)
}

/** swarm-cronjob reads a schedule in the zone of its own `TZ`, and people expect that of a job's. */
function noteZone(draft: Draft, all: readonly Draft[]): void {
  const label = draft.field.get('deploy').get('labels').get(SCHEDULE)
  const entry = draft.field.get('triggers').get('schedule').list()[0]
  const isSaid = entry ? isMapping(entry.value) && !entry.get('timezone').isEmpty : /TZ=/.test(label.text())
  const zones = [...all.filter(isScheduler), draft].map(({ field }) =>
    field.get('environment').get('TZ').text(),
  )
  const zone = zones.find(name => isZone(name) && !/UTC$/.test(name))
  if (isSaid || zone === undefined) return
  const wayOut = entry ? `add timezone: ${zone}` : `begin it with CRON_TZ=${zone}`
  draft.context.report.noteFor(
    draft.name,
    `a schedule is in UTC, whatever a variable TZ says. For local time, ${wayOut}`,
  )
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
    if (schedule !== undefined) noteZone(drafts.get(name)!, [...drafts.values()])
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
