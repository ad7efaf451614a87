import t from 'tap'
import { RequestCounter } from './tap.ts'

const frame = (type: number, flags: number, stream: number, payload: number[]): Buffer =>
  Buffer.from([0, 0, payload.length, type, flags, 0, 0, 0, stream, ...payload])

t.test('messages and pings are counted, wherever frames and chunks end', t => {
  const eight = Array<number>(8).fill(0)
  const bytes = Buffer.concat([
    Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
    frame(1, 4, 1, [0, 0, 0, 0, 0]),
    frame(0, 0, 1, [0, 0, 0, 0, 2, 7]),
    frame(0, 0, 3, [0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 7]),
    frame(0, 0, 1, [7]),
    frame(0, 1, 1, []),
    frame(6, 0, 0, eight),
    frame(6, 1, 0, eight),
  ])
  for (const size of [1, 7, bytes.length]) {
    const counter = new RequestCounter()
    for (let at = 0; at < bytes.length; at += size) counter.add(bytes.subarray(at, at + size))
    t.equal(counter.count, 4, `three messages and a ping, in chunks of ${size}`)
  }
  t.end()
})
