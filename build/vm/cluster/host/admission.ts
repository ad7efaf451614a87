import { UserError } from '#lib/errors.ts'
import { fillSecret, guardsLater, hasMesh, needsSecret, withoutMesh } from '../mesh.ts'
import { forgetSecrets, keepSecrets, makeSecret, readSecrets } from './secrets.ts'

/** The answer of a running machine. Each change of the secret raises the epoch. */
export interface Told {
  epoch: number
  secret: string
}

export interface Arrival {
  /** Where the secrets are kept. */
  folder: string
  userData: string
  /** The user-data is the built-in sample, which a newer release may have changed under an existing cluster. */
  isSample: boolean
  /** The machines that are about to start. */
  starting: readonly string[]
  /** All machines of the cluster that have a disk. */
  existing: readonly string[]
  /** Returns undefined if the machine does not run, has no mesh, or does not answer. */
  ask(name: string): Promise<Told | undefined>
  note(line: string): void
}

/** Starts machines, and resolves when they are up. `fill` turns the cluster's user-data into that of one machine. */
export type Launch = (
  names: readonly string[],
  fill: (userData: string, name: string) => string,
) => Promise<void>

const OPEN = 'the cluster is open: whoever reaches etcd or fleet is root on all machines'
const SECTION = '`mesh: {secret: "<secret>"}` under `coreos:`'

/**
 * `admit` starts machines with the secret by which they belong to their cluster.
 *
 * @throws UserError if a secret would cut them off from the other machines
 */
export async function admit(arrival: Arrival, launch: Launch): Promise<void> {
  const { folder, userData, starting, existing, note } = arrival
  // A start that failed, or the machines before these, may have left one.
  if (existing.length === 0) await forgetSecrets(folder)
  const kept = await readSecrets(folder)
  if (!needsSecret(userData)) {
    if (!hasMesh(userData))
      note(
        kept === undefined
          ? `${OPEN}; to close it, put ${SECTION} in the user-data, and run \`npm run orlop -- reload\` (docs/mesh.md)`
          : `the cluster stays closed, and a new machine can join it only with ${SECTION} in the user-data`,
      )
    return await launch(starting, text => text)
  }
  if (kept === undefined) return await admitFirst(arrival, launch)

  const given = { ...kept.given }
  const fresh = starting.filter(name => !existing.includes(name))
  const known = starting.filter(name => existing.includes(name))
  // The known ones start first, because one of them may be the only machine that has the present secret.
  if (known.length > 0) await launch(known, (text, name) => fillSecret(text, given[name] ?? kept.latest))
  if (fresh.length === 0) return
  const told = await presentSecret(arrival)
  if (told === undefined)
    note(
      `no machine tells the present secret, so the last known one goes to ${fresh.join(', ')}; if it has changed since, start ${existing[0]}, then destroy and start ${fresh.join(', ')}`,
    )
  await handOut(told ?? kept.latest, { folder, names: fresh, given }, launch)
}

/** This host keeps no secret: the cluster is new, open, or was closed by hand. */
async function admitFirst(arrival: Arrival, launch: Launch): Promise<void> {
  const { folder, userData, isSample, starting, existing, note } = arrival
  const told = await presentSecret(arrival)
  if (told === undefined && existing.length > 0) {
    if (isSample) {
      note(`${OPEN}; it was made without a secret: destroy and recreate it, or close it as docs/mesh.md says`)
      return await launch(starting, withoutMesh)
    }
    const others = existing.filter(name => !starting.includes(name))
    if (others.length > 0 && !guardsLater(userData))
      throw new UserError(
        `a new secret would cut ${starting.join(', ')} off from ${others.join(', ')}`,
        'close all machines at once by `npm run orlop -- reload`, or add `guard: later` to coreos.mesh',
      )
  }
  await handOut(told ?? makeSecret(), { folder, names: starting, given: {} }, launch)
}

/** The secret is on disk before any machine has it. */
async function handOut(
  secret: string,
  { folder, names, given }: { folder: string; names: readonly string[]; given: Record<string, string> },
  launch: Launch,
): Promise<void> {
  const now = Object.fromEntries(names.map(name => [name, secret]))
  await keepSecrets(folder, { latest: secret, given: { ...given, ...now } })
  await launch(names, text => fillSecret(text, secret))
}

/** All are asked, since a machine that was removed, or is cut off, still tells an old secret. */
async function presentSecret({ existing, ask }: Arrival): Promise<string | undefined> {
  const answers = (await Promise.all(existing.map(ask))).filter(told => told !== undefined)
  return answers.toSorted((one, other) => other.epoch - one.epoch)[0]?.secret
}
