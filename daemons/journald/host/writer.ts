import { connect, type Socket } from 'node:net'
import { encodeMessage, encodeStreamHeader, type Priority, type StreamHeader } from '../write/stream.ts'

export interface WriterOptions extends StreamHeader {
  /** Another socket than journald's. */
  path?: string | undefined
}

const SOCKET = '/run/systemd/journal/stdout'
/** Bytes that wait for journald; what does not fit is dropped and counted. */
const QUEUE_BYTES_MAX = 1024 * 1024
/** Waits between attempts to reach a journald that is away, from the first to the longest. */
const RETRY_MS_MIN = 100
const RETRY_MS_MAX = 30_000
/** `CLOSE_MS` is how long the last messages may take at the end. */
const CLOSE_MS = 2_000

/**
 * Writes messages to journald over its stream protocol. It never throws and never blocks: while journald is away or
 * slow, messages wait in a bounded queue, and those for which there is no room are counted and reported to the journal
 * later. It does not keep the process alive.
 */
export class JournalWriter {
  readonly #path: string
  readonly #header: string
  #socket: Socket | undefined
  #isConnected = false
  #queue: Buffer[] = []
  /** The socket has these and has not yet written them. They are queued again if it fails. */
  #writing: Buffer[] = []
  /** Bytes in both lists. */
  #queued = 0
  #dropped = 0
  #untold = 0
  #retryMs = RETRY_MS_MIN
  #retry: NodeJS.Timeout | undefined
  #isClosed = false
  #onIdle: (() => void) | undefined

  /** @throws RangeError for an identifier or unit that is too long or not a single line */
  constructor({ path, ...header }: WriterOptions) {
    this.#path = path ?? SOCKET
    this.#header = encodeStreamHeader(header)
  }

  /** Messages that were lost, because journald was away or slow. */
  get dropped(): number {
    return this.#dropped
  }

  /** Writes a message, each line of it an entry. */
  write(message: string, priority: Priority = 'info'): void {
    if (this.#isClosed) return
    const bytes = encodeMessage(message, priority)
    if (bytes.length === 0) return
    if (this.#queued + bytes.length > QUEUE_BYTES_MAX) {
      this.#dropped++
      this.#untold++
      return
    }
    this.#push(bytes)
    if (this.#isConnected) this.#flush()
    else this.#connect()
  }

  /** Closes the writer once the queue is written, or the wait for journald has timed out. */
  async close(): Promise<void> {
    if (this.#isClosed) return
    this.#isClosed = true
    if (this.#queued > 0) {
      await new Promise<void>(resolve => {
        const timer = setTimeout(resolve, CLOSE_MS)
        this.#onIdle = () => {
          clearTimeout(timer)
          resolve()
        }
      })
    }
    clearTimeout(this.#retry)
    this.#socket?.end()
    this.#socket?.unref()
  }

  #push(bytes: Buffer): void {
    this.#queue.push(bytes)
    this.#queued += bytes.length
  }

  #connect(): void {
    if (this.#socket !== undefined || this.#retry !== undefined) return
    // journald closes its own direction at once, so only a write that fails shows that it has gone.
    const socket = connect({ path: this.#path, allowHalfOpen: true })
    this.#socket = socket
    socket.unref()
    socket.on('error', () => {}) // 'close' follows.
    socket.on('connect', () => {
      this.#isConnected = true
      this.#retryMs = RETRY_MS_MIN
      socket.write(this.#header)
      this.#flush()
    })
    socket.on('drain', () => this.#flush())
    socket.on('close', () => this.#lost(socket))
  }

  #lost(socket: Socket): void {
    if (this.#socket !== socket) return
    this.#socket = undefined
    this.#isConnected = false
    this.#queue = this.#writing.concat(this.#queue)
    this.#writing = []
    if (this.#isClosed && this.#queued === 0) return
    this.#retry = setTimeout(() => {
      this.#retry = undefined
      if (this.#queued > 0) this.#connect()
    }, this.#retryMs)
    this.#retry.unref()
    this.#retryMs = Math.min(this.#retryMs * 2, RETRY_MS_MAX)
  }

  /** Writes queued messages for as long as the socket accepts them. */
  #flush(): void {
    const socket = this.#socket
    if (socket === undefined || !this.#isConnected) return
    while (this.#queue.length > 0 && !socket.writableNeedDrain) {
      const bytes = this.#queue.shift()!
      this.#writing.push(bytes)
      socket.write(bytes, error => {
        if (!error && !socket.destroyed) this.#written()
      })
    }
  }

  #written(): void {
    this.#queued -= this.#writing.shift()!.length
    if (this.#queued > 0) return
    if (this.#untold === 0) {
      this.#onIdle?.()
      return
    }
    this.#push(
      encodeMessage(`${this.#untold} messages were lost: journald was unavailable or slow`, 'warning'),
    )
    this.#untold = 0
    this.#flush()
  }
}
