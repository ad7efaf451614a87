// `npm run sim -- --subject mesh`: one seed, seed after seed, or the planted bugs.

import { UserError } from '#lib/errors.ts'
import type { FleetOutside, FleetWishes } from '../../fleet/sim/command.ts'
import { MESH_BUGS } from '../../lib/planted/mesh.ts'
import { importPlanted } from '../../lib/planted/plant.ts'
import type { MeshCampaign } from './campaign.ts'

const MINUTES_DEFAULT = 1

type Wishes = FleetWishes & { readonly machines: number | undefined }

/** `importMeshSimulator` gives the simulator itself, or one whose machines all have a bug. */
export async function importMeshSimulator(planted?: string): Promise<typeof import('./campaign.ts')> {
  if (planted === undefined) return await import('./campaign.ts')
  return await importPlanted(planted, import.meta.resolve('./campaign.ts'))
}

/** `simulateMeshes` does what the command line says, and returns whether all passed. */
export async function simulateMeshes(
  wishes: Wishes,
  { print, clock, anySeed }: FleetOutside,
): Promise<boolean> {
  const { planted, minutes, machines, events: acts, json } = wishes
  const isOne = wishes.seed !== undefined && minutes === undefined && planted !== true
  const verbose = wishes.verbose ? (line: string) => print([line]) : undefined
  const request = { seed: wishes.seed ?? anySeed(), acts, machines, verbose }
  const isSearch = planted !== undefined && !isOne
  const results = []
  for (const name of planted === undefined ? [undefined] : bugsNamed(planted)) {
    const { runMeshCampaign } = await importMeshSimulator(name)
    const end = clock() + 60 * (minutes ?? MINUTES_DEFAULT)
    const campaign = runMeshCampaign(request, () => !isOne && clock() < end)
    const { faults, last, ...counts } = campaign
    const { violation = null, seed } = last
    results.push({ name, ...counts, seed, faults: faults.table(), silent: faults.silent(), violation })
    const replay = replayOf(wishes, seed, name)
    if (!json) print(isSearch ? describeSearch(name!, campaign, replay) : describeCampaign(campaign, replay))
  }
  if (json) print([JSON.stringify(isSearch ? results : results[0])])
  return results.every(({ violation }) => (violation !== null) === isSearch)
}

function bugsNamed(planted: string | true): string[] {
  const names = MESH_BUGS.map(bug => bug.name)
  if (planted === true) return names
  if (!names.includes(planted))
    throw new UserError(`no bug '${planted}' can be planted, only ${names.join(', ')}`)
  return [planted]
}

function replayOf({ events, machines }: Wishes, seed: number, planted: string | undefined): string {
  const options = Object.entries({ seed, events, machines, planted }).filter(
    ([, value]) => value !== undefined,
  )
  return `npm run sim -- --subject mesh ${options.map(([name, value]) => `--${name} ${value}`).join(' ')}`
}

function describeSearch(
  name: string,
  { seeds, last: { violation } }: MeshCampaign,
  replay: string,
): string[] {
  if (violation === undefined) return [`${name}: NOT FOUND in ${seeds} runs`]
  return [`${name}: found by ${violation.checker} after ${seeds} runs: ${violation.message}`, `    ${replay}`]
}

function describeCampaign(
  { firstSeed, seeds, events, worldMs, faults, last }: MeshCampaign,
  replay: string,
): string[] {
  const counts = Object.entries(faults.table()).map(([fault, count]) => `${fault} ${count}`)
  const lines = [
    `seeds ${firstSeed} to ${last.seed}: ${seeds} meshes, ${events} events, ${(worldMs / 3_600_000).toFixed(1)} hours of the world`,
    `faults: ${counts.join(', ') || 'none'}`,
  ]
  if (last.violation === undefined) return lines
  const { checker, message, story } = last.violation
  return [
    ...lines,
    `VIOLATION of ${checker}: ${message}`,
    'before it:',
    ...story.map(line => `  ${line}`),
    `replay: ${replay}`,
  ]
}
