export const DAY_MS = 86_400_000

/** A time as documents have it: UTC, to the second. */
export function timeText(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, 'Z')
}
