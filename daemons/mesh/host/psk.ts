// What both sides of the door agree on. A change here shuts out machines of other releases.

import { hkdfSync } from 'node:crypto'
import type { Socket } from 'node:net'
import { LineSplitter } from '#lib/http/lines.ts'

export const IDENTITY = 'orlop-mesh-1'
export const TLS = { minVersion: 'TLSv1.3', ciphers: 'TLS_CHACHA20_POLY1305_SHA256' } as const

/** `doorKey` derives the pre-shared key from a secret of 64 hex digits. */
export function doorKey(secret: string): Buffer {
  return Buffer.from(hkdfSync('sha256', Buffer.from(secret, 'hex'), '', 'orlop mesh door 1', 32))
}

/** `firstLine` reads up to the first line end. It gives undefined if the socket closes first, or the line is too long. */
export function firstLine(socket: Socket, bytesMax: number): Promise<string | undefined> {
  const splitter = new LineSplitter(bytesMax)
  return new Promise(resolve => {
    const onData = (bytes: Buffer): void => {
      const lines = splitter.push(bytes)
      if (lines?.length === 0) return
      socket.off('data', onData)
      resolve(lines?.[0])
    }
    socket.on('data', onData).once('close', () => resolve(undefined))
  })
}
