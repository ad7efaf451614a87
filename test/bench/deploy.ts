import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { UserError } from '#lib/errors.ts'
import { readIfThere } from '#lib/host/files.ts'
import { terminalProgress } from '../../build/cli/terminal.ts'
import { chooseAccelerator } from '../../build/vm/machine/host/accelerator.ts'
import { PublicCluster } from '../vm/apps/public.ts'
import { openLaboratory } from '../vm/lib/image.ts'
import { Orlops } from './deploy/orlop.ts'
import { formatStages, goalsOf, reportOf, type Sample } from './deploy/report.ts'
import { Swarms } from './deploy/swarm.ts'
import { PARTS, type Part, Turn } from './deploy/turn.ts'
import { describeHost } from './host.ts'
import { publish, ROOT, runBench, saveResults } from './output.ts'
import { formatGoals, measuredBy, paragraphs } from './tables.ts'

const ROUNDS = 3
const HELP = `Measures deploys, and the replacement of a dead machine's replica, beside Docker Swarm on the same three machines.
The two take turns under steady requests. On two cores it takes one to four hours.

usage: npm run bench:deploy -- [--rounds N] [--only PART]... [--resume]

  --rounds N    the figures are medians of N rounds; ${ROUNDS} by default
  --only PART   ${Object.keys(PARTS).join(', ')}
  --resume      go on with a run that was cut short; both sides repeat the part that it was in

Writes bench-results/deploy.json, and without --rounds and --only its section of docs/measurements.md. Run it on an idle host.
`

const progress = terminalProgress(process.stderr, () => performance.now())

/** `Run` holds the samples so far, and the parts that both sides have finished, as `ROUND PART`. */
interface Run {
  samples: Sample[]
  done: string[]
}

async function savedRun(): Promise<Run> {
  const bytes = await readIfThere(join(ROOT, 'bench-results/deploy.json'))
  if (bytes === undefined) throw new UserError('bench-results/deploy.json is missing', 'run without --resume')
  return JSON.parse(bytes.toString())
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      help: { type: 'boolean', short: 'h' },
      rounds: { type: 'string' },
      only: { type: 'string', multiple: true },
      resume: { type: 'boolean' },
    },
  })
  if (values.help) return void process.stdout.write(HELP)
  const [rounds, parts] = [Number(values.rounds ?? ROUNDS), values.only ?? Object.keys(PARTS)]
  if (!Number.isInteger(rounds) || rounds < 1) throw new UserError('--rounds needs a number above 0')
  const unknown = parts.find(part => !Object.hasOwn(PARTS, part))
  if (unknown !== undefined) throw new UserError(`--only ${unknown}: no such part`, 'see --help')
  const { samples, done }: Run = values.resume ? await savedRun() : { samples: [], done: [] }

  const { host, cache } = await openLaboratory()
  const machine = await describeHost(await chooseAccelerator(host.programs, cache.root, undefined))
  await using cluster = await PublicCluster.open()
  const task = progress.begin('Starting three machines, and a swarm on them')
  await cluster.start()
  await cluster.lab.lines('docker run --rm busybox true')
  const sides = [new Orlops(cluster), await Swarms.open(cluster)]
  task.end()

  for (let round = 1; round <= rounds; round++, sides.reverse())
    for (const part of parts.filter(one => !done.includes(`${round} ${one}`))) {
      for (const side of sides) {
        progress.note(`round ${round} of ${rounds}: ${part}, ${side.name}`)
        const turn = new Turn(cluster, side, sides, progress)
        await PARTS[part as Part](turn)
        samples.push(...turn.samples)
      }
      done.push(`${round} ${part}`)
      await saveResults('deploy', { samples, done, machine })
    }
  const deploy = paragraphs(measuredBy('deploy', machine), reportOf(samples))
  process.stdout.write(`${paragraphs(deploy, formatStages(samples), formatGoals(goalsOf(samples)))}\n`)
  if (values.rounds === undefined && values.only === undefined) await publish({ deploy })
}

await runBench('deploy', main)
