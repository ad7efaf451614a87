import { compareVersions } from '../release/version.ts'
import type { Group as GroupView, Happening, Rollout as RolloutView, Timeline } from './api.ts'
import { type ExpiryEvent, obstacleOf, type Stock, versionsFor } from './channels.ts'
import { countGroup } from './retired.ts'
import type { Fleet, FleetEvent } from './rollout/fleet.ts'
import { type Group, type Machine, orderable } from './rollout/model.ts'
import { productOfGroup } from './rollout/product.ts'

/** A chart has no room for more points. */
const POINTS_MAX = 300
/** Versions that a chart can tell apart; those of few machines are summed up. */
const SERIES_MAX = 12

/** Something that happened in the fleet, or to the documents that it depends on. */
export interface ServerEvent extends Omit<FleetEvent, 'kind' | 'group'> {
  kind: FleetEvent['kind'] | ExpiryEvent['kind']
  group?: string
  channel?: string
}

/** Converts a group for the API. */
export function viewGroup(fleet: Fleet, group: Group, now: number, stock?: Stock): GroupView {
  const count = countGroup(fleet, group.id)
  return {
    id: group.id,
    name: group.id,
    channel: group.id,
    machines: count.machines,
    ...(count.retired === 0 ? {} : { retired: count.retired }),
    states: Object.fromEntries(count.states),
    versions: Object.fromEntries(count.versions),
    ...(group.rollout === undefined ? {} : { rollout: viewRollout(fleet, group, now) }),
    ...(stock === undefined ? {} : viewStock(stock, group, count.versions)),
  }
}

type StockView = Pick<GroupView, 'newer' | 'canGoBack' | 'obstacle'>

function viewStock(stock: Stock, { id, rollout }: Group, running: ReadonlyMap<string, number>): StockView {
  const view: StockView = {}
  const versions = versionsFor(stock, id)
  const [newest, oldest] = [versions[0], versions.at(-1)]
  const had = rollout === undefined ? [...running.keys()] : [rollout.version]
  if (newest !== undefined && had.some(version => compareVersions(orderable(version), newest) < 0))
    view.newer = newest
  const floor = stock.folders.length === 0 ? '0.0.0' : oldest
  const isAbove = (version: string) => floor !== undefined && compareVersions(orderable(version), floor) > 0
  if (productOfGroup(id) === 'orlop' && [...running.keys(), ...had].some(isAbove)) view.canGoBack = true
  const obstacle = rollout && obstacleOf(stock, id, rollout.version)
  if (obstacle !== undefined) view.obstacle = obstacle
  return view
}

function viewRollout(fleet: Fleet, group: Group, now: number): RolloutView {
  const { version, state, stages, stage, startedAt, why, stall, isBack, before, passed, isSelfHalted } =
    group.rollout!
  const { tally, limit, nextAt } = fleet.outlook(group, now)!
  return {
    version,
    state,
    stages,
    stage,
    startedAt: new Date(startedAt).toISOString(),
    ...(nextAt === undefined ? {} : { nextAt: new Date(nextAt).toISOString() }),
    good: tally.good,
    failed: tally.failed,
    limit,
    ...(why === undefined ? {} : { why }),
    ...(isSelfHalted && fleet.count(group.id).states.has('silent') ? { mayResume: true } : {}),
    ...(stall === undefined ? {} : { stalled: { ...stall, since: new Date(stall.since).toISOString() } }),
    ...(isBack ? { isBack } : {}),
    ...(before === undefined ? {} : { before }),
    ...(passed === undefined ? {} : { passed }),
  }
}

/** Converts an event for the API, with the machine's current display name. */
export function viewHappening(
  { at, kind, text, group, channel, machine, version, log }: ServerEvent & { at: number },
  machines: ReadonlyMap<string, Machine>,
): Happening {
  const name = machine === undefined ? undefined : machines.get(machine)?.alias
  return {
    at: new Date(at).toISOString(),
    kind,
    text,
    ...(group === undefined ? {} : { group }),
    ...(channel === undefined ? {} : { channel }),
    ...(machine === undefined ? {} : { machine }),
    ...(name ? { name } : {}),
    ...(version === undefined ? {} : { version }),
    ...(log === undefined ? {} : { log }),
  }
}

/** `countFleet` says how many machines are in each state and have each version, now. */
export function countFleet(fleet: Fleet): {
  states: Record<string, number>
  versions: Record<string, number>
} {
  const states = new Map<string, number>()
  const versions = new Map<string, number>()
  for (const id of fleet.groups.keys()) {
    const count = countGroup(fleet, id)
    for (const [name, number] of count.states) states.set(name, (states.get(name) ?? 0) + number)
    for (const [name, number] of count.versions) versions.set(name, (versions.get(name) ?? 0) + number)
  }
  return { states: Object.fromEntries(states), versions: Object.fromEntries(versions) }
}

/** Converts samples to the named series that a chart needs. */
export function viewTimeline(samples: readonly { at: number; counts: Record<string, number> }[]): Timeline {
  const step = Math.max(1, Math.ceil(samples.length / POINTS_MAX))
  // The last sample is always kept, because it shows the present.
  const chosen = samples.filter((_, index) => (samples.length - 1 - index) % step === 0)
  const most = new Map<string, number>()
  for (const { counts } of chosen)
    for (const [name, count] of Object.entries(counts)) most.set(name, Math.max(count, most.get(name) ?? 0))
  const names = [...most].toSorted(([, a], [, b]) => b - a).map(([name]) => name)
  const [shown, rest] = [names.slice(0, SERIES_MAX), names.slice(SERIES_MAX)]
  // A machine may report `__proto__` or `constructor` as its version.
  const countOf = (counts: Record<string, number>, name: string) =>
    Object.hasOwn(counts, name) ? counts[name]! : 0
  const series = shown.map(name => ({ name, counts: chosen.map(({ counts }) => countOf(counts, name)) }))
  if (rest.length > 0) {
    const sum = (counts: Record<string, number>) => rest.reduce((all, name) => all + countOf(counts, name), 0)
    series.push({ name: 'others', counts: chosen.map(({ counts }) => sum(counts)) })
  }
  return { times: chosen.map(({ at }) => new Date(at).toISOString()), series }
}
