import { HeaderBlocks } from './blocks.ts'
import type { Budget } from './budget.ts'
import type { Conduct } from './conduct.ts'
import type { HeaderList } from './fields.ts'
import {
  ConnectionError,
  ERROR,
  FLAG,
  FRAME,
  frame,
  goAwayFrame,
  INITIAL_WINDOW,
  numberFrame,
  PAYLOAD_BYTES_MAX,
  readUint31,
  SETTING,
  settingsFrame,
  WINDOW_MAX,
} from './frame.ts'
import type { Http2Limits } from './limits.ts'
import type { FrameReader } from './reader.ts'
import { Sender } from './sender.ts'
import { Stream, type StreamHandler, type StreamOwner } from './stream.ts'
import { TABLE_BYTES_MAX } from './table.ts'

/** The connection's window. Handlers bound their memory by their streams' windows, so it is refilled as data arrives. */
const RECEIVE_WINDOW = 1024 * 1024
const REFILL_BYTES = RECEIVE_WINDOW / 4
/** The memory of a stream and its handler, roughly, without the headers. */
const STREAM_BYTES = 512
const FRAME_SIZE_SETTING_MAX = 0xff_ffff
const EMPTY = Buffer.alloc(0)
const SETTINGS_ACK = frame(FRAME.settings, FLAG.ack, 0)

/** `ProtocolEvents` is the connection's interface to its `Protocol`. */
export interface ProtocolEvents {
  accept(stream: Stream, headers: HeaderList): StreamHandler
  /** `flushSoon` says that there may be something to send. */
  flushSoon(): void
}

/** `Protocol` holds the state of a server's streams and windows, and changes it frame by frame (RFC 9113 §5 and §6). */
export class Protocol implements StreamOwner {
  readonly sender = new Sender(stream => this.#forget(stream))
  readonly streams = new Map<number, Stream>()
  /** The client's first SETTINGS have arrived. */
  isEstablished = false
  readonly #limits: Http2Limits
  readonly #budget: Budget
  readonly #floodLimits: Conduct
  readonly #events: ProtocolEvents
  readonly #blocks: HeaderBlocks
  #highestId = 0
  /** The last stream id of our GOAWAY. Later streams are ignored. */
  #finalId: number | undefined = undefined
  /** This connection's part of the budget, and the part of that which is an incomplete header block. */
  #heldBytes = 0
  #blockBytes = 0
  #receivedBytes = 0
  #initialSendWindow = INITIAL_WINDOW

  constructor(limits: Http2Limits, budget: Budget, conduct: Conduct, events: ProtocolEvents) {
    this.#budget = budget
    this.#limits = limits
    this.#floodLimits = conduct
    this.#events = events
    this.#blocks = new HeaderBlocks(limits)
    const streamsMax = Math.min(limits.streamsMax, WINDOW_MAX)
    this.sender.addControl(settingsFrame(streamsMax > 0 ? [[SETTING.maxConcurrentStreams, streamsMax]] : []))
    this.sender.addControl(numberFrame(FRAME.windowUpdate, 0, RECEIVE_WINDOW - INITIAL_WINDOW))
  }

  get isGoingAway(): boolean {
    return this.#finalId !== undefined
  }

  /** `take` handles the reader's current frame. @throws ConnectionError */
  take(reader: FrameReader, now: number): void {
    const { type } = reader
    if (this.#blocks.openId !== (type === FRAME.continuation ? reader.streamId : 0))
      throw new ConnectionError(ERROR.protocol, 'CONTINUATION is missing or out of place')
    if (!this.isEstablished && (type !== FRAME.settings || (reader.flags & FLAG.ack) !== 0))
      throw new ConnectionError(ERROR.protocol, 'the first frame is not SETTINGS')
    if (type === FRAME.data) this.#takeData(reader)
    else if (type === FRAME.headers || type === FRAME.continuation) this.#takeHeaders(reader)
    else if (type === FRAME.windowUpdate) this.#takeWindowUpdate(reader)
    else if (type === FRAME.ping) this.#takePing(reader, now)
    else if (type === FRAME.reset) this.#takeReset(reader)
    else if (type === FRAME.settings) this.#takeSettings(reader)
    else if (type === FRAME.pushPromise) throw new ConnectionError(ERROR.protocol, 'a client cannot push')
    // PRIORITY and unknown types mean nothing here. Neither does GOAWAY, since the server opens no streams.
    else this.#floodLimits.addChores(1)
  }

  /** `goAway` tells the client that no further stream will be served. */
  goAway(code: number, reason: string): void {
    this.#finalId ??= this.#highestId
    this.send(goAwayFrame(this.#finalId, code, reason))
  }

  abortAll(): void {
    for (const stream of this.streams.values()) this.#abort(stream)
    this.#blocks.clear()
    this.#countBlock()
  }

  /** `send` queues a control frame. */
  send(frame: Buffer): void {
    this.sender.addControl(frame)
    this.#events.flushSoon()
  }

  schedule(stream: Stream): void {
    if (stream.isClosed) return
    this.sender.schedule(stream)
    this.#events.flushSoon()
  }

  grant(stream: Stream, bytes: number): void {
    stream.receiveWindow += bytes
    this.send(numberFrame(FRAME.windowUpdate, stream.id, bytes))
  }

  reset(stream: Stream, code: number): void {
    if (stream.isClosed) return
    this.#refuse(stream.id, code)
    this.#abort(stream)
  }

  #refuse(id: number, code: number): void {
    this.#floodLimits.addChores(1)
    this.send(numberFrame(FRAME.reset, id, code))
  }

  #abort(stream: Stream): void {
    this.#forget(stream)
    stream.handler.aborted()
  }

  #forget(stream: Stream): void {
    stream.isClosed = true
    stream.line?.remove(stream)
    this.streams.delete(stream.id)
    this.#count(-stream.weight)
  }

  #count(bytes: number): void {
    this.#heldBytes += bytes
    this.#budget.usedBytes += bytes
  }

  #countBlock(): void {
    this.#count(this.#blocks.heldBytes - this.#blockBytes)
    this.#blockBytes = this.#blocks.heldBytes
  }

  /** `#find` returns undefined for a closed stream, whose frames may have been under way when it closed. */
  #find(id: number): Stream | undefined {
    if (id > this.#highestId || (id & 1) === 0)
      throw new ConnectionError(ERROR.protocol, `stream ${id} was never opened`)
    return this.streams.get(id)
  }

  #takeHeaders(reader: FrameReader): void {
    const id = reader.streamId
    const headers = this.#blocks.add(reader)
    this.#countBlock()
    if (headers === undefined) {
      if (!this.#budget.allows(this.#blockBytes))
        throw new ConnectionError(ERROR.enhanceYourCalm, 'no memory is left for a header block')
      if (reader.start === reader.end) this.#floodLimits.addOddity()
      return
    }
    if (id > this.#highestId && (id & 1) === 1) {
      this.#highestId = id
      this.#open(id, headers)
      return
    }
    const stream = this.#find(id)
    const areTrailers = headers.isTrailers && this.#blocks.endsStream
    if (stream === undefined) {
      if (!areTrailers) throw new ConnectionError(ERROR.protocol, `stream ${id} is closed`)
      this.#floodLimits.addChores(1)
    } else if (stream.isRequestEnded) this.reset(stream, ERROR.streamClosed)
    else if (areTrailers) this.#endRequest(stream)
    else this.reset(stream, ERROR.protocol)
  }

  #open(id: number, headers: HeaderList): void {
    const { streamsMax, headerListBytesMax } = this.#limits
    const weight = STREAM_BYTES + Math.min(headers.size, headerListBytesMax)
    const isFull =
      (streamsMax > 0 && this.streams.size >= streamsMax) || !this.#budget.allows(this.#heldBytes, weight)
    if (this.isGoingAway) this.#floodLimits.addChores(1)
    else if (!headers.isRequest && !headers.isTooLarge) this.#refuse(id, ERROR.protocol)
    else if (isFull) this.#refuse(id, ERROR.refusedStream)
    else {
      const stream = new Stream(this, id, weight, this.#initialSendWindow)
      this.streams.set(id, stream)
      this.#count(weight)
      stream.handler = this.#events.accept(stream, headers)
      stream.handler.start()
      if (this.#blocks.endsStream && !stream.isClosed) this.#endRequest(stream)
    }
  }

  #endRequest(stream: Stream): void {
    stream.isRequestEnded = true
    stream.handler.data(EMPTY, 0, 0)
  }

  #takeData({ streamId, flags, length, bytes, start, end }: FrameReader): void {
    const stream = this.#find(streamId)
    const isLast = (flags & FLAG.endStream) !== 0
    if (start === end && !isLast) this.#floodLimits.addOddity()
    this.#receivedBytes += length
    if (this.#receivedBytes >= REFILL_BYTES) {
      this.send(numberFrame(FRAME.windowUpdate, 0, this.#receivedBytes))
      this.#receivedBytes = 0
    }
    if (stream === undefined) this.#floodLimits.addChores(1)
    else if (stream.isRequestEnded) this.reset(stream, ERROR.streamClosed)
    else if (length > stream.receiveWindow) this.reset(stream, ERROR.flowControl)
    else {
      stream.receiveWindow -= length
      stream.isRequestEnded = isLast
      stream.handler.data(bytes, start, end)
    }
  }

  #takeReset({ streamId }: FrameReader): void {
    const stream = this.#find(streamId)
    this.#floodLimits.addChores(1)
    if (stream !== undefined) this.#abort(stream)
  }

  #takeWindowUpdate({ streamId, bytes, start }: FrameReader): void {
    const increment = readUint31(bytes, start)
    if (streamId === 0) {
      if (increment === 0) throw new ConnectionError(ERROR.protocol, 'WINDOW_UPDATE of 0 bytes')
      if (this.sender.window + increment > WINDOW_MAX) throw windowTooLarge()
      this.sender.window += increment
      return
    }
    const stream = this.#find(streamId)
    if (stream === undefined) this.#floodLimits.addChores(1)
    else if (increment === 0) this.reset(stream, ERROR.protocol)
    else if (stream.sendWindow + increment > WINDOW_MAX) this.reset(stream, ERROR.flowControl)
    else this.#widen(stream, increment)
  }

  #widen(stream: Stream, bytes: number): void {
    stream.sendWindow += bytes
    if (stream.handler.unsentBytes > 0) this.schedule(stream)
  }

  #takePing({ flags, bytes, start, end }: FrameReader, now: number): void {
    if ((flags & FLAG.ack) !== 0) {
      this.#floodLimits.addChores(1)
      return
    }
    this.#floodLimits.addPing(now, this.sender.hasAnswered, this.streams.size > 0)
    this.sender.hasAnswered = false
    this.send(frame(FRAME.ping, FLAG.ack, 0, bytes.subarray(start, end)))
  }

  #takeSettings({ flags, bytes, start, end }: FrameReader): void {
    this.#floodLimits.addOddity()
    if ((flags & FLAG.ack) !== 0) return
    let window = this.#initialSendWindow
    for (let at = start; at < end; at += 6) {
      const id = bytes.readUInt16BE(at)
      const value = bytes.readUInt32BE(at + 2)
      checkSetting(id, value)
      if (id === SETTING.initialWindowSize) window = value
      else if (id === SETTING.headerTableSize && value < TABLE_BYTES_MAX) this.sender.dropTable()
    }
    if (window !== this.#initialSendWindow) this.#shiftWindows(window - this.#initialSendWindow)
    this.isEstablished = true
    this.send(SETTINGS_ACK)
  }

  #shiftWindows(bytes: number): void {
    this.#initialSendWindow += bytes
    this.#floodLimits.addChores(this.streams.size >> 4)
    for (const stream of this.streams.values()) {
      if (stream.sendWindow + bytes > WINDOW_MAX) throw windowTooLarge()
      this.#widen(stream, bytes)
    }
  }
}

function checkSetting(id: number, value: number): void {
  if (id === SETTING.initialWindowSize && value > WINDOW_MAX) throw windowTooLarge()
  const isInvalid =
    (id === SETTING.enablePush && value > 1) ||
    (id === SETTING.maxFrameSize && (value < PAYLOAD_BYTES_MAX || value > FRAME_SIZE_SETTING_MAX))
  if (isInvalid) throw new ConnectionError(ERROR.protocol, `setting ${id} cannot be ${value}`)
}

function windowTooLarge(): ConnectionError {
  return new ConnectionError(ERROR.flowControl, `window is larger than ${WINDOW_MAX} bytes`)
}
