import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { parseArgs } from 'node:util'
import { UserError } from '#lib/errors.ts'
import { findOriginals } from '../compat/lib/programs.ts'
import type { Operation } from './etcd/cases.ts'
import { runWrk } from './etcd/host/load.ts'
import { spawnHelper } from './etcd/host/stage.ts'
import { type Pair, type Side, turnsOf } from './etcd/results.ts'
import { cpuMicros, describeHost } from './host.ts'
import { formatHttp, type HttpResults, type HttpTurn, httpGoals } from './http/report.ts'
import { publish, runBench, saveResults } from './output.ts'
import { formatGoals } from './tables.ts'

const HELP = `Compares our HTTP server with node:http, in turns, with wrk. Takes about 80 seconds.

usage: npm run bench:http [-- --quick]

  --quick   one round of one second; writes nothing

Writes bench-results/http.json and its section of docs/measurements.md. Run it on an idle machine.
`
const CONNECTIONS = 64
const OPERATIONS: readonly Operation[] = ['get', 'put']

interface Server extends Disposable {
  pid: number
  url: string
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: { quick: { type: 'boolean' }, help: { type: 'boolean', short: 'h' } },
  })
  if (values.help) {
    process.stdout.write(HELP)
    return
  }
  const { rounds, seconds } = values.quick ? { rounds: 1, seconds: 1 } : { rounds: 5, seconds: 3 }
  const machine = await describeHost('none')
  const { wrk } = await findOriginals(process.env)
  await using ours = await start('ours')
  await using theirs = await start('theirs')
  const servers = { ours, theirs }
  const results: HttpResults = { cases: [], connections: CONNECTIONS, rounds, seconds, machine }
  for (const operation of OPERATIONS) {
    // These turns do not count: the servers compile their code in them.
    for (const server of [ours, theirs]) await takeTurn(wrk, server, operation, seconds)
    const turns: Pair<HttpTurn[]> = { ours: [], theirs: [] }
    for (const { side } of turnsOf(rounds)) {
      const turn = await takeTurn(wrk, servers[side], operation, seconds)
      process.stderr.write(`${operation}, ${side}: ${turn.requestsPerSecond.toFixed(0)} req/s\n`)
      turns[side].push(turn)
    }
    results.cases.push({ method: operation.toUpperCase(), turns })
  }
  process.stdout.write(`${formatHttp(results)}\n\n${formatGoals(httpGoals(results))}\n`)
  if (values.quick) return
  await saveResults('http', results)
  await publish({ http: formatHttp(results) })
}

async function start(side: Side): Promise<Server> {
  const program = join(import.meta.dirname, 'http/server.ts')
  const child = spawnHelper(process.execPath, [...process.execArgv, program, side])
  child.stderr!.pipe(process.stderr)
  for await (const port of createInterface(child.stdout!))
    return { pid: child.pid!, url: `http://127.0.0.1:${port}`, [Symbol.dispose]: () => void child.kill() }
  throw new Error(`the server (${side}) did not start`)
}

async function takeTurn(
  wrk: string,
  server: Server,
  operation: Operation,
  seconds: number,
): Promise<HttpTurn> {
  const before = await cpuMicros(server.pid)
  const load = await runWrk(wrk, server.url, operation, CONNECTIONS, seconds)
  if (load.errors > 0) throw new UserError(`${load.errors} requests to ${server.url} failed`)
  const { requestsPerSecond, p99Ms, requests } = load
  return { requestsPerSecond, p99Ms, cpuMicros: ((await cpuMicros(server.pid)) - before) / requests }
}

await runBench('http', main)
