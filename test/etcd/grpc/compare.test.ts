// Our HTTP/2 against node:http2: as its server under random traffic, and beside it on damaged input.

import { createServer, type IncomingHttpHeaders, sensitiveHeaders } from 'node:http2'
import { connect } from 'node:net'
import { Duplex } from 'node:stream'
import { setImmediate as turn } from 'node:timers/promises'
import { gzipSync } from 'node:zlib'
import t from 'tap'
import type { Field } from '#lib/http2/fields.ts'
import { ConnectionError, ERROR, FLAG, FRAME, frame, numberFrame, settingsFrame } from '#lib/http2/frame.ts'
import { encodeFields, HpackDecoder } from '#lib/http2/hpack.ts'
import {
  cutFrames,
  data,
  HELLO,
  headers,
  huffman,
  message,
  prefix,
  requestFields,
  unary,
} from '../../lib/grpc/frames.ts'
import { Rig } from '../../lib/grpc/rig.ts'
import { ask, dial, openCall, serveToy } from '../../lib/grpc/toy.ts'
import { Random } from '../../lib/random.ts'

const PING = frame(FRAME.ping, 0, 0, Buffer.alloc(8))

function textOf(random: Random, length: number): string {
  return Array.from({ length }, () => String.fromCharCode(0x21 + random.below(random.pick([26, 94])))).join(
    '',
  )
}

function damage(random: Random, bytes: Buffer): Buffer {
  const copy = Buffer.from(bytes)
  const at = random.below(copy.length)
  const kind = random.below(4)
  if (kind === 0) return Buffer.concat([copy.subarray(0, at), copy.subarray(at + 1 + random.below(4))])
  copy[at] = kind === 1 ? random.below(256) : copy[at] ^ (1 << random.below(8))
  return copy
}

/** `chopped` is a connection that passes the client's bytes on in pieces of random sizes, one a turn. */
function chopped(random: Random, port: number): Duplex {
  const socket = connect(port, '127.0.0.1').setNoDelay()
  const near = new Duplex({
    read() {},
    async write(bytes: Buffer, _, done) {
      for (let at = 0; at < bytes.length; await turn()) {
        const size = 1 + random.below(random.pick([10, 300, 40_000]))
        socket.write(bytes.subarray(at, at + size))
        at += size
      }
      done()
    },
  })
  socket.on('data', bytes => near.push(bytes)).on('error', error => near.destroy(error))
  return near.on('close', () => socket.destroy())
}

/** `randomCall` makes one call, and says whether its outcome was right. */
async function randomCall(random: Random, session): Promise<boolean> {
  const body = () => textOf(random, 50).repeat(random.below(random.pick([2, 40, 40, 3000])))
  const kind = random.below(4)
  if (kind === 0) {
    const name = random.pick(['token', 'user-agent', `x-${random.below(50)}`])
    const value = random.pick([
      'the same as before',
      textOf(random, 1 + random.below(random.pick([20, 900]))),
    ])
    const more = {
      [name]: value,
      'grpc-timeout': `${60_000 + random.below(9999)}m`,
      [sensitiveHeaders]: ['user-agent'],
    }
    return (await ask(session, 'Header', message(name), more)).messages[0] === value
  }
  const bodies = Array.from({ length: kind === 1 ? 1 : random.below(6) }, body)
  const { stream, outcome } = openCall(session, kind === 1 ? 'Echo' : 'Chat', { 'grpc-encoding': 'gzip' })
  const bytes = Buffer.concat(
    bodies.map(text => (random.below(4) === 0 ? message(gzipSync(text), 1) : message(text))),
  )
  const cut = random.below(bytes.length)
  if (cut > 0) stream.write(bytes.subarray(0, cut))
  await turn()
  if (kind === 3) {
    stream.destroy()
    return true
  }
  stream.end(bytes.subarray(cut))
  const { messages, status } = await outcome
  return status === '0' && messages.length === bodies.length && messages.join('\n') === bodies.join('\n')
}

t.test('random calls of node:http2, cut up, with odd settings', async t => {
  const { port, errors } = await serveToy(
    t,
    {},
    { limits: { invitedBytesMax: 200_000, callFullBytes: 5000 } },
  )
  for (let seed = 0; seed < 6; seed++) {
    const random = new Random(seed)
    const session = dial(t, 'http://toy', {
      createConnection: () => chopped(random, port),
      paddingStrategy: seed % 3,
      maxDeflateDynamicTableSize: [4096, 200, 0][seed >> 1],
      settings: {
        headerTableSize: [4096, 0][seed & 1],
        initialWindowSize: [65_535, 1 << 20, 3000][seed % 3],
      },
    })
    const worker = async () => {
      let right = 0
      for (let n = 0; n < 20; n++) if (await randomCall(random, session)) right++
      return right
    }
    t.strictSame(await Promise.all(Array.from({ length: 8 }, worker)), new Array(8).fill(20), `seed ${seed}`)
  }
  t.strictSame(errors, [])
})

/** `viaNode` sends bytes and a ping to a server of node:http2, and returns how it takes them. */
function viaNode(bytes: Buffer): Promise<{ goAway?: number; fields?: string[] }> {
  const server = createServer()
  let fields: string[] | undefined
  server.on('stream', (stream, _: IncomingHttpHeaders, __, raw: string[]) => {
    stream.on('error', () => {})
    fields = raw
  })
  return new Promise(done => {
    const wire = new Duplex({
      read() {},
      write(written: Buffer, _, next) {
        for (const { type, payload } of cutFrames(written)) {
          if (type === FRAME.goAway) done({ goAway: payload.readUInt32BE(4) })
          if (type === FRAME.ping) setImmediate(() => done({ fields }))
        }
        next()
      },
    })
    server.emit(
      'connection',
      wire.on('close', () => done({ goAway: -1 })),
    )
    wire.push(Buffer.concat([HELLO, bytes, PING]))
  })
}

/** `randomFields` encodes fields in all of HPACK's forms. */
function randomFields(random: Random): Buffer {
  const string = (text: string): Buffer => {
    const isPlain = random.below(3) === 0
    const bytes = isPlain ? Buffer.from(text, 'latin1') : huffman(text)
    return Buffer.concat([Buffer.of(bytes.length | (isPlain ? 0 : 0x80)), bytes])
  }
  const value = () => string(textOf(random, random.below(20)) + String.fromCharCode(128 + random.below(128)))
  const forms = [
    () => [Buffer.of(random.pick([0, 0x10, 0x40])), string(`x-${random.below(99)}`), value()],
    () => [Buffer.of(0x40 | (15 + random.below(48))), value()],
    () => [Buffer.of(0x0f, random.below(48)), value()],
    () => [Buffer.of(0x80 | (15 + random.below(48)))],
  ]
  return Buffer.concat([
    Buffer.from('\x40\x01a\x01b'),
    ...Array.from({ length: 5 }, () => random.pick(forms)()).flat(),
  ])
}

function viaOurs(block: Buffer): string[] | undefined {
  const fields: Field[] = []
  try {
    new HpackDecoder().decode(block, 0, block.length, { add: field => fields.push(field) })
  } catch (error) {
    if (error instanceof ConnectionError) return undefined
    throw error
  }
  return fields.flatMap(({ name, value }) => [name, value])
}

t.test('HPACK accepts, refuses and decodes as node:http2 does', async t => {
  const random = new Random(1)
  const start = encodeFields([[':authority', 'toy'], ...requestFields('Echo')])
  const seen = { refused: 0, equal: 0 }
  const different: string[] = []
  for (let round = 0; round < 1500; round++) {
    const isDamaged = round % 3 > 0
    const rest = randomFields(random)
    const block = Buffer.concat([start, isDamaged ? damage(random, rest) : rest])
    const ours = viaOurs(block)
    const { goAway, fields } = await viaNode(frame(FRAME.headers, FLAG.endHeaders, 1, block))
    // Node hides a request that breaks the rules of HTTP, and drops an invalid field: damage, or any random host.
    const isComparable =
      fields !== undefined && (!(isDamaged || ours?.includes('host')) || fields.length === ours?.length)
    if ((ours === undefined) !== (goAway === ERROR.compression)) different.push(block.toString('hex'))
    else if (ours === undefined) seen.refused++
    else if (isComparable && fields.join('\n') === ours.join('\n')) seen.equal++
    else if (isComparable) different.push(block.toString('hex'))
  }
  t.strictSame(different, [])
  t.ok(seen.refused > 300 && seen.equal > 400, JSON.stringify(seen))
})

t.test('frames of any size on any stream end the connection when node:http2 ends it', async t => {
  const different: string[] = []
  const types = [
    FRAME.data,
    FRAME.priority,
    FRAME.reset,
    FRAME.settings,
    FRAME.ping,
    FRAME.windowUpdate,
    FRAME.continuation,
    77,
  ]
  const open = headers(1, 'Listen', []).subarray(9)
  const opening = frame(
    FRAME.headers,
    FLAG.endHeaders,
    1,
    Buffer.concat([encodeFields([[':authority', 'toy']]), open]),
  )
  for (const type of types)
    for (const id of [0, 1, 3])
      for (const flags of [0, FLAG.padded])
        for (const length of [1, 4, 5, 6, 8, 9]) {
          // RFC 9113 §6.3 makes this an error, but Node ignores it.
          if (type === FRAME.priority && id === 0) continue
          const bytes = Buffer.concat([opening, frame(type, flags, id, Buffer.alloc(length, 4))])
          const ours = new Rig().send(bytes).goAway
          const { goAway } = await viaNode(bytes)
          if ((ours === undefined) !== (goAway === undefined))
            different.push(`${[type, id, flags, length]}: ${ours}`)
        }
  t.strictSame(different, [])
})

function randomFrame(random: Random, next: number): Buffer {
  const id = next - 2 * (1 + random.below(Math.min(3, next >> 1)))
  return random.pick([
    () => data(id, message(textOf(random, random.below(30))), random.below(3) === 0),
    () => data(id, prefix(random.pick([3, 70_000, 2 ** 30]))),
    () => data(id, Buffer.alloc(random.pick([1, 35_000]))),
    () => numberFrame(FRAME.windowUpdate, random.pick([0, id]), 1 + random.below(50_000)),
    () => numberFrame(FRAME.reset, id, ERROR.cancel),
    () => settingsFrame([[4, random.below(100_000)]]),
    () => PING,
  ])()
}

t.test('random and damaged frames cause no exception, and leave nothing behind', async t => {
  const faults: string[] = []
  let refused = 0
  for (let seed = 0; seed < 500; seed++) {
    const random = new Random(seed)
    const limits = {
      pingGapMsMin: 0,
      invitedBytesMax: 1,
      callFullBytes: 20,
      replyBytesMax: 16,
      unsentBytesMax: 9000,
    }
    const rig = new Rig({ limits }).send(headers(1, 'Chat'))
    for (let step = 0, next = 3; step < 25; step++) {
      let bytes = randomFrame(random, next)
      if (random.below(3) === 0) {
        const method = random.pick(['Chat', 'Echo', 'Listen', 'Hold'])
        bytes = random.pick([
          headers(next, method, [['grpc-timeout', '5m']]),
          unary(next, 'Echo', Buffer.alloc(40_000)),
        ])
        next += 2
      }
      if (random.below(20) === 0) bytes = damage(random, bytes)
      const cut = random.below(bytes.length)
      rig.isStuck = random.below(3) === 0
      rig.send(bytes.subarray(0, cut)).send(bytes.subarray(cut)).wait(random.below(2))
      if (!rig.isStuck) rig.connection.drained()
    }
    if (rig.goAway !== undefined) refused++
    rig.destroy()
    const { session, router, deadlines, errors } = rig
    const left = [
      session.unsentBytes,
      session.ownBytes,
      session.replyBytes,
      session.unbegunCalls,
      router.memory.arriving.usedBytes,
      router.memory.unsent.usedBytes,
      rig.streamBudget.usedBytes,
      deadlines.size - (router.memory.dueSlot < 0 ? 0 : 1),
    ]
    if (left.some(count => count !== 0) || /internal/.test(errors.join()))
      faults.push(`${seed}: ${left} ${errors}`)
  }
  t.strictSame(faults, [])
  t.ok(refused > 100 && refused < 400, `${refused} connections were ended`)
})
