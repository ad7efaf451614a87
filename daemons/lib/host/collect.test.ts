import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import t from 'tap'
import { release } from './collect.ts'

/** With these V8 starts no full collection of its own, and its new space stays far below the heap's bound. */
const FLAGS = [
  '--no-memory-reducer',
  '--no-incremental-marking',
  '--initial-old-space-size=256',
  '--max-semi-space-size=4',
]

/**
 * Does a burst of work, stays busy for 15 looks, and then waits for a full collection. A chain of immediates keeps it
 * busy: between timers the event loop waits, and on a crowded host that wait can be most of a look.
 */
const PROGRAM = `import { constants } from 'node:perf_hooks'
import { setImmediate as turn, setTimeout as sleep } from 'node:timers/promises'
import { getHeapStatistics } from 'node:v8'
import { giveBackWhenQuiet } from '${new URL('collect.ts', import.meta.url)}'
const [LOOK_MS, BUSY_LOOKS, LOOKS_MAX] = [20, 15, 1000]
const size = () => getHeapStatistics().total_physical_size / 2 ** 20
const times = []
new PerformanceObserver(list => {
  for (const { detail, startTime } of list.getEntries())
    if (detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR) times.push(startTime)
}).observe({ entryTypes: ['gc'] })

const first = size()
giveBackWhenQuiet(LOOK_MS)
globalThis.kept = Array.from({ length: 300_000 }, (_, at) => ({ at }))
let looks = 0
setInterval(() => looks++, LOOK_MS).unref()
while (looks < BUSY_LOOKS) await turn()

const [quietSince, grown] = [performance.now(), size() - first]
globalThis.kept = undefined
while (!times.some(time => time >= quietSince) && looks < LOOKS_MAX) await sleep(LOOK_MS)
const whenBusy = times.filter(time => time < quietSince).length
console.log(JSON.stringify({ whenBusy, whenQuiet: times.length - whenBusy, grown, left: size() - first }))`

t.test('a quiet process gives back what a burst has left, and a busy one is not stopped for it', async t => {
  const { stdout } = await promisify(execFile)(process.execPath, [
    ...FLAGS,
    '--input-type=module',
    '--eval',
    PROGRAM,
  ])
  const { whenBusy, whenQuiet, grown, left } = JSON.parse(stdout)
  t.equal(whenBusy, 0, 'no full collection while it is busy')
  t.ok(whenQuiet > 0, 'a full collection once it is quiet')
  t.ok(grown >= 6, `the burst took ${grown} MiB`)
  t.ok(left < 1.5, `${left} MiB of it are left`)
})

t.test('release frees a buffer, unless others share its memory', async t => {
  const [own, whole, pooled] = [Buffer.alloc(100), Buffer.alloc(100), Buffer.from('abc')]
  for (const bytes of [own, own, whole.subarray(1), pooled]) release(bytes)
  t.strictSame([own.length, whole.length, `${pooled}`], [0, 100, 'abc'])
})
