import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { parseArgs, promisify } from 'node:util'
import { encodeRequest, ORLOP_APP } from '../../update-engine/omaha/request.ts'
import { openDatabase } from '../../update-engine/server/host/database.ts'
import { makeToken } from '../../update-engine/server/host/tokens.ts'
import { blocksOf } from '../lib/update/machine.ts'
import { Mirror } from '../lib/update/mirror.ts'
import { cpuMicros, describeHost } from './host.ts'
import { ROOT, saveResults } from './output.ts'
import { load, percentile } from './server/load.ts'
import { formatServer, type ServerResults, serverGoals } from './server/report.ts'
import { formatGoals } from './tables.ts'
import { median } from './timing.ts'

const HELP = `Measures the update server on one core: update checks a second, and the latency of the page's lists meanwhile.

usage: npm run bench:update-server [-- --machines 10000] [-- --seconds 20]

It runs at full load, then at a steady 5,000 checks a second while lists of machines are requested.
A load generator on another core plays the machines, over 32 persistent connections. At the steady rate a check's latency counts
from when it was due, so it includes the wait for a free connection.
Writes bench-results/update-server.json. Run it on an idle machine.
`
const RATE = 5000
const CONNECTIONS = 32
const LIST_PAUSE_MS = 250
const LISTS = [
  '',
  '?sort=-lastSeen',
  '?sort=state&state=waiting',
  '?search=core-01',
  '?sort=version&limit=1000',
]

const { values } = parseArgs({
  options: {
    machines: { type: 'string', default: '10000' },
    seconds: { type: 'string', default: '20' },
    help: { type: 'boolean', short: 'h' },
  },
})
if (values.help) process.stdout.write(HELP)
else await main(Number(values.machines), Number(values.seconds))

async function main(machines: number, seconds: number): Promise<void> {
  const host = await describeHost('none')
  // The server gets core 0, and the load generator must not compete for it.
  await promisify(execFile)('taskset', ['--all-tasks', '--cpu-list', '--pid', '1', String(process.pid)])
  const folder = await mkdtemp(join(tmpdir(), 'orlop-bench-'))
  const mirror = new Mirror(join(folder, 'releases'))
  await mirror.release({ version: '1.1.0', root: blocksOf([1]) })
  const database = openDatabase(join(folder, 'data'))
  const token = await makeToken(database, 'bench', 'admin')
  database.close()
  const server = await start(folder)
  try {
    const requests = Array.from({ length: machines }, (_, number) => requestOf(number))
    const next = (number: number): Buffer => requests[number % machines]!
    const common = { port: server.port, connections: CONNECTIONS, next }
    // Each machine is known, and a roll-out runs, as it would on a day with one.
    await load({ ...common, seconds: (machines / RATE) * 2, rate: RATE })
    await ask(server.port, token, 'groups/stable/rollout', { action: 'target', version: '1.1.0' })
    await load({ ...common, seconds: (machines / RATE) * 2, rate: RATE })

    const before = await cpuMicros(server.child.pid!)
    const fastest = await load({ ...common, seconds, rate: 0 })
    const cpu = (await cpuMicros(server.child.pid!)) - before
    const lists: number[] = []
    let isOver = false
    const looking = (async () => {
      for (let number = 0; !isOver; number++) {
        const begun = performance.now()
        await ask(server.port, token, `machines${LISTS[number % LISTS.length]}`)
        lists.push(performance.now() - begun)
        await new Promise(done => setTimeout(done, LIST_PAUSE_MS))
      }
    })()
    const steady = await load({ ...common, seconds, rate: RATE })
    isOver = true
    await looking
    const status = await readFile(`/proc/${server.child.pid}/status`, 'utf8')
    const found: ServerResults = {
      machines,
      checksPerSecond: Math.round(fastest.count / fastest.seconds),
      p99Ms: round(percentile(steady, 99)),
      listMs: round(Math.max(...lists)),
      rssMiB: Math.round(Number(/^VmRSS:\s+(\d+)/m.exec(status)![1]) / 1024),
      steady: {
        rate: RATE,
        reached: Math.round(steady.count / steady.seconds),
        p50Ms: round(percentile(steady, 50)),
      },
      // Says what the server costs also where others work beside it.
      cpuMicrosPerCheck: Math.round(cpu / fastest.count),
      listMedianMs: round(median(lists)),
      machine: host,
    }
    process.stdout.write(`${formatServer(found)}\n\n${formatGoals(serverGoals(found))}\n`)
    await saveResults('update-server', found)
  } finally {
    server.child.kill()
    await once(server.child, 'exit')
    await rm(folder, { recursive: true })
  }
}

/** A server on one core. */
async function start(folder: string): Promise<{ child: ChildProcess; port: number }> {
  const program = join(ROOT, 'update-engine/server/main.ts')
  const places = [
    '--data',
    join(folder, 'data'),
    '--release',
    join(folder, 'releases'),
    '--listen',
    '127.0.0.1:0',
  ]
  const child = spawn('taskset', ['-c', '0', process.execPath, program, ...places], {
    stdio: ['ignore', 'inherit', 'pipe'],
  })
  for await (const line of createInterface(child.stderr)) {
    const port = / http:\/\/127\.0\.0\.1:(\d+)$/.exec(line)?.[1]
    if (port === undefined) continue
    child.stderr.resume()
    return { child, port: Number(port) }
  }
  throw new Error('the server did not start')
}

function requestOf(number: number): Buffer {
  const machineId = createHash('md5').update(`bench ${number}`).digest('hex')
  const app = {
    appId: ORLOP_APP,
    version: '1.0.0',
    track: 'stable',
    board: 'amd64-usr',
    machineId,
    bootId: machineId,
    alias: `core-${number}`,
    oem: '',
    oemVersion: '',
    alephVersion: '1.0.0',
    hasPing: true,
    check: {},
    events: [],
  }
  const body = encodeRequest({ client: 'update_engine', isOnDemand: false, apps: [app] })
  const head = [
    'POST /v1/update/ HTTP/1.1',
    'Host: bench',
    'Content-Type: text/xml',
    `Content-Length: ${body.length}`,
  ]
  return Buffer.from(`${head.join('\r\n')}\r\n\r\n${body}`)
}

async function ask(port: number, token: string, path: string, body?: object): Promise<void> {
  const answer = await fetch(`http://127.0.0.1:${port}/api/v1/${path}`, {
    method: body === undefined ? 'GET' : 'POST',
    headers: { authorization: `Bearer ${token}` },
    body: body === undefined ? null : JSON.stringify(body),
  })
  const text = await answer.text()
  if (answer.status !== 200) throw new Error(`${path}: ${text}`)
}

function round(ms: number): number {
  return Math.round(ms * 10) / 10
}
