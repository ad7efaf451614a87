import type { DatabaseSync, StatementSync } from 'node:sqlite'
import { failpoint } from '#lib/failpoint.ts'
import { connect, databaseFile, describeDatabaseError, lineOf } from './database.ts'

/** Rows that are written in one transaction. */
export interface Batch {
  /** A response waits until a durable batch is on the disk. Other batches of the last second may be lost. */
  isDurable: boolean
  machines?: [number: number, id: string, data: string][]
  /** Last-seen times by row number. Most checks change nothing else. */
  seen?: [number: number, at: number][]
  groups?: [id: string, data: string][]
  /** Rows of machines to delete, by number, and of groups, by id. */
  removedMachines?: number[]
  removedGroups?: string[]
  happenings?: [number: number, at: number, machine: string | null, isNews: number, data: string][]
  sample?: [at: number, data: string]
}

const SAMPLES_MAX = 20_000
const HAPPENINGS_MAX = 500_000

/** Writes to the database of a server. Each call waits for the disk, which is why a thread of its own makes them. */
export class Writer {
  readonly #file: string
  readonly database: DatabaseSync
  readonly #statements = new Map<string, StatementSync>()

  constructor(folder: string) {
    this.#file = databaseFile(folder)
    this.database = connect(folder)
  }

  /** Writes a batch. Returns an error message if nothing was written, or undefined on success. */
  write(batch: Batch): string | undefined {
    const database = this.database
    try {
      database.exec(`PRAGMA synchronous = ${batch.isDurable ? 'FULL' : 'NORMAL'}; BEGIN IMMEDIATE`)
      this.#remove(batch)
      this.#put(batch)
      if (batch.isDurable) failpoint('updates.beforeCommit')
      database.exec('COMMIT')
      if (batch.isDurable) failpoint('updates.afterCommit')
      return undefined
    } catch (error) {
      if (database.isTransaction) database.exec('ROLLBACK')
      const known = describeDatabaseError(this.#file, error)
      if (known === undefined) throw error
      return lineOf(known)
    }
  }

  close(): void {
    this.database.close()
  }

  #remove({ removedMachines = [], removedGroups = [] }: Batch): void {
    for (const number of removedMachines) {
      this.#prepare('DELETE FROM machines WHERE number = ?').run(number)
      this.#prepare('DELETE FROM seen WHERE number = ?').run(number)
    }
    for (const id of removedGroups) this.#prepare('DELETE FROM groups WHERE id = ?').run(id)
  }

  #put({ machines = [], seen = [], groups = [], happenings = [], sample }: Batch): void {
    const putMachine = this.#prepare(
      'INSERT INTO machines (number, id, data) VALUES (?, ?, ?) ON CONFLICT (number) DO UPDATE SET data = excluded.data',
    )
    for (const row of machines) putMachine.run(...row)
    const putSeen = this.#prepare('INSERT OR REPLACE INTO seen (number, at) VALUES (?, ?)')
    for (const row of seen) putSeen.run(...row)
    const putGroup = this.#prepare('INSERT OR REPLACE INTO groups (id, data) VALUES (?, ?)')
    for (const row of groups) putGroup.run(...row)
    const putHappening = this.#prepare(
      'INSERT INTO happenings (number, at, machine, isNews, data) VALUES (?, ?, ?, ?, ?)',
    )
    for (const row of happenings) putHappening.run(...row)
    if (sample !== undefined) this.#addSample(sample)
  }

  /** Samples come only every few minutes, so this is also where old rows are deleted. */
  #addSample(sample: [at: number, data: string]): void {
    this.#prepare('INSERT OR REPLACE INTO samples (at, data) VALUES (?, ?)').run(...sample)
    this.#prepare(
      'DELETE FROM samples WHERE at <= (SELECT at FROM samples ORDER BY at DESC LIMIT 1 OFFSET ?)',
    ).run(SAMPLES_MAX)
    this.#prepare('DELETE FROM happenings WHERE number <= (SELECT max(number) FROM happenings) - ?').run(
      HAPPENINGS_MAX,
    )
  }

  #prepare(sql: string): StatementSync {
    let statement = this.#statements.get(sql)
    if (statement === undefined) {
      statement = this.database.prepare(sql)
      this.#statements.set(sql, statement)
    }
    return statement
  }
}
