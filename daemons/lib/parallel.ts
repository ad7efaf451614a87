/** The default concurrency. A store commits many writes together as fast as one. */
const WRITES_MAX = 32

/** `inParallel` runs `work` for each item, several at a time. The first failure rejects; other workers continue. */
export async function inParallel<T>(
  items: readonly T[],
  work: (item: T) => Promise<void>,
  atOnceMax = WRITES_MAX,
): Promise<void> {
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < items.length) await work(items[next++]!)
  }
  await Promise.all(Array.from({ length: Math.min(atOnceMax, items.length) }, worker))
}
