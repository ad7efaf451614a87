import { randomBytes } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import type { Stream } from '../frames.ts'
import type { AppFiles } from './database.ts'
import { Sender, type Target } from './sender.ts'
import { DatabaseStopped, Tail } from './tail.ts'

/** With the way to the other machine, this is what the death of a home loses. */
const POLL_MS = 200
/** An idle database is reported so often. The other machine keeps that in memory. */
const HEARTBEAT_MS = 1_000
/** The sender has room again soon, unless the other machine is away. */
const FULL_MS = 20
const RETRY_MS = 1_000
/** The database is looked up by its path so often, and one that cannot be followed is tried again. */
const VERIFY_MS = 5_000

export interface FollowerOptions {
  app: string
  place: string
  generation: number
  target: Target
  files(): AppFiles
  /** Returns the number of the last backup that was begun. */
  begun(): number
  /** Returns one line for a failure. */
  reasonOf(error: unknown): string
  /** Is told when the first frame of a stream is on disk, and when such a stream breaks off, with the reason. */
  onChange(broken?: string): void
}

export type FollowerState =
  | { kind: 'stopped' }
  | { kind: 'refused'; why: string }
  | {
      kind: 'following'
      stream: Stream
      /** The other machine has the log up to this time; until its first answer, that of the start. */
      time: number
      isReceived: boolean
      /** The log that was read since the last backup was begun. */
      bytes: number
      /** Why the last frame has not arrived. */
      problem?: string | undefined
    }

type Following = FollowerState & { kind: 'following' }

/** `Follower` sends the log of one database to one machine, in one stream after the other. It only reads files. */
export class Follower {
  state: FollowerState = { kind: 'stopped' }
  readonly #options: FollowerOptions
  readonly #ending = new AbortController()
  readonly #running: Promise<void>

  constructor(options: FollowerOptions) {
    this.#options = options
    this.#running = this.#run()
  }

  /** Returns when no file is held any more. */
  async stop(): Promise<void> {
    this.#ending.abort()
    await this.#running
  }

  async #run(): Promise<void> {
    const { reasonOf, onChange } = this.#options
    const { signal } = this.#ending
    while (!signal.aborted) {
      const error = await this.#follow().catch((error: unknown) => error)
      if (signal.aborted) return
      const old = this.state
      const isRefused = old.kind !== 'following' && !(error instanceof DatabaseStopped)
      this.state = isRefused ? { kind: 'refused', why: reasonOf(error) } : { kind: 'stopped' }
      if (old.kind === 'following' && old.isReceived) onChange(reasonOf(error))
      await pause(isRefused ? VERIFY_MS : RETRY_MS, undefined, { signal }).catch(() => {})
    }
  }

  /** `#follow` sends one stream, and ends only by throwing. */
  async #follow(): Promise<never> {
    const { app, place, generation, target, files, begun, reasonOf, onChange } = this.#options
    const { signal } = this.#ending
    await using tail = await Tail.open(files(), place, signal)
    // The number is read after the end of the log was, so each later backup has the log up to there.
    const stream = { id: randomBytes(8).toString('hex'), place, generation, after: begun() }
    const state: Following = { kind: 'following', stream, time: Date.now(), isReceived: false, bytes: 0 }
    this.state = state
    using sender = new Sender(target, app, stream, time => {
      const isFirst = !state.isReceived
      Object.assign(state, { time, isReceived: true, problem: undefined })
      if (isFirst) onChange()
    })
    let [last, verifiedAt] = [{ at: 0, begun: -1, isEmpty: false }, performance.now()]
    for (;;) {
      const polledAt = performance.now()
      signal.throwIfAborted()
      if (sender.failure !== undefined) throw sender.failure
      state.problem = sender.problem && reasonOf(sender.problem)
      if (polledAt - verifiedAt >= VERIFY_MS) {
        await tail.verify(files(), place)
        verifiedAt = polledAt
      }
      if (sender.isFull) {
        await tail.hold()
        await pause(sender.problem ? POLL_MS : FULL_MS)
        continue
      }
      const isDue = begun() !== last.begun || polledAt - last.at >= HEARTBEAT_MS
      const frame = !isDue && last.isEmpty && (await tail.isIdle()) ? undefined : await tail.next(begun)
      if (frame !== undefined && (isDue || frame.log.length > 0)) {
        sender.send(frame)
        state.bytes = frame.log.length + (frame.begun === last.begun ? state.bytes : 0)
        last = { at: polledAt, begun: frame.begun, isEmpty: frame.log.length === 0 }
      }
      if (frame?.isAtEnd !== false)
        await pause(Math.max(1, Math.round(polledAt + POLL_MS - performance.now())))
    }
  }
}
