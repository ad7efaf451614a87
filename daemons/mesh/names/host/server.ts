import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { errorCode, UserError } from '#lib/errors.ts'
import { answerQuery } from '../answer.ts'
import type { Directory } from '../directory.ts'

/** `serveNames` answers DNS on a UDP port of 127.0.0.1, until the socket is closed. */
export async function serveNames(directory: Directory, port: number): Promise<Socket> {
  const socket = createSocket('udp4', (query, client) => {
    const answer = answerQuery(query, directory, Math.random)
    // Node throws for port 0. After any other failure the client asks again.
    if (answer !== undefined && client.port !== 0) socket.send(answer, client.port, client.address, () => {})
  })
  try {
    await once(socket.bind(port, '127.0.0.1'), 'listening')
  } catch (error) {
    socket.close()
    throw new UserError(
      `cannot listen on 127.0.0.1:${port}/udp (${errorCode(error)})`,
      'stop what uses that port',
    )
  }
  return socket.on('error', () => {})
}
