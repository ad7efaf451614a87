// All that a simulation of backups has, and the judge of each removal.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { POINT_FILE } from '#lib/apps/backup/manifest.ts'
import { Cluster } from './cluster.ts'
import type { Machine } from './machine.ts'
import { type Made, promised } from './promise.ts'
import { type Files, resetIds, type Snapshot, type Store } from './restic.ts'
import { resetTime, trueNow } from './time.ts'

const LINES_KEPT = 60
const REMOVING = /^(forget|prune|repair|tag|delete)/

/** `World` has the clusters and their off-site places. Its owner disposes of it. */
export class World {
  readonly folder = mkdtempSync(join(tmpdir(), 'orlop-backup-sim-'))
  readonly clusters: Cluster[] = []
  /** The backups that the real cluster has begun, oldest first. */
  readonly made: Made[] = []
  readonly violations: string[] = []
  readonly lines: string[] = []
  /** Is called before each command of restic, call between machines and change of data. It may throw. */
  beforeStep: ((step: string) => Promise<void> | void) | undefined
  /** The verdict of a probe of any off-site place. */
  protection: object = { kind: 'deletable', why: 'it is simulated' }
  /** The container outlives the stop of its unit. */
  stopFails = false
  /** The user's own deletions are not judged. */
  isJudging = true
  readonly #offsite = new Map<string, Map<string, Store>>()
  #serial = 0
  #names = 0

  constructor() {
    resetTime()
    resetIds()
  }

  [Symbol.dispose](): void {
    rmSync(this.folder, { recursive: true, force: true })
  }

  addCluster(size: number): Cluster {
    const count = this.#names++
    this.clusters.push(new Cluster(this, count === 0 ? 'a' : `b${count}x`, size))
    return this.clusters.at(-1)
  }

  /** Destroys a cluster with its disks. */
  destroy(cluster: Cluster): void {
    this.clusters.splice(this.clusters.indexOf(cluster), 1)
  }

  nextNumber(): number {
    return ++this.#serial
  }

  /** Returns the repositories at a URL. Its spelling does not matter. */
  offsiteAt(url: string): Map<string, Store> {
    if (!this.#offsite.has(url.toLowerCase())) this.#offsite.set(url.toLowerCase(), new Map())
    return this.#offsite.get(url.toLowerCase())
  }

  /** Returns the app's repository off-site. */
  get offsite(): Store | undefined {
    return this.#offsite.values().next().value?.get('shop')
  }

  /** Returns all repositories of the app, those of dead machines too. */
  stores(): Store[] {
    const places = [
      ...this.#offsite.values(),
      ...this.clusters.flatMap(({ machines }) => machines.map(one => one.stores)),
    ]
    return places.flatMap(stores => stores.get('shop') ?? [])
  }

  log(line: string): void {
    if (this.lines.push(`${new Date(trueNow()).toISOString().slice(5, 16)} ${line}`) > LINES_KEPT)
      this.lines.shift()
  }

  violate(what: string): void {
    this.log(what)
    this.violations.push(what)
  }

  /** Runs a step of the product. If it removes something, no promised backup may be lost by it. */
  async step<T>(step: string, work: () => Promise<T>): Promise<T> {
    await this.beforeStep?.(step)
    if (!REMOVING.test(step) || / on /.test(step) || !this.isJudging) return await work()
    const before = this.#soundFiles()
    try {
      return await work()
    } finally {
      const lost = [...before.difference(this.#soundFiles())]
      for (const { key, why } of lost.length === 0 ? [] : promised(this.made, trueNow())) {
        const file = lost.find(one => one.startsWith(key))
        if (file !== undefined) this.violate(`${step} has destroyed the last copy of ${file} (${why})`)
      }
    }
  }

  onPoint(machine: Machine, snapshot: Snapshot, files: Files): void {
    if (machine.cluster.records.get('settings').isTrial) return
    const cause = snapshot.tags.find(tag => tag.startsWith('cause=')).slice('cause='.length)
    this.made.push({ key: keyOf(snapshot), files, cause, at: trueNow(), skewMs: machine.skewMs })
  }

  onOldDataDeleted(files: Files): void {
    const sound = this.stores().map(store => store.soundBlobs())
    if (this.isJudging && !Object.values(files).every(blob => sound.some(blobs => blobs.has(blob))))
      this.violate('old data is deleted, and no backup has it sound')
  }

  /** Tells whether each file of a backup is sound in some repository that has the backup. */
  survives({ key, files }: Made): boolean {
    const sound = this.#soundFiles()
    return [...Object.keys(files), `/${POINT_FILE}`].every(path => sound.has(`${key} ${path}`))
  }

  /** A backup with a damaged picture still has its database, so each file counts by itself. */
  #soundFiles(): Set<string> {
    const files = new Set<string>()
    for (const store of this.stores()) {
      const blobs = store.soundBlobs()
      for (const snapshot of store.listed().filter(({ tags }) => tags.includes('whole')))
        for (const [path, blob] of Object.entries(snapshot.files))
          if (blobs.has(blob)) files.add(`${keyOf(snapshot)} ${path}`)
    }
    return files
  }
}

/** `keyOf` begins with the backup's name. Its files tell it from a drill's backup of that name. */
export function keyOf({ tags, time, tree }: Snapshot): string {
  const value = (name: string): string => tags.find(tag => tag.startsWith(`${name}=`)).slice(name.length + 1)
  return `${value('number')}g${value('generation')} of ${time}, ${tree.slice(0, 6)}`
}
