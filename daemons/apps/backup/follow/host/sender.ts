import { randomBytes } from 'node:crypto'
import { createInterface } from 'node:readline'
import { PassThrough } from 'node:stream'
import { BACKUPS_PATH } from '#lib/apps/backup/shapes.ts'
import type { Line } from '#lib/apps/shapes.ts'
import { release } from '#lib/host/collect.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { away, open, type Peer } from '../../../api/host/call.ts'
import { Refusal } from '../../../api/refusal.ts'
import { SiteAway } from '../../../world.ts'
import { encodeStream, type Frame, GONE, keyFor, NO_ROOM, NONCE_BYTES, type Stream, seal } from '../frames.ts'

/** A connection whose other end has died shows it only by its silence. */
const ANSWER_MS_MAX = 30_000
/** Each try sends the whole window again, and room does not come within a second. */
const RETRY_MS = { usual: 1_000, withoutRoom: 30_000 }
/** So much may be on its way. Frames do not wait for each other, or a slow disk there would add to what is lost. */
const WINDOW = { bytes: 8 << 20, frames: 256 }

/** `Target` is where a home sends, and as whom. */
export interface Target {
  peer: Peer
  homeId: string
  password: string
}

type Sent = Pick<Frame, 'end' | 'time'> & { sealed: Buffer[]; bytes: number }

/**
 * `Sender` brings the frames of one stream to the backup machine's disk. They go up in the body of one request, and
 * lines come down with the number of those that are on disk. After a failure the others are sent again.
 */
export class Sender {
  /** Why frames do not arrive, until one does. */
  problem: Error | undefined
  /** Why the stream cannot go on. */
  failure: unknown
  readonly #target: Target
  readonly #app: string
  readonly #stream: Stream
  readonly #key: Buffer
  readonly #onArrival: (time: number) => void
  readonly #ending = new AbortController()
  readonly #waiting: Sent[] = []
  #body: PassThrough | undefined
  /** The end of the last frame that has arrived, which the other machine must still have. */
  #arrived = 0

  constructor(target: Target, app: string, stream: Stream, onArrival: (time: number) => void) {
    this.#target = target
    this.#app = app
    this.#stream = stream
    this.#key = keyFor(target.password, app, stream)
    this.#onArrival = onArrival
    this.#run().catch(error => (this.failure = error))
  }

  [Symbol.dispose](): void {
    this.#ending.abort()
  }

  /** The caller is to send no more for now. */
  get isFull(): boolean {
    const bytes = this.#waiting.reduce((sum, one) => sum + one.bytes, 0)
    return bytes >= WINDOW.bytes || this.#waiting.length >= WINDOW.frames
  }

  send(frame: Frame): void {
    const sealed = seal(frame, this.#key, randomBytes(NONCE_BYTES))
    this.#waiting.push({ end: frame.end, time: frame.time, sealed, bytes: frame.log.length })
    for (const part of sealed) this.#body?.write(part)
  }

  async #run(): Promise<void> {
    const { signal } = this.#ending
    while (!signal.aborted) {
      const error = await this.#connect().catch(error => error)
      if (!(error instanceof SiteAway || (error instanceof Refusal && error.status !== GONE))) throw error
      this.problem = error
      await clock.sleep(
        error instanceof Refusal && error.status === NO_ROOM ? RETRY_MS.withoutRoom : RETRY_MS.usual,
        signal,
      )
    }
  }

  async #connect(): Promise<never> {
    const { peer, homeId } = this.#target
    const query = new URLSearchParams({
      stream: encodeStream(this.#stream),
      home: homeId,
      sent: `${this.#arrived}`,
    })
    const [body, closed] = [new PassThrough(), new AbortController()]
    const timer = setTimeout(() => closed.abort(), ANSWER_MS_MAX)
    this.#body = body
    for (const part of this.#waiting.flatMap(({ sealed }) => sealed)) body.write(part)
    try {
      const signal = AbortSignal.any([this.#ending.signal, closed.signal])
      const input = await open(
        { ...peer, signal },
        'POST',
        `${BACKUPS_PATH}/site/${this.#app}/log?${query}`,
        body,
      )
      let count = 0
      for await (const json of createInterface({ input })) {
        const line = JSON.parse(json) as Line<unknown>
        if ('error' in line) throw new Refusal(line.error.code, line.error.message)
        const total = 'progress' in line ? Number(line.progress) : 0
        const arrived = this.#waiting.splice(0, total - count)
        const last = arrived.at(-1)
        if (last === undefined) continue
        // A wrong answer must not free what the socket is still to read.
        if (body.writableLength + body.readableLength + input.socket.writableLength === 0)
          for (const part of arrived.flatMap(({ sealed }) => sealed)) release(part)
        ;[count, this.#arrived, this.problem] = [total, last.end, undefined]
        timer.refresh()
        this.#onArrival(last.time)
      }
      throw new Error('the connection was closed')
    } catch (error) {
      const cause = closed.signal.aborted ? new Error('it is silent') : error
      throw cause instanceof Refusal || cause instanceof SiteAway ? cause : away(peer.name, cause)
    } finally {
      clearTimeout(timer)
      this.#body = undefined
      closed.abort()
      body.destroy()
    }
  }
}
