import type { Head, Home } from '../head.ts'
import type { Fetch } from './relocate.ts'

/** Other apps' requests to fleet must still find a connection. */
const BATCH_STEPS_MAX = 6

export type Step = { kind: 'launch'; unit: string; text: string } | { kind: 'destroy'; unit: string }

/** `Restart` names an unhealthy container that its machine is to replace. */
export interface Restart {
  unit: string
  machineId: string
  container: string
  service: string
}

/** `Task` is slow work on the home: getting images and making data, deleting data, or a step of a `Transfer`. */
export interface Task {
  kind: 'prepare' | 'delete' | 'transfer'
  home: Home
}

/** `Decision` is the leader's next move for one app. A decision with a head has no steps. */
export interface Decision {
  /** `null` deletes it. */
  head?: Head | null
  /** The unit whose last lines belong into the new head's failure. */
  blamed?: { unit: string; machineId: string }
  steps: Step[]
  restarts?: Restart[]
  fetches?: Fetch[]
  task?: Task
  /** The time after which the decision changes by itself. */
  dueMs?: number
  waiting: string
}

/** `destroying` returns the steps that destroy those of the units that still exist. */
export function destroying(units: readonly { name: string; exists: boolean }[]): Step[] {
  return units.filter(({ exists }) => exists).map(({ name }) => ({ kind: 'destroy', unit: name }))
}

/** `batchesOf` groups the steps that may be taken at the same moment: the launches of one service. */
export function batchesOf(steps: readonly Step[]): Step[][] {
  const batches: Step[][] = []
  for (const step of steps) {
    const batch = batches.at(-1) ?? []
    const isAlike = step.kind === 'launch' && batch[0]?.kind === 'launch' && batch[0].text === step.text
    if (isAlike && batch.length < BATCH_STEPS_MAX) batch.push(step)
    else batches.push([step])
  }
  return batches
}

/** `joined` adds the work of other decisions to one. None of them has a head. */
export function joined(first: Decision, others: readonly Decision[]): Decision {
  const all = [first, ...others]
  const [restarts, fetches] = [all.flatMap(one => one.restarts ?? []), all.flatMap(one => one.fetches ?? [])]
  return {
    ...first,
    steps: all.flatMap(({ steps }) => steps),
    ...(restarts.length > 0 && { restarts }),
    ...(fetches.length > 0 && { fetches }),
  }
}

/** `becoming` returns the decision to write a head. */
export function becoming(head: Head | null): Decision {
  return { head, steps: [], waiting: '' }
}
