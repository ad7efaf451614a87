import type { Turn } from './course.ts'
import type { MachineEvent } from './life.ts'
import type { Group, Machine } from './model.ts'

/** The callbacks for every change. They run before the request is answered. */
export interface FleetEvents {
  /** @param isDurable the change must not be lost once it is acknowledged, unlike a mere check time */
  machine(machine: Machine, before: Machine | undefined, isDurable: boolean): void
  group(group: Group): void
  news(news: FleetEvent): void
  removed?(machine: Machine): void
  removedGroup?(group: Group): void
}

export interface FleetEvent extends Omit<MachineEvent, 'kind'> {
  kind:
    | MachineEvent['kind']
    | NonNullable<Turn['news']>['kind']
    | 'began'
    | 'paused'
    | 'policy'
    | 'prepared'
    | 'removed'
  group: string
  machine?: string
}
