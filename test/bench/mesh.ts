import { execFile } from 'node:child_process'
import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { parseArgs, promisify } from 'node:util'
import { UserError } from '#lib/errors.ts'
import { terminalProgress } from '../../build/cli/terminal.ts'
import { chooseAccelerator } from '../../build/vm/machine/host/accelerator.ts'
import { Machine } from '../../build/vm/machine/host/machine.ts'
import { layReleased, releasedIsMissing } from '../lib/released.ts'
import { openLaboratory } from '../vm/lib/image.ts'
import { Lab } from '../vm/mesh/lab.ts'
import { measureIdleMemory } from './boots.ts'
import { describeHost } from './host.ts'
import { type MeshResults, meshGoals, meshSections } from './mesh/report.ts'
import { measureThroughput } from './mesh/throughput.ts'
import { publish, runBench, saveResults } from './output.ts'
import { formatGoals } from './tables.ts'

const HELP = `Measures what the mesh costs: the idle memory of a member, and the throughput between two containers beside that
of bare WireGuard. It starts three clusters of three machines, one after the other, and takes about 20 minutes on two cores.

usage: npm run bench:mesh [-- --no-memory | --only-closed]

  --no-memory     measure the throughput alone, on one cluster
  --only-closed   print the idle memory of a closed cluster's members, and write nothing; takes about 5 minutes

Memory is MemTotal − MemAvailable on each machine, with etcd and fleet running and Docker not started.
Writes bench-results/mesh.json, and the throughput's section of docs/measurements.md. Run it on an idle host.
`
/** The last release without the mesh. */
const BEFORE = '6acda97'
/** The daemons give back what they needed for their start. */
const SETTLE_MS = 60_000
const ALL = [1, 2, 3]

const progress = terminalProgress(process.stderr, () => performance.now())

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      'no-memory': { type: 'boolean' },
      'only-closed': { type: 'boolean' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help) return void process.stdout.write(HELP)
  if (values['only-closed']) return await printClosed()
  const hasMemory = values['no-memory'] !== true
  if (hasMemory && releasedIsMissing) throw new UserError(releasedIsMissing, 'run git fetch --unshallow')
  const { host, cache } = await openLaboratory()
  const machine = await describeHost(await chooseAccelerator(host.programs, cache.root, undefined))
  const [closed, throughput] = await withLab('A closed cluster', async lab => {
    await lab.orlop.shown('up')
    return [hasMemory ? await idleMemory(lab) : undefined, await measureThroughput(lab)] as const
  })
  const idleMemoryMiB = closed && { closed, ...(await measureOpen()) }
  const results: MeshResults = { idleMemoryMiB, ...throughput, machine }
  const sections = meshSections(results)
  process.stdout.write(`${[...Object.values(sections), formatGoals(meshGoals(results))].join('\n\n')}\n`)
  await saveResults('mesh', results)
  await publish({ 'mesh-throughput': sections['mesh-throughput']! })
}

/** A closed cluster has the sockets of all daemons, so this shows the cost of one that is not used, such as appd. */
async function printClosed(): Promise<void> {
  const each = await withLab('A closed cluster', async lab => {
    await lab.orlop.shown('up')
    return await idleMemory(lab)
  })
  process.stdout.write(
    `idle members of a closed cluster: ${each.join(', ')} MiB; compare with docs/measurements.md, "The first start"\n`,
  )
}

/** Both clusters get the former release's sample, which has no secret. */
async function measureOpen(): Promise<Record<'before' | 'open', number[]>> {
  let sample = ''
  const before = await withLab(`Release ${BEFORE}`, async lab => {
    const { home } = lab.orlop
    const old = await layReleased(join(home, 'old'), BEFORE)
    const env = { ...process.env, ORLOP_HOME: home, ORLOP_OUT: join(home, 'out') }
    await promisify(execFile)(process.execPath, [join(old, 'build/cli/main.ts'), 'up'], { env })
    sample = await readFile(join(old, 'image/examples/user-data'), 'utf8')
    return await idleMemory(lab)
  })
  const open = await withLab('An open cluster', async lab => {
    await lab.orlop.shown('up', '--user-data', await lab.save('user-data', sample))
    return await idleMemory(lab)
  })
  return { before, open }
}

async function withLab<T>(title: string, use: (lab: Lab) => Promise<T>): Promise<T> {
  const task = progress.begin(title)
  const endings: (() => unknown)[] = []
  try {
    return await use(await Lab.open({ teardown: ending => void endings.push(ending) }))
  } finally {
    for (const ending of endings) await ending()
    task.end()
  }
}

/** Returns the MiB of each machine. */
async function idleMemory(lab: Lab): Promise<number[]> {
  await pause(SETTLE_MS)
  return await Promise.all(
    ALL.map(async number => {
      await using machine = (await Machine.open((await lab.status(number)).folder, lab.laboratory.host))!
      return await measureIdleMemory(machine)
    }),
  )
}

await runBench('mesh', main)
