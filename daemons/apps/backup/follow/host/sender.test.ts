import { once } from 'node:events'
import { createServer } from 'node:http'
import t from 'tap'
import { patience } from '../../../../../test/lib/pace.ts'
import { BATCH_BYTES, cutFrames, keyFor, unseal } from '../frames.ts'
import { Sender } from './sender.ts'

const STREAM = { id: '0123456789abcdef', place: 'db', generation: 0, after: 0 }
/** More than the kernel's buffers of a socket hold. */
const FRAMES = 12
const SILENCE_MS = 5_000

const logOf = at => Buffer.alloc(BATCH_BYTES, at)

t.test('frames stay whole if the other machine answers before it has read them', async t => {
  const server = createServer().listen(0, '127.0.0.1')
  t.teardown(() => server.close())
  await once(server, 'listening')
  const peer = { name: 'core-03', host: '127.0.0.1', port: server.address().port }
  const answered = Promise.withResolvers()
  using sender = new Sender({ peer, homeId: 'home', password: 'secret' }, 'shop', STREAM, answered.resolve)
  for (let at = 0; at < FRAMES; at++)
    sender.send({ from: { at, last: 0, crc: 0 }, end: at + 1, time: at, begun: 0, log: logOf(at) })

  const [request, response] = await once(server, 'request')
  response.write(`{"progress":"${FRAMES}"}\n`)
  await answered.promise

  // A sender that has lost its frames falls silent.
  request.setTimeout(patience(SILENCE_MS), () => request.socket.destroy())
  const [key, whole] = [keyFor('secret', 'shop', STREAM), []]
  const read = async () => {
    for await (const bytes of cutFrames(request))
      if (whole.push(unseal(bytes, key)?.log.equals(logOf(whole.length))) === FRAMES) return
  }
  await t.resolves(read())
  t.strictSame(whole, Array(FRAMES).fill(true))
})
