import { createHash } from 'node:crypto'
import { type Firewalls, firewallNotes, portBodies } from '../access/reach.ts'
import { maintenanceOf } from '../ingress/maintenance.ts'
import type { IngressView } from '../ingress/records.ts'
import { withoutSecrets } from '../ingress/rules.ts'
import { ingressOf } from '../ingress/status.ts'
import type { JobBody } from '../jobs/shapes.ts'
import { type JobsView, jobState } from '../jobs/status.ts'
import { badAnswerLine, exitText } from '../reports.ts'
import type { Revision, Service } from '../revision.ts'
import { waitingFor } from '../rollout/next.ts'
import { isOneOff } from '../rollout/once.ts'
import {
  type AppState,
  containerOf,
  type FleetView,
  hasEnded,
  namesOf,
  reportsOf,
  runUnits,
  type State,
  stateOf,
  stateOn,
  type Unit,
  unitsByService,
} from '../rollout/view.ts'
import { timeoutOf } from '../rollout/work.ts'
import type { AppBody, InstanceBody, ServiceBody, WorkBody } from '../shapes.ts'
import { rootReasons } from '../translate/root.ts'
import { PORT_CLOSED, UNHEALTHY } from './lines.ts'
import { withWork, workOf, workText } from './work.ts'

/** `LastLine` returns the last line of an instance that is in trouble, or `''` if it is not known. */
export type LastLine = (unit: string, machineId: string) => string

/** `Shortage` is why a service lacks instances. `words` are those of the container, or of its check. */
type Shortage = NonNullable<ServiceBody['cause']> & { words?: string }

const TAG_DIGITS = 16
/** The instance with the first of these states explains its service. */
const WORST_FIRST: readonly State[] = ['failed', 'restarting', 'stopped', 'waiting', 'starting']

/** `statusOf` describes an app for people. It has no variable, command or content of a file, which may be secrets. */
export function statusOf(
  app: AppState,
  view: FleetView,
  lastLine: LastLine = () => '',
  proxies?: IngressView,
  firewalls?: Firewalls,
  jobs?: JobsView,
): AppBody {
  const ingress = proxies && ingressOf(app, view, proxies)
  const { phase, target, good, before, touched, generation, home, failure, made } = app.head
  const revision = app.revisions.get(target)
  const units = unitsByService(view, app.name)
  const work = workOf(app, view)
  const history = [...app.revisions.values()]
    .flatMap(({ number, deployed }) => (deployed === undefined ? [] : { revision: number, ...deployed }))
    .sort((a, b) => a.revision - b.revision)
  const services = (revision?.services ?? []).filter(
    ({ name }) => !revision?.jobs?.some(job => job.name === name),
  )
  const body = {
    name: app.name,
    phase,
    target,
    good,
    before,
    revisions: [...app.revisions.keys()].sort((a, b) => a - b),
    ...(history.length > 0 && { history }),
    touched,
    ...(generation !== undefined && { generation }),
    ...(app.head.transfer && { transfer: app.head.transfer.kind }),
    ...(made.length > 0 && { data: made }),
    waiting: withWork(waitingFor(app, view), work),
    ...(work.length > 0 && { work }),
    ...(home && { home: { ...home, isUp: view.machines.has(home.id) } }),
    ...(failure && { failure }),
    services: services.map(service => {
      const root = rootReasons(service, revision!)
      const described = serviceBody(app, service, units.get(service.name) ?? [], view, lastLine, work)
      return root.length === 0 ? described : { ...described, root }
    }),
    ...(revision?.jobs && { jobs: jobBodies(app, revision, view, jobs) }),
    ports: revision?.ports ?? [],
    ...(revision && firewalls && accessOf(revision, firewalls)),
    routes: revision?.routes ?? [],
    ...(revision?.ruledRoutes && { ruledRoutes: revision.ruledRoutes.map(withoutSecrets) }),
    ...(ingress && { ingress }),
    ...maintenanceOf(app, view, proxies),
  }
  return {
    ...body,
    tag: createHash('sha256').update(JSON.stringify(body)).digest('hex').slice(0, TAG_DIGITS),
  }
}

function jobBodies(
  app: AppState,
  revision: Revision,
  view: FleetView,
  jobs: JobsView | undefined,
): JobBody[] {
  const units = Map.groupBy(runUnits(view, app.name), ({ service }) => service)
  return revision.jobs!.map(job => {
    const service = revision.services.find(({ name }) => name === job.name)!
    const [root, timeoutMs] = [rootReasons(service, revision), timeoutOf(service)]
    return {
      ...jobState(app, job, view, jobs),
      image: service.image.name,
      ...(timeoutMs !== undefined && { timeoutMs }),
      ...(root.length > 0 && { root }),
      instances: (units.get(job.name) ?? []).flatMap(unit => instancesOf(unit, false, view)),
    }
  })
}

function accessOf(revision: Revision, firewalls: Firewalls): Pick<AppBody, 'published' | 'firewallNotes'> {
  const published = portBodies(revision, firewalls)
  const notes = firewallNotes(published, firewalls)
  return { published, ...(notes.length > 0 && { firewallNotes: notes }) }
}

function serviceBody(
  app: AppState,
  service: Service,
  units: readonly Unit[],
  view: FleetView,
  lastLine: LastLine,
  work: readonly WorkBody[],
): ServiceBody {
  const { name, kind, since, count, dependsOn = [] } = service
  const instances = units.flatMap(unit => instancesOf(unit, kind === 'global', view))
  const wanted =
    kind === 'global' ? Math.max(1, ...units.map(unit => reportsOf(view, unit.name).length)) : count
  const passed = instances.filter(({ state }) => state === 'passed')
  const serving = passed.filter(
    one => one.unhealthy === undefined && (kind === 'job' || !one.hasEnded),
  ).length
  const isOver = (unit: string): boolean =>
    app.head.done?.includes(unit) || passed.some(one => one.unit === unit && one.hasEnded)
  const over = isOneOff(service) ? namesOf(app.name, service).filter(isOver).length : 0
  const ready = kind === 'job' && isDone(app, name) ? wanted : serving + over
  const present = instances.filter(({ unit }) => view.units.has(unit))
  const slow = work.find(one => one.service === name)
  const short = ready >= wanted ? undefined : whyShort(app, service, present, view, lastLine, slow)
  const why = short === undefined ? '' : `${short.text}${short.words ? `: ${short.words}` : ''}`
  const more = {
    ...(short && { cause: { kind: short.kind, text: short.text } }),
    ...(over > 0 && over === count && { isDone: true }),
    ...(dependsOn.length > 0 && { dependsOn }),
  }
  return { name, kind, image: service.image.name, since, ready, wanted, ...more, why, instances }
}

function isDone({ head: { phase, touched, jobsDone } }: AppState, job: string): boolean {
  return phase === 'running' || phase === 'returning' || jobsDone.includes(job) || !touched.includes(job)
}

function instancesOf(
  { name, index, since, exists }: Unit,
  isGlobal: boolean,
  view: FleetView,
): InstanceBody[] {
  const reports = view.states.get(name) ?? []
  const on = (id: string | undefined, state: State): InstanceBody => {
    const machine = view.machines.get(id ?? '')
    const place = machine && { machine: { id: machine.id, name: machine.name, ip: machine.ip } }
    const { container: _, isServing: _isServing, ...facts } = containerOf(view, name, machine?.id) ?? {}
    const isOver = state === 'passed' && hasEnded(reports.find(({ machineID }) => machineID === id))
    return { unit: name, index, since, state, ...facts, ...(isOver && { hasEnded: true }), ...place }
  }
  if (!exists) return reports.map(({ machineID }) => on(machineID, 'stopped'))
  const state = stateOf(view, name)
  if (!isGlobal || reports.length === 0) return [on(view.units.get(name)?.machineID, state)]
  return reports
    .filter(({ machineID = '' }) => view.machines.has(machineID))
    .map(report => on(report.machineID, state === 'stopped' ? state : stateOn(report)))
}

function whyShort(
  { name: app, head }: AppState,
  service: Service,
  instances: readonly InstanceBody[],
  view: FleetView,
  lastLine: LastLine,
  slow: WorkBody | undefined,
): Shortage {
  const { phase, home } = head
  const plain = (text: string): Shortage => ({ kind: 'other', text })
  if (phase === 'removing') return plain('is being removed')
  if (service.isAtHome && home !== undefined && !view.machines.has(home.id)) {
    const role = service.data.length > 0 ? 'has its data' : "is the app's home"
    return { kind: 'home', text: `waits for ${home.name}, which ${role}` }
  }
  const lapsed = instances.find(
    one => one.state === 'passed' && (one.unhealthy !== undefined || one.hasEnded),
  )
  if (lapsed?.unhealthy !== undefined)
    return { kind: 'check', text: `unhealthy on ${lapsed.machine?.name}`, words: lapsed.unhealthy }
  const start = `fleetctl start ${app} ${service.name} starts it`
  if (lapsed !== undefined && !isOneOff(service))
    return plain(`exited with status 0 on ${lapsed.machine?.name}; ${start}`)
  const [worst] = WORST_FIRST.flatMap(wanted => instances.find(({ state }) => state === wanted) ?? [])
  if (slow !== undefined && (worst === undefined || worst.state === 'starting')) {
    const fresh = worst?.machine && lastLine(worst.unit, worst.machine.id)
    return { ...plain(workText(slow)), words: fresh || (slow.line ?? '') }
  }
  if (worst === undefined)
    return plain(phase === 'failed' ? 'was not started, because the roll-out failed' : 'waits for its turn')
  const { unit, state, machine, unhealthy, badAnswer, lastExit } = worst
  const closed = badAnswer === undefined ? worst.closed : badAnswerLine(badAnswer)
  if (state === 'stopped') return plain(`was stopped; ${start}`)
  if (machine === undefined) {
    const text = view.units.get(unit)?.reason
    return text ? { kind: 'unplaced', text } : plain('waits for a machine')
  }
  if (state === 'waiting') return plain(`waits for fleet on ${machine.name}`)
  const report = view.states.get(unit)?.find(({ machineID }) => machineID === machine.id)
  const check = report?.reason ? undefined : unhealthy === undefined ? closed : `${UNHEALTHY}: ${unhealthy}`
  const reason = report?.reason || check || (lastExit?.cause === 'memory' ? `it ${exitText(lastExit)}` : '')
  const isRunningJob = service.kind === 'job' && report?.systemdSubState === 'start'
  // A unit that restarts for ever is starting for most of the time. In a roll-out that is not a problem yet.
  const isTrouble = state !== 'starting' || phase === 'running' || phase === 'failed'
  const last = reason || lastLine(unit, machine.id)
  // A machine of an older release tells of a failing check only in its journal.
  const isCheck = Boolean(check) || last.startsWith(UNHEALTHY) || last.startsWith(PORT_CLOSED)
  const isShown = reason !== '' || isTrouble || isRunningJob || last.startsWith(UNHEALTHY)
  const verb =
    state === 'failed' ? 'failed' : state === 'restarting' ? 'restarts' : isRunningJob ? 'running' : 'starts'
  const text = `${verb} on ${machine.name}`
  return isShown ? { kind: isCheck ? 'check' : 'other', text, words: last } : plain(text)
}
