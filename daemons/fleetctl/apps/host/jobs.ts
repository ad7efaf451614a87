// `run`, `stop` and `start` of a job: docs/jobs.md.

import { requireManual } from '#lib/apps/jobs/orders.ts'
import type { Run } from '#lib/apps/jobs/record.ts'
import type { AskedBody, JobBody } from '#lib/apps/jobs/shapes.ts'
import { nextText, outcomeText, runName } from '#lib/apps/jobs/status.ts'
import type { AppBody, Change } from '#lib/apps/shapes.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import { linesText } from '../text.ts'
import { type Appd, appPath } from './appd.ts'
import { beforeEnding } from './ending.ts'
import { changesOf, sendOnce } from './follow.ts'
import { followLines } from './logs.ts'

/** The leader gives up a run that waits after 15 minutes. After this long there is no leader that knows jobs. */
const UNSEEN_MS_MAX = 20 * 60_000
/** The status that Compose gives for a run that was cancelled. */
const CANCELLED = 130

/** `jobOf` returns a job of an app, if it has one of that name. */
export function jobOf(app: AppBody | undefined, name: string): JobBody | undefined {
  return app?.jobs?.find(job => job.name === name)
}

/** `runJob` adds a run, after one of each job that it depends on. It prints their lines, and returns the status. */
export async function runJob(app: AppBody, job: JobBody, context: Context, appd: Appd): Promise<number> {
  const ordered = new Set<JobBody>()
  const add = (one: JobBody): void => {
    if (!ordered.has(one)) for (const name of one.after ?? []) add(jobOf(app, name)!)
    ordered.add(one)
  }
  add(job)
  ordered.forEach(requireManual)
  for (const { name } of ordered) {
    const status = await runOne(app, name, context, appd)
    if (status !== 0) return status
  }
  return 0
}

async function runOne(app: AppBody, name: string, context: Context, appd: Appd): Promise<number> {
  const { io } = context
  const ask = () => appd.json<AskedBody>('POST', `${jobPath(app, name)}/run`, {})
  const { askedAt } = await sendOnce(app.name, ask, io)
  using _ = beforeEnding(() =>
    io.err(
      `\nOnly the waiting has ended: the run goes on, unless you run fleetctl stop ${app.name} ${name}\n`,
    ),
  )
  const unseenUntil = io.now() + UNSEEN_MS_MAX
  const giveUp = async (now: AppBody): Promise<void> => {
    const isSeen = jobOf(now, name)?.runs.some(one => one.askedAt === askedAt)
    if (!isSeen && io.now() > unseenUntil)
      throw new Failure(`${name} has not begun; see fleetctl apps ${app.name}`)
  }
  let [told, stopLines] = ['', undefined as (() => Promise<void>) | undefined]
  let run: Run | undefined
  try {
    for await (const now of changesOf(appd, app, io, giveUp)) {
      const job = jobOf(now, name)
      if (job === undefined) throw new Failure(`${name} is not a job of ${app.name} any more`)
      run = job.runs.find(one => one.askedAt === askedAt)
      const waitsFor = job.askedAt === askedAt ? (job.waitsFor ?? told) : told
      if (waitsFor !== told) io.err(linesText([`${name} waits for ${waitsFor}`]))
      told = waitsFor
      // The time of the claim is by the clock of the machine that has the lines.
      if (run?.machine?.id) stopLines ??= await followLines(now!, run, context, appd)
      if (run !== undefined && run.state !== 'starting' && run.state !== 'running') break
    }
  } finally {
    await stopLines?.()
  }
  io.err(linesText([`${name}: ${outcomeText(run!, Date.now())}`]))
  return run!.state === 'succeeded' ? 0 : run!.state === 'stopped' ? CANCELLED : (run!.status ?? 1)
}

/** `jobPlan` says what `stop` or `start` does to a job. */
export function jobPlan(verb: 'start' | 'stop', { name, pausedBy, runs }: JobBody): Change[] {
  const run = runs.find(({ state }) => state === 'starting' || state === 'running')
  const parts =
    verb === 'start'
      ? [pausedBy === 'stop' && 'runs at its times again, from now on']
      : [pausedBy !== 'stop' && 'skips its times', run && `its run of ${runName(run, Date.now())} is stopped`]
  const detail = parts.filter(Boolean).join('; ')
  return detail === '' ? [] : [{ sign: '~', name, detail }]
}

/** `switchJobs` stops or starts jobs. A stop returns when their containers have ended, so that an export can follow. */
export async function switchJobs(
  verb: 'start' | 'stop',
  app: AppBody,
  jobs: readonly JobBody[],
  { flags, io, words }: Context,
  appd: Appd,
): Promise<void> {
  if (jobs.length === 0) return
  const isWithApp = words.length === 1
  for (const { name } of jobs)
    await appd.json('POST', `${jobPath(app, name)}/${verb}${isWithApp ? '?with=app' : ''}`, {})
  const isSettled = (job: JobBody | undefined): boolean => {
    if (job === undefined) return true
    if (verb === 'stop') return job.pausedBy === 'stop' && job.instances.length === 0
    return (
      job.pausedBy !== 'stop' &&
      (job.next !== undefined || !job.schedule || Boolean(job.waitsFor ?? job.pausedBy))
    )
  }
  let last: AppBody | undefined
  const waitUntil = io.now() + UNSEEN_MS_MAX
  const giveUp = async (): Promise<void> => {
    if (io.now() > waitUntil)
      throw new Failure(`the jobs have not followed yet; see fleetctl apps ${app.name}`)
  }
  for await (last of changesOf(appd, app, io, giveUp))
    if (flags.on('no-block') || jobs.every(({ name }) => isSettled(jobOf(last, name)))) break
  const lineOf = ({ name }: JobBody): string => {
    const job = jobOf(last, name)
    if (verb === 'stop')
      return `${name} is stopped${isWithApp ? '' : `, until fleetctl start ${app.name} ${name}`}`
    return job?.next === undefined
      ? `${name} is started`
      : `${name} runs next at ${nextText(job, Date.now())}`
  }
  io.out(linesText(jobs.map(lineOf)))
}

function jobPath(app: AppBody, name: string): string {
  return `${appPath(app.name)}/jobs/${encodeURIComponent(name)}`
}
