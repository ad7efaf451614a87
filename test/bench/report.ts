import type { HostFacts } from './host.ts'
import { measuredBy, paragraphs, type Target, table } from './tables.ts'
import type { Phase } from './timing.ts'

/** `ImageResults` is bench-results/image.json: one run of `npm run bench:image`. An absent field was not measured. */
export interface ImageResults {
  imageBytesRaw: number
  /** Bytes that the sparse file takes on disk. */
  imageBytesAllocated: number
  imageBytesZstd?: number | undefined
  /** The compressed root with its hash tree. */
  rootBytes: number
  kernelBytes: number
  initrdBytes: number
  binaryBytes: number
  bundleBytes: number
  binaryStartMs: { min: number; median: number }
  buildColdSeconds?: number
  /** In the order in which they ended. */
  buildColdPhases?: Phase[]
  buildWarmSeconds: number
  /** This and `bootCompleteSeconds` are medians of `boots`. */
  bootToLoginSeconds?: number
  bootCompleteSeconds?: number
  boots?: { login: number; complete: number }[]
  idleMemoryMiB?: number
  /** A single boot, which shows that the memory is enough. It is too noisy to stand beside the medians. */
  bootComplete512MiBSeconds?: number
  /** Uncompressed bytes in the root by component. */
  components: Record<string, number>
  /** The default image first, then each variant. */
  variants?: VariantResults[] | undefined
  machine: HostFacts
}

export interface VariantResults {
  name: string
  imageBytesZstd?: number | undefined
  idleMemoryMiB?: number
  /** From power on to an answer by SSH, median. */
  sshSeconds?: number
}

export const GOALS = { zstdBytes: 182e6, minimalZstdBytes: 122e6, idleMemoryMiB: 103, bootToLoginSeconds: 24 }

/** Components shown by name; the rest is one line. */
const COMPONENTS_MAX = 14
/** Sizes follow from the sources and the lock, so they name no host. */
const SIZES_BY = 'Measured by `npm run bench:image`.'

/**
 * `imageSections` returns the sections of docs/measurements.md that the run measured completely. The others keep their
 * figures, and with them the line that says where those were measured.
 */
export function imageSections(results: ImageResults): Record<string, string> {
  const sections = {
    image: results.imageBytesZstd === undefined ? '' : sizeSection(results),
    boot: bootSection(results),
    'variant-sizes': variantSizeSection(results),
  }
  return Object.fromEntries(Object.entries(sections).filter(([, text]) => text !== ''))
}

/** `formatResults` returns the tables for the terminal, which has more than the page, and the sizes even without zstd. */
export function formatResults(results: ImageResults): string {
  const components = componentRows(results.components).map(([name, bytes]) => [name, megabytes(bytes)])
  return paragraphs(
    ...Object.values({ image: sizeSection(results), ...imageSections(results) }),
    table(['in the root, uncompressed', 'size'], components),
    buildSection(results),
    variantBootSection(results),
  )
}

/** `imageGoals` returns the limits that the image is built to. */
export function imageGoals(results: ImageResults): Target[] {
  const minimal = results.variants?.find(({ name }) => name === 'minimal')
  return [
    ['image, zstd -19, bytes', results.imageBytesZstd, '≤', GOALS.zstdBytes],
    ['minimal image, zstd -19, bytes', minimal?.imageBytesZstd, '≤', GOALS.minimalZstdBytes],
    ['boot to login, s', results.bootToLoginSeconds, '≤', GOALS.bootToLoginSeconds],
    ['memory when idle, MiB', results.idleMemoryMiB, '≤', GOALS.idleMemoryMiB],
  ]
}

/** `sectionOf` returns the text between the markers of a bench. */
export function sectionOf(page: string, bench: string): string {
  return page.slice(...boundsOf(page, bench)).trim()
}

/** `replaceTable` replaces the text between the markers of a bench, and leaves the rest of the page alone. */
export function replaceTable(page: string, text: string, bench = 'image'): string {
  const [begin, end] = boundsOf(page, bench)
  return `${page.slice(0, begin)}\n\n${text}\n\n${page.slice(end)}`
}

function boundsOf(page: string, bench: string): [begin: number, end: number] {
  const [first, last] = [`<!-- bench:${bench} -->`, `<!-- /bench:${bench} -->`]
  const [begin, end] = [page.indexOf(first), page.indexOf(last)]
  if (begin < 0 || end < begin) throw new Error(`the page lacks ${first} … ${last}`)
  return [begin + first.length, end]
}

function sizeSection(results: ImageResults): string {
  const sizes = [
    ['raw image', megabytes(results.imageBytesRaw)],
    ['raw image on disk (sparse)', megabytes(results.imageBytesAllocated)],
    ['raw image, zstd -19', megabytes(results.imageBytesZstd)],
    ['root (erofs and hash tree)', megabytes(results.rootBytes)],
    ['kernel', megabytes(results.kernelBytes)],
    ['initrd', megabytes(results.initrdBytes)],
    ['JavaScript in the orlop binary', `${(results.bundleBytes / 1000).toFixed(0)} kB`],
  ]
  return paragraphs(measuredBy('image', results.machine), table(['what', 'size'], sizes))
}

function bootSection(results: ImageResults): string {
  const { bootToLoginSeconds, bootCompleteSeconds, idleMemoryMiB, binaryStartMs } = results
  if (bootToLoginSeconds === undefined || bootCompleteSeconds === undefined || idleMemoryMiB === undefined)
    return ''
  const rows = [
    ['boot to login', seconds(bootToLoginSeconds)],
    ['boot until the slot is marked good', seconds(bootCompleteSeconds)],
    ['memory in use when idle, of 1 GiB', `${idleMemoryMiB.toFixed(0)} MiB`],
    [
      'start of the orlop binary on the host (`slotctl --help`), median',
      `${binaryStartMs.median.toFixed(0)} ms`,
    ],
  ]
  return paragraphs(
    measuredBy('image', results.machine),
    table(['what', 'measured'], rows),
    results.bootComplete512MiBSeconds === undefined ? '' : 'The image also boots with 512 MiB of memory.',
  )
}

function buildSection({
  buildColdSeconds,
  buildColdPhases = [],
  buildWarmSeconds,
  machine,
}: ImageResults): string {
  if (buildColdSeconds === undefined) return ''
  const phases = [...Map.groupBy(buildColdPhases, ({ title }) => title)]
    .map(([title, runs]) => ({ title, sum: runs.reduce((sum, run) => sum + run.seconds, 0) }))
    .filter(({ sum }) => sum >= 1)
    .map(({ title, sum }) => [title, `${sum.toFixed(0)} s`])
  const builds = [
    ['nothing cached, with downloads', seconds(buildColdSeconds)],
    ['nothing changed', seconds(buildWarmSeconds)],
  ]
  return paragraphs(
    measuredBy('image', machine),
    table(['build', 'takes'], builds),
    table(['phase of a build with nothing cached', 'takes'], phases),
  )
}

function variantSizeSection({ variants: [, ...variants] = [] }: ImageResults): string {
  const rows = variants.flatMap(({ name, imageBytesZstd }) =>
    imageBytesZstd === undefined ? [] : [[name, megabytes(imageBytesZstd)]],
  )
  return rows.length === 0 ? '' : paragraphs(SIZES_BY, table(['variant', 'raw image, zstd -19'], rows))
}

/** Only differences: the default image's own figures stand in the section of boots. */
function variantBootSection({ variants: [base, ...variants] = [], machine }: ImageResults): string {
  const rows = variants.flatMap(({ name, idleMemoryMiB, sshSeconds }) => {
    if (idleMemoryMiB === undefined || sshSeconds === undefined) return []
    const [memory, time] = [idleMemoryMiB - base!.idleMemoryMiB!, sshSeconds - base!.sshSeconds!]
    return [[name, `${signed(memory)} MiB`, `${signed(time)} s`]]
  })
  const headings = ['variant, compared with the default image', 'memory when idle', 'boot until SSH answers']
  return rows.length === 0 ? '' : paragraphs(measuredBy('image', machine), table(headings, rows))
}

function componentRows(components: Record<string, number>): [string, number][] {
  const all = Object.entries(components).toSorted((a, b) => b[1] - a[1])
  const rest = all.slice(COMPONENTS_MAX)
  const shown = all.slice(0, COMPONENTS_MAX)
  if (rest.length > 0) shown.push([`${rest.length} others`, rest.reduce((sum, [, bytes]) => sum + bytes, 0)])
  return [...shown, ['together', all.reduce((sum, [, bytes]) => sum + bytes, 0)]]
}

function megabytes(bytes: number | undefined): string {
  return bytes === undefined ? '–' : `${(bytes / 1e6).toFixed(1)} MB`
}

function seconds(value: number): string {
  return `${value.toFixed(1)} s`
}

function signed(value: number): string {
  const rounded = Math.round(value)
  return `${rounded < 0 ? '−' : '+'}${Math.abs(rounded)}`
}
