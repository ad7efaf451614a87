/** `ACTS_DEFAULT` is the default number of commands in one run. */
export const ACTS_DEFAULT = 12

/** `FAULTS` lists everything that befalls a roll-out. */
export const FAULTS = [
  'client-died',
  'clients-raced',
  'leader-killed',
  'leader-paused',
  'machine-crashed',
  'machine-paused',
  'link-cut',
  'mesh-wrong',
  'answers-lost',
  'store-away',
  'machine-drained',
  'machine-restarted',
  'restart-cancelled',
] as const
export type Fault = (typeof FAULTS)[number]

/** `ENDINGS` lists the ways in which a roll-out ends. */
export const ENDINGS = ['ran', 'returned', 'turned-back', 'failed', 'removed'] as const
export type Ending = (typeof ENDINGS)[number]

export interface Finding {
  checker: string
  message: string
}

/** `Outcome` is the result of one seed. */
export interface Outcome {
  seed: number
  worldMs: number
  /** The same for the same seed and program. */
  traceHash: string
  faults: Fault[]
  endings: Ending[]
  finding: Finding | undefined
  /** The last lines before the end. */
  trace: readonly string[]
}

/** `Totals` sums up runs. It is the output of `--json`. */
export interface Totals {
  firstSeed: number
  seeds: number
  rollouts: number
  worldMs: number
  faults: Record<string, number>
  endings: Record<string, number>
  violation: (Finding & Pick<Outcome, 'seed' | 'trace'>) | null
}

/** `noTotals` returns the totals before the first run. */
export function noTotals(firstSeed: number): Totals {
  const zeros = (names: readonly string[]) => Object.fromEntries(names.map(name => [name, 0]))
  const counts = { faults: zeros(FAULTS), endings: zeros(ENDINGS) }
  return { firstSeed, seeds: 0, rollouts: 0, worldMs: 0, ...counts, violation: null }
}

/** `addOutcome` adds a run to the totals. */
export function addOutcome(
  totals: Totals,
  { seed, worldMs, faults, endings, finding, trace }: Outcome,
): void {
  totals.seeds++
  totals.rollouts += endings.length
  totals.worldMs += worldMs
  for (const fault of faults) totals.faults[fault]!++
  for (const ending of endings) totals.endings[ending]!++
  if (finding !== undefined) totals.violation = { ...finding, seed, trace }
}

/** `describeTotals` formats the totals as readable lines. */
export function describeTotals(totals: Totals, seconds: number): string[] {
  const { firstSeed, seeds, rollouts, worldMs, faults, endings } = totals
  const list = (counts: Record<string, number>): string =>
    Object.entries(counts)
      .map(([name, count]) => `${name} ${count}`)
      .join(', ')
  const hours = (worldMs / 3_600_000).toFixed(1)
  return [
    `seeds ${firstSeed} to ${firstSeed + seeds - 1}: ${rollouts} roll-outs, ${hours} hours of the world in ${seconds.toFixed(1)} s`,
    `endings: ${list(endings)}`,
    `faults: ${list(faults)}`,
  ]
}
