import { execFile } from 'node:child_process'
import { resolve } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { UserError } from '#lib/errors.ts'
import { startServer } from '../compat/lib/server.ts'
import { timeDecisions } from './fleet/decisions.ts'
import { countIdle, originalHeartbeats } from './fleet/idle.ts'
import { measureLive } from './fleet/live.ts'
import { measureMachines } from './fleet/machines.ts'
import { countOnOriginal } from './fleet/original.ts'
import {
  type FleetCase,
  type FleetOnOriginal,
  type FleetResults,
  fleetGoals,
  formatFleet,
  formatOnOriginal,
  goalsOnOriginal,
} from './fleet/report.ts'
import { UNITS } from './fleet/synthetic.ts'
import { describeHost } from './host.ts'
import { publish, runBench, saveResults } from './output.ts'
import { formatGoals, isMissed, paragraphs } from './tables.ts'

const HELP = `Measures how fleet grows: 3, 100 and 1,000 machines with 10,000 units. Takes about 11 minutes.

usage: npm run bench:fleet [-- --no-machines] [-- --original] [-- --json]

  --no-machines   without the part that boots virtual machines
  --original      only the idle requests to the original etcd by v3; takes 3 minutes
  --json          prints the results as JSON

For each size: the engine's own time to place all units and to react to the loss of a machine, the same through a real
etcd, the requests of a machine while nothing changes, and the memory of the daemon that leads. Then the machines of
\`npm start\` are booted, and a hundred units are started on them.
Requests to the original etcd are counted on the wire, between two real daemons and one member. Each gRPC message of a daemon and
each HTTP/2 ping counts. The figure is one idle minute, plus a tenth of the listing of units that a daemon repeats every ten minutes.
Writes bench-results/fleet.json and fleet-original.json, and the former's section of docs/measurements.md. Run it on an idle machine.
`
const SIZES = [3, 100, 1000]
const MACHINES_ON_ORIGINAL = 100
const OUTPUT_BYTES_MAX = 1 << 20
const ETCD = resolve(import.meta.dirname, '../../daemons/etcd/main.ts')

/** `PARTS` lists the measurements of a size. Each has its own process, so that none warms or fills another's memory. */
const PARTS = {
  decisions: async (machines: number) => timeDecisions(machines, UNITS),
  idle: async (machines: number) => {
    const { follower, leader } = await countIdle(machines, UNITS)
    const few = await countIdle(machines, UNITS / 10)
    return {
      idleOpsPerMachinePerMinute: follower,
      idleOpsOfLeaderPerMinute: leader,
      idleOpsWithTenthOfUnits: Math.max(few.follower, few.leader),
    }
  },
  live: async (machines: number, endpoint: string) => await measureLive(endpoint, machines, UNITS),
}
type Part = keyof typeof PARTS

async function main(): Promise<void> {
  const options = {
    json: { type: 'boolean' },
    help: { type: 'boolean', short: 'h' },
    'no-machines': { type: 'boolean' },
    original: { type: 'boolean' },
    part: { type: 'string' },
  } as const
  const { values, positionals } = parseArgs({ options, allowPositionals: true })
  if (values.help) return print(HELP.trimEnd())
  if (values.part !== undefined) {
    const [machines = '', endpoint = ''] = positionals
    return print(JSON.stringify(await PARTS[values.part as Part](Number(machines), endpoint)))
  }
  if (positionals.length > 0) throw new UserError(`unexpected argument '${positionals[0]}'`, 'see --help')
  if (values.original) {
    const original = await measureOriginal()
    return print(values.json ? JSON.stringify(original) : formatOnOriginal(original))
  }
  const machine = await describeHost('tcg')
  const original = await measureOriginal()
  const cases: FleetCase[] = []
  for (const machines of SIZES) cases.push(await measureSize(machines))
  const cluster = values['no-machines'] ? undefined : await measureMachines()
  const results: FleetResults = { cases, machine, cluster }
  print(
    values.json
      ? JSON.stringify({ ...results, original })
      : paragraphs(formatFleet(results), formatOnOriginal(original)),
  )
  process.stderr.write(`\n${formatGoals(fleetGoals(results))}\n`)
  if (fleetGoals(results).some(isMissed)) process.exitCode = 1
  await saveResults('fleet', results)
  await publish({ fleet: formatFleet(results) })
}

async function measureOriginal(): Promise<FleetOnOriginal> {
  process.stderr.write(`the original etcd by v3, ${UNITS} units\n`)
  const original = await countOnOriginal(MACHINES_ON_ORIGINAL, UNITS)
  process.stderr.write(`${formatGoals(goalsOnOriginal(original))}\n`)
  if (goalsOnOriginal(original).some(isMissed)) process.exitCode = 1
  await saveResults('fleet-original', original)
  return original
}

async function measureSize(machines: number): Promise<FleetCase> {
  process.stderr.write(`${machines} machines, ${UNITS} units\n`)
  const decisions = await runPart('decisions', machines)
  const idle = await runPart('idle', machines)
  const etcd = await startServer(process.execPath, ['--disable-warning=ExperimentalWarning', ETCD])
  const live = await runPart('live', machines, etcd.client).finally(() => etcd.stop())
  const heartbeats = originalHeartbeats(machines, UNITS)
  const all = {
    machines,
    units: UNITS,
    ...decisions,
    ...live,
    ...idle,
    heartbeatsPerMachinePerMinute: heartbeats,
  }
  return rounded(all as unknown as FleetCase)
}

async function runPart(part: Part, ...words: (string | number)[]): Promise<Record<string, number>> {
  const args = [...process.execArgv, import.meta.filename, '--part', part, ...words.map(String)]
  const { stdout } = await promisify(execFile)(process.execPath, args, { maxBuffer: OUTPUT_BYTES_MAX })
  return JSON.parse(stdout) as Record<string, number>
}

function rounded(item: FleetCase): FleetCase {
  const entries = Object.entries(item).map(([name, value]) => [name, Math.round(value * 10_000) / 10_000])
  return Object.fromEntries(entries) as FleetCase
}

function print(text: string): void {
  process.stdout.write(`${text}\n`)
}

await runBench('fleet', main)
