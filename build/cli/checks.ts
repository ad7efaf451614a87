import { printable } from '#lib/printable.ts'
import { counted } from '#lib/text/words.ts'
import { MEMORY_MIB } from '../vm/machine/plan.ts'
import { formatBytes } from './terminal.ts'

/** One result of `orlop doctor`. With a `warning` Orlop works, though perhaps slowly or not for long. */
export type Check =
  | { name: string; status: 'ok'; found: string }
  | { name: string; status: 'warning' | 'failed'; found: string; cure: string }

const MIB = 1024 * 1024
/** QEMU's own memory beside that of its guest. */
const QEMU_MIB = 200
/** A build needs about this much. It ends before the machines start. */
const BUILD_MIB = 1024

/** The lines of a check, with the cure below it. */
export function checkLines(check: Check): string[] {
  const head = `${check.status.padEnd(7)}  ${check.name.padEnd(6)}  `
  const line = `${head}${printable(check.found)}`
  return check.status === 'ok' ? [line] : [line, `${' '.repeat(head.length)}fix: ${printable(check.cure)}`]
}

/** Compares the available memory with the needs of a build and of the machines that are still to start. */
export function judgeMemory(availableBytes: number, machines: number, eachMiB = MEMORY_MIB): Check {
  const name = 'memory'
  const availableMiB = Math.floor(availableBytes / MIB)
  const neededMiB = Math.max(BUILD_MIB, machines * (eachMiB + QEMU_MIB))
  const users = machines === 0 ? 'a build' : `${counted(machines, 'machine')} of ${eachMiB} MiB`
  const found = `${availableMiB} MiB available, about ${neededMiB} MiB needed for ${users}`
  if (availableMiB >= neededMiB) return { name, status: 'ok', found }
  const fitting = Math.floor(availableMiB / (eachMiB + QEMU_MIB))
  if (availableMiB >= BUILD_MIB && fitting > 0)
    return {
      name,
      status: 'warning',
      found,
      cure: `close programs, or start fewer: \`npm start -- --instances ${fitting}\``,
    }
  const smaller = availableMiB >= BUILD_MIB ? ', or lower vm_memory in the config' : ''
  return {
    name,
    status: machines === 0 ? 'warning' : 'failed',
    found,
    cure: `close programs or give this host more memory${smaller}`,
  }
}

/** Compares the free space of a file system with the needs of Orlop's folders on it. */
export function judgeDisk(
  freeBytes: number,
  places: readonly { variable: string; folder: string; bytes: number }[],
): Check {
  const needed = places.reduce((sum, { bytes }) => sum + bytes, 0)
  const folders = places.map(({ folder }) => folder).join(', ')
  const found = `${formatBytes(freeBytes)} free, about ${formatBytes(needed)} needed in ${folders}`
  if (freeBytes >= needed) return { name: 'disk', status: 'ok', found }
  const variables = places.map(({ variable }) => variable).join(', ')
  return {
    name: 'disk',
    status: 'failed',
    found,
    cure: `free ${formatBytes(needed - freeBytes)}, or move ${variables} to a larger disk`,
  }
}

/** Explains why a port of 127.0.0.1 cannot be used. Port 0 stands for any free one. */
export function judgePort(port: number, machine: string, code: string): Check {
  const failed = { name: 'ports', status: 'failed' } as const
  if (port === 0)
    return {
      ...failed,
      found: `cannot listen on 127.0.0.1 (${code})`,
      cure: 'bring the loopback device up: `ip link set lo up`',
    }
  const change = 'change forwarded_ports or expose_docker_tcp in the config'
  const subject = `port ${port} for ${machine}`
  if (code === 'EADDRINUSE')
    return { ...failed, found: `${subject} is in use`, cure: `stop the program that uses it, or ${change}` }
  if (code === 'EACCES')
    return { ...failed, found: `${subject} needs root`, cure: `${change} to 1024 or more` }
  return { ...failed, found: `${subject} cannot be used (${code})`, cure: change }
}
