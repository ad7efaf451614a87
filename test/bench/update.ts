import { cp, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { buildBinary } from '../../build/bundle/host/binary.ts'
import { Cache } from '../../build/cache/host/cache.ts'
import { terminalProgress } from '../../build/cli/terminal.ts'
import { findMirrors } from '../../build/deb/host/apt.ts'
import { readLock } from '../../build/deb/host/repository.ts'
import { buildSlot } from '../../build/host/image.ts'
import { Tools } from '../../build/tools/host/tools.ts'
import { describeHost } from './host.ts'
import { publish, ROOT as root, runBench, saveResults } from './output.ts'
import { formatGoals, paragraphs } from './tables.ts'
import { type Phase, timedProgress } from './timing.ts'
import { CASES, type Edit } from './update/cases.ts'
import { casyncBytes } from './update/casync.ts'
import {
  formatTimes,
  formatUpdates,
  type UpdateCase,
  type UpdateResults,
  updateGoals,
  updateSections,
} from './update/report.ts'
import { type Files, filesOf, tryUpdate } from './update/trial.ts'

const HELP = `Measures what updates cost: bytes beside casync, time, memory.

usage: npm run bench:update [-- --case ID]... [-- --quick]

--quick compresses with lz4, for a trial run: its numbers are not those of releases.
Writes bench-results/update.json and each section of docs/measurements.md whose cases were all measured.
`
const SLOT_BYTES = 512 * 1024 * 1024
/** The two steps in which a root is compressed. */
const COMPRESSING = ['Compressing the root file system', 'Adding our programs to the root file system']
const RUN = `${Date.now()}\n`
const progress = terminalProgress(process.stderr, () => performance.now())
/** `SOURCES` lists the paths that a build reads. */
const SOURCES = [
  'image',
  'kernel-config',
  'build',
  'daemons',
  'update-engine',
  'package.json',
  'package-lock.json',
  'tsconfig.json',
]

/** A version, and how long its root took to be compressed: 0 when it was there. */
interface Built {
  files: Files
  compressSeconds: number
  versions: string | undefined
}

async function main(): Promise<void> {
  const { values } = parseArgs({
    options: {
      case: { type: 'string', multiple: true },
      quick: { type: 'boolean' },
      help: { type: 'boolean', short: 'h' },
    },
  })
  if (values.help) {
    process.stdout.write(HELP)
    return
  }
  const host = await describeHost('none')
  const work = await mkdtemp(join(tmpdir(), 'orlop-bench-'))
  try {
    const cache = await Cache.open()
    const lock = await readLock(root)
    const context = { cache, mirrors: findMirrors, progress }
    const originals = await Tools.open(lock, context, 'originals')
    const { path: binary } = await buildBinary({
      root,
      cache,
      tools: await Tools.open(lock, context),
      progress,
    })
    const build = buildVersion.bind(undefined, { work, cache, quick: values.quick === true })
    const old = await build('1.0.0')
    const found: UpdateResults = {
      cases: [],
      compressSeconds: old.compressSeconds,
      resumed: undefined,
      twice: undefined,
      machine: host,
    }
    const chosen = CASES.filter(({ id }) => values.case?.includes(id) ?? true)
    for (const { base, change, isEmpty, isBuiltByCopy, ...one } of chosen) {
      progress.note(one.what)
      const { files, compressSeconds } = await build('1.0.1', change)
      const earlier = base ? await build('1.0.0', base, isBuiltByCopy) : old
      const before = isEmpty ? undefined : earlier.files
      const place = { binary, work, slotBytes: SLOT_BYTES }
      const taken = await tryUpdate(before, files, place)
      const chunks = before ? await tryUpdate(before, files, { ...place, lacksPatch: true }) : taken
      const casync = before && (await casyncBytes(allOf(before), allOf(files), work, originals))
      const fullBytes = files.root.length + files.vmlinuz.length + files.initrd.length
      const measured: UpdateCase = {
        ...one,
        ...taken,
        versions: earlier.versions,
        chunkBytes: chunks.bytes,
        chunkMemoryMiB: chunks.memoryMiB,
        casyncBytes: casync,
        fullBytes,
        compressSeconds,
      }
      found.cases.push(measured)
      // A whole run takes long, and one that is cut short keeps what it has.
      await saveResults('update', found)
      if (!isEmpty) continue
      const again = await tryUpdate(undefined, files, { ...place, killAt: taken.bytes / 2 })
      found.resumed = { bytes: again.bytes, wholeBytes: taken.bytes }
      found.twice = await tryTwice(old.files, place)
    }
    await report(found, values.quick === true)
  } finally {
    await rm(work, { recursive: true, force: true })
  }
}

async function report(found: UpdateResults, isQuick: boolean): Promise<void> {
  const goals = formatGoals(updateGoals(found))
  process.stdout.write(`${paragraphs(formatUpdates(found), formatTimes(found), goals)}\n`)
  await saveResults('update', found)
  const sections = updateSections(found)
  if (Object.keys(sections).length > 0 && !isQuick) await publish(sections)
}

async function buildVersion(
  { work, cache, quick }: { work: string; cache: Cache; quick: boolean },
  version: string,
  change?: Edit,
  isBuiltByCopy = false,
): Promise<Built> {
  const copy = join(work, 'sources')
  await copySources(copy)
  const said = await change?.(copy)
  const phases: Phase[] = []
  const timed = timedProgress(phases, () => performance.now(), progress)
  const build: typeof buildSlot = isBuiltByCopy
    ? (await import(join(copy, 'build/host/image.ts'))).buildSlot
    : buildSlot
  const parts = await build({ root: copy, version, cache, progress: timed, quick })
  await rm(copy, { recursive: true })
  const compressSeconds = phases
    .filter(({ title }) => COMPRESSING.includes(title))
    .reduce((sum, { seconds }) => sum + seconds, 0)
  return {
    files: await filesOf(parts),
    compressSeconds,
    versions: typeof said === 'string' ? said : undefined,
  }
}

/** All that a slot holds, as one image for casync. */
function allOf({ root, vmlinuz, initrd }: Files): Buffer {
  return Buffer.concat([root, vmlinuz, initrd])
}

/** An update of a root that is twice as large, and of which each half is the image. */
async function tryTwice(
  files: Files,
  place: { binary: string; work: string },
): Promise<{ rootBytes: number; memoryMiB: number }> {
  const other = Buffer.from(files.root).map(byte => byte ^ 0x55)
  const old = { ...files, root: Buffer.concat([files.root, other]) }
  const fresh = { ...files, root: Buffer.from(old.root) }
  fresh.root.fill(1, files.root.length, files.root.length + 1_000_000)
  const { memoryMiB } = await tryUpdate(old, fresh, { ...place, slotBytes: 2 * SLOT_BYTES })
  return { rootBytes: fresh.root.length, memoryMiB }
}

async function copySources(folder: string): Promise<void> {
  await mkdir(folder)
  for (const name of SOURCES) await cp(join(root, name), join(folder, name), { recursive: true })
  await symlink(join(root, 'node_modules'), join(folder, 'node_modules'))
  // So that the first root of this run is compressed as a whole, whatever the cache has.
  await writeFile(join(folder, 'image/overlay/usr/lib/orlop/bench'), RUN)
}

await runBench('update', main)
