import { importPlanted } from '../planted/plant.ts'
import { STORM_BUGS } from '../planted/rollout.ts'

/** A change of the product shifts the storms, so the seeds after a mistake's own are tried too. */
const SEEDS_MAX = 100

/** `findInStorm` plants a mistake, and returns how a storm saw it break its promise; undefined if none did. */
export async function findInStorm(name: string): Promise<string | undefined> {
  const { breaks, seed: first } = STORM_BUGS.find(bug => bug.name === name)!
  const { Storm } = await importPlanted<typeof import('./storm.ts')>(name, import.meta.resolve('./storm.ts'))
  for (let seed = first; seed < first + SEEDS_MAX; seed++) {
    const found = new Storm(seed).run().broken.get(breaks)
    if (found !== undefined) return `seed ${seed}: ${found}`
  }
  return undefined
}
