import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { UserError } from '#lib/errors.ts'
import { configOf } from '../../daemons/apps/ingress/config.ts'
import { HOST, LoneProxy } from '../apps/lib/haproxy.ts'
import { findOriginals } from '../compat/lib/programs.ts'
import { layReleased } from '../lib/released.ts'
import { runWrk } from './etcd/host/load.ts'
import { describeHost } from './host.ts'
import { runBench, saveResults } from './output.ts'
import { formatGoals, measuredBy, paragraphs, type Target, table } from './tables.ts'
import { median } from './timing.ts'

/** The last release whose proxy has no limit for each address. */
const BEFORE = '9600a615'
const HELP = `Measures the requests a second through a route of the image's HAProxy on this host, with this checkout's
configuration and with that of ${BEFORE}. It starts no machine, and takes about 4 minutes.

usage: npm run bench:proxy

wrk asks each proxy for one route by plain HTTP, with a browser's nine headers, over 32 connections; the service answers four
bytes. They take 50 turns of 1 s each, in alternating order. The rates are medians, and the ratio is the median of the turns' ratios.
Writes bench-results/proxy.json.
`
/** The host's speed varies from second to second, so the turns are short and many. */
const ROUNDS = 50
const SECONDS = 1
const CONNECTIONS = 32
const RATIO_MIN = 0.95
const NAME = 'bench.test'
/** The proxy looks at the name of each header, so a request has as many as a browser's. */
const HEADERS = [
  `Host: ${NAME}`,
  'User-Agent: Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0',
  'Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8',
  'Accept-Language: en-US,en;q=0.5',
  'Accept-Encoding: gzip, deflate, br, zstd',
  `Referer: http://${NAME}/`,
  'Cookie: session=0123456789abcdef0123456789abcdef',
  'Upgrade-Insecure-Requests: 1',
  'Priority: u=0, i',
]
const LOADS = {
  'kept connections': HEADERS,
  'a new connection for each request': [...HEADERS, 'Connection: close'],
}
const ANSWER = Buffer.from('HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nwell')

type Sides<T> = Record<'now' | 'before', T>

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { help: { type: 'boolean', short: 'h' } } })
  if (values.help) return void process.stdout.write(HELP)
  const machine = await describeHost('none')
  await using endings = new AsyncDisposableStack()
  const proxies = await startProxies(endings)
  const turns: Record<string, Sides<number[]>> = {}
  for (const [load, headers] of Object.entries(LOADS)) turns[load] = await takeTurns(proxies, headers)
  const rows = Object.entries(turns).map(([load, { now, before }]) => ({
    load,
    rates: [now, before].map(rates => median(rates).toFixed(0)),
    ratio: median(now.map((rate, round) => rate / before[round]!)),
  }))
  const cells = rows.map(({ load, rates, ratio }) => [load, ...rates, ratio.toFixed(2)])
  const headings = ['requests a second, with', 'the limits', BEFORE, 'ratio']
  const proxy = paragraphs(measuredBy('proxy', machine), table(headings, cells))
  const goals = rows.map(({ load, ratio }): Target => [load, ratio, '≥', RATIO_MIN])
  process.stdout.write(`${paragraphs(proxy, formatGoals(goals))}\n`)
  await saveResults('proxy', { turns, machine })
}

async function startProxies(endings: AsyncDisposableStack): Promise<Sides<LoneProxy>> {
  const folder = await mkdtemp(join(tmpdir(), 'orlop-bench-'))
  endings.defer(() => rm(folder, { recursive: true }))
  const released = await layReleased(join(folder, BEFORE), BEFORE)
  const old: { configOf: typeof configOf } = await import(join(released, 'daemons/apps/ingress/config.ts'))
  // The service parses nothing, so that its own work hides little of the proxy's. Each request is one packet.
  const service = createServer(socket => socket.on('error', () => {}).on('data', () => socket.write(ANSWER)))
  await once(service.listen(0, HOST), 'listening')
  const { port: target } = service.address() as { port: number }
  const routes = [{ app: 'bench', service: 'web', host: NAME, path: '', isPlain: true, target }]
  const start = async (write: typeof configOf): Promise<LoneProxy> =>
    endings.adopt(await LoneProxy.start({ wants: { routes, ports: [] }, write }), proxy => proxy.close())
  return { now: await start(configOf), before: await start(old.configOf) }
}

async function takeTurns(proxies: Sides<LoneProxy>, headers: readonly string[]): Promise<Sides<number[]>> {
  const { wrk } = await findOriginals(process.env)
  const flags = headers.flatMap(header => ['-H', header])
  const rates: Sides<number[]> = { now: [], before: [] }
  const sides: (keyof typeof rates)[] = ['now', 'before']
  for (let round = 0; round < ROUNDS; round++)
    for (const side of sides.reverse()) {
      const url = `http://${HOST}:${proxies[side].offset + 80}`
      const load = await runWrk(wrk, url, 'get', CONNECTIONS, SECONDS, flags)
      if (load.errors > 0) throw new UserError(`${load.errors} requests failed`)
      rates[side].push(load.requestsPerSecond)
    }
  return rates
}

await runBench('proxy', main)
