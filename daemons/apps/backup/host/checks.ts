import type { KeeperRecord } from '#lib/apps/backup/records.ts'
import type { Scope } from '../restic/host/check.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context } from './context.ts'
import { type CheckResult, Healer } from './healer.ts'
import type { Remover } from './remover.ts'
import { problemOf, reasonOf } from './work.ts'

export interface CheckRequest {
  /** An app, or the cluster's keys. */
  name: string
  repositories: readonly Repository[]
  /** Returns further repositories to heal from. */
  others(): Promise<Repository[]>
  scope: Scope
  /** The damage that is on record. */
  old: KeeperRecord['damage']
  /** Returns the number of the newest backup. */
  newest(): number
  /** Is called if the check should be made again as soon as nobody reads. */
  postpone?(): void
}

/** `checkAll` checks and heals some repositories, and returns the damage to record. */
export async function checkAll(
  context: Context,
  remover: Remover,
  request: CheckRequest,
): Promise<KeeperRecord['damage']> {
  const { name, repositories, scope, old, newest } = request
  const results = new Map<Repository, CheckResult | undefined>()
  const check = async (repository: Repository): Promise<void> => {
    const sources = async () => [
      ...repositories.filter(one => one !== repository),
      ...(await request.others()),
    ]
    // A place that does not answer is left to the trouble about overdue backups.
    const failed = (error: unknown): undefined =>
      void context.log(`${name}: no check: ${reasonOf(error, context)}`)
    results.set(
      repository,
      await new Healer(context, remover, name, repository).run(scope, sources).catch(failed),
    )
  }
  for (const repository of repositories) await check(repository)
  // The first may have needed another that could not be read before its own healing.
  const [first, ...rest] = results.values()
  if (first?.kind === 'damaged' && rest.some(one => one?.kind === 'healed')) await check(repositories[0]!)
  const findings = [...results.values()].filter(one => one !== undefined && one.kind !== 'sound')
  const isComplete = ![...results.values()].includes(undefined)
  if (findings.some(({ kind }) => kind === 'postponed')) request.postpone?.()
  for (const { why } of findings) context.log(`${name}: ${why}`)
  await remover.dropPacksKeptAside(name, isComplete && findings.length === 0)
  if (findings.length === 0) return isComplete ? undefined : old && { ...old, after: -1 }
  const after = [first, ...findings].some(one => one?.kind === 'damaged' && one.wantsAllFiles) ? newest() : -1
  return { ...problemOf(old, findings.map(({ why }) => why).join('. ')), after, at: Date.now() }
}
