import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import type { Progress } from '#lib/progress.ts'
import type { Cache } from '../../build/cache/host/cache.ts'
import { buildImage } from '../../build/host/image.ts'
import { readVariants } from '../../build/variants/host/read.ts'
import { Machine, type MachineHost } from '../../build/vm/machine/host/machine.ts'
import { buildReleased, releasedIsMissing } from '../lib/released.ts'
import { BOOT_TIMEOUT_MS, measureIdleMemory } from './boots.ts'
import type { VariantResults } from './report.ts'
import { median } from './timing.ts'

const BOOTS = 5
/** The image without a variant has this name. */
const DEFAULT = 'default'
/** Time and memory depend on the host, so the first release boots too, as a baseline. Only the terminal shows it. */
const RELEASED = 'first release'

export interface VariantsContext {
  root: string
  work: string
  cache: Cache
  host: MachineHost
  progress: Progress
  /** Returns the compressed size of an image, unless sizes are left out. */
  sizeOf: (raw: string) => Promise<number | undefined>
  boots: boolean
}

interface Subject {
  raw: string
  results: VariantResults
}

/** `measureVariants` returns the default image first, without its size, and then each variant. */
export async function measureVariants(context: VariantsContext): Promise<VariantResults[]> {
  const { root, work, cache, progress, sizeOf, boots } = context
  const subjects: Subject[] = []
  for (const name of [DEFAULT, ...(await readVariants(root)).map(({ id }) => id)]) {
    const variant = name === DEFAULT ? undefined : name
    const { raw } = (await buildImage({ root, cache, out: join(work, 'variants'), progress, variant })).images
    const imageBytesZstd = name === DEFAULT ? undefined : await sizeOf(raw)
    subjects.push({ raw, results: { name, imageBytesZstd } })
  }
  if (boots && !releasedIsMissing) {
    const task = progress.begin('Building the first release')
    subjects.push({ raw: await buildReleased(join(work, 'released')), results: { name: RELEASED } })
    task.end()
  }
  if (boots) await measureMachines(subjects, context)
  return subjects.map(({ results }) => results).filter(({ name }) => name !== RELEASED)
}

/** The images boot in turns, so that a slow minute of the host does not count against one of them. */
async function measureMachines(
  subjects: readonly Subject[],
  { host, work, progress }: VariantsContext,
): Promise<void> {
  await using idle = new AsyncDisposableStack()
  const seconds = subjects.map((): number[] => [])
  const machines: Machine[] = []
  for (let boot = 1; boot <= BOOTS; boot++)
    for (const [index, { raw, results }] of subjects.entries()) {
      await using turn = new AsyncDisposableStack()
      const folder = turn.adopt(await mkdtemp(join(work, 'machine-')), path => rm(path, { recursive: true }))
      const started = performance.now()
      const machine = turn.use(
        await Machine.start({ name: 'bench', folder, disk: { base: raw, format: 'raw' } }, host),
      )
      // A connection that is opened before the guest has a network waits for seconds until QEMU tries it again.
      await machine.console.waitBoot(1, ({ login }) => login === true, {
        timeoutMs: BOOT_TIMEOUT_MS,
        what: 'a login prompt',
      })
      await machine.ssh.waitReady(BOOT_TIMEOUT_MS)
      const taken = (performance.now() - started) / 1000
      seconds[index]!.push(taken)
      progress.note(`${results.name}, boot ${boot}: SSH answers after ${taken.toFixed(1)} s`)
      if (boot < BOOTS) continue
      // The last machine of each image stays, idle, so that all take their samples of memory at once.
      await machine.waitBoot({ count: 1, timeoutMs: BOOT_TIMEOUT_MS })
      idle.use(turn.move())
      machines.push(machine)
    }
  const memory = await Promise.all(machines.map(measureIdleMemory))
  for (const [index, { results }] of subjects.entries()) {
    results.idleMemoryMiB = memory[index]!
    results.sshSeconds = median(seconds[index]!)
    progress.note(
      `${results.name}: SSH after ${results.sshSeconds.toFixed(1)} s, ${memory[index]} MiB when idle`,
    )
  }
}
