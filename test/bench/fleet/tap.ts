import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { FLAG, FRAME, FRAME_HEAD_BYTES, MESSAGE_HEAD_BYTES } from '../etcd/v3/frames.ts'

const PREFACE_BYTES = 24

/** `RequestCounter` counts the gRPC messages and the pings in the bytes that a client of HTTP/2 sends without TLS. */
export class RequestCounter {
  count = 0
  #unread = Buffer.alloc(0)
  #start = PREFACE_BYTES
  /** The incomplete message of each stream. */
  readonly #partial = new Map<number, Buffer>()

  add(chunk: Buffer): void {
    const bytes = Buffer.concat([this.#unread, chunk])
    let at = this.#start
    while (at + FRAME_HEAD_BYTES <= bytes.length) {
      const end = at + FRAME_HEAD_BYTES + bytes.readUIntBE(at, 3)
      if (end > bytes.length) break
      const [type, flags] = [bytes[at + 3], bytes[at + 4]!]
      if (type === FRAME.ping && (flags & FLAG.ack) === 0) this.count++
      if (type === FRAME.data)
        this.#data(bytes.readUInt32BE(at + 5), bytes.subarray(at + FRAME_HEAD_BYTES, end))
      at = end
    }
    this.#start = Math.max(0, at - bytes.length)
    this.#unread = bytes.subarray(at)
  }

  #data(stream: number, payload: Buffer): void {
    let bytes = Buffer.concat([this.#partial.get(stream) ?? Buffer.alloc(0), payload])
    while (bytes.length >= MESSAGE_HEAD_BYTES && bytes.length >= MESSAGE_HEAD_BYTES + bytes.readUInt32BE(1)) {
      this.count++
      bytes = bytes.subarray(MESSAGE_HEAD_BYTES + bytes.readUInt32BE(1))
    }
    if (bytes.length === 0) this.#partial.delete(stream)
    else this.#partial.set(stream, bytes)
  }
}

/** A `Tap` passes connections on to an etcd, and counts the requests on all of them. */
export interface Tap {
  url: string
  count(): number
  close(): void
}

/** `openTap` listens on a free port of the loopback address. */
export async function openTap(endpoint: string): Promise<Tap> {
  const { hostname, port } = new URL(endpoint)
  const counters: RequestCounter[] = []
  const sockets: Socket[] = []
  const server = createServer({ noDelay: true }, near => {
    const far = connect({ host: hostname, port: Number(port), noDelay: true })
    const counter = new RequestCounter()
    counters.push(counter)
    sockets.push(near, far)
    near.on('data', (chunk: Buffer) => counter.add(chunk))
    near.on('error', () => far.destroy())
    far.on('error', () => near.destroy())
    near.pipe(far).pipe(near)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    count: () => counters.reduce((sum, { count }) => sum + count, 0),
    close: () => {
      server.close()
      for (const socket of sockets) socket.destroy()
    },
  }
}
