import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** `expectedText` reads a file below test/fixtures. With `TAP_SNAPSHOT=1` it first writes `actual` there. */
export function expectedText(name: string, actual?: string): string {
  const path = join(import.meta.dirname, '../fixtures', name)
  if (actual !== undefined && process.env.TAP_SNAPSHOT === '1') writeFileSync(path, actual)
  return readFileSync(path, 'utf8')
}
