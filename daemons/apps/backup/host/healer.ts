// Checks a repository, and heals it from the others: docs/protocols/apps-backup.md, "Damage".

import { distinct, nameOf, type Stored } from '#lib/apps/backup/points.ts'
import type { Verdict } from '#lib/apps/backup/removal.ts'
import { missing } from '#lib/apps/backup/retention.ts'
import { UserError } from '#lib/errors.ts'
import { damagedIn, type Finding, inspect, type Scope } from '../restic/host/check.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context } from './context.ts'
import { CLUSTER } from './places.ts'
import { type Remover, retentionOf } from './remover.ts'
import { reasonOf } from './work.ts'

export type CheckResult =
  | { kind: 'sound' }
  /** There is damage, and a reader or etcd's silence keeps it from being healed now. */
  | { kind: 'postponed'; why: string; wantsAllFiles: false }
  /** `wantsAllFiles`: data has left the index, and a backup that reads all files may bring it back. */
  | { kind: 'healed' | 'damaged'; why: string; wantsAllFiles: boolean }

interface DamageReport {
  finding: Finding
  /** The names of the backups. */
  damaged: ReadonlySet<string>
  isAllRead: boolean
}

/** `Healer` is one check of one repository. It forgets no backup, however damaged. */
export class Healer {
  readonly #context: Context
  readonly #remover: Remover
  readonly #name: string
  readonly #repository: Repository

  constructor(context: Context, remover: Remover, name: string, repository: Repository) {
    this.#context = context
    this.#remover = remover
    this.#name = name
    this.#repository = repository
  }

  /**
   * @param sources returns the other repositories that may have the same backups
   * @throws UserError if the check cannot be made
   */
  async run(scope: Scope, sources: () => Promise<Repository[]>): Promise<CheckResult> {
    const finding = await inspect(this.#repository, scope)
    if (finding.kind === 'sound' && (await this.#marked()).size === 0) return finding
    try {
      return await this.#heal(finding, scope, await sources())
    } catch (error) {
      if (!(error instanceof Postponed))
        return this.#damaged(`It cannot be healed: ${reasonOf(error, this.#context)}`, false)
      return {
        kind: 'postponed',
        why: this.#damaged(`It is not healed while ${error.message}`, false).why,
        wantsAllFiles: false,
      }
    }
  }

  async #heal(first: Finding, scope: Scope, sources: readonly Repository[]): Promise<CheckResult> {
    const before = await this.#findDamage(first, scope)
    if (before.finding.kind === 'unsteady') return this.#unsteady()
    const [points, marked] = [await this.#points(), await this.#marked()]
    const obstacle = before.finding.kind === 'damaged' ? await this.#repair(before, sources) : undefined
    const isRepaired = before.finding.kind === 'damaged' && obstacle === undefined
    const after = isRepaired ? await this.#findDamage(await inspect(this.#repository, scope), scope) : before
    if (after.finding.kind === 'unsteady') return this.#unsteady()
    await this.#mark(after.damaged)
    const healed = (await this.#points()).filter(point => point.marks && !after.damaged.has(nameOf(point)))
    if (after.isAllRead && healed.length > 0)
      done(await this.#remover.unmark(this.#name, this.#repository, healed))
    const share = ({ size }: ReadonlySet<string>): string =>
      `${size} of ${namesOf(points).size} backups there`
    if (after.finding.kind === 'sound') {
      const all = before.damaged.union(marked)
      const fate = all.size === 0 ? 'It is healed' : `${share(all)} were damaged, and are healed`
      return { ...this.#damaged(`${fate}. Check its disk`, false), kind: 'healed' }
    }
    const [file] = after.damaged.size === 0 ? await this.#repository.unreadable() : []
    const command = `fleetctl backups${this.#name === CLUSTER ? '' : ` ${this.#name}`} --delete-damaged`
    const fates = [
      ...(after.damaged.size > 0
        ? [`${share(after.damaged)} are damaged, and are kept until ${command}`]
        : []),
      ...(file
        ? [
            `Its file snapshots/${file} cannot be read; ${this.#isOwn() ? `${command} removes it` : 'delete it there'}`,
          ]
        : []),
      ...(obstacle === undefined ? [] : [`Nothing is repaired while ${obstacle}`]),
      'Check its disk',
    ]
    const isNew =
      !after.damaged.isSubsetOf(marked) ||
      (before.finding.kind === 'damaged' && before.finding.packs.length > 0)
    return this.#damaged(fates.join('. '), isRepaired && isNew)
  }

  /** `#findDamage` names the damaged backups. It first brings the index in line with the packs, which loses nothing. */
  async #findDamage(found: Finding, scope: Scope): Promise<DamageReport> {
    const repository = this.#repository
    let finding = found
    if (finding.kind === 'damaged' && finding.packs.length === 0) {
      done(await this.#remover.repairIndex(this.#name, repository))
      if (finding.isIndex) finding = await inspect(repository, scope)
    }
    const damaged = await damagedIn(repository, await this.#points(), finding)
    // Damage seldom comes alone. But damage that is known does not cost a download of everything each day.
    const isKnown = finding.kind === 'damaged' && damaged.symmetricDifference(await this.#marked()).size === 0
    if (scope === 'all' || isKnown || finding.kind === 'unsteady')
      return { finding, damaged, isAllRead: scope === 'all' }
    return await this.#findDamage(await inspect(repository, 'all'), 'all')
  }

  /** `#repair` takes damaged packs out, and copies what is missing then. It returns the reason if it may not. */
  async #repair(
    { finding, damaged }: DamageReport,
    sources: readonly Repository[],
  ): Promise<string | undefined> {
    const [name, repository, remover] = [this.#name, this.#repository, this.#remover]
    let lacking = damaged
    if (finding.kind === 'damaged' && finding.packs.length > 0) {
      const copies = await this.#copiesOf(damaged, sources)
      const hasSource = this.#isHomeUp() || copies.some(({ points }) => points.length > 0)
      const verdict = await remover.repairPacks(name, repository, finding.packs, hasSource)
      if (verdict.kind === 'keep') return verdict.why
      done(verdict)
      // Other packs may be missing.
      done(await remover.repairIndex(name, repository))
      lacking = await damagedIn(repository, await this.#points(), { ...finding, packs: [] })
    }
    await this.#mark(lacking)
    for (const { source, points } of await this.#copiesOf(lacking, sources))
      await repository.copyEach(source, points)
    return undefined
  }

  async #mark(damaged: ReadonlySet<string>): Promise<void> {
    const fresh = (await this.#points()).filter(point => damaged.has(nameOf(point)) && !point.marks)
    if (fresh.length > 0) done(await this.#remover.mark(this.#name, this.#repository, fresh))
  }

  async #marked(): Promise<Set<string>> {
    return namesOf((await this.#points()).filter(({ isDamaged }) => isDamaged))
  }

  /** A damaged copy may have the very part that is missing here. A backup whose snapshot is damaged is not listed at all. */
  async #copiesOf(damaged: ReadonlySet<string>, sources: readonly Repository[]) {
    const [present, retention] = [await this.#points(), retentionOf(this.#context, this.#name)]
    const isListed = (await this.#repository.unreadable()).length === 0
    const trees = new Map(present.map(point => [nameOf(point), point.tree]))
    const copies: { source: Repository; points: Stored[] }[] = []
    for (const source of sources) {
      const offered = (await source.wholePoints().catch(() => undefined)) ?? []
      // A drill's backups may have the names of others.
      const same = offered.filter(
        point => damaged.has(nameOf(point)) && trees.get(nameOf(point)) === point.tree,
      )
      // An off-site place gets its backups from the backup machine, which knows those that must not go there.
      const unlisted = isListed || !this.#isOwn() ? [] : missing(offered, present, retention.keep, retention)
      copies.push({ source, points: [...distinct(same), ...unlisted] })
    }
    return copies
  }

  #isOwn(): boolean {
    return this.#repository.access.place === this.#context.machine.name
  }

  #isHomeUp(): boolean {
    const { store, fleet } = this.#context
    if (this.#name === CLUSTER) return true
    const { home, phase = 'removed' } = store.apps()?.get(this.#name)?.head ?? {}
    return home !== undefined && !phase.startsWith('remov') && fleet.view()?.machines.has(home.id) === true
  }

  async #points(): Promise<Stored[]> {
    return (await this.#repository.points()).filter(({ isWhole }) => isWhole)
  }

  #unsteady(): CheckResult {
    return this.#damaged(
      'It returns other bytes at each read, so nothing is changed. Check its disk and memory',
      false,
    )
  }

  #damaged(fate: string, wantsAllFiles: boolean): Exclude<CheckResult, { kind: 'sound' }> {
    return {
      kind: 'damaged',
      why: `a check found damage at ${this.#repository.access.place}. ${fate}`,
      wantsAllFiles,
    }
  }
}

function namesOf(points: readonly Stored[]): Set<string> {
  return new Set(points.map(nameOf))
}

class Postponed extends UserError {}

function done(verdict: Verdict): void {
  if (verdict.kind !== 'remove') throw new Postponed(verdict.why)
}
