// The only code that removes anything from a repository, or a repository itself. A house rule sees to that.

import { randomBytes } from 'node:crypto'
import { link, mkdir, mkdtemp, rename, rm } from 'node:fs/promises'
import { DAMAGED, distinct, type Stored } from '#lib/apps/backup/points.ts'
import { type HandedOver, judge, type Removal, type Verdict } from '#lib/apps/backup/removal.ts'
import type { Retention } from '#lib/apps/backup/retention.ts'
import { policyOf } from '#lib/apps/backup/settings.ts'
import { UserError } from '#lib/errors.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import { runTool } from '#lib/host/run.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context } from './context.ts'
import { ReadHolds } from './holds.ts'
import { BACKUPS_FOLDER, CLUSTER } from './places.ts'
import type { Shelf } from './shelf.ts'
import { reasonOf } from './work.ts'

/** NTP corrects a clock by less. After a larger step, retention waits a day for the clock to be set right. */
const JUMP_MS_MAX = 3_600_000
const JUMP_WAIT_MINUTES = 24 * 60

/** `retentionOf` returns what decides which backups of an app, or of the cluster's keys, are kept. */
export function retentionOf({ records, store }: Context, name: string): Retention {
  const { keep } = policyOf(records.get('settings'), name === CLUSTER ? '' : name)
  return {
    keep,
    now: Date.now(),
    pinned: [records.get(`home.${name}`)?.shrunk?.point, store.apps()?.get(name)?.head.earlierPoint],
  }
}

/** `Remover` asks `judge` before each removal, and acts in the same turn, so that no reader comes in between. */
export class Remover {
  readonly holds: ReadHolds
  readonly #context: Context
  readonly #shelf: Shelf
  #clockOffset = Date.now() - performance.now()
  #jumpedAt = Number.NEGATIVE_INFINITY

  constructor(context: Context, shelf: Shelf) {
    this.holds = new ReadHolds(context)
    this.#context = context
    this.#shelf = shelf
  }

  /**
   * Forgets what retention no longer asks for, and returns a reason for each repository where it has not. It prunes also
   * if there is nothing to forget: a refused backup has left packs. An append-only place is left to its owner.
   */
  async expire(name: string, repositories: readonly Repository[]): Promise<string[]> {
    const reasons = new Set<string>()
    const { offsite } = this.#context.records.get('settings') ?? {}
    // Such a place would take the packs that pruning rewrites, keep the old ones too, and so grow faster.
    const isAppendOnly = ({ access }: Repository): boolean =>
      offsite?.protection?.isAppendOnly === true &&
      `${access.env.RESTIC_REPOSITORY}`.startsWith(`${offsite.url}/`)
    for (const repository of repositories.filter(one => !isAppendOnly(one))) {
      const describeRemoval = async (): Promise<Removal> => ({
        kind: 'expired',
        points: await repository.points(),
        retention: retentionOf(this.#context, name),
        hasClockJumped: this.#hasClockJumped(),
      })
      try {
        const verdict = await this.#removeIfAllowed(name, describeRemoval, points =>
          repository.forget(points),
        )
        if (verdict.kind !== 'remove') reasons.add(verdict.why)
      } catch (error) {
        reasons.add(reasonOf(error, this.#context))
      }
    }
    return [...reasons]
  }

  /** Forgets all backups, or the damaged ones, at a user's command. It returns their number. @throws UserError */
  async forget(name: string, repository: Repository, which: 'all' | 'damaged'): Promise<number> {
    let count = 0
    const describeRemoval = async (): Promise<Removal> => {
      const points = (await repository.points()).filter(({ isDamaged }) => which === 'all' || isDamaged)
      count = distinct(points).length
      return { kind: 'ordered', points }
    }
    requireDone(
      await this.#removeIfAllowed(
        name,
        describeRemoval,
        async points => void (count > 0 && (await repository.forget(points))),
      ),
    )
    return count
  }

  /** Sets aside this machine's snapshots that cannot be read, at a user's command. restic cannot forget them. */
  async dropUnreadable(name: string, own: Repository): Promise<number> {
    let ids: string[] = []
    const describeRemoval = async (): Promise<Removal> => {
      ids = await own.unreadable()
      return { kind: 'ordered', points: ids.map(id => ({ id })) }
    }
    const setAside = async (): Promise<void> => {
      await mkdir(this.#asideOf(name), { recursive: true, mode: 0o700 })
      for (const id of ids)
        await rename(`${this.#shelf.pathOf(name)}/snapshots/${id}`, `${this.#asideOf(name)}/${id}`)
    }
    requireDone(await this.#removeIfAllowed(name, describeRemoval, setAside))
    return ids.length
  }

  /** Deletes this machine's repository at a user's command, and tells whether there was one. @throws UserError */
  async deleteRepository(name: string): Promise<boolean> {
    let wasThere = false
    const remove = async (): Promise<void> => {
      wasThere = await this.#shelf.remove(name)
      await rm(this.#asideOf(name), { recursive: true, force: true })
    }
    requireDone(await this.#removeIfAllowed(name, async () => ({ kind: 'ordered', points: [] }), remove))
    return wasThere
  }

  /** Deletes this machine's repository if another has all of it. `describeRemoval` throws to keep it. */
  handOver(name: string, describeRemoval: () => Promise<HandedOver>): Promise<Verdict> {
    return this.#removeIfAllowed(name, describeRemoval, async () => void (await this.#shelf.remove(name)))
  }

  /** Tags these snapshots as damaged. Each tag differs, since restic copies no snapshot that its target seems to have. */
  mark(name: string, repository: Repository, points: readonly Stored[]): Promise<Verdict> {
    const tag = `${DAMAGED}${randomBytes(4).toString('hex')}`
    return this.#rewrite(name, () => repository.retag(points, '--add', [tag]))
  }

  unmark(name: string, repository: Repository, points: readonly Stored[]): Promise<Verdict> {
    const tags = [...new Set(points.flatMap(({ marks = [] }) => marks))]
    return this.#rewrite(name, () => repository.retag(points, '--remove', tags))
  }

  repairIndex(name: string, repository: Repository): Promise<Verdict> {
    return this.#rewrite(name, async () => void (await repository.locking(['repair', 'index'])))
  }

  /** Takes damaged packs out of a repository, so that their content is stored again. Their files are kept aside. */
  repairPacks(
    name: string,
    repository: Repository,
    packs: readonly string[],
    hasSource: boolean,
  ): Promise<Verdict> {
    return this.#removeIfAllowed(
      name,
      async () => ({ kind: 'packs', count: packs.length, hasSource }),
      async () => {
        await mkdir(this.#asideOf(name), { recursive: true, mode: 0o700 })
        const cwd = await mkdtemp(`${this.#asideOf(name)}/`)
        // restic leaves a copy where it runs. A link also keeps bytes that are sound on the disk and wrong in memory.
        if (repository.access.env.RESTIC_REPOSITORY === this.#shelf.pathOf(name))
          for (const pack of packs)
            await unlessAbsent(
              link(`${this.#shelf.pathOf(name)}/data/${pack.slice(0, 2)}/${pack}`, `${cwd}/${pack}`),
            )
        await repository.locking(['repair', 'packs', ...packs], { cwd })
        await runTool('sync', ['--file-system', cwd])
      },
    )
  }

  dropPacksKeptAside(name: string, areAllSound: boolean): Promise<Verdict> {
    return this.#removeIfAllowed(
      name,
      async () => ({ kind: 'packs kept aside', areAllSound }),
      () => rm(this.#asideOf(name), { recursive: true, force: true }),
    )
  }

  #hasClockJumped(): boolean {
    const offset = Date.now() - performance.now()
    if (Math.abs(offset - this.#clockOffset) > JUMP_MS_MAX) this.#jumpedAt = performance.now()
    this.#clockOffset = offset
    return performance.now() - this.#jumpedAt < JUMP_WAIT_MINUTES * this.#context.minuteMs
  }

  #rewrite(name: string, work: () => Promise<void>): Promise<Verdict> {
    return this.#removeIfAllowed(name, async () => ({ kind: 'rewrite' }), work)
  }

  #removeIfAllowed(
    name: string,
    describeRemoval: () => Promise<Removal>,
    remove: (points: readonly Pick<Stored, 'id'>[]) => Promise<void>,
  ): Promise<Verdict> {
    const { records, store } = this.#context
    return this.holds.alone(name, async () => {
      const removal = await describeRemoval()
      const isCurrent = records.isFresh && store.apps() !== undefined
      const verdict = judge(removal, {
        isRead: this.holds.isRead(name, removal.kind === 'ordered'),
        isCurrent,
      })
      if (verdict.kind === 'remove') await remove(verdict.points)
      return verdict
    })
  }

  #asideOf(name: string): string {
    return `${this.#context.root}${BACKUPS_FOLDER}/damaged/${name}`
  }
}

function requireDone(verdict: Verdict): void {
  if (verdict.kind === 'remove') return
  throw new UserError(`nothing is deleted while ${verdict.why}`, 'run the command again in a few minutes')
}
