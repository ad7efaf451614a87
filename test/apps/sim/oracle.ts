import { instanceOf } from '#lib/apps/names.ts'
import { RESTARTING_KEY } from '#lib/fleet/drain.ts'
import { brokenIn, flawOf } from './apps.ts'
import { isMovable, type Judge, unitsOf } from './judge.ts'
import type { World } from './world.ts'

/** `mistakesAtRest` lists how the machines differ from an app that is wholly at one revision, or wholly gone. */
export function mistakesAtRest({ hosts, fleet }: World, judge: Judge): string[] {
  const { head } = judge
  if (!judge.isAtRest) return [`the phase is still ${head?.phase}`]
  const good = judge.revision(head?.good ?? 0)
  if (head?.phase === 'failed')
    return good === undefined || brokenIn(good) !== undefined ? [] : [`it did not return to ${head.good}`]
  const machines = [...hosts.values()].map(({ machine }) => machine)
  const alive = machines
    .flatMap(({ systemd }) => systemd.alive)
    .filter(unit => instanceOf(unit) !== undefined)
  const registered = fleet.etcd
    .names(fleet.keys.jobs)
    .filter(unit => fleet.etcd.peek(fleet.keys.jobKey(unit, 'object')) !== undefined)
  if (head?.phase !== 'running') return [...new Set([...alive, ...registered])].map(unit => `${unit} is left`)
  if (good === undefined) return [`revision ${head.good} is not stored`]
  const mistakes: string[] = []
  const wanted = new Set<string>()
  for (const service of good.services.filter(({ kind }) => kind !== 'job'))
    for (const unit of unitsOf(good.app, service)) {
      wanted.add(unit)
      const places = fleet.whereRuns(unit)
      const isRight = places.length === (service.kind === 'global' ? machines.length : 1)
      if (flawOf(service) !== 'sound') continue
      if (!isRight || (service.isAtHome && places[0] !== head.home?.id))
        mistakes.push(`${unit} runs on [${places}]`)
    }
  const present = new Set([...alive, ...registered.filter(unit => instanceOf(unit) !== undefined)])
  return [...mistakes, ...[...present.difference(wanted)].map(unit => `${unit} is left`)]
}

/** `misplacedAtRest` lists what drains and restarts have left behind. */
export function misplacedAtRest({ hosts, fleet, drained }: World, judge: Judge): string[] {
  const mistakes: string[] = []
  const free = [...hosts.keys()].filter(id => !drained.has(id))
  const good = judge.head?.phase === 'running' ? judge.revision(judge.head.good) : undefined
  for (const [id, { appd }] of hosts) {
    if (appd?.fleet.view()?.machines.get(id)?.metadata[RESTARTING_KEY] !== undefined)
      mistakes.push(`${id} stays drained`)
    if (fleet.etcd.peek(`/_orlop/restarts/${id}`) !== undefined && good && !brokenIn(good))
      mistakes.push(`requests wait for ${id}`)
  }
  for (const service of good?.services.filter(isMovable) ?? []) {
    const places = unitsOf(good!.app, service).flatMap(unit => fleet.whereRuns(unit))
    if (free.length > 0 && places.some(id => drained.has(id)))
      mistakes.push(`${service.name} runs on the drained [${places}]`)
    if (free.length > 1 && places.length > 1 && new Set(places).size === 1)
      mistakes.push(`${service.name} has all its instances on ${places[0]}`)
  }
  return mistakes
}
