// restic in memory, at the level of its commands. backup-restic.test.ts shows the same behaviour of the real one.

import { hash } from 'node:crypto'
import { Readable } from 'node:stream'
import { Repository, type RunOptions } from '../../../daemons/apps/backup/restic/host/repository.ts'
import { ResticError, STATUS } from '../../../daemons/apps/backup/restic/output.ts'

/** By path, the content of a file, which is one blob. */
export type Files = Record<string, string>

export interface Snapshot {
  id: string
  time: string
  tree: string
  tags: string[]
  files: Files
  original?: string
  isUnreadable?: boolean
}

/** `down` answers nothing, `garbage` returns other bytes at each read of a pack, and `mute` fails with status 0. */
export type Fault = 'down' | 'garbage' | 'append-only' | 'mute'

/** What each blob takes in a pack, with 41 bytes in its header. */
export const BLOB_BYTES = 1_000_000

let serial = 0

/** `resetIds` lets a seed repeat a run: the IDs of packs decide on which day they are checked. */
export function resetIds(): void {
  serial = 0
}

const sha = (text: string): string => hash('sha256', text)

/** `Store` holds the files of one repository. */
export class Store {
  readonly snapshots = new Map<string, Snapshot>()
  readonly packs = new Map<string, { bytes: string; blobs: string[]; bad: Set<string> }>()
  /** By blob, its pack. */
  index = new Map<string, string>()
  /** By the ID of a file of the index, the number of its blobs. */
  indexFiles = new Map<string, number>()
  /** The bytes that new backups have brought. */
  added = 0
  isIndexDamaged = false
  fault: Fault | undefined

  /** Stores the blobs that the index lacks, however damaged the others are, and returns the snapshot's ID. */
  save(snapshot: Omit<Snapshot, 'id'>): string {
    const blobs = Object.values(snapshot.files).filter(blob => !this.index.has(blob))
    this.pack(blobs)
    const id = sha(`snapshot ${++serial}`)
    if (blobs.length > 0) this.indexFiles.set(id, blobs.length)
    this.added += blobs.length * BLOB_BYTES
    this.snapshots.set(id, { ...snapshot, id })
    return id
  }

  pack(blobs: string[]): void {
    if (blobs.length === 0) return
    const bytes = `pack ${++serial}`
    this.packs.set(sha(bytes), { bytes, blobs, bad: new Set() })
    for (const blob of blobs) this.index.set(blob, sha(bytes))
  }

  /** Tells whether restic can read a blob now. */
  reads(blob: string): boolean {
    return this.fault !== 'garbage' && this.packs.get(this.index.get(blob))?.bad.has(blob) === false
  }

  /** Returns the blobs whose bytes are sound, whatever the index says. */
  soundBlobs(): Set<string> {
    return new Set(this.packs.values().flatMap(({ blobs, bad }) => blobs.filter(blob => !bad.has(blob))))
  }

  listed(): Snapshot[] {
    return [...this.snapshots.values()].filter(({ isUnreadable }) => !isUnreadable)
  }

  /** Flips a bit in a blob. */
  damage(blob: string): void {
    this.packs.get(this.index.get(blob))?.bad.add(blob)
  }
}

export interface Place {
  /** Undefined if there is no repository. @throws ResticError if the place is unreachable */
  store(): Store | undefined
  create(): void
  /** Is called around each command. It may throw, or let others act. */
  around<T>(args: readonly string[], command: () => Promise<T>): Promise<T>
  isFull?(): boolean
}

const failure = (why: string): ResticError => new ResticError(1, `restic: ${why}`)

/** `FakeRepository` replaces only the process. All that `Repository` concludes from restic's output is real. */
export class FakeRepository extends Repository {
  readonly where: Place

  constructor(name: string, url: string, where: Place) {
    super({ place: name, env: { RESTIC_REPOSITORY: url }, options: [] })
    this.where = where
  }

  /** @throws ResticError */
  open(): Store {
    const store = this.where.store()
    if (store === undefined) throw new ResticError(STATUS.absent, `${this.access.place} has no repository`)
    if (store.fault === 'down') throw new ResticError(STATUS.silent, `${this.access.place} does not answer`)
    return store
  }

  /** Saves files as `restic backup` does. */
  backup(files: Files, tags: string, at: number): string {
    const store = this.#indexed()
    if (this.where.isFull?.()) throw new ResticError(STATUS.full, `${this.access.place} has no room`)
    const time = new Date(at - (at % 1000)).toISOString()
    return store.save({ time, tree: sha(JSON.stringify(files)), tags: tags.split(','), files })
  }

  /** Returns the sound files of a snapshot, and the paths of the others. */
  restore(id: string): { files: Files; lost: string[] } {
    const [store, entries] = [this.#indexed(), Object.entries(this.#snapshot(id).files)]
    return {
      files: Object.fromEntries(entries.filter(([, blob]) => store.reads(blob))),
      lost: entries.flatMap(([path, blob]) => (store.reads(blob) ? [] : path)),
    }
  }

  override run(args: readonly string[], options: RunOptions = {}): Promise<Record<string, unknown>[]> {
    return this.where.around(args, async () => {
      const output = this.#command(
        args.filter(word => word !== '--no-lock'),
        options,
      )
      if (typeof output !== 'string') return output
      await options.read?.(Readable.from([Buffer.from(output)]))
      return []
    })
  }

  #command([verb, ...words]: string[], options: RunOptions): string | Record<string, unknown>[] {
    if (verb === 'init') return this.where.create() ?? []
    if (verb === 'check') return this.#check(words[0])
    const store = this.open()
    const ids = words.filter(word => /^[0-9a-f]{64}$/.test(word))
    const deletes = store.fault !== 'append-only' && store.fault !== 'mute'
    switch (verb) {
      case 'snapshots':
        if (store.listed().length < store.snapshots.size) options.complained?.({ line: 'Ignoring "id"' })
        return JSON.stringify(
          store
            .listed()
            .map(({ files: _, ...one }) => ({ ...one, summary: { total_bytes_processed: 1000 } })),
        )
      case 'list':
        return [...(words[0] === 'index' ? store.indexFiles : store.snapshots).keys()].join('\n')
      case 'ls':
        return Object.keys(this.#snapshot(ids[0]).files).map(path => ({ name: path.slice(1) }))
      case 'dump': {
        const { files, lost } = this.restore(ids[0])
        if (words[1] === '/' ? lost.length > 0 : !(words[1] in files)) throw failure('cannot dump file')
        return files[words[1]] ?? ''
      }
      case 'backup':
        return [
          {
            snapshot_id: this.backup(
              { '/keys': `keys ${++serial}` },
              words[words.indexOf('--tag') + 1],
              Date.now(),
            ),
          },
        ]
      case 'cat': {
        if (words[0] === 'index') {
          const blobs = Array(this.#indexed().indexFiles.get(ids[0])).fill({ length: BLOB_BYTES - 41 })
          return JSON.stringify({ packs: [{ blobs }] })
        }
        const { bytes, bad } = store.packs.get(ids[0])
        return store.fault === 'garbage' ? `garbage ${++serial}` : bytes + [...bad].join()
      }
      case 'find': {
        const blobs = new Set(ids.flatMap(id => store.packs.get(id)?.blobs ?? []))
        const users = store.listed().filter(({ files }) => Object.values(files).some(blob => blobs.has(blob)))
        return JSON.stringify(users.map(({ id }) => ({ snapshot: id })))
      }
      case 'copy':
        return this.#copy(options.from as FakeRepository, ids)
      case 'tag':
        return store.fault === 'mute' ? [] : ids.flatMap(id => this.#tag(id, words[0], words[1].split(',')))
      case 'forget':
        for (const id of deletes ? ids : [])
          if (!store.snapshots.get(id)?.isUnreadable) store.snapshots.delete(id)
        return []
      case 'prune':
        return deletes ? this.#prune() : []
      case 'repair':
        return this.#repair(words, ids, deletes)
      default:
        throw new Error(`the fake restic has no ${verb}`)
    }
  }

  #repair(words: string[], ids: string[], deletes: boolean): string | [] {
    const store = this.open()
    switch (words[0]) {
      case 'index':
        if (!deletes) throw failure('the place refuses to delete')
        store.isIndexDamaged = false
        store.index = new Map(
          [...store.packs].flatMap(([id, { blobs }]) => blobs.map(blob => [blob, id] as const)),
        )
        return []
      case 'packs':
        if (!deletes) throw failure('the place refuses to delete')
        for (const id of ids) {
          const { blobs } = store.packs.get(id)
          const sound = blobs.filter(blob => store.reads(blob))
          for (const blob of blobs) if (store.index.get(blob) === id) store.index.delete(blob)
          store.packs.delete(id)
          store.pack(sound)
        }
        return []
      default:
        if (!words.includes('--dry-run')) throw new Error('repair snapshots cuts data out of backups')
        return this.#indexed()
          .listed()
          .flatMap(({ id, files }) => [
            `snapshot ${id.slice(0, 8)} of [/] at some time`,
            ...Object.keys(files).flatMap(path =>
              store.index.has(files[path]) ? [] : `  file "${path}": removed missing content`,
            ),
          ])
          .join('\n')
    }
  }

  #indexed(): Store {
    const store = this.open()
    if (store.isIndexDamaged) throw failure('the index returns invalid data')
    return store
  }

  #snapshot(id: string): Snapshot {
    const snapshot = this.open().snapshots.get(id)
    if (snapshot === undefined || snapshot.isUnreadable)
      throw new ResticError(STATUS.unknownId, 'failed to find snapshot')
    return snapshot
  }

  #check(reading: string | undefined): Record<string, unknown>[] {
    let store: Store
    try {
      store = this.open()
    } catch {
      return [{ num_errors: 1 }]
    }
    if (store.isIndexDamaged) return [{ num_errors: 1, suggest_repair_index: true }]
    const [, part, parts] = /=(\d+)\/(\d+)/.exec(reading ?? '')?.map(Number) ?? [0, 1, 1]
    const broken = [...store.packs]
      .filter(
        ([id, { bad }]) =>
          reading &&
          (bad.size > 0 || store.fault === 'garbage') &&
          Number.parseInt(id.slice(0, 2), 16) % parts === part - 1,
      )
      .map(([id]) => id)
    const isLacking =
      store.index.values().some(id => !store.packs.has(id)) ||
      store.snapshots
        .values()
        .some(one => one.isUnreadable || Object.values(one.files).some(blob => !store.index.has(blob)))
    return [
      { num_errors: broken.length + Number(isLacking), broken_packs: broken.length > 0 ? broken : null },
    ]
  }

  #copy(from: FakeRepository, ids: string[]): [] {
    const [source, store] = [from.#indexed(), this.#indexed()]
    for (const { id, original = id, ...rest } of source.listed().filter(one => ids.includes(one.id))) {
      const isThere = store
        .listed()
        .some(one => (one.original ?? one.id) === original && `${one.tags}` === `${rest.tags}`)
      if (isThere || store.fault === 'mute') continue
      if (this.where.isFull?.()) throw new ResticError(STATUS.full, `${this.access.place} has no room`)
      if (Object.values(rest.files).some(blob => !store.index.has(blob) && !source.reads(blob)))
        throw failure('ciphertext verification failed')
      store.save({ ...rest, original })
    }
    return []
  }

  #tag(id: string, flag: string, tags: string[]): Record<string, unknown>[] {
    const store = this.open()
    const old = store.listed().find(one => one.id === id)
    if (old === undefined) return []
    const changed =
      flag === '--add' ? [...new Set([...old.tags, ...tags])] : old.tags.filter(tag => !tags.includes(tag))
    const fresh = sha(`snapshot ${++serial}`)
    store.snapshots.set(fresh, { ...old, id: fresh, tags: changed, original: old.original ?? id })
    if (store.fault === 'append-only') return []
    store.snapshots.delete(id)
    return [{ new_snapshot_id: fresh }]
  }

  #prune(): [] {
    const store = this.#indexed()
    if (store.listed().length < store.snapshots.size) throw failure('failed loading snapshot')
    const used = new Set(store.listed().flatMap(({ files }) => Object.values(files)))
    if (used.values().some(blob => !store.packs.has(store.index.get(blob))))
      throw failure('index is not complete')
    const mixed = [...store.packs].filter(
      ([id, { blobs }]) => !blobs.every(blob => used.has(blob) && store.index.get(blob) === id),
    )
    const kept = mixed.flatMap(([id, { blobs }]) =>
      blobs.filter(blob => used.has(blob) && store.index.get(blob) === id),
    )
    if (kept.some(blob => !store.reads(blob))) throw failure('ciphertext verification failed')
    for (const [id] of mixed) store.packs.delete(id)
    for (const [blob, id] of store.index) if (!store.packs.has(id)) store.index.delete(blob)
    for (const blob of kept) store.pack([blob])
    if (mixed.length > 0) store.indexFiles = new Map([[sha(`index ${serial}`), store.index.size]])
    return []
  }
}
