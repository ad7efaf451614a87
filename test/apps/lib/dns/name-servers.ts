// Two name servers on one port, by UDP and TCP.

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { errorCode } from '#lib/errors.ts'
import { answer, type Served } from './answers.ts'

export const ADDRESSES = ['127.0.0.1', '127.0.0.2']
const DATAGRAM_BYTES_MAX = 512
const STREAM_BYTES_MAX = 65_535
/** A port that is free for one of the four sockets may be taken for another. */
const TRIES_MAX = 20

/** `startNameServers` asks `recordsOf` at each query, with the server's index in `ADDRESSES`. */
export async function startNameServers(recordsOf: (server: number) => Served[]) {
  for (let tries = 1; ; tries++) {
    const closers: (() => void)[] = []
    const close = () => {
      for (const one of closers.splice(0)) one()
    }
    try {
      let port = 0
      for (const [server, address] of ADDRESSES.entries())
        port = await listen(address, port, () => recordsOf(server), closers)
      return { port, close }
    } catch (error) {
      close()
      if (errorCode(error) !== 'EADDRINUSE' || tries === TRIES_MAX) throw error
    }
  }
}

async function listen(address: string, wanted: number, records: () => Served[], closers: (() => void)[]) {
  const udp = createSocket('udp4', (query, from) => {
    const reply = answer(query, records(), DATAGRAM_BYTES_MAX)
    if (reply !== undefined) udp.send(reply, from.port, from.address)
  })
  closers.push(() => udp.close())
  await once(udp.bind(wanted, address), 'listening')
  const { port } = udp.address()
  const tcp = createServer(socket => {
    closers.push(() => socket.destroy())
    serveStream(socket, records)
  })
  closers.push(() => tcp.close())
  await once(tcp.listen(port, address), 'listening')
  return port
}

function serveStream(socket: Socket, records: () => Served[]): void {
  let unread = Buffer.alloc(0)
  socket.on('error', () => socket.destroy())
  socket.on('data', (bytes: Buffer) => {
    unread = Buffer.concat([unread, bytes])
    while (unread.length >= 2 && unread.length >= 2 + unread.readUInt16BE(0)) {
      const end = 2 + unread.readUInt16BE(0)
      const reply = answer(unread.subarray(2, end), records(), STREAM_BYTES_MAX)
      unread = unread.subarray(end)
      if (reply !== undefined)
        socket.write(Buffer.concat([Buffer.of(reply.length >> 8, reply.length & 0xff), reply]))
    }
  })
}
