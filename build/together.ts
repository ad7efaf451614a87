/**
 * Runs tasks concurrently and returns the results by their names. When one fails the others are asked to stop; the
 * first failure is thrown when all have ended, because the caller may then end the process.
 */
export async function together<Results extends Record<string, unknown>>(
  signal: AbortSignal | undefined,
  work: { [Name in keyof Results]: (signal: AbortSignal) => Promise<Results[Name]> },
): Promise<Results> {
  const stop = new AbortController()
  const either = signal === undefined ? stop.signal : AbortSignal.any([signal, stop.signal])
  const failures: unknown[] = []
  const results = await Promise.all(
    Object.entries(work).map(async ([name, begin]) => {
      try {
        return [name, await begin(either)] as const
      } catch (error) {
        failures.push(error)
        stop.abort(error)
        return [name, undefined] as const
      }
    }),
  )
  if (failures.length > 0) throw failures[0]
  return Object.fromEntries(results) as Results
}
