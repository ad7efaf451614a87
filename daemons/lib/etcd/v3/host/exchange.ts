import { type ClientHttp2Stream, constants, type IncomingHttpHeaders } from 'node:http2'
import { unescape as decodePercent } from 'node:querystring'
import { CODE, Status } from '../../../grpc/status.ts'
import { abortError, CallError } from '../failure.ts'
import { MessageReader, withPrefix } from '../messages.ts'

const MESSAGE_BYTES_MAX = 2 ** 31 - 1
/** With this many messages unread, flow control holds the server back. */
const UNREAD_MAX = 16
/** A proxy answers so while its server is away. */
const HTTP_UNAVAILABLE = [429, 502, 503, 504]

/** An `Exchange` is one gRPC call on one HTTP/2 stream, in bytes. It has one reader. */
export class Exchange {
  readonly #stream: ClientHttp2Stream
  readonly #reader = new MessageReader(MESSAGE_BYTES_MAX)
  readonly #unread: Uint8Array[] = []
  readonly #release: () => void
  #status: Status | undefined
  #outcome: CallError | 'ok' | undefined
  #wake: (() => void) | undefined

  constructor(stream: ClientHttp2Stream, signal: AbortSignal | undefined) {
    this.#stream = stream
    const onAbort = (): void => this.#finish(abortError(signal!))
    signal?.addEventListener('abort', onAbort)
    this.#release = () => signal?.removeEventListener('abort', onAbort)
    stream.on('response', headers => this.#begin(headers))
    stream.on('trailers', headers => {
      this.#status = statusOf(headers)
    })
    stream.on('data', (chunk: Buffer) => this.#take(chunk))
    stream.on('end', () => this.#conclude())
    stream.on('error', error => this.#conclude(error))
    stream.on('close', () => this.#conclude())
    if (signal?.aborted) onAbort()
  }

  /** `send` sends a message. After the end of the call it does nothing, and `next` says why the call ended. */
  send(message: Uint8Array): void {
    if (this.#stream.writable) this.#stream.write(withPrefix(message))
  }

  /** `end` tells the server that no more messages follow, after a last one if given. */
  end(last?: Uint8Array): void {
    if (this.#stream.writable) this.#stream.end(last && withPrefix(last))
  }

  /** `cancel` gives the call up, unless it is over. */
  cancel(): void {
    this.#finish('ok')
  }

  /**
   * `next` returns the next message, or undefined at the end.
   *
   * @throws CallError when the call has failed, after the messages that came before
   */
  async next(): Promise<Uint8Array | undefined> {
    while (this.#unread.length === 0 && this.#outcome === undefined) {
      this.#stream.resume()
      await new Promise<void>(resolve => {
        this.#wake = resolve
      })
    }
    if (this.#unread.length === 0 && this.#outcome instanceof CallError) throw this.#outcome
    return this.#unread.shift()
  }

  #begin(headers: IncomingHttpHeaders): void {
    this.#status = statusOf(headers)
    if (this.#status !== undefined || headers['content-type']?.startsWith('application/grpc')) return
    const http = Number(headers[':status'])
    const text = `the server answers HTTP ${http} in place of gRPC`
    this.#finish(
      HTTP_UNAVAILABLE.includes(http)
        ? new CallError(new Status(CODE.unavailable, text))
        : new CallError(new Status(CODE.unimplemented, text), 'foreign'),
    )
  }

  #take(chunk: Buffer): void {
    if (this.#outcome !== undefined) return
    try {
      for (const message of this.#reader.push(chunk)) this.#unread.push(message)
    } catch (error) {
      this.#finish(new CallError(new Status(CODE.internal, (error as RangeError).message)))
    }
    if (this.#unread.length >= UNREAD_MAX) this.#stream.pause()
    this.#wake?.()
  }

  #conclude(cause?: Error): void {
    if (this.#outcome !== undefined) return
    const status = this.#status
    if (status === undefined) {
      const reach = this.#stream.rstCode === constants.NGHTTP2_REFUSED_STREAM ? 'unreachable' : 'sent'
      const text = `error reading from server: ${cause?.message ?? 'EOF'}`
      this.#finish(new CallError(new Status(CODE.unavailable, text), reach, { cause }))
    } else if (status.code !== CODE.ok) this.#finish(new CallError(status))
    else if (this.#reader.isPartial) this.#finish(new CallError(new Status(CODE.internal, 'unexpected EOF')))
    else this.#finish('ok')
  }

  #finish(outcome: CallError | 'ok'): void {
    if (this.#outcome !== undefined) return
    this.#outcome = outcome
    this.#release()
    // A call that both sides have ended needs no reset, and servers limit the rate of resets.
    const isComplete = this.#status !== undefined && this.#stream.writableFinished
    if (!isComplete) this.#stream.close(constants.NGHTTP2_CANCEL)
    this.#stream.resume()
    this.#wake?.()
  }
}

function statusOf(headers: IncomingHttpHeaders): Status | undefined {
  const code = headers['grpc-status']
  return code === undefined
    ? undefined
    : new Status(Number(code), decodePercent(String(headers['grpc-message'] ?? '')))
}
