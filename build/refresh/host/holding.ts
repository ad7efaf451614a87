// A held package is known only by its own file, since the mirror's index may have dropped it.

import { UserError } from '#lib/errors.ts'
import { groupOfExtension } from '../../deb/extensions.ts'
import { openDeb, walkTar } from '../../deb/host/archive.ts'
import { fetchPackages, listPackages, SupersededError } from '../../deb/host/fetch.ts'
import { supplyOf } from '../../deb/host/supply.ts'
import { type Candidate, candidateFrom, type PackageIndex } from '../../deb/index.ts'
import type { Lock, LockedPackage } from '../../deb/lock.ts'
import type { Request } from '../../deb/request.ts'
import type { Contents } from '../compare.ts'
import { type HeldLock, type HoldRequest, lockHolding } from '../hold.ts'
import type { LookContext } from './look.ts'

const GONE_HINT =
  'let ORLOP_DEBIAN_SNAPSHOT name a snapshot service, or end the hold: take it out of "hold", or run `orlop cluster update --retry`'

/** `holdingFor` returns the `settle` of a `RelockContext`, which also tells what it has held. */
export function holdingFor(
  baseline: Contents,
  requests: readonly HoldRequest[],
  context: LookContext,
): (index: PackageIndex, resolve: () => Lock, request: Request) => Promise<HeldLock> {
  return (index, resolve, { groups }) => {
    // A release of Orlop's own lock also lists the packages of tests.
    const used = [...Object.keys(groups), ...context.extensions.map(groupOfExtension)]
    const names = new Set(used.flatMap(group => baseline.lock.groups[group] ?? []))
    return lockHolding(index, resolve, {
      baseline: { ...baseline.lock, packages: baseline.lock.packages.filter(({ name }) => names.has(name)) },
      requests,
      metas: Object.values(groups).flatMap(({ wanted, follow }) => (follow.length > 0 ? wanted : [])),
      describe: packages => describe([...packages], baseline, context),
    })
  }
}

async function describe(
  packages: LockedPackage[],
  baseline: Contents,
  context: LookContext,
): Promise<Candidate[]> {
  let paths: Map<string, string>
  try {
    paths = await fetchPackages(packages, {
      ...context,
      mirrors: supplyOf(context.root, context)(baseline.lock),
    })
  } catch (error) {
    if (!(error instanceof SupersededError)) throw error
    // No machine gets a tool, so its newer version may be tried.
    if (!packages.some(({ name }) => baseline.shipped.includes(name))) return []
    throw new UserError(
      `${listPackages(error.packages)} must be held, and neither the cache nor a server has it`,
      GONE_HINT,
    )
  }
  const candidates: Candidate[] = []
  for (const item of packages) {
    const path = paths.get(item.sha256)!
    let control = ''
    await walkTar(path, (await openDeb(path)).control, ({ name }, bytes) => {
      if (/^(\.\/)?control$/.test(name)) control = bytes.toString()
    })
    candidates.push(candidateFrom(item, control))
  }
  return candidates
}
