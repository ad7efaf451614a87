import { parseArgs } from 'node:util'
import { terminalProgress } from '../../build/cli/terminal.ts'
import { chooseAccelerator } from '../../build/vm/machine/host/accelerator.ts'
import { openLaboratory } from '../vm/lib/image.ts'
import { measureMemory } from './backup/memory.ts'
import { measurePoints } from './backup/points.ts'
import { describeHost } from './host.ts'
import { publish, runBench, saveResults } from './output.ts'
import { formatGoals, measuredBy, paragraphs } from './tables.ts'

const HELP = `Measures a backup beside plain restic on three machines, and the memory of a machine without backups.
The two parts take about 25 and 12 minutes on two cores.

usage: npm run bench:backup -- [--no-points] [--no-memory]

Writes bench-results/backup-PART.json, and its section of docs/measurements.md. Run it on an idle host.
`

async function main(): Promise<void> {
  const flag = { type: 'boolean' } as const
  const { values } = parseArgs({
    options: { help: { ...flag, short: 'h' }, 'no-points': flag, 'no-memory': flag },
  })
  if (values.help) return void process.stdout.write(HELP)
  const progress = terminalProgress(process.stderr, () => performance.now())
  const { host, cache } = await openLaboratory()
  const accelerator = await chooseAccelerator(host.programs, cache.root, undefined)
  for (const [part, measure] of [
    ['points', measurePoints],
    ['memory', measureMemory],
  ] as const) {
    if (values[`no-${part}`]) continue
    const machine = await describeHost(accelerator)
    const { text, goals, results } = await measure(progress)
    const section = paragraphs(measuredBy('backup', machine), text)
    process.stdout.write(`${paragraphs(section, formatGoals(goals))}\n`)
    await saveResults(`backup-${part}`, { results, machine })
    // The memory is compared with that of an old commit, which tells a user nothing.
    if (part === 'points') await publish({ 'backup-points': section })
  }
}

await runBench('backup', main)
