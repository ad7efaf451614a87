// The cost of reading user data: how the cost grows with the size, and the peak memory for the costliest shapes.
// Times are CPU times, so a busy host matters little. The status is 1 if a shape passes the cap.
import { GCProfiler, getHeapStatistics } from 'node:v8'
import { compileConfig } from '../../daemons/cloudinit/config.ts'
import { describeHost } from './host.ts'
import { formatGoals } from './tables.ts'
import { median } from './timing.ts'
import { SHAPES, USUAL } from './user-data/shapes.ts'
import { CAP_MIB, HEAP_MIB, validate } from './user-data/validate.ts'

const TIMES = [1, 10, 100]
const ROUNDS = 5
/** Each round reads the usual configuration this often, or a larger one less often. */
const ROUND_TIMES = 1000
const ANSWER_SHOWN_MAX = 70

/** The cost of one reading in a warm process, which leaves out the start of Node. */
function readingCost(text: string, repeats: number): { ms: number; allocatedMB: number } {
  const bytes = Buffer.from(text)
  const rounds = Array.from({ length: ROUNDS }, () => {
    const profiler = new GCProfiler()
    profiler.start()
    const [used, cpu] = [getHeapStatistics().used_heap_size, process.cpuUsage()]
    for (let count = 0; count < repeats; count++) {
      const [finding] = compileConfig(bytes, { substitutes: { private_ipv4: '10.0.0.1' } }).findings
      if (finding !== undefined) throw new Error(`the usual configuration is invalid: ${finding.message}`)
    }
    const { user, system } = process.cpuUsage(cpu)
    let allocated = getHeapStatistics().used_heap_size - used
    for (const { beforeGC, afterGC } of profiler.stop().statistics)
      allocated += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
    return { ms: (user + system) / 1000 / repeats, allocatedMB: allocated / 1e6 / repeats }
  })
  return { ms: median(rounds.map(({ ms }) => ms)), allocatedMB: median(rounds.map(one => one.allocatedMB)) }
}

const row = (...cells: (string | number)[]) => console.log(`| ${cells.join(' | ')} |`)
const host = await describeHost('none')
console.log(`${host.cores} cores of ${host.cpu}, Node ${host.node}; load before ${host.loadBefore}\n`)

row('format', 'size', 'kB', 'reading, CPU ms', 'allocated, MB', '`--validate`, CPU s', 'its peak, MiB')
console.log('|---|---:|---:|---:|---:|---:|---:|')
for (const [format, usual] of Object.entries(USUAL))
  for (const times of TIMES) {
    const text = usual(times)
    const { ms, allocatedMB } = readingCost(text, ROUND_TIMES / times)
    const { cpuSeconds, peakMiB } = validate(text)
    const kB = Math.round(text.length / 1000)
    row(
      format,
      `${times}×`,
      kB,
      ms.toFixed(2),
      allocatedMB.toFixed(2),
      cpuSeconds.toFixed(1),
      Math.round(peakMiB),
    )
  }

console.log('')
row('shape', 'MB', 'CPU s', 'peak, MiB', `with a heap of ${HEAP_MIB} MiB`, 'answer')
console.log('|---|---:|---:|---:|---:|---|')
let highest = 0
for (const [shape, make] of Object.entries(SHAPES)) {
  const input = make()
  const [free, capped] = [validate(input), validate(input, HEAP_MIB)]
  const answer = free.line.replace(/^line [\d:]+ /, '').slice(0, ANSWER_SHOWN_MAX) || 'valid'
  const peaks = [free.peakMiB, capped.peakMiB].map(Math.round)
  row(shape, (input.length / 1e6).toFixed(1), free.cpuSeconds.toFixed(1), ...peaks, answer)
  highest = Math.max(highest, ...peaks)
}
console.log(`\n${formatGoals([['highest peak, MiB', highest, '≤', CAP_MIB]])}`)
if (highest > CAP_MIB) process.exitCode = 1
