import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs'
import { dirname } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'

export const LOGS = 'out/test-logs'

/** `keepLog` writes each line as it comes, with its time in UTC, which is also that of the machines' journals. */
export function keepLog(path: string, streams: readonly Readable[]): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, '')
  for (const input of streams) {
    const write = (line: string): void => {
      try {
        appendFileSync(path, `${new Date().toISOString().slice(11, 19)} ${line}\n`)
      } catch (error) {
        // A test of an hour must not end for the sake of its log.
        lines.off('line', write)
        console.error(`${path} ends here: ${(error as Error).message}`)
      }
    }
    const lines = createInterface({ input }).on('line', write)
  }
}
