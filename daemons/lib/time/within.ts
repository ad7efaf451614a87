import type { Clock } from './clock.ts'

/** `within` runs work with a signal that aborts after `ms`, or with `signal`. */
export async function within<T>(
  clock: Clock,
  ms: number,
  work: (signal: AbortSignal) => Promise<T>,
  signal?: AbortSignal,
): Promise<T> {
  const [late, done] = [new AbortController(), new AbortController()]
  const stop = (): void => late.abort()
  if (signal?.aborted) stop()
  signal?.addEventListener('abort', stop)
  void clock.sleep(ms, done.signal).then(() => done.signal.aborted || stop())
  try {
    return await work(late.signal)
  } finally {
    done.abort()
    signal?.removeEventListener('abort', stop)
  }
}
