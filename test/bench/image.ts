import { mkdtemp, rm, stat } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { measureBinary } from '../../build/bundle/host/measure.ts'
import { Cache } from '../../build/cache/host/cache.ts'
import { terminalProgress } from '../../build/cli/terminal.ts'
import { findMirrors } from '../../build/deb/host/apt.ts'
import { readLock } from '../../build/deb/host/repository.ts'
import { type BuildResult, buildImage } from '../../build/host/image.ts'
import { Tools } from '../../build/tools/host/tools.ts'
import { chooseAccelerator } from '../../build/vm/machine/host/accelerator.ts'
import type { MachineHost } from '../../build/vm/machine/host/machine.ts'
import { choosePrograms } from '../../build/vm/machine/host/programs.ts'
import { type BootTimes, measureBoot } from './boots.ts'
import { describeHost, type HostFacts } from './host.ts'
import { publish, ROOT as root, runBench, saveResults } from './output.ts'
import { formatResults, type ImageResults, imageGoals, imageSections } from './report.ts'
import { type Comparison, measureAgainst } from './start/against.ts'
import { startGoals, startSection, unitTable } from './start/report.ts'
import { formatGoals, paragraphs } from './tables.ts'
import { median, type Phase, timedProgress } from './timing.ts'
import { measureVariants } from './variants.ts'

const HELP = `Measures the image: building it, its size, its boots, its memory, and its variants. Takes about 25 minutes on
two cores.

usage: npm run bench:image [-- FLAG...]

  --no-cold       skip the build with an empty cache
  --no-variants   measure the default image alone
  --no-zstd       skip the compressed sizes
  --no-boot       boot no machine

  --against COMMIT   instead compare the cluster of npm start with that of a commit, in turns: processor time, memory
                     and size; and ten containers of an app with ten of docker run. Takes about 40 minutes.
  --rounds N         start each cluster so often (default: 3)
  --no-memory        skip the memory. With --no-zstd and --rounds 1 a comparison takes 5 minutes.

The phases of a build overlap, so they do not add up to the whole. Variants boot in turns, five times each. Without KVM, single
boots of one image differ by up to 13 s, so a difference of a few seconds is noise.

With --no-cold --no-variants it refreshes sizes, boot and memory of the default image in a few minutes.
Writes bench-results/image.json, and the sections of docs/measurements.md that it measured completely.
Run it on an idle machine: boots under TCG take all cores.
`
const BOOTS = 3
const SMALL_MEMORY_MIB = 512

const progress: Progress = terminalProgress(process.stderr, () => performance.now())

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      'no-cold': { type: 'boolean' },
      'no-variants': { type: 'boolean' },
      'no-zstd': { type: 'boolean' },
      'no-boot': { type: 'boolean' },
      against: { type: 'string' },
      rounds: { type: 'string' },
      'no-memory': { type: 'boolean' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help) {
    process.stdout.write(HELP)
    return
  }
  const cache = await Cache.open()
  const tools = await Tools.open(await readLock(root), { cache, mirrors: findMirrors, progress })
  const host: MachineHost = { programs: choosePrograms(tools, process.env), cacheFolder: cache.root }
  const machine = await describeHost(await chooseAccelerator(host.programs, cache.root, undefined))
  const work = await mkdtemp(join(tmpdir(), 'orlop-bench-'))
  try {
    if (values.against !== undefined) {
      const sizeOf = values['no-zstd'] ? undefined : (raw: string) => compressedSize(raw, work, tools)
      const wishes = {
        commit: values.against,
        rounds: Number(values.rounds ?? BOOTS),
        hasMemory: !values['no-memory'],
      }
      return await compare({ ...wishes, sizeOf, work, host, progress }, machine)
    }
    const { result, ...times } = await measureBuilds(work, cache, values['no-cold'] !== true)
    const boots = values['no-boot'] !== true
    const sizeOf = async (raw: string) =>
      values['no-zstd'] ? undefined : await compressedSize(raw, work, tools)
    const results: ImageResults = {
      ...(await measureSizes(result)),
      ...times,
      imageBytesZstd: await sizeOf(result.images.raw),
      ...(boots ? await measureBoots(result.images.raw, host) : {}),
      variants: values['no-variants']
        ? undefined
        : await measureVariants({ root, work, cache, host, progress, boots, sizeOf }),
      machine,
    }
    process.stdout.write(`${formatResults(results)}\n\n${formatGoals(imageGoals(results))}\n`)
    await saveResults('image', results)
    await publish(imageSections(results))
  } finally {
    await rm(work, { recursive: true, force: true })
  }
}

async function compare(comparison: Comparison, machine: HostFacts): Promise<void> {
  const { rounds } = comparison
  if (!(Number.isInteger(rounds) && rounds > 0))
    throw new UserError('--rounds must be a whole number above 0')
  const results = { ...(await measureAgainst(comparison)), machine }
  const section = startSection(results)
  process.stdout.write(`${paragraphs(section, unitTable(results), formatGoals(startGoals(results)))}\n`)
  await saveResults('against', results)
}

/** Cold: a cache of its own, empty. Warm: the same call once more. */
async function measureBuilds(work: string, warmCache: Cache, cold: boolean) {
  const build = async (cache: Cache, phases: Phase[]) => {
    const started = performance.now()
    const timed = timedProgress(phases, () => performance.now(), progress)
    const result = await buildImage({ root, cache, out: join(work, 'out'), progress: timed })
    return { result, seconds: (performance.now() - started) / 1000 }
  }
  const buildColdPhases: Phase[] = []
  const cache = cold ? await Cache.open(join(work, 'cache')) : warmCache
  const first = await build(cache, buildColdPhases)
  const { result, seconds } = await build(cache, [])
  const times = cold ? { buildColdSeconds: first.seconds, buildColdPhases } : {}
  return { result, buildWarmSeconds: seconds, ...times }
}

async function measureSizes(result: BuildResult) {
  const { sizes, components, binary, images } = result
  const { startMs } = await measureBinary(binary)
  return {
    imageBytesRaw: sizes.raw,
    imageBytesAllocated: (await stat(images.raw)).blocks * 512,
    rootBytes: sizes.root,
    kernelBytes: sizes.kernel,
    initrdBytes: sizes.initrd,
    binaryBytes: sizes.binary,
    bundleBytes: sizes.bundle,
    binaryStartMs: startMs,
    components,
  }
}

async function compressedSize(raw: string, work: string, tools: Tools): Promise<number> {
  const task = progress.begin('Compressing the raw image with zstd -19')
  const file = join(work, 'image.zst')
  await tools.run('zstd', ['-19', '-T2', '--quiet', '-f', raw, '-o', file])
  const { size } = await stat(file)
  await rm(file)
  task.end(`${(size / 1e6).toFixed(1)} MB`)
  return size
}

async function measureBoots(image: string, host: MachineHost) {
  const task = progress.begin('Booting', { total: BOOTS + 1, unit: 'items' })
  const boots: BootTimes[] = []
  for (let boot = 1; boot <= BOOTS; boot++) {
    const times = await measureBoot(image, host, { idle: boot === BOOTS })
    progress.note(`boot ${boot}: login ${times.login.toFixed(1)} s, complete ${times.complete.toFixed(1)} s`)
    boots.push(times)
    task.advance(1)
  }
  const small = await measureBoot(image, host, { memoryMiB: SMALL_MEMORY_MIB })
  task.advance(1)
  task.end()
  return {
    boots,
    bootToLoginSeconds: median(boots.map(({ login }) => login)),
    bootCompleteSeconds: median(boots.map(({ complete }) => complete)),
    idleMemoryMiB: boots.at(-1)!.idleMemoryMiB!,
    bootComplete512MiBSeconds: small.complete,
  }
}

await runBench('image', main)
