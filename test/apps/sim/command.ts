// `npm run sim -- --subject apps`: one seed, seed after seed, or the planted bugs.

import { UserError } from '#lib/errors.ts'
import type { FleetOutside, FleetWishes } from '../../fleet/sim/command.ts'
import { APPS_BUGS } from '../../lib/planted/apps.ts'
import { importPlanted } from '../../lib/planted/plant.ts'
import { addOutcome, describeTotals, noTotals, type Totals } from './report.ts'
import type { RunRequest } from './run.ts'

const MINUTES_DEFAULT = 1

/** `runCampaign` runs seed after seed, until one finds something or `goesOn` returns false. */
export async function runCampaign(
  request: RunRequest & { planted?: string | undefined },
  goesOn: (totals: Totals) => boolean,
): Promise<Totals> {
  const { seed, planted } = request
  const { runApps } =
    planted === undefined
      ? await import('./run.ts')
      : await importPlanted<typeof import('./run.ts')>(planted, import.meta.resolve('./run.ts'))
  const totals = noTotals(seed)
  do addOutcome(totals, await runApps({ ...request, seed: seed + totals.seeds }))
  while (totals.violation === null && goesOn(totals))
  return totals
}

/** `simulateApps` does what the command line says, and returns whether all passed. */
export async function simulateApps(wishes: FleetWishes, outside: FleetOutside): Promise<boolean> {
  const { print, clock, anySeed } = outside
  const { minutes, events: acts, json } = wishes
  const isOne = wishes.seed !== undefined && minutes === undefined && wishes.planted !== true
  const isSearch = wishes.planted !== undefined && !isOne
  const verbose = wishes.verbose ? (line: string) => print([line]) : undefined
  const results: Totals[] = []
  for (const bug of wishes.planted === undefined ? [undefined] : bugsNamed(wishes.planted)) {
    const began = clock()
    const planted = bug?.name
    const totals = await runCampaign(
      { seed: wishes.seed ?? bug?.seed ?? anySeed(), acts, planted, verbose },
      () => !isOne && clock() < began + 60 * (minutes ?? MINUTES_DEFAULT),
    )
    results.push({ ...totals, ...(planted === undefined ? {} : { planted }) })
    if (json) continue
    const options = Object.entries({ seed: totals.violation?.seed, events: acts, planted })
    const words = options.flatMap(([name, value]) => (value === undefined ? [] : [`--${name} ${value}`]))
    const replay = `npm run sim -- --subject apps ${words.join(' ')}`
    if (isSearch) print(describeSearch(planted!, totals, replay))
    else print([...describeTotals(totals, clock() - began), ...describeViolation(totals, replay)])
  }
  if (json) print([JSON.stringify(isSearch ? results : results[0])])
  return results.every(({ violation }) => (violation !== null) === isSearch)
}

function bugsNamed(planted: string | true): typeof APPS_BUGS {
  const bugs = APPS_BUGS.filter(({ name }) => planted === true || name === planted)
  if (bugs.length > 0) return bugs
  throw new UserError(
    `no bug '${planted}' can be planted, only ${APPS_BUGS.map(({ name }) => name).join(', ')}`,
  )
}

function describeSearch(name: string, { rollouts, violation }: Totals, replay: string): string[] {
  if (violation === null) return [`${name}: NOT FOUND in ${rollouts} roll-outs`]
  const { checker, message } = violation
  return [`${name}: found by ${checker} after ${rollouts} roll-outs: ${message}`, `    ${replay}`]
}

function describeViolation({ violation }: Totals, replay: string): string[] {
  if (violation === null) return []
  const { checker, message, trace } = violation
  return [
    `VIOLATION of ${checker}: ${message}`,
    'before it:',
    ...trace.map(line => `  ${line}`),
    `replay: ${replay}`,
  ]
}
