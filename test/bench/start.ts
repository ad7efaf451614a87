import { execFile } from 'node:child_process'
import { mkdtempDisposable } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs, promisify } from 'node:util'
import { terminalProgress } from '../../build/cli/terminal.ts'
import { chooseAccelerator } from '../../build/vm/machine/host/accelerator.ts'
import { openLaboratory } from '../vm/lib/image.ts'
import { describeHost } from './host.ts'
import { publish, ROOT, runBench, saveResults } from './output.ts'
import { BenchCluster } from './start/cluster.ts'
import { firstStartSection } from './start/report.ts'

const HELP = `Measures the first npm start in a clone of the last commit, with empty caches, and then the memory of its machines:
idle, and with containers. Takes about 25 minutes on two cores.

usage: npm run bench:start

Writes bench-results/start.json, and its section of docs/measurements.md. Run it on an idle host.
`
const run = promisify(execFile)

async function main(): Promise<void> {
  const { values } = parseArgs({ options: { help: { type: 'boolean', short: 'h' } } })
  if (values.help) return void process.stdout.write(HELP)
  const progress = terminalProgress(process.stderr, () => performance.now())
  const { host, cache } = await openLaboratory()
  const machine = await describeHost(await chooseAccelerator(host.programs, cache.root, undefined))
  await using work = await mkdtempDisposable(join(tmpdir(), 'orlop-bench-'))
  await using cluster = await BenchCluster.open(host)
  const clone = join(work.path, 'orlop')
  await run('git', ['clone', '--quiet', ROOT, clone])
  const env = {
    ORLOP_HOME: cluster.home,
    ORLOP_CACHE: join(work.path, 'cache'),
    npm_config_cache: join(work.path, 'npm'),
  }

  const starting = progress.begin('npm start')
  const began = performance.now()
  await run('npm', ['start'], { cwd: clone, env: { ...process.env, ...env } })
  const seconds = (performance.now() - began) / 1000
  starting.end()

  const measuring = progress.begin('Measuring memory')
  // The machines run already, so this only finds them, and checks their health.
  await cluster.start(clone, env)
  const idleMemoryMiB = await cluster.memory()
  const results = { seconds, idleMemoryMiB, containers: await cluster.containers(idleMemoryMiB), machine }
  measuring.end()
  const start = firstStartSection(results)
  process.stdout.write(`${start}\n`)
  await saveResults('start', results)
  await publish({ start })
}

await runBench('start', main)
