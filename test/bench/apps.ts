// The cost of a plan, and how it grows with the app. Times are CPU times, so a busy host matters little.
// The status is 1 if it grows faster than the app. An argument gives the number of rounds.
import { planOf } from '#lib/apps/plan/plan.ts'
import { headForDeploy } from '#lib/apps/rollout/begin.ts'
import type { AppState, FleetView } from '#lib/apps/rollout/view.ts'
import type { DeployBody } from '#lib/apps/shapes.ts'
import { after, bind, FOLDER, fileSource, projectOf, volume } from '../lib/apps/revisions.ts'
import { describeHost } from './host.ts'
import { formatGoals, isMissed, measuredBy, paragraphs, type Target, table } from './tables.ts'
import { median } from './timing.ts'

const ROUNDS = Number(process.argv[2] ?? 15)
/** Each round plans this many services, in small apps or in large ones. */
const ROUND_SERVICES = 2_000
/** Ten times the services may cost about ten times as much. */
const GROWTH_MAX = 12

const machines = ['a', 'b', 'c'].map(
  id => [id, { id, name: `core-${id}`, ip: '10.0.0.1', metadata: {} }] as const,
)
const view: FleetView = { units: new Map(), states: new Map(), machines: new Map(machines) }

/** Each service has variables, a check, a port, a sent file and a dependency, and each third has data. */
function requestFor(count: number, version: string): DeployBody {
  const names = Array.from({ length: count }, (_, at) => `service-${at}`)
  const services = names.map((name, at) => [
    name,
    {
      environment: Object.fromEntries(Array.from({ length: 20 }, (_, key) => [`VARIABLE_${key}`, version])),
      healthcheck: { test: ['CMD', 'true'], interval: '10s' },
      ports: [{ target: 80, published: `${8000 + at}` }],
      volumes: [
        bind(`./${name}`, '/conf'),
        ...(at % 3 === 0 ? [volume(name, '/data'), bind(`./data/${name}`, '/more')] : []),
      ],
      depends_on: at === 0 ? {} : after(names[at - 1]!),
    },
  ])
  const sources = Object.fromEntries(names.map(name => [`${FOLDER}/${name}`, fileSource(name.repeat(200))]))
  const project = projectOf(Object.fromEntries(services), { sources })
  return { project, choices: { routes: {}, scale: {}, data: [] }, pull: false }
}

function deployed(count: number): AppState {
  const revision = planOf(requestFor(count, 'old'), { app: undefined, apps: [], view }, {}).revision!
  const head = { ...headForDeploy(undefined, revision, view, {}), phase: 'running', good: 1 } as const
  return { name: revision.app, index: 1, head, revisions: new Map([[1, revision]]) }
}

function planMs(count: number, app: AppState | undefined): number {
  const request = requestFor(count, 'new')
  const repeats = ROUND_SERVICES / count
  const before = process.cpuUsage()
  for (let repeat = 0; repeat < repeats; repeat++) {
    const { changes, refusals } = planOf(request, { app, apps: app ? [app] : [], view }, {}).body
    if (changes.length < count) throw new Error(`the plan lacks services: ${refusals.join('; ')}`)
  }
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1000 / repeats
}

const host = await describeHost('none')
const results = Object.entries({ 'a new app': () => undefined, 'a change of all services': deployed }).map(
  ([title, appOf]) => {
    // The sizes take turns, so that neither gets the colder compiler.
    const rounds = Array.from({ length: ROUNDS }, () => [10, 100].map(count => planMs(count, appOf(count))))
    return {
      title,
      small: median(rounds.map(round => round[0]!)),
      large: median(rounds.map(round => round[1]!)),
    }
  },
)
const goals = results.map(
  ({ title, small, large }): Target => [`${title}, 100 services against 10`, large / small, '≤', GROWTH_MAX],
)
const rows = results.map(({ title, small, large }) => [title, small.toFixed(2), large.toFixed(2)])
console.log(
  paragraphs(
    measuredBy('apps', host),
    table(['plan, CPU ms', '10 services', '100 services'], rows),
    formatGoals(goals),
  ),
)
if (goals.some(isMissed)) process.exitCode = 1
