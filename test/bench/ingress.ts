import { parseArgs } from 'node:util'
import { UserError } from '#lib/errors.ts'
import { terminalProgress } from '../../build/cli/terminal.ts'
import { chooseAccelerator } from '../../build/vm/machine/host/accelerator.ts'
import { findOriginals } from '../compat/lib/programs.ts'
import { MACHINES } from '../vm/apps/lab.ts'
import { PublicCluster } from '../vm/apps/public.ts'
import { openLaboratory } from '../vm/lib/image.ts'
import { runWrk } from './etcd/host/load.ts'
import { describeHost } from './host.ts'
import { publish, runBench, saveResults } from './output.ts'
import { formatGoals, measuredBy, paragraphs, type Target, table } from './tables.ts'
import { median } from './timing.ts'

const HELP = `Measures the requests a second through an app's route, beside a HAProxy with one fixed server on the same machines.
It starts three machines, and takes about 15 minutes on two cores.

usage: npm run bench:ingress

Writes bench-results/ingress.json, and its section of docs/measurements.md. Run it on an idle host.
`
/** The host's speed varies from second to second, so the turns are short and many. */
const ROUNDS = 16
const SECONDS = 3
/** QEMU's forwarded ports accept few connections at once. */
const CONNECTIONS = 8
const RATIO_MIN = 0.9
const HOST = 'bench.test'
const PORTS = { routed: 80, fixed: 8000 } as const
const FILES = {
  'compose.yaml': 'name: bench\nservices: {web: {image: nginx, volumes: ["./conf:/etc/nginx/conf.d:ro"]}}\n',
  'conf/default.conf': 'server { listen 80; access_log off; keepalive_requests 1000000; return 200 well; }\n',
}
const FIXED = `listen fixed
  mode http
  bind :${PORTS.fixed}
  maxconn 1000
  timeout connect 2s
  timeout client 1h
  timeout server 1h
  server one web.bench.cluster.internal:80`

const progress = terminalProgress(process.stderr, () => performance.now())

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { help: { type: 'boolean', short: 'h' } } })
  if (values.help) return void process.stdout.write(HELP)
  const { host, cache } = await openLaboratory()
  const machine = await describeHost(await chooseAccelerator(host.programs, cache.root, undefined))
  await using cluster = await PublicCluster.open()
  const own = await deploy(cluster)
  const turns = {
    'on the same machine': await takeTurns(cluster, own),
    'on another machine': await takeTurns(cluster, MACHINES.find(name => name !== own)!),
  }
  const rows = Object.entries(turns).map(([where, { routed, fixed }]) => ({
    where,
    ratio: median(routed.map((rate, round) => rate / fixed[round]!)),
  }))
  const cells = rows.map(({ where, ratio }) => [where, ratio.toFixed(2)])
  const headings = ['requests a second, to an instance', 'a route, divided by a fixed server']
  const ingress = paragraphs(measuredBy('ingress', machine), table(headings, cells))
  const goals = rows.map(({ where, ratio }): Target => [`an instance ${where}`, ratio, '≥', RATIO_MIN])
  process.stdout.write(`${paragraphs(ingress, formatGoals(goals))}\n`)
  await saveResults('ingress', { turns, machine })
  await publish({ ingress })
}

/** Returns the machine of the instance. */
async function deploy(cluster: PublicCluster): Promise<string> {
  const { lab } = cluster
  const task = progress.begin('Starting three machines and nginx')
  await cluster.start()
  await lab.write(FILES)
  await lab.said('deploy', '--yes', '--route', `http://${HOST}=web:80`)
  const start = 'sudo systemd-run --service-type=notify /usr/sbin/haproxy -Ws -f ~/fixed.cfg'
  await lab.lines(`echo '${FIXED}' > fixed.cfg && ${start}`)
  const { services } = await lab.untilReady('bench')
  task.end()
  return services[0]!.instances[0]!.machine!.name
}

async function takeTurns(
  cluster: PublicCluster,
  machine: string,
): Promise<Record<keyof typeof PORTS, number[]>> {
  const { wrk } = await findOriginals(process.env)
  const task = progress.begin(`Asking ${machine}`)
  const rates = { routed: [] as number[], fixed: [] as number[] }
  const sides: (keyof typeof PORTS)[] = ['routed', 'fixed']
  for (let round = 0; round <= ROUNDS; round++)
    for (const side of sides.reverse()) {
      const url = `http://127.0.0.1:${cluster.portOf(machine, PORTS[side])}`
      const load = await runWrk(wrk, url, 'get', CONNECTIONS, SECONDS, ['-H', `Host: ${HOST}`])
      if (load.errors > 0)
        throw new UserError(`${load.errors} requests to port ${PORTS[side]} of ${machine} failed`)
      // In the first round the emulator translates the code.
      if (round > 0) rates[side].push(load.requestsPerSecond)
    }
  task.end()
  return rates
}

await runBench('ingress', main)
