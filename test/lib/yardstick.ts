import { availableParallelism } from 'node:os'
import { Worker } from 'node:worker_threads'

const ROUNDS = 12
const RECORDS = 10_000
/** `THREAD_TIMEOUT_MS` bounds each wait for the second thread. A host that slow gets the largest pace anyway. */
const THREAD_TIMEOUT_MS = 10_000
/** The second thread reports in two cells of shared memory: that it has started, and its time. */
const STARTED = 0
const TOOK_MS = 1

/**
 * `timeYardstick` returns the milliseconds that a fixed piece of work takes on two threads at once. One thread would
 * find the idle core beside a busy process, and miss that the tests have only half of the host.
 */
export function timeYardstick(): number {
  if (availableParallelism() < 2) return 2 * timeWork(ROUNDS, RECORDS)
  const cells = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT))
  const program = `
    const cells = process.getBuiltinModule('node:worker_threads').workerData
    const report = (cell, value) => { Atomics.store(cells, cell, value); Atomics.notify(cells, cell) }
    report(${STARTED}, 1)
    report(${TOOK_MS}, Math.ceil((${timeWork})(${ROUNDS}, ${RECORDS})))`
  new Worker(program, { eval: true, workerData: cells, execArgv: [] }).unref()
  Atomics.wait(cells, STARTED, 0, THREAD_TIMEOUT_MS)
  const ownMs = timeWork(ROUNDS, RECORDS)
  Atomics.wait(cells, TOOK_MS, 0, THREAD_TIMEOUT_MS)
  return Math.max(ownMs, Atomics.load(cells, TOOK_MS) || THREAD_TIMEOUT_MS)
}

/**
 * `timeWork` allocates, branches and misses caches, as Node and QEMU do. A loop of multiplications runs at full speed on
 * a host that needs half as long again for a boot. The function is sent to a thread as text, so it uses no outer name.
 */
function timeWork(rounds: number, records: number): number {
  const began = performance.now()
  for (let round = 0; round < rounds; round++) {
    const list = Array.from({ length: records }, (_, at) => ({ key: `/${Math.imul(at, 2_654_435_761)}`, at }))
    const copy: typeof list = JSON.parse(JSON.stringify(list))
    if (new Set(copy.map(({ key }) => key).sort()).size !== records) throw new Error('the yardstick is wrong')
  }
  return performance.now() - began
}
