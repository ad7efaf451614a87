// The routes by which a log is sent and fetched, and their client for a restore.

import { BACKUPS_PATH } from '#lib/apps/backup/shapes.ts'
import { isAppName } from '#lib/apps/names.ts'
import { UserError } from '#lib/errors.ts'
import { away, open, type Peer } from '../../../api/host/call.ts'
import type { Exchange } from '../../../api/host/exchange.ts'
import type { Route } from '../../../api/host/server.ts'
import { Refusal } from '../../../api/refusal.ts'
import type { PointName } from '../files.ts'
import { cutFrames, decodeStream, encodeStream, type Frame, keyFor, type Stream, unseal } from '../frames.ts'
import type { LogStore } from './store.ts'

interface Options {
  store: LogStore
  /** Throws unless this machine is to take a stream from that home. It is asked again for each frame. */
  admit(app: string, homeId: string): void
  /** It ends the connections, which would hold the daemon's exit up. */
  signal: AbortSignal
}

/** `logRoutes` serves homes, and machines that restore. */
export function logRoutes({ store, admit, signal }: Options): Route[] {
  const path = `${BACKUPS_PATH}/site/*/log`
  const receive = async (exchange: Exchange, app: string): Promise<void> => {
    const [stream, homeId] = [streamOf(exchange, app), exchange.query.get('home') ?? '']
    admit(app, homeId)
    const cut = (): void => void exchange.request.destroy()
    signal.addEventListener('abort', cut, { signal: exchange.signal })
    await exchange.lines(async progress => {
      const acknowledge = (frames: number): void => progress(`${frames}`)
      const connection = { bytes: exchange.bytes(), admit: () => admit(app, homeId), acknowledge, cut }
      await store.receive(app, stream, numberOf(exchange, 'sent'), connection)
      return {}
    })
  }
  const serve = async (exchange: Exchange, app: string): Promise<void> => {
    const stream = streamOf(exchange, app)
    const point = { generation: stream.generation, number: numberOf(exchange, 'point') }
    async function* bytes(): AsyncGenerator<Buffer> {
      for await (const { sealed } of store.read(app, stream, point)) yield sealed
    }
    await exchange.archive(bytes(), 'application/octet-stream')
  }
  return [
    {
      method: 'POST',
      path,
      // A home ends a stream by leaving.
      answer: (exchange, app) =>
        receive(exchange, app!).catch(error =>
          exchange.request.destroyed ? undefined : Promise.reject(error),
        ),
    },
    { method: 'GET', path, answer: (exchange, app) => serve(exchange, app!) },
  ]
}

/** `fetchFrames` gives what a machine has of a stream beyond a backup. @throws SiteAway, UserError */
export async function* fetchFrames(
  peer: Peer,
  { app, password, stream, point }: { app: string; password: string; stream: Stream; point: PointName },
): AsyncGenerator<Frame> {
  const query = new URLSearchParams({ stream: encodeStream(stream), point: `${point.number}` })
  const key = keyFor(password, app, stream)
  const answer = await open(peer, 'GET', `${BACKUPS_PATH}/site/${app}/log?${query}`)
  try {
    for await (const sealed of cutFrames(answer)) {
      const frame = unseal(sealed, key)
      if (frame === undefined) throw new UserError(`the log from ${peer.name} was damaged on its way`)
      yield frame
    }
  } catch (error) {
    throw error instanceof UserError ? error : away(peer.name, error)
  }
}

function streamOf({ query }: Exchange, app: string): Stream {
  const stream = decodeStream(query.get('stream') ?? '')
  if (!isAppName(app)) throw new Refusal(404, 'there is no such app', 'fleetctl backups lists them')
  if (stream === undefined) throw new Refusal(400, 'the stream is invalid, or of a newer release')
  return stream
}

function numberOf({ query }: Exchange, name: string): number {
  const text = query.get(name) ?? ''
  if (!/^\d{1,16}$/.test(text)) throw new Refusal(400, `${name} must be a number`)
  return Number(text)
}
