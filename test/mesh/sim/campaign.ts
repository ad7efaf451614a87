import { FaultCounts } from '../../sim/world/faults.ts'
import { type MeshOutcome, type MeshRequest, runMesh } from './run.ts'
import { MESH_FAULTS, type MeshFault } from './world.ts'

export interface MeshCampaign {
  readonly firstSeed: number
  seeds: number
  events: number
  worldMs: number
  readonly faults: FaultCounts<MeshFault>
  /** The last run. Only that one can have a violation. */
  last: MeshOutcome
}

/** `runMeshCampaign` runs seed after seed, until one finds something or `goesOn` says no. */
export function runMeshCampaign(request: MeshRequest, goesOn: (seeds: number) => boolean): MeshCampaign {
  const totals = {
    firstSeed: request.seed,
    seeds: 0,
    events: 0,
    worldMs: 0,
    faults: new FaultCounts(MESH_FAULTS),
  }
  for (;;) {
    const last = runMesh({ ...request, seed: request.seed + totals.seeds++ })
    totals.events += last.events
    totals.worldMs += last.worldMs
    totals.faults.add(last.faults)
    if (last.violation !== undefined || !goesOn(totals.seeds)) return { ...totals, last }
  }
}
