import { instanceOf } from '#lib/apps/names.ts'
import { brokenIn, flawOf } from './apps.ts'
import { type Judge, unitsOf } from './judge.ts'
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
