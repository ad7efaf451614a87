import { setTimeout as pause } from 'node:timers/promises'
import { create, fromBinary, toBinary } from '@bufbuild/protobuf'
import { KV } from '#lib/etcd/v3/generated/kv_pb.js'
import {
  WatchRequestSchema,
  type WatchResponse,
  WatchResponseSchema,
} from '#lib/etcd/v3/generated/watch_pb.js'
import { bytesOf } from '#lib/etcd/v3/keys.ts'
import { median } from '../../../timing.ts'
import type { BenchContext } from '../../host/context.ts'
import { measureInTurns } from '../../host/turns.ts'
import { hasFilesFor } from '../../host/watch.ts'
import { type CaseResult, resultBy } from '../../results.ts'
import { V3_FAN_OUTS, type V3FanOut } from '../cases.ts'
import { MESSAGE_HEAD_BYTES, messageFrame } from '../frames.ts'
import { VALUE_BYTES } from '../requests.ts'
import type { Listener } from '../session.ts'
import { untilServing, withClient } from './client.ts'
import { Connections } from './connections.ts'

/** Milliseconds from sending the write until watches had the event. */
interface Told {
  medianMs: number
  lastMs: number
}

const KEY = bytesOf('/fan/key')
const VALUE = Buffer.alloc(VALUE_BYTES, 'x')
/** A turn writes the key this often. The first writes warm the server up, and the median of the others counts. */
const WRITES = { warm: 2, measured: 3 }
/** Before each write, so that nothing of the step before is left to do. */
const SETTLE_MS = 100
const TIMEOUT_MS = 60_000

/** `measureV3Watches` measures how long it takes until many watches of one key have an event. */
export async function measureV3Watches(
  context: BenchContext,
  chosen: ReadonlySet<string>,
): Promise<CaseResult[]> {
  const fanOuts: V3FanOut[] = []
  for (const fanOut of V3_FAN_OUTS)
    if (chosen.has(fanOut.id) && (await hasFilesFor(context, fanOut.id, fanOut.connections)))
      fanOuts.push(fanOut)
  const measured = await measureInTurns<V3FanOut, Told>(context, fanOuts, {
    warm: cluster => untilServing(cluster.only.clientUrl),
    run: (cluster, fanOut) => takeTurn(cluster.only.clientUrl, fanOut).catch((error: Error) => error),
    describe({ id }, found) {
      const { ours, theirs } = resultBy(id, 'ms', found, told => told.lastMs)
      return `all told after ${ours.toFixed(1)} ms by ours, ${theirs.toFixed(1)} by theirs`
    },
  })
  return measured.flatMap(([{ id }, found]) => [
    resultBy(id, 'ms', found, told => told.lastMs),
    resultBy(`${id}-p50`, 'ms', found, told => told.medianMs),
  ])
}

async function takeTurn(url: string, fanOut: V3FanOut): Promise<Told> {
  using connections = new Connections(url, '/etcdserverpb.Watch/Watch')
  const crowd = new Crowd(fanOut)
  const opened = await connections.open(crowd.streams, TIMEOUT_MS)
  const request = create(WatchRequestSchema, { requestUnion: { case: 'createRequest', value: { key: KEY } } })
  const frame = messageFrame(toBinary(WatchRequestSchema, request), false)
  const created = crowd.expect()
  for (const { session, flush } of opened) {
    const stream = session.open()
    for (let count = 0; count < crowd.watchesEach; count++) session.send(stream, frame)
    flush()
  }
  await connections.wait('the watches', TIMEOUT_MS, created)
  crowd.check('created', ({ created, canceled }) => created && !canceled)

  return await withClient(url, async client => {
    const all: Told[] = []
    while (all.length < WRITES.warm + WRITES.measured) {
      await pause(SETTLE_MS)
      const [heard, started] = [crowd.expect(), performance.now()]
      const written = client.call(KV.method.put, { key: KEY, value: VALUE })
      const [times, { header }] = await connections.wait(
        'the events',
        TIMEOUT_MS,
        Promise.all([heard, written]),
      )
      crowd.check(
        'told',
        ({ events }) => events.length === 1 && events[0]!.kv!.modRevision === header!.revision,
      )
      all.push({ medianMs: median(times) - started, lastMs: times.at(-1)! - started })
    }
    const measured = all.slice(WRITES.warm)
    return {
      medianMs: median(measured.map(told => told.medianMs)),
      lastMs: median(measured.map(told => told.lastMs)),
    }
  })
}

/** `Crowd` only notes when answers come. It decodes them afterwards, so that this is not measured. */
class Crowd {
  readonly streams: WatchStream[]
  readonly watchesEach: number
  readonly #watches: number
  #times: number[] = []
  #complete: (times: number[]) => void = () => undefined

  constructor({ connections, watches }: V3FanOut) {
    this.#watches = watches
    this.watchesEach = watches / connections
    const hear = (): void => {
      if (this.#times.push(performance.now()) === this.#watches) this.#complete(this.#times)
    }
    this.streams = Array.from({ length: connections }, () => new WatchStream(hear))
  }

  /** `expect` resolves with the times of the next answers, once there are as many as watches. */
  expect(): Promise<number[]> {
    this.#times = []
    return new Promise(resolve => {
      this.#complete = resolve
    })
  }

  /** `check` throws unless each watch has had a right answer since the last check. */
  check(what: string, isRight: (answer: WatchResponse) => boolean): void {
    for (const { messages } of this.streams) {
      const answers = messages.splice(0).map(bytes => fromBinary(WatchResponseSchema, bytes))
      const { size } = new Set(answers.filter(isRight).map(({ watchId }) => watchId))
      if (size !== this.watchesEach)
        throw new Error(`${size} of a stream's ${this.watchesEach} watches were ${what}`)
    }
  }
}

class WatchStream implements Listener {
  readonly messages: Buffer[] = []
  readonly #hear: () => void
  #rest: Buffer = Buffer.alloc(0)

  constructor(hear: () => void) {
    this.#hear = hear
  }

  onData(_stream: number, chunk: Buffer, start: number, end: number): void {
    let bytes = Buffer.concat([this.#rest, chunk.subarray(start, end)])
    while (bytes.length >= MESSAGE_HEAD_BYTES) {
      const next = MESSAGE_HEAD_BYTES + bytes.readUInt32BE(1)
      if (next > bytes.length) break
      this.messages.push(bytes.subarray(MESSAGE_HEAD_BYTES, next))
      bytes = bytes.subarray(next)
      this.#hear()
    }
    this.#rest = bytes
  }

  onEnd(): void {
    throw new Error('a stream of watches has ended')
  }
}
