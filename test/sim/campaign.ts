import type { Outcome, RunRequest } from './run.ts'
import { runSeed } from './run.ts'
import { SUBJECTS } from './subjects.ts'
import { PATHS } from './v3/paths.ts'
import { FaultCounts } from './world/faults.ts'

/** `Campaign` holds the totals of many runs. */
export interface Campaign {
  firstSeed: number
  seeds: number
  events: number
  worldMs: number
  operations: number
  committed: number
  elections: number
  undecided: number
  stranded: number
  faults: FaultCounts
  /** The rare cases that runs of v3 have reached. */
  paths: FaultCounts<string>
  seconds: number
  /** The run that found something; the last one. */
  violation: Outcome | undefined
}

/** `Simulated` holds the settings that all runs of a campaign share. */
export interface Simulated {
  /** By its name in `SUBJECTS`. Several take turns. */
  subject: string | readonly string[]
  events?: number | undefined
  planted?: string | undefined
  verbose?: ((line: string) => void) | undefined
}

/** `CampaignRequest` describes the runs of a campaign. */
export interface CampaignRequest extends Simulated {
  firstSeed: number
  /** Called after each run; false ends the campaign. */
  goesOn: (campaign: Campaign) => boolean
  /** `clock` returns seconds from any origin. */
  clock: () => number
}

/** Runs one seed. */
export function runOnce(seed: number, { subject, events, planted, verbose }: Simulated): Outcome {
  const name = typeof subject === 'string' ? subject : subject[seed % subject.length]!
  const run: RunRequest = { seed, subject: SUBJECTS[name]!, planted }
  if (events !== undefined) run.events = events
  if (verbose !== undefined) run.verbose = verbose
  return runSeed(run)
}

/** Runs seed after seed until one finds something or it has been enough. */
export function runCampaign(request: CampaignRequest): Campaign {
  const started = request.clock()
  const campaign: Campaign = {
    firstSeed: request.firstSeed,
    seeds: 0,
    events: 0,
    worldMs: 0,
    operations: 0,
    committed: 0,
    elections: 0,
    undecided: 0,
    stranded: 0,
    faults: new FaultCounts(),
    paths: new FaultCounts<string>(PATHS),
    seconds: 0,
    violation: undefined,
  }
  do {
    const outcome = runOnce(request.firstSeed + campaign.seeds, request)
    campaign.seeds += 1
    campaign.events += outcome.events
    campaign.worldMs += outcome.worldMs
    campaign.operations += outcome.operations
    campaign.committed += outcome.committed
    campaign.elections += outcome.elections
    campaign.undecided += outcome.undecided
    campaign.stranded += outcome.stranded ? 1 : 0
    campaign.faults.add(outcome.faults)
    if (outcome.paths !== undefined) campaign.paths.add(outcome.paths)
    campaign.seconds = request.clock() - started
    if (outcome.violation !== undefined) campaign.violation = outcome
  } while (campaign.violation === undefined && request.goesOn(campaign))
  return campaign
}
