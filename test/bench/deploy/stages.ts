// Splits a rolling update into stages, by the machines' journals and Docker's events.

import { containerName, instanceOf } from '#lib/apps/names.ts'

/** `Mark` is a moment in the life of a container, by the host's clock. */
export interface Mark {
  name: string
  kind: 'unit' | 'create' | 'start'
  at: number
  id?: string
}

export type Stage = [title: string, ms: number]

const HOST_NAME_LENGTH = 12

/** `marksIn` reads the lines of a machine whose clock is ahead of the host's. */
export function marksIn(text: string, aheadMs: number): Mark[] {
  const units = [...text.matchAll(/^([\d.]+) \S+ systemd\[1\]: Starting (\S+)/gm)].flatMap(
    ([, at, unit]): Mark[] => {
      const instance = instanceOf(unit!)
      return instance
        ? [{ name: containerName(instance), kind: 'unit', at: Number(at) * 1000 - aheadMs }]
        : []
    },
  )
  const events = [...text.matchAll(/^(\d+) (create|start) (\w+) (\S+)$/gm)].map(
    ([, at, kind, id, name]) => ({ name, kind, id, at: Number(at) / 1e6 - aheadMs }) as Mark,
  )
  return [...units, ...events]
}

/** `stagesOf` takes the replicas to start one after the other. The stages add up to the whole time. */
export function stagesOf(
  beganAt: number,
  endedAt: number,
  marks: readonly Mark[],
  servedAt: ReadonlyMap<string, number>,
): Stage[] {
  const lives = [...Map.groupBy(marks, ({ name }) => name).values()]
    .map(own => {
      const [unit, create, start] = ['unit', 'create', 'start'].map(kind =>
        own.find(mark => mark.kind === kind),
      )
      return {
        unit: unit?.at,
        create: create?.at,
        start: start?.at,
        id: start?.id?.slice(0, HOST_NAME_LENGTH),
      }
    })
    .filter((life): life is Record<'unit' | 'create' | 'start', number> & { id: string } =>
      Object.values(life).every(value => value !== undefined),
    )
    .sort((a, b) => a.unit - b.unit)
  const [first, last] = [lives[0], lives.at(-1)]
  if (first === undefined || last === undefined) return []
  const sum = (all: number[]): number => all.reduce((total, ms) => total + ms, 0)
  const lastServedAt = servedAt.get(last.id) ?? last.start
  return [
    ['the client, the plan and the first unit', first.unit - beganAt],
    ['creating containers', sum(lives.map(({ unit, create }) => create - unit))],
    ['starting them', sum(lives.map(({ create, start }) => start - create))],
    ['from a start to the next unit', sum(lives.slice(1).map(({ unit }, at) => unit - lives[at]!.start))],
    ['from the last start to its first answer', lastServedAt - last.start],
    ['`monitor`, and the last stop', endedAt - lastServedAt],
  ]
}
