// The troubles of apps.

import type { Phase } from '../apps/head.ts'
import { flagValue } from '../apps/ingress/spelling.ts'
import { exitText } from '../apps/reports.ts'
import { summaryOf } from '../apps/rollout/failure.ts'
import type { AppBody, InstanceBody, ServiceBody } from '../apps/shapes.ts'
import { causeOf } from '../apps/status/cause.ts'
import { workText } from '../apps/status/work.ts'
import { failoverTroubles } from './failover.ts'
import { jobTroubles } from './jobs.ts'
import { maintenanceTroubles } from './maintenance.ts'
import { isStopped, routeTroubles } from './routes.ts'
import type { AlertHints, Dot, Level, Trouble } from './shapes.ts'
import { byLevel, clockText } from './words.ts'

/** Work that has run for this long is not ended, but a person should know of it. */
const SLOW_MINUTES = 10
/** With the sentence about the data and its `restore`, that makes the 300 characters of a notice. */
const SUMMARY_LENGTH_MAX = 174

const STATES: Record<InstanceBody['state'], [Level, string]> = {
  waiting: ['moving', 'waiting'],
  starting: ['moving', 'starting'],
  passed: ['good', 'running'],
  restarting: ['warn', 'restarting'],
  failed: ['bad', 'failed'],
  stopped: ['idle', 'stopped'],
}
/** In the other phases an app is at rest. */
const MOVES: Partial<Record<Phase, (app: AppBody) => string>> = {
  preparing: ({ target, good, transfer }) => {
    if (transfer !== undefined) return transfer === 'move' ? 'moving its data' : 'restoring its data'
    return `${target < good ? 'rolling back to' : 'preparing'} revision ${target}`
  },
  rolling: ({ target, good }) => `rolling ${target < good ? 'back to' : 'out'} revision ${target}`,
  watching: ({ target }) => `watching revision ${target}`,
  returning: ({ target }) => `rolling back to revision ${target}`,
  removing: () => 'being removed',
}

/** `moveOf` says what an app is doing, and returns undefined for one at rest. */
export function moveOf(app: AppBody): string | undefined {
  return MOVES[app.phase]?.(app)
}

/** `appTroubles` returns all that is wrong with an app at the time `now`. `backupAt` is the time of its last backup. */
export function appTroubles(app: AppBody, now: number, backupAt?: number): Trouble[] {
  const short = app.services.flatMap((service): Trouble[] => {
    const { level, dots } = serviceState(app, service)
    // After a failed first roll-out, the failure explains the services that are missing.
    if ((level !== 'bad' && level !== 'warn') || app.phase === 'failed') return []
    const { name, ready, wanted, why } = service
    const dot = dots.filter(({ level }) => level !== 'good').sort(byLevel)[0]
    const what = `${app.name}: ${name} ${ready === 0 ? 'is down' : `has ${ready} of ${wanted} instances`}`
    const alert = { ...hintsOf(app, service), source: `app ${app.name}` }
    const trouble = {
      key: `service ${app.name} ${name}`,
      level,
      what,
      why,
      alert,
      ...(dot?.machine && { dot }),
    }
    if (backupAt === undefined || !waitsForHome(app, service)) return [trouble]
    const { failover } = app
    // The failover has a message of its own, and a restore by hand would only race it.
    if (failover !== undefined && 'to' in failover)
      return [
        { ...trouble, why: `${why}. It fails over to ${failover.to}`, alert: { ...alert, kind: 'effect' } },
      ]
    const refusal = failover?.waitMs ? `It does not fail over, because ${failover.why}. ` : ''
    const backup = `${refusal}Its last backup is of ${clockText(backupAt, now)}`
    const command = `fleetctl restore ${app.name}`
    return [
      {
        ...trouble,
        why: `${why}. ${backup} UTC`,
        command,
        losesData: true,
        alert: { ...alert, why: backup },
      },
    ]
  })
  return [
    ...failureOf(app),
    ...short,
    ...routeTroubles(app),
    ...slowTroubles(app),
    ...(app.jobs ?? []).flatMap(job => jobTroubles(app, job, now)),
    ...ingressTroubles(app, now),
    ...maintenanceTroubles(app, now),
    ...failoverTroubles(app),
  ]
}

/** `serviceState` judges a service and each of its instances. */
export function serviceState(app: AppBody, service: ServiceBody): { level: Level; dots: Dot[] } {
  const { name, kind, ready, wanted, instances, isDone } = service
  const dots = instances.map(({ unit, state, machine, unhealthy, hasEnded }): Dot => {
    const key = kind === 'global' ? `${unit} ${machine?.id}` : unit
    const [level, word]: [Level, string] =
      hasEnded && kind !== 'job'
        ? [isDone ? 'idle' : 'bad', 'exited']
        : state === 'passed' && unhealthy !== undefined
          ? ['bad', 'unhealthy']
          : STATES[state]
    return {
      unit,
      key,
      level,
      state: word,
      ...(machine && { machine: { id: machine.id, name: machine.name } }),
    }
  })
  // A roll-out takes instances away on purpose, but cannot bring a home back.
  const isMoved =
    app.phase === 'removing' ||
    (moveOf(app) !== undefined && app.touched.includes(name) && app.home?.isUp !== false)
  const level = ready >= wanted ? 'good' : isMoved || kind === 'job' ? 'moving' : ready === 0 ? 'bad' : 'warn'
  // An instance without a machine is the trouble itself, unless a roll-out has just made it.
  if (level === 'bad' || level === 'warn')
    for (const dot of dots) if (dot.machine === undefined) dot.level = level
  return { level, dots }
}

function slowTroubles(app: AppBody): Trouble[] {
  const { name, work = [] } = app
  return work
    .filter(({ minutes }) => minutes >= SLOW_MINUTES)
    .map(one => {
      const { kind, subject, line, command } = one
      const why =
        command === undefined ? 'It goes on until it is done' : 'It goes on until it is done, or you end it'
      return {
        key: `slow ${name} ${kind} ${subject}`,
        level: 'warn',
        what: `${name}: ${subject} has been ${workText(one)}`,
        why,
        ...(line !== undefined && { lines: [line] }),
        command: command ?? `fleetctl apps ${name}`,
        alert: { kind: 'urgent' },
      }
    })
}

function waitsForHome(app: AppBody, service: ServiceBody): boolean {
  return causeOf(app, service).kind === 'home'
}

function hintsOf(app: AppBody, service: ServiceBody): AlertHints {
  if (isStopped(service)) return { kind: 'intended' }
  if (waitsForHome(app, service)) return {}
  // The rest of an app often fails without its data.
  if (app.services.some(other => waitsForHome(app, other))) return { kind: 'effect' }
  const own = causeOf(app, service).text
  const exit = service.instances.find(({ state, lastExit }) => state !== 'passed' && lastExit)?.lastExit
  return { why: exit === undefined ? own : `${own}; it ${exitText(exit)}` }
}

function failureOf({ name, phase, good, failure, history }: AppBody): Trouble[] {
  if (failure === undefined || phase === 'removed' || phase === 'removing') return []
  const { revision, service, machine, reason, lines, mayHaveChangedData, undo } = failure
  const end = phase === 'running' ? `, rolled back to revision ${good}` : ''
  const blamed = [service, machine && `on ${machine}`].filter(Boolean).join(' ')
  const where = blamed && `${blamed}: `
  // The trouble's own command follows the sentence, which therefore must not end in another.
  const data = mayHaveChangedData
    ? `. A job or a service with data had started, and ${undo ? `unless you run ${undo}, ` : ''}data is not rolled back`
    : ''
  const isAutomatic = history?.some(one => one.revision === revision && one.isAutomatic)
  const subject =
    revision === 0 ? 'its roll-out' : `${isAutomatic ? 'the automatic update to ' : ''}revision ${revision}`
  // A message is cut at its end, where the command is.
  const summary = (where + summaryOf(failure)).slice(
    0,
    data === '' ? undefined : SUMMARY_LENGTH_MAX - name.length,
  )
  return [
    {
      key: `rollout ${name} ${revision}`,
      level: phase === 'failed' ? 'bad' : 'warn',
      what: `${name}: ${subject} failed${end}`,
      why: where + reason + data,
      lines,
      command: `fleetctl apps ${name}`,
      alert: { kind: 'urgent', why: summary + data, source: `app ${name}` },
    },
  ]
}

function ingressTroubles({ name, ingress }: AppBody, now: number): Trouble[] {
  const certificates = (ingress?.certificates ?? []).flatMap(({ host, expiresAt, isOwn, why }): Trouble[] => {
    const command = isOwn ? { command: `fleetctl deploy --certificate ${flagValue(host, 'FILE')}` } : {}
    const key = `certificate ${name} ${host}`
    const subject = `${name}: the certificate of ${host}`
    if (expiresAt !== undefined && expiresAt <= now)
      return [{ key, level: 'bad', what: `${subject} has expired`, why, since: expiresAt, ...command }]
    if (why === '') return []
    const what = `${subject} is ${expiresAt === undefined ? 'missing' : 'not renewed'}`
    return [{ key, level: 'warn', what, why, ...command }]
  })
  const others = (ingress?.troubles ?? []).map((sentence): Trouble => {
    const [what = '', ...why] = sentence.split(': ')
    // The machines that a sentence names come and go.
    return {
      key: `ingress ${name} ${what.replace(/ on .*/, '')}`,
      level: 'warn',
      what: `${name}: ${what}`,
      why: why.join(': '),
    }
  })
  return [...certificates, ...others]
}
