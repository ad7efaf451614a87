import { readdirSync, readFileSync } from 'node:fs'
import { descriptorsMax } from '#lib/host/descriptors.ts'
import type { ProcessFacts } from '../metrics.ts'
import type { VariableFacts } from '../variables.ts'

const MICROSECONDS = 1e6
const MS = 1000

/** `processFacts` returns the kernel's statistics for this process. */
export function processFacts(): ProcessFacts {
  const { user, system } = process.cpuUsage()
  const { rss } = process.memoryUsage()
  return {
    cpuSeconds: (user + system) / MICROSECONDS,
    residentBytes: rss,
    virtualBytes: kilobytes('/proc/self/status', /^VmSize:\s+(\d+) kB$/m),
    startedAtSeconds: Math.round(Date.now() / MS - process.uptime()),
    openFiles: attempt(() => readdirSync('/proc/self/fd').length),
    openFilesMax: descriptorsMax(),
  }
}

/** `variableFacts` returns the process data for `/debug/vars`. */
export function variableFacts(): VariableFacts {
  const { rss, heapTotal, heapUsed, external } = process.memoryUsage()
  return {
    commandLine: process.argv,
    openFilesMax: descriptorsMax(),
    memory: { residentBytes: rss, heapBytes: heapTotal, heapUsedBytes: heapUsed, externalBytes: external },
  }
}

function kilobytes(path: string, pattern: RegExp): number | undefined {
  const value = attempt(() => numberIn(path, pattern))
  return value === undefined ? undefined : value * 1024
}

function numberIn(path: string, pattern: RegExp): number | undefined {
  const found = pattern.exec(readFileSync(path, 'utf8'))
  return found === null ? undefined : Number(found[1])
}

/** A value that cannot be read is left out of the metrics. */
function attempt(read: () => number | undefined): number | undefined {
  try {
    return read()
  } catch {
    return undefined
  }
}
