import { randomBytes } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Wakeup } from '#lib/time/wakeup.ts'
import { Refusal } from '../../../api/refusal.ts'
import { SiteAway } from '../../../world.ts'
import { type Frame, GONE, type Stream } from '../frames.ts'
import type { AppFiles } from './database.ts'
import { Link, type Target } from './link.ts'
import { Stopped, Tail } from './tail.ts'

/** With the way to the other machine, this is what the death of a home loses. */
const POLL_MS = 200
/** An idle database is reported so often. The other machine keeps that in memory. */
const HEARTBEAT_MS = 1_000
const RETRY_MS = 1_000
/** The database is looked up by its path so often, and one that cannot be followed is tried again. */
const VERIFY_MS = 5_000

export interface FollowerOptions {
  app: string
  place: string
  generation: number
  target: Target
  files(): AppFiles
  /** Returns the number of the last point that was begun. */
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
      /** What was sent since the last point was begun. */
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
      const isRefused = old.kind !== 'following' && !(error instanceof Stopped)
      this.state = isRefused ? { kind: 'refused', why: reasonOf(error) } : { kind: 'stopped' }
      if (old.kind === 'following' && old.isReceived) onChange(reasonOf(error))
      await pause(isRefused ? VERIFY_MS : RETRY_MS, undefined, { signal }).catch(() => {})
    }
  }

  /** `#follow` sends one stream, and ends only by throwing. */
  async #follow(): Promise<never> {
    const { app, place, generation, target, files, begun, onChange } = this.#options
    const { signal } = this.#ending
    await using tail = await Tail.open(files(), place, signal)
    // The number is read after the end of the log was, so each later point has the log up to there.
    const stream = { id: randomBytes(8).toString('hex'), place, generation, after: begun() }
    const state: Following = { kind: 'following', stream, time: Date.now(), isReceived: false, bytes: 0 }
    this.state = state
    const connect = (sent: number) =>
      new Link({ ...target, peer: { ...target.peer, signal } }, app, stream, sent)
    let link: Link | undefined
    let [last, sentAt, verifiedAt] = [{ end: 0, begun: -1 }, Number.NEGATIVE_INFINITY, performance.now()]
    try {
      for (;;) {
        const polledAt = performance.now()
        if (polledAt - verifiedAt >= VERIFY_MS) {
          await tail.verify(files(), place)
          verifiedAt = polledAt
        }
        const frame = await tail.next(begun)
        if (frame.log.length > 0 || frame.begun !== last.begun || polledAt - sentAt >= HEARTBEAT_MS) {
          link = await this.#deliver(frame, link, () => connect(last.end), tail, state)
          state.bytes = frame.log.length + (frame.begun === last.begun ? state.bytes : 0)
          state.time = frame.time
          ;[last, sentAt] = [{ end: frame.end, begun: frame.begun }, polledAt]
          if (!state.isReceived) {
            state.isReceived = true
            onChange()
          }
        }
        signal.throwIfAborted()
        if (frame.isAtEnd) await pause(Math.max(0, polledAt + POLL_MS - performance.now()))
      }
    } finally {
      link?.[Symbol.dispose]()
    }
  }

  /** `#deliver` tries for as long as the log lasts, and returns the link that has worked. */
  async #deliver(frame: Frame, old: Link | undefined, connect: () => Link, tail: Tail, state: Following) {
    for (let link = old ?? connect(); ; link = connect()) {
      try {
        await this.#holding(tail, link.send(frame))
        state.problem = undefined
        return link
      } catch (error) {
        link[Symbol.dispose]()
        if (!(error instanceof SiteAway || (error instanceof Refusal && error.status !== GONE))) throw error
        state.problem = this.#options.reasonOf(error)
      }
      await this.#holding(tail, pause(RETRY_MS, undefined, { signal: this.#ending.signal }))
    }
  }

  /** `#holding` waits for some work, and meanwhile keeps the files that the database would take away. */
  async #holding(tail: Tail, work: Promise<void>): Promise<void> {
    const wakeup = new Wakeup()
    let isOver = false
    const end = (): void => {
      isOver = true
      wakeup.request()
    }
    work.then(end, end)
    for (;;) {
      await wakeup.wait(clock, POLL_MS, this.#ending.signal)
      if (isOver || this.#ending.signal.aborted) return await work
      await tail.hold()
    }
  }
}
