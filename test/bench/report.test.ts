import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import { settledMemory } from './boots.ts'
import { withFigures, withHeadlines } from './headlines.ts'
import { formatHttp, httpGoals } from './http/report.ts'
import { publish, ROOT } from './output.ts'
import {
  formatResults,
  type ImageResults,
  imageGoals,
  imageSections,
  replaceTable,
  sectionOf,
} from './report.ts'
import { formatServer, serverGoals } from './server/report.ts'
import { firstStartSection } from './start/report.ts'
import { formatGoals, isMissed, measuredBy } from './tables.ts'
import { median, type Phase, timedProgress } from './timing.ts'
import { formatUpdates, updateGoals } from './update/report.ts'

/** Of a run with --no-cold --no-variants --no-zstd --no-boot. */
const bare: ImageResults = {
  imageBytesRaw: 1_496_317_952,
  imageBytesAllocated: 200e6,
  rootBytes: 150e6,
  kernelBytes: 12e6,
  initrdBytes: 4e6,
  binaryBytes: 100e6,
  bundleBytes: 12_345,
  binaryStartMs: { min: 40.2, median: 41.7 },
  buildWarmSeconds: 3.21,
  components: Object.fromEntries(Array.from({ length: 20 }, (_, index) => [`part${index}`, 1e6 * index])),
  machine: {
    cpu: 'A processor',
    cores: 2,
    memoryMiB: 8000,
    kernel: '6.12.1',
    accelerator: 'tcg',
    node: '24.0.0',
    loadBefore: 0.1,
  },
}

const { machine } = bare
const defaultAlone: ImageResults = {
  ...bare,
  imageBytesZstd: 180.6e6,
  bootToLoginSeconds: 22.04,
  bootCompleteSeconds: 25.6,
  idleMemoryMiB: 99.2,
  bootComplete512MiBSeconds: 20,
}
const whole: ImageResults = {
  ...defaultAlone,
  buildColdSeconds: 100,
  buildColdPhases: [
    { title: 'Unpacking', seconds: 6 },
    { title: 'Choosing', seconds: 0.4 },
    { title: 'Unpacking', seconds: 15 },
  ],
  variants: [
    { name: 'default', idleMemoryMiB: 103.2, sshSeconds: 18 },
    { name: 'minimal', imageBytesZstd: 117e6, idleMemoryMiB: 100, sshSeconds: 23 },
  ],
}
const server = {
  machines: 10_000,
  checksPerSecond: 7465,
  p99Ms: 47.6,
  listMs: 81.8,
  rssMiB: 219,
  steady: { rate: 5000, reached: 5000, p50Ms: 1.1 },
  cpuMicrosPerCheck: 129,
  listMedianMs: 20,
  machine,
}
const turn = (requestsPerSecond: number) => ({
  requestsPerSecond,
  p99Ms: 2,
  cpuMicros: 1e6 / requestsPerSecond,
})
const http = {
  cases: [{ method: 'GET', turns: { ours: [90_000, 10_000, 80_000].map(turn), theirs: [turn(40_000)] } }],
  connections: 64,
  rounds: 3,
  seconds: 1,
  machine: { ...machine, accelerator: 'none' },
}
const oneLine = {
  id: 'daemon-change',
  what: 'one more line in a daemon',
  goal: { bytes: 400_000, ofCasync: 1 / 4 },
  bytes: 160_400,
  chunkBytes: 200_000,
  casyncBytes: 600_000,
  fullBytes: 170e6,
  seconds: 2,
  hashSeconds: 6,
  memoryMiB: 40,
  chunkMemoryMiB: 25,
  versions: undefined,
  compressSeconds: 11,
}
const updates = {
  cases: [oneLine],
  compressSeconds: 160,
  resumed: { bytes: 106, wholeBytes: 100 },
  twice: undefined,
  machine,
}
const pagesIn = root =>
  Promise.all(
    ['docs/measurements.md', 'docs/numbers.md', 'README.md'].map(path => readFile(join(root, path), 'utf8')),
  )
const [page, numbers, readme] = await pagesIn(ROOT)
const checkout = { 'README.md': readme, docs: { 'measurements.md': page, 'numbers.md': numbers } }

t.test('the headlines and the README agree with the tables', async t => {
  t.equal(numbers, withHeadlines(numbers, page), 'docs/numbers.md')
  t.equal(readme, withFigures(readme, numbers), 'README.md')
})

t.test('a bench refreshes its sections, and writes no goal', async t => {
  const root = t.testdir(checkout)
  const others = { http: formatHttp(http), update: formatUpdates(updates) }
  await publish({ ...imageSections(whole), ...others }, root)
  const [fresh] = await pagesIn(root)
  t.equal(sectionOf(fresh, 'http'), others.http)
  t.equal(sectionOf(fresh, 'etcd'), sectionOf(page, 'etcd'))
  t.notMatch(fresh, /goal|reached|missed|undefined|NaN/)
})

t.test('the headlines change only when all are of one commit and one host', async t => {
  const root = t.testdir(checkout)
  const here = { ...machine, commit: '0123abcd' }
  const again = name => sectionOf(page, name).replace(/.*/, measuredBy(name, here))
  const containers = { app: { one: 70.4, all: 150 }, docker: { one: 60, all: 120 } }
  const start = machine =>
    firstStartSection({ seconds: 200.2, idleMemoryMiB: [1, 150.3, 900], containers, machine })
  const { image } = imageSections({ ...whole, machine: here })
  const others = ['deploy', 'update-fixes', 'etcd-v3'].map(name => [name, again(name)])
  await publish({ image, ...Object.fromEntries(others) }, root)
  for (const other of [{ commit: '4567abcd' }, { commit: undefined }, { cpu: 'Another' }]) {
    await publish({ start: start({ ...here, ...other }) }, root)
    t.strictSame((await pagesIn(root)).slice(1), [numbers, readme], JSON.stringify(other))
  }
  await publish({ start: start(here) }, root)
  for (const text of (await pagesIn(root)).slice(1))
    t.match(
      text,
      /at 0123abcd on 2 cores of A processor, without KVM:.* 181 MB,.* 200 s .* 150 MiB idle; 221 MiB .* \d+ s; \d+ s with Docker Swarm/s,
    )
  await t.rejects(
    publish({ start: measuredBy('start', here) }, root),
    /bench:start has no row 'the whole start'/,
  )
})

t.test('a run replaces only the sections that it measured completely', t => {
  const written = (results: ImageResults) => Object.keys(imageSections(results))
  t.strictSame(written(bare), [])
  t.strictSame(written(defaultAlone), ['image', 'boot'])
  const variants = [{ name: 'default' }, { name: 'minimal', imageBytesZstd: 1 }]
  t.strictSame(written({ ...bare, imageBytesZstd: 1, variants }), ['image', 'variant-sizes'])
  t.strictSame(written(whole), ['image', 'boot', 'variant-sizes'])
  t.match(formatResults(bare), '| raw image, zstd -19 | – |', 'the terminal shows the rest')
  t.end()
})

t.test('each figure of the image stands once', t => {
  const [sections, terminal] = [imageSections(whole), formatResults(whole)]
  t.match(terminal, '| 6 others | 15.0 MB |\n| together | 190.0 MB |')
  t.match(sections.boot, '| boot to login | 22.0 s |')
  t.match(terminal, /---:\|\n\| Unpacking \| 21 s \|\n\n/, 'a phase that ran twice is one row')
  t.match(sections['variant-sizes'], /---:\|\n\| minimal \| 117\.0 MB \|$/)
  t.match(terminal, /---:\|\n\| minimal \| −3 MiB \| \+5 s \|$/)
  t.end()
})

t.test('the other tables', t => {
  t.match(formatHttp(http), '| GET | 80000 | 40000 | 2.00 | 12.5 | 25.0 | 2.00 | 2.00 |')
  t.match(
    formatHttp(http),
    'by `npm run bench:http` on 2 cores of A processor, 8000 MiB of memory, Linux 6.12.1, Node',
  )
  t.match(formatServer(server), '| latency at 5000 checks a second, p99 | 47.6 ms |')
  t.match(formatUpdates(updates), '| one more line in a daemon | 0.160 | 0.200 | 0.600 | 170.000 | 40 | 25 |')
  t.end()
})

t.test('goals are reached or missed, if they were measured', t => {
  t.strictSame(formatGoals(imageGoals({ ...defaultAlone, imageBytesZstd: 183e6 })).split('\n'), [
    'missed: image, zstd -19, bytes: 183000000, goal ≤ 182000000',
    'reached: boot to login, s: 22.04, goal ≤ 24',
    'reached: memory when idle, MiB: 99.2, goal ≤ 103',
  ])
  t.strictSame(serverGoals(server).map(isMissed), [false, true, false])
  t.strictSame(httpGoals(http).map(isMissed), [false])
  t.strictSame(updateGoals(updates).map(isMissed), [true, true, false, true, false])
  t.end()
})

t.test('only what stands between the markers is replaced', t => {
  const old = 'a\n<!-- bench:image -->\nold\n<!-- /bench:image -->\nb\n'
  const expected = 'a\n<!-- bench:image -->\n\nnew\n\n<!-- /bench:image -->\nb\n'
  t.equal(replaceTable(old, 'new'), expected)
  t.equal(replaceTable(expected, 'new'), expected)
  t.throws(() => replaceTable(old, 'new', 'fleet'), /lacks <!-- bench:fleet -->/)
  t.end()
})

t.test('medians, phases, memory', t => {
  t.equal(median([3, 1, 2]), 2)
  t.equal(median([4, 1]), 4)
  t.throws(() => median([]), RangeError)
  const phases: Phase[] = []
  let now = 0
  const next = { begin: () => ({ advance: () => undefined, end: () => undefined }), note: () => undefined }
  const progress = timedProgress(phases, () => now, next)
  const task = progress.begin('work')
  now = 1500
  task.end()
  t.strictSame(phases, [{ title: 'work', seconds: 1.5 }])
  const sample = (available: number) => `MemTotal: 1048576 kB\nMemFree: 1 kB\nMemAvailable: ${available} kB\n`
  t.equal(settledMemory([1, 1, 1, 1, 524288, 524288, 524288, 524288, 0, 0].map(sample).join('')), 512)
  t.throws(() => settledMemory(''), RangeError)
  t.end()
})
