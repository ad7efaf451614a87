import { connect, type Socket } from 'node:net'

/** `LoadResult` describes one load. Times are milliseconds from when a request was due to its whole answer, ascending. */
export interface LoadResult {
  count: number
  seconds: number
  times: Float64Array
}

const HEAD_END = '\r\n\r\n'

/**
 * Sends requests at a steady rate over kept connections, whatever the answers take: one that has to wait for a free
 * connection has waited. A rate of 0 is as fast as the answers come.
 */
export async function load(options: {
  port: number
  connections: number
  seconds: number
  rate: number
  /** The bytes of a request, by its number. */
  next: (number: number) => Buffer
}): Promise<LoadResult> {
  const { port, connections, seconds, rate, next } = options
  const lines = await Promise.all(Array.from({ length: connections }, () => Line.open(port)))
  const begun = performance.now()
  const end = begun + seconds * 1000
  const times: number[] = []
  let number = 0
  const work = async (line: Line): Promise<void> => {
    for (;;) {
      const own = number++
      const due = rate === 0 ? performance.now() : begun + (own * 1000) / rate
      if (due >= end) return
      const early = due - performance.now()
      if (early > 0) await new Promise(done => setTimeout(done, early))
      // A timer may end a little early.
      const from = Math.min(due, performance.now())
      const status = await line.ask(next(own))
      if (status !== 200) throw new Error(`the server answered ${status}`)
      times.push(performance.now() - from)
    }
  }
  await Promise.all(lines.map(work))
  for (const line of lines) line.close()
  return {
    count: times.length,
    seconds: (performance.now() - begun) / 1000,
    times: Float64Array.from(times).sort(),
  }
}

/** `percentile` returns the time that `share` percent of the requests stayed below. */
export function percentile({ times }: LoadResult, share: number): number {
  return times[Math.min(times.length - 1, Math.floor((times.length * share) / 100))]!
}

/** A connection with one request at a time: it takes less processor time than an HTTP client. */
class Line {
  readonly #socket: Socket
  #text = ''
  #done: ((status: number) => void) | undefined

  private constructor(socket: Socket) {
    this.#socket = socket
    socket.setNoDelay(true)
    socket.on('data', bytes => this.#take(bytes.toString('latin1')))
    socket.on('close', () => this.#done?.(0))
  }

  static async open(port: number): Promise<Line> {
    const socket = connect(port, '127.0.0.1')
    await new Promise<void>((done, fail) => socket.once('connect', done).once('error', fail))
    return new Line(socket)
  }

  ask(request: Buffer): Promise<number> {
    return new Promise(resolve => {
      this.#done = resolve
      this.#socket.write(request)
    })
  }

  close(): void {
    this.#done = undefined
    this.#socket.destroy()
  }

  #take(text: string): void {
    this.#text += text
    const head = this.#text.indexOf(HEAD_END)
    if (head < 0) return
    const length = Number(/\r\ncontent-length: (\d+)/i.exec(this.#text)?.[1] ?? 0)
    if (this.#text.length < head + HEAD_END.length + length) return
    const status = Number(this.#text.slice(9, 12))
    this.#text = ''
    this.#done?.(status)
  }
}
