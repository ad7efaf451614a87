import { randomBytes } from 'node:crypto'
import { createInterface } from 'node:readline'
import { PassThrough } from 'node:stream'
import { BACKUPS_PATH } from '#lib/apps/backup/shapes.ts'
import type { Line } from '#lib/apps/shapes.ts'
import { away, open, type Peer } from '../../../api/host/call.ts'
import { Refusal } from '../../../api/refusal.ts'
import { encodeStream, type Frame, keyFor, NONCE_BYTES, type Stream, seal } from '../frames.ts'

/** A connection whose other end has died shows it only by its silence. */
const ANSWER_MS_MAX = 30_000

/** `Target` is where a home sends, and as whom. */
export interface Target {
  peer: Peer
  homeId: string
  password: string
}

/** `Link` is one request that lasts: frames go up in its body, and a line comes down when each is on disk. */
export class Link {
  readonly #name: string
  readonly #key: Buffer
  readonly #body = new PassThrough()
  readonly #closed = new AbortController()
  readonly #answers: Promise<AsyncIterator<string>>

  /** @param sent the end of the last frame that was acknowledged, which the other machine must still have */
  constructor({ peer, homeId, password }: Target, app: string, stream: Stream, sent: number) {
    const query = new URLSearchParams({ stream: encodeStream(stream), home: homeId, sent: `${sent}` })
    const signal = peer.signal ? AbortSignal.any([peer.signal, this.#closed.signal]) : this.#closed.signal
    this.#name = peer.name
    this.#key = keyFor(password, app, stream)
    this.#answers = open(
      { ...peer, signal },
      'POST',
      `${BACKUPS_PATH}/site/${app}/log?${query}`,
      this.#body,
    ).then(input =>
      createInterface({ input })
        .on('error', () => {})
        [Symbol.asyncIterator](),
    )
    // `send` reports it.
    this.#answers.catch(() => {})
  }

  [Symbol.dispose](): void {
    this.#closed.abort()
    this.#body.destroy()
  }

  /** Returns when the frame is on the other machine's disk. @throws SiteAway, Refusal */
  async send(frame: Frame): Promise<void> {
    const timer = setTimeout(() => this.#closed.abort(), ANSWER_MS_MAX)
    try {
      this.#body.write(seal(frame, this.#key, randomBytes(NONCE_BYTES)))
      const answers = await this.#answers
      for (;;) {
        const line = await nextLine(answers).catch(error => Promise.reject(away(this.#name, error)))
        if ('error' in line) throw new Refusal(line.error.code, line.error.message)
        if ('progress' in line && line.progress === `${frame.end}`) return
      }
    } finally {
      clearTimeout(timer)
    }
  }
}

async function nextLine(answers: AsyncIterator<string>): Promise<Line<unknown>> {
  const { done, value } = await answers.next()
  if (done) throw new Error('the connection was closed')
  return JSON.parse(value)
}
