import { UserError } from '#lib/errors.ts'
import { LOG_BUGS, MEMBER_BUGS, RAFT_BUGS, TIME_BUGS } from '../lib/planted/etcd.ts'
import { V3_BUGS } from '../lib/planted/etcd-v3.ts'
import { importPlanted } from '../lib/planted/plant.ts'

/** A bug that can be planted. */
export interface Planted {
  name: string
  /** The only subject that has it, or undefined: any. */
  subject: 'member' | 'v3' | undefined
  /** A search for it begins here, unless another seed is asked for. */
  seed?: number
}

/**
 * All bugs that can be planted, or the one of that name.
 *
 * @throws UserError when there is none
 */
export function plantedBugs(name: string | undefined): Planted[] {
  const all: Planted[] = [
    ...[...RAFT_BUGS, ...LOG_BUGS].map(({ name }) => ({ name, subject: undefined })),
    ...[...MEMBER_BUGS, ...TIME_BUGS].map(({ name }) => ({ name, subject: 'member' as const })),
    ...V3_BUGS.map(({ name, seed }) => ({ name, seed, subject: 'v3' as const })),
  ]
  if (name === undefined) return all
  const found = all.filter(bug => bug.name === name)
  if (found.length === 0)
    throw new UserError(`no bug '${name}' can be planted, only ${all.map(bug => bug.name).join(', ')}`)
  return found
}

/** `importSimulator` gives the simulator itself, or one whose members all have a bug. */
export async function importSimulator(planted?: string): Promise<typeof import('./campaign.ts')> {
  if (planted === undefined) return await import('./campaign.ts')
  return await importPlanted(planted, import.meta.resolve('./campaign.ts'))
}
