import { readFileSync } from 'node:fs'

/** `UPLOADS` has Debian's real security uploads of 2026. `at` is the start of the day. */
export const UPLOADS: readonly { at: number; sources: string[] }[] = readFileSync(
  new URL('uploads.txt', import.meta.url),
  'utf8',
)
  .split('\n')
  .filter(line => /^\d/.test(line))
  .map(line => line.split(' '))
  .map(([day, ...sources]) => ({ at: Date.parse(day!), sources }))
