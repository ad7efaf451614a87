import { spawnSync } from 'node:child_process'
import { join } from 'node:path'

/** No user data may make `--validate` use more. */
export const CAP_MIB = 256
/** The limit on V8's heap that leaves the rest of the cap to Node itself. */
export const HEAP_MIB = 160

const MAIN = join(import.meta.dirname, '../../../daemons/cloudinit/main.ts')
/** Reports the peak from /proc, because that of getrusage starts at the size of the parent. */
const REPORTER = `
  import { readFileSync, writeSync } from 'node:fs'
  process.on('exit', () => {
    const [, peakKiB] = /VmHWM:\\s*(\\d+)/.exec(readFileSync('/proc/self/status', 'latin1'))
    const { user, system } = process.cpuUsage()
    writeSync(3, JSON.stringify({ peakMiB: peakKiB / 1024, cpuSeconds: (user + system) / 1e6 }))
  })`

/** One run of `coreos-cloudinit --validate`. */
export interface Validation {
  status: number | null
  /** The first line that it printed. */
  line: string
  /** The most resident memory of the process; infinite if it crashed. */
  peakMiB: number
  cpuSeconds: number
}

/** Validates user data in a process of its own, with a limit on its heap if one is given. */
export function validate(input: string | Buffer, heapMiB?: number): Validation {
  const limit = heapMiB === undefined ? [] : [`--max-old-space-size=${heapMiB}`]
  const reporter = `data:text/javascript,${encodeURIComponent(REPORTER)}`
  const { status, stdout, stderr, output } = spawnSync(
    process.execPath,
    [...limit, '--import', reporter, MAIN, '--validate', '-'],
    // Coverage, which the tests' environment may ask for, takes memory too.
    { input, env: { NODE_V8_COVERAGE: '' }, stdio: ['pipe', 'pipe', 'pipe', 'pipe'], encoding: 'utf8' },
  )
  const cost = output[3]
    ? JSON.parse(output[3])
    : { peakMiB: Number.POSITIVE_INFINITY, cpuSeconds: Number.NaN }
  return { status, line: (stdout + stderr).split('\n', 1)[0]!, ...cost }
}
