import type { DatabaseSync } from 'node:sqlite'
import { setTimeout as pause, setImmediate as turn } from 'node:timers/promises'
import type { Group, Machine } from '../rollout/model.ts'
import { ROUTINE } from '../routine.ts'
import type { ServerEvent } from '../views.ts'
import { databaseFile, openDatabase } from './database.ts'
import { readGroups, readMachines } from './rows.ts'
import type { Batch } from './writer.ts'
import { type Writing, WritingThread } from './writing.ts'

export type Kept = ServerEvent & { number: number; at: number }

/** `Sample` says how many machines were in each state and had each version, at a moment. */
export interface Sample {
  at: number
  states: Record<string, number>
  versions: Record<string, number>
}

/** Pending changes that must not be lost. An id without a value is one to remove. */
interface Urgent {
  machines: Map<string, Machine | undefined>
  groups: Map<string, Group | undefined>
  happenings: Kept[]
}

/** The size of one background write is limited, because later writes wait for it. */
const SLICE_MAX = 500
const SEEN_MAX = 2000
const LAZY_MS = 500
const WAITING_MAX = 50_000
const RETRY_MS = 1000

/**
 * `Store` keeps the state on disk. It writes durable changes at once, in batches, and `settled` resolves when they are
 * stored. Check times follow within a second. A separate thread writes, so that nothing else waits for the disk.
 */
export class Store {
  readonly file: string
  /** The connection for infrequent reads: tokens and history. */
  readonly database: DatabaseSync
  readonly #log: (line: string) => void
  readonly #writing: Writing
  #urgent: Urgent = nothing()
  /** The urgent changes that are being written now. */
  #leaving: Urgent = nothing()
  readonly #lazy = new Map<string, Machine>()
  /** Last-seen times by row number. Most checks change nothing else. */
  readonly #seen = new Map<number, number>()
  /** Row numbers by machine id. Small consecutive keys let rows be written a page at a time. */
  readonly #numbers = new Map<string, number>()
  #lastNumber = 0
  #lastHappening: number
  #settling: Promise<boolean> | undefined
  #left: Promise<boolean> = Promise.resolve(true)
  #isLazyWritten = false
  #isFailing = false
  #isBehind = false
  #isClosed = false

  constructor(folder: string, log: (line: string) => void, write = (): Writing => new WritingThread(folder)) {
    this.file = databaseFile(folder)
    this.#log = log
    this.database = openDatabase(folder)
    const last = this.database.prepare('SELECT max(number) AS last FROM happenings').get()!.last
    this.#lastHappening = Number(last ?? 0)
    this.#writing = write()
  }

  /** The disk refuses writes. */
  get isFailing(): boolean {
    return this.#isFailing
  }

  machines(): Machine[] {
    return readMachines(this.database, line => this.#log(`${this.file}: ${line}`)).map(
      ({ number, machine }) => {
        this.#numbers.set(machine.id, number)
        this.#lastNumber = number
        return machine
      },
    )
  }

  groups(): Group[] {
    return readGroups(this.database, line => this.#log(`${this.file}: ${line}`))
  }

  /** @param isSeen only the last-seen time has changed */
  putMachine(machine: Machine, { isDurable, isSeen }: { isDurable: boolean; isSeen: boolean }): void {
    const { id, lastSeen } = machine
    if (isDurable || this.#urgent.machines.has(id)) {
      this.#lazy.delete(id)
      this.#urgent.machines.set(id, machine)
      return
    }
    const number = this.#numbers.get(id)
    if (isSeen && number !== undefined && !this.#lazy.has(id)) this.#seen.set(number, lastSeen)
    else this.#lazy.set(id, machine)
    if (!this.#isLazyWritten) void this.#writeLazy()
  }

  putGroup(group: Group): void {
    this.#urgent.groups.set(group.id, group)
  }

  removeMachine(id: string): void {
    this.#lazy.delete(id)
    this.#seen.delete(this.#numbers.get(id) ?? 0)
    this.#urgent.machines.set(id, undefined)
  }

  removeGroup(id: string): void {
    this.#urgent.groups.set(id, undefined)
  }

  /** Queues an event and returns its stored form. */
  happened(news: ServerEvent, at: number): Kept {
    const kept = { ...news, number: ++this.#lastHappening, at }
    const { happenings } = this.#urgent
    happenings.push(kept)
    // The queue only grows this long while writes fail.
    if (happenings.length > WAITING_MAX) happenings.shift()
    return kept
  }

  /** Checks whether a durable change to this machine or to any group has yet to reach the disk. */
  isPending(machineId: string): boolean {
    return [this.#urgent, this.#leaving].some(
      ({ machines, groups }) => machines.has(machineId) || groups.size > 0,
    )
  }

  /** Resolves when all that was put until now is durable: true, or false when the disk refuses it. */
  settled(): Promise<boolean> {
    this.#settling ??= this.#settle()
    return this.#settling
  }

  /** Changes that arrive during a write, or in the same turn of the event loop, share the next write. */
  async #settle(): Promise<boolean> {
    await this.#left
    await turn()
    this.#settling = undefined
    this.#left = this.#writeUrgent()
    return await this.#left
  }

  /** Writes all that is left. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    for (const [id, machine] of this.#lazy) this.#urgent.machines.set(id, machine)
    await this.settled()
    await this.#write({ isDurable: true, seen: [...this.#seen] })
    await this.#writing.close()
    this.database.close()
  }

  addSample({ at, ...data }: Sample): void {
    void this.#write({ isDurable: false, sample: [at, JSON.stringify(data)] })
  }

  samples(from: number, to: number): Sample[] {
    const rows = this.database
      .prepare('SELECT at, data FROM samples WHERE at >= ? AND at <= ? ORDER BY at')
      .all(from, to)
    return rows.map(({ at, data }) => ({ at: Number(at), ...JSON.parse(String(data)) }))
  }

  /** Returns one machine's events, or the fleet's non-routine events, newest first. */
  history(options: { machine?: string; before?: number | undefined; limit: number }): Kept[] {
    const { machine, before = Number.MAX_SAFE_INTEGER, limit } = options
    const which = machine === undefined ? 'isNews = 1' : 'machine = ?'
    const rows = this.database
      .prepare(
        `SELECT number, at, data FROM happenings WHERE ${which} AND number < ? ORDER BY number DESC LIMIT ?`,
      )
      .all(...(machine === undefined ? [] : [machine]), before, limit)
    return rows.map(({ number, at, data }) => ({
      ...JSON.parse(String(data)),
      number: Number(number),
      at: Number(at),
    }))
  }

  async #writeUrgent(): Promise<boolean> {
    const leaving = this.#urgent
    const { machines, groups, happenings } = leaving
    if (machines.size + groups.size + happenings.length === 0) return true
    this.#leaving = leaving
    this.#urgent = nothing()
    const removed = removedIn(machines)
    const isWritten = await this.#write({
      isDurable: true,
      machines: this.#rowsOf(machines.values().filter(machine => machine !== undefined)),
      groups: [...groups].filter(([, group]) => group).map(([id, group]) => [id, JSON.stringify(group)]),
      removedMachines: removed.flatMap(id => this.#numbers.get(id) ?? []),
      removedGroups: removedIn(groups),
      happenings: happenings.map(({ number, at, ...data }) => {
        const isNews = ROUTINE.has(data.kind) ? 0 : 1
        return [number, at, data.machine ?? null, isNews, JSON.stringify(data)]
      }),
    })
    this.#leaving = nothing()
    if (!isWritten) this.#requeue(leaving)
    // A machine that has joined again meanwhile keeps its number, under which its row may be on the way.
    else
      for (const id of removed)
        if (!this.#lazy.has(id) && !this.#urgent.machines.has(id)) this.#numbers.delete(id)
    return isWritten
  }

  /** Requeues a failed batch for the next write. Changes that arrived meanwhile take precedence. */
  #requeue({ machines, groups, happenings }: Urgent): void {
    const newer = this.#urgent
    for (const [id, machine] of machines) {
      if (!newer.machines.has(id)) newer.machines.set(id, this.#lazy.get(id) ?? machine)
      this.#lazy.delete(id)
    }
    for (const [id, group] of groups) if (!newer.groups.has(id)) newer.groups.set(id, group)
    newer.happenings = [...happenings, ...newer.happenings].slice(-WAITING_MAX)
  }

  async #writeLazy(): Promise<void> {
    this.#isLazyWritten = true
    await rest(LAZY_MS)
    while (this.#lazy.size + this.#seen.size > 0 && !this.#isClosed) {
      const isWritten = this.#lazy.size > 0 ? await this.#writeSlice() : await this.#writeSeen()
      // A few changes are not worth their own write, so they wait for more.
      const isMuch = this.#lazy.size > 0 || this.#seen.size >= SEEN_MAX
      if (!isWritten || !isMuch) await rest(isWritten ? LAZY_MS : RETRY_MS)
    }
    this.#isLazyWritten = false
  }

  async #writeSlice(): Promise<boolean> {
    const slice = [...this.#lazy.values().take(SLICE_MAX)]
    const isWritten = await this.#write({ isDurable: false, machines: this.#rowsOf(slice) })
    // One that was put again meanwhile is written again.
    if (isWritten)
      for (const machine of slice) if (this.#lazy.get(machine.id) === machine) this.#lazy.delete(machine.id)
    return isWritten
  }

  async #writeSeen(): Promise<boolean> {
    const slice = [...this.#seen.entries().take(SEEN_MAX)]
    const isWritten = await this.#write({ isDurable: false, seen: slice.sort(([a], [b]) => a - b) })
    if (isWritten)
      for (const [number, at] of slice) if (this.#seen.get(number) === at) this.#seen.delete(number)
    return isWritten
  }

  #rowsOf(machines: Iterable<Machine>): NonNullable<Batch['machines']> {
    return Array.from(machines, machine => {
      let number = this.#numbers.get(machine.id)
      if (number === undefined) {
        number = ++this.#lastNumber
        this.#numbers.set(machine.id, number)
      }
      return [number, machine.id, JSON.stringify(machine)]
    })
  }

  async #write(batch: Batch): Promise<boolean> {
    const problem = await this.#writing.write(batch)
    // A small write may fit into a full disk. That is not a recovery while durable changes still wait.
    if (batch.isDurable) this.#isBehind = problem !== undefined
    else if (this.#isBehind) return problem === undefined
    // A disk stays full for long: one line is enough.
    if (problem === undefined && this.#isFailing) this.#log(`${this.file} is writable again`)
    if (problem !== undefined && !this.#isFailing) this.#log(problem)
    this.#isFailing = problem !== undefined
    return problem === undefined
  }
}

/** Sleeps without keeping the process alive. */
function rest(ms: number): Promise<void> {
  return pause(ms, undefined, { ref: false })
}

function removedIn(changes: ReadonlyMap<string, unknown>): string[] {
  return [...changes.keys()].filter(id => changes.get(id) === undefined)
}

function nothing(): Urgent {
  return { machines: new Map(), groups: new Map(), happenings: [] }
}
