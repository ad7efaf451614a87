import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import { terminalProgress } from '../../build/cli/terminal.ts'
import { chooseAccelerator } from '../../build/vm/machine/host/accelerator.ts'
import { PublicCluster } from '../vm/apps/public.ts'
import { openLaboratory, testImage } from '../vm/lib/image.ts'
import { describeHost } from './host.ts'
import { publish, runBench, saveResults } from './output.ts'
import { formatGoals, measuredBy, paragraphs, type Target, table } from './tables.ts'
import { median } from './timing.ts'

const HELP = `Measures what 50 jobs that are not due cost an idle machine. It takes about 12 minutes on two cores.

usage: npm run bench:jobs

Writes bench-results/jobs.json, and its section of docs/measurements.md. Run it on an idle host.
`
const MACHINE = 'core-01'
const JOBS = 50
const ROUNDS = 3
const REST_MS = 70_000
const MIB_MAX = 2
/** The measurement's own processes are in a session, and those of services and containers in a slice of the system. */
const LOOK = `echo processes $(find /sys/fs/cgroup -name cgroup.procs ! -path '*/user.slice/*' ! -path '/sys/fs/cgroup/cgroup.procs' ! -path '*/ssh*' ! -path '*udev*' | xargs cat | wc -l)
echo appd $(awk '/^RssAnon/ { print $2 }' /proc/$(pgrep -x appd)/status)
echo keys $(for folder in jobs apps; do curl -s "127.0.0.1:2379/v2/keys/_orlop/$folder?recursive=true"; done | wc -c)`

function fileWith(count: number): string {
  const month = ((new Date().getUTCMonth() + 6) % 12) + 1
  const jobs = Array.from({ length: count }, (_, at) => {
    const schedule = `${at % 2 === 0 ? '' : 'CRON_TZ=Europe/Berlin '}${at} 2 1 ${month} *`
    const labels = { 'swarm.cronjob.enable': 'true', 'swarm.cronjob.schedule': schedule }
    return [`job-${at}`, { image: 'busybox', command: `echo ${at}`, deploy: { replicas: 0, labels } }]
  })
  const web = { image: 'busybox', init: true, command: 'sleep 1000d' }
  return JSON.stringify({ services: { web, ...Object.fromEntries(jobs) } })
}

async function measure({ lab }: PublicCluster, count: number) {
  await lab.write({ 'shop/compose.yaml': fileWith(count) })
  await lab.said('deploy', '--yes', 'shop/compose.yaml')
  await lab.until('shop', 'all times', ({ jobs = [] }) => jobs.filter(({ next }) => next).length === count)
  const looks: string[] = []
  for (let round = 0; round < ROUNDS; round++) {
    // A plan leaves more garbage than the jobs take.
    await lab.script(MACHINE, 'systemctl restart appd')
    await pause(REST_MS)
    looks.push(await lab.script(MACHINE, LOOK))
  }
  const of = (name: string): number =>
    median(looks.map(text => Number(new RegExp(`^${name} (\\d+)`, 'm').exec(text)?.[1])))
  return { processes: of('processes'), appdMiB: of('appd') / 1024, keysMiB: of('keys') / 2 ** 20 }
}

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { help: { type: 'boolean', short: 'h' } } })
  if (values.help) return void process.stdout.write(HELP)
  const progress = terminalProgress(process.stderr, () => performance.now())
  const { host, cache } = await openLaboratory()
  const machine = await describeHost(await chooseAccelerator(host.programs, cache.root, undefined))
  const task = progress.begin('Measuring a machine without jobs, and with them')
  await using cluster = await PublicCluster.open()
  cluster.alive = [MACHINE]
  await cluster.boot((await testImage({ quick: true })).images.raw)
  await cluster.lab.untilListed([MACHINE])
  const [none, all] = [await measure(cluster, 0), await measure(cluster, JOBS)]
  task.end()
  const row = (title: string, key: keyof typeof none, digits: number): string[] => [
    title,
    ...[none[key], all[key], all[key] - none[key]].map(value => value.toFixed(digits)),
  ]
  const section = paragraphs(
    measuredBy('jobs', machine),
    table(
      ['an idle machine with one service', 'no job', `${JOBS} jobs`, 'more'],
      [
        row('processes', 'processes', 0),
        row("appd's private memory, MiB", 'appdMiB', 2),
        row('keys of apps and jobs in etcd, MiB', 'keysMiB', 2),
      ],
    ),
  )
  const goals: Target[] = [
    ['more processes', all.processes - none.processes, '≤', 0],
    ['more MiB', all.appdMiB + all.keysMiB - none.appdMiB - none.keysMiB, '≤', MIB_MAX],
  ]
  process.stdout.write(`${paragraphs(section, formatGoals(goals))}\n`)
  await saveResults('jobs', { results: { none, all }, machine })
  await publish({ jobs: section })
}

await runBench('jobs', main)
