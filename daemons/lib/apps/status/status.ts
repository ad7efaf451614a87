import { createHash } from 'node:crypto'
import type { IngressView } from '../ingress/records.ts'
import { ingressOf } from '../ingress/status.ts'
import { exitText } from '../reports.ts'
import type { Service } from '../revision.ts'
import { waitingFor } from '../rollout/next.ts'
import { isOneOff } from '../rollout/once.ts'
import {
  type AppState,
  containerOf,
  type FleetView,
  hasEnded,
  namesOf,
  reportsOf,
  type State,
  stateOf,
  stateOn,
  type Unit,
  unitsByService,
} from '../rollout/view.ts'
import type { AppBody, InstanceBody, ServiceBody } from '../shapes.ts'
import { UNHEALTHY } from './lines.ts'

/** `LastLine` returns the last line of an instance that is in trouble, or `''` if it is not known. */
export type LastLine = (unit: string, machineId: string) => string

const TAG_DIGITS = 16
/** The instance with the first of these states explains its service. */
const WORST_FIRST: readonly State[] = ['failed', 'restarting', 'stopped', 'waiting', 'starting']

/** `statusOf` describes an app for people. Nothing in it comes from a request to Docker or from a file. */
export function statusOf(
  app: AppState,
  view: FleetView,
  lastLine: LastLine = () => '',
  proxies?: IngressView,
): AppBody {
  const ingress = proxies && ingressOf(app, view, proxies)
  const { phase, target, good, before, touched, generation, home, failure } = app.head
  const revision = app.revisions.get(target)
  const units = unitsByService(view, app.name)
  const history = [...app.revisions.values()]
    .flatMap(({ number, deployed }) => (deployed === undefined ? [] : { revision: number, ...deployed }))
    .sort((a, b) => a.revision - b.revision)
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
    waiting: waitingFor(app, view),
    ...(home && { home: { ...home, isUp: view.machines.has(home.id) } }),
    ...(failure && { failure }),
    services: (revision?.services ?? []).map(service =>
      serviceBody(app, service, units.get(service.name) ?? [], view, lastLine),
    ),
    ports: revision?.ports ?? [],
    routes: revision?.routes ?? [],
    ...(ingress && { ingress }),
  }
  return {
    ...body,
    tag: createHash('sha256').update(JSON.stringify(body)).digest('hex').slice(0, TAG_DIGITS),
  }
}

function serviceBody(
  app: AppState,
  service: Service,
  units: readonly Unit[],
  view: FleetView,
  lastLine: LastLine,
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
  const why = ready >= wanted ? '' : whyShort(app, service, present, view, lastLine)
  const more = {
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
    const { container: _, ...facts } = containerOf(view, name, machine?.id) ?? {}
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
): string {
  const { phase, home } = head
  if (phase === 'removing') return 'is being removed'
  if (service.isAtHome && home !== undefined && !view.machines.has(home.id))
    return `waits for ${home.name}, which ${service.data.length > 0 ? 'has its data' : "is the app's home"}`
  const lapsed = instances.find(
    one => one.state === 'passed' && (one.unhealthy !== undefined || one.hasEnded),
  )
  if (lapsed?.unhealthy !== undefined) return `unhealthy on ${lapsed.machine?.name}: ${lapsed.unhealthy}`
  const start = `fleetctl start ${app} ${service.name} starts it`
  if (lapsed !== undefined && !isOneOff(service))
    return `exited with status 0 on ${lapsed.machine?.name}; ${start}`
  const [worst] = WORST_FIRST.flatMap(wanted => instances.find(({ state }) => state === wanted) ?? [])
  if (worst === undefined)
    return phase === 'failed' ? 'was not started, because the roll-out failed' : 'waits for its turn'
  const { unit, state, machine, unhealthy, closed, lastExit } = worst
  if (state === 'stopped') return `was stopped; ${start}`
  if (machine === undefined) return view.units.get(unit)?.reason || 'waits for a machine'
  if (state === 'waiting') return `waits for fleet on ${machine.name}`
  const reason =
    view.states.get(unit)?.find(({ machineID }) => machineID === machine.id)?.reason ||
    (unhealthy === undefined ? closed : `${UNHEALTHY}: ${unhealthy}`) ||
    (lastExit?.cause === 'memory' ? `it ${exitText(lastExit)}` : '')
  // A unit that restarts for ever is starting for most of the time. In a roll-out that is not a problem yet.
  const isTrouble = state !== 'starting' || phase === 'running' || phase === 'failed'
  const last = reason || lastLine(unit, machine.id)
  const line = reason || isTrouble || last.startsWith(UNHEALTHY) ? last : ''
  const verb = state === 'failed' ? 'failed' : state === 'restarting' ? 'restarts' : 'starts'
  return `${verb} on ${machine.name}${line && `: ${line}`}`
}
