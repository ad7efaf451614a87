import { once } from 'node:events'
import { connect, createServer, Socket } from 'node:net'
import t from 'tap'
import { Poller } from './poll.ts'

const TIMEOUT_MS = 200

const probe = open =>
  new Poller({ connect: open }, '127.0.0.1').probe({ address: '127.0.0.1', timeoutMs: TIMEOUT_MS })

/** Probes a port, and gets no processor until after the timeout, as on a busy machine. */
function probeStalled(port) {
  return new Promise(resolve =>
    // Timers are next in the event loop, and sockets only after them.
    setImmediate(() => {
      resolve(probe(() => connect(port, '127.0.0.1')))
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2 * TIMEOUT_MS)
    }),
  )
}

t.test('a probe does not blame the peer for a stall of its own process', async t => {
  const server = createServer(socket => socket.destroy()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address()
  t.equal(await probeStalled(port), 'connected')
  await once(server.close(), 'close')
  t.equal(await probeStalled(port), 'refused')
})

t.test('a probe without a reply ends, and closes its socket', async t => {
  const socket = new Socket()
  t.equal(await probe(() => socket), 'silent')
  t.ok(socket.destroyed)
})
