// The metadata by which a machine is drained: docs/protocols/fleet.md, "Drains".

import type { Machine } from './model.ts'

/** `fleetctl drain` sets this key, and it lasts until `fleetctl undrain`. */
export const DRAINED_KEY = 'orlop.drained'
/** A planned restart sets this key to the ID of the boot. It counts only in that boot, so no power cut leaves it set. */
export const RESTARTING_KEY = 'orlop.restarting'

type Described = Pick<Machine, 'metadata'>

/** `isRestarting` tells whether a machine is drained for a planned restart. */
export function isRestarting({ metadata }: Described): boolean {
  return metadata[RESTARTING_KEY] !== undefined
}

/** `isDrained` tells whether units are to leave a machine, for either reason. */
export function isDrained(machine: Described): boolean {
  return machine.metadata[DRAINED_KEY] !== undefined || isRestarting(machine)
}
