import { readFileSync } from 'node:fs'

/**
 * `RESERVED` counts the descriptors that a process keeps for its own files, connections and children, however many
 * clients connect. The original reserves as many.
 */
const RESERVED = 150
/** This many clients are accepted however low the limit is. */
const CLIENTS_MIN = 16

/**
 * `descriptorsMax` says how many files and sockets this process may have open at once; undefined when the system does not tell.
 */
export function descriptorsMax(): number | undefined {
  try {
    const [, count] = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8')) ?? []
    return count === undefined ? undefined : Number(count)
  } catch {
    return undefined
  }
}

/**
 * `clientsMax` says how many clients may be connected at once so that the process keeps enough for itself.
 *
 * @param each descriptors that one of them takes
 */
export function clientsMax(each = 1): number {
  const all = descriptorsMax() ?? Number.POSITIVE_INFINITY
  return Math.max(CLIENTS_MIN, Math.floor((all - RESERVED) / each))
}
