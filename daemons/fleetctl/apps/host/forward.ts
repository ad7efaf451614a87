// `fleetctl port-forward`. The listeners are ours and not ssh's, so they stay while ssh connects again.

import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net'
import { errorCode } from '#lib/errors.ts'
import type { Context } from '../../command.ts'
import { Failure } from '../../io.ts'
import { clusterName, type Gateway, type PortPair, pairsIn, waysTo, whyRefused } from '../forward.ts'
import { linesText } from '../text.ts'
import type { Appd } from './appd.ts'
import { type Link, openLink } from './forward-link.ts'
import { existing, operands, serviceOf } from './named.ts'

const LOOPBACK = '127.0.0.1'
/** A lone machine is back from an update well within this time. */
const AWAY_MS_MAX = 15 * 60_000
const RETRY_MS_MIN = 500
const RETRY_MS_MAX = 10_000
/** A pool of connections fails many times at once, and gets one line. */
const REPEAT_MS_MIN = 5000

/** `portForward` ends only by a signal, or by a failure. */
export async function portForward(context: Context, appd: Appd): Promise<number> {
  const { io } = context
  const [name, word, ...ports] = operands(context, 3, Infinity, 'port-forward APP SERVICE [LOCAL:]PORT...')
  const pairs = pairsIn(ports)
  const app = await existing(appd, name!)
  await appd.close()
  const service = serviceOf(app, word!)
  const host = clusterName(app.name, service.name)
  const say = sayOnce(context)
  const onRefusal = (said: string): void => say(whyRefused(app.name, service.name, said))

  let link: Pick<Link, 'dial'> | undefined
  using servers = new DisposableStack()
  const lines: string[] = []
  for (const [at, pair] of pairs.entries()) {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, near => join(near, link?.dial(at)))
    const port = await listen(server, pair, `${app.name} ${service.name}`)
    servers.defer(() => server.close())
    server.on('error', error => say(`a connection was not accepted: ${error.message}`))
    lines.push(`Forwarding ${LOOPBACK}:${port} to port ${pair.remote} of ${service.name}`)
  }

  const [machines, self] = [await machinesOf(context), await io.machineId()]
  const ways = waysTo(app, service, machines)
  if ([...ways, ...machines].some(({ id }) => id === self)) {
    // A machine has no key by which it could log in, and resolves the name itself.
    const dial = (at: number): Socket =>
      connect({ host, port: pairs[at]!.remote, allowHalfOpen: true, noDelay: true }).on('error', error => {
        if ('syscall' in error && error.syscall !== 'read' && error.syscall !== 'write')
          onRefusal(error.message)
      })
    link = { dial }
    io.out(linesText(lines))
    return await new Promise<never>(() => {})
  }

  const targets = pairs.map(({ remote }) => `${host}:${remote}`)
  const open = (way: Gateway): Promise<Link> => openLink(context, way, targets, onRefusal)
  let current = await firstOpen(ways, open)
  link = current
  io.out(linesText(lines))
  if (service.ready === 0) say(`note: ${service.name} is not ready; see fleetctl apps ${app.name}`)
  for (;;) {
    const { way } = current
    await current.ended
    link = undefined
    io.err(
      linesText([
        `the connection to ${way.name} is lost, and with it those to ${service.name}; trying again`,
      ]),
    )
    // The one that was lost is probably restarting.
    current = await reopen(context, () => firstOpen([...ways.filter(one => one !== way), way], open))
    link = current
    io.err(linesText([`forwarding again, through ${current.way.name}`]))
  }
}

/** @returns the port that it listens on */
async function listen(server: Server, { local, remote }: PortPair, words: string): Promise<number> {
  try {
    await once(server.listen(local, LOOPBACK), 'listening')
    return (server.address() as AddressInfo).port
  } catch (error) {
    const why = { EADDRINUSE: 'is in use on this computer', EACCES: 'is for root only' }[
      errorCode(error) ?? ''
    ]
    if (why === undefined) throw error
    throw new Failure(
      `port ${local} ${why}; name another, or take a free one: fleetctl port-forward ${words} 0:${remote}`,
    )
  }
}

/** Each side may end its half and still read. A fault of one connection touches no other. */
function join(near: Socket, far: Socket | undefined): void {
  near.on('error', () => far?.destroy())
  if (far === undefined) return void near.resetAndDestroy()
  far.on('error', () => near.destroy())
  near.pipe(far).pipe(near)
}

/** They are asked for at the start, because the machine that answers may be the one that goes away. */
async function machinesOf({ connect }: Context): Promise<Gateway[]> {
  const client = await connect()
  try {
    return (await client.machines()).map(({ id, primaryIP: ip = '' }) => ({ id, ip, name: ip }))
  } catch {
    return [] // Those of the app's instances will do.
  } finally {
    client.close()
  }
}

async function firstOpen(ways: readonly Gateway[], open: (way: Gateway) => Promise<Link>): Promise<Link> {
  let first: Failure | undefined
  for (const way of ways) {
    try {
      return await open(way)
    } catch (error) {
      if (!(error instanceof Failure)) throw error
      first ??= error
    }
  }
  throw first ?? new Failure('no machine of the cluster is known; see fleetctl list-machines')
}

async function reopen({ io }: Context, open: () => Promise<Link>): Promise<Link> {
  // Only the pauses count, so a laptop that has slept tries again.
  for (let [pauseMs, awayMs] = [RETRY_MS_MIN, 0]; ; pauseMs = Math.min(2 * pauseMs, RETRY_MS_MAX)) {
    await io.sleep(pauseMs)
    awayMs += pauseMs
    try {
      return await open()
    } catch (error) {
      if (!(error instanceof Failure)) throw error
      if (awayMs >= AWAY_MS_MAX)
        throw new Failure(`no machine has answered for ${AWAY_MS_MAX / 60_000} minutes: ${error.message}`)
    }
  }
}

function sayOnce({ io }: Context): (line: string) => void {
  let last = { line: '', at: 0 }
  return line => {
    if (line === last.line && io.now() - last.at < REPEAT_MS_MIN) return
    last = { line, at: io.now() }
    io.err(linesText([line]))
  }
}
