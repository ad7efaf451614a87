// A peer's stream is closed when it has been silent for too long, and only then.

import { once } from 'node:events'
import type { Socket } from 'node:net'
import { PassThrough } from 'node:stream'
import t from 'tap'
import { Inbound, SILENCE_MS_MAX } from './inbound.ts'
import type { ConnectionOwner } from './owner.ts'

/** `openStream` returns a stream whose time passes only by `pass`. */
function openStream() {
  const socket = Object.assign(new PassThrough(), { setNoDelay: () => {} })
  const timers = new Set<{ atMs: number; callback: () => void }>()
  let nowMs = 0
  const setTimer = (delayMs: number, callback: () => void) => {
    const timer = { atMs: nowMs + delayMs, callback }
    timers.add(timer)
    return () => void timers.delete(timer)
  }
  const owner = { env: { setTimer }, receivedBytes: () => {} } as unknown as ConnectionOwner
  const inbound = new Inbound('a', socket as unknown as Socket, Buffer.alloc(0), owner, () => {})
  const pass = (ms: number) => {
    for (const endMs = nowMs + ms; nowMs < endMs;) {
      nowMs += 100
      for (const timer of [...timers]) if (timer.atMs <= nowMs && timers.delete(timer)) timer.callback()
    }
  }
  return { inbound, socket, timers, pass }
}

t.test('any byte keeps the stream open, and silence closes it', async t => {
  const { socket, pass } = openStream()
  for (let round = 0; round < 3; round++) {
    pass(SILENCE_MS_MAX - 100)
    t.notOk(socket.destroyed)
    socket.emit('data', Buffer.of(0))
  }
  pass(SILENCE_MS_MAX + 1000)
  t.ok(socket.destroyed)
})

t.test('a closed stream leaves no timer', async t => {
  const { inbound, socket, timers, pass } = openStream()
  pass(3000)
  t.equal(timers.size, 1)
  inbound.close()
  await once(socket, 'close')
  t.equal(timers.size, 0)
})
