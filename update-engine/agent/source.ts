/** `Source` reads release files from web servers or from a folder. `release/places.ts` defines the paths. */
export interface Source {
  /** Messages call the source by this name. */
  readonly name: string
  /** Bytes that came over the network. */
  readonly fetched: number
  /** The time of its last answer by its own clock. Nobody has signed it, so it may only choose the words of a message. */
  readonly date?: number | undefined
  /**
   * A whole file; undefined when there is none.
   *
   * @param options `isOptional`: the file is often absent, so 403 and a web page also mean that there is none
   * @throws UpdateError also for more than `bytesMax`
   */
  read(path: string, bytesMax: number, options?: { isOptional: boolean }): Promise<Buffer | undefined>
  /** Exactly these bytes of a file. @throws UpdateError */
  range(path: string, range: ByteRange): Promise<Buffer>
  /** A source with several mirrors has these two. Call them through `fromAny` and `fromEach`. */
  any?<T>(use: Use<T>): Promise<T>
  each?<T>(use: Use<T>): Promise<T[]>
}

/** `Use` fetches something from one mirror and verifies it. An UpdateError counts as that mirror's failure. */
export type Use<T> = (mirror: Source) => Promise<T>

/**
 * `fromAny` returns the result of the first mirror at which `use` succeeds. A result of undefined, for an optional file
 * that a mirror lacks, counts only if no other mirror has one.
 *
 * @throws UpdateError that names the failure of each mirror
 */
export async function fromAny<T>(source: Source, use: Use<T>): Promise<T> {
  return await (source.any === undefined ? use(source) : source.any(use))
}

/**
 * `fromEach` asks all mirrors at once, for documents of which one may have a newer version than another. It returns at
 * least one result, in the order of the settings.
 *
 * @throws UpdateError that names the failure of each mirror
 */
export async function fromEach<T>(source: Source, use: Use<T>): Promise<T[]> {
  return source.each === undefined ? [await use(source)] : await source.each(use)
}

export interface ByteRange {
  offset: number
  length: number
}

/** Two parts at most `GAP_BYTES_MAX` apart are fetched together, since another request costs more than the gap. */
const GAP_BYTES_MAX = 4 * 1024
/** `RANGE_BYTES_MAX` limits one request, whose data is held in memory and lost if the connection breaks. */
const RANGE_BYTES_MAX = 1024 * 1024
const RANGE_BYTES_MIN = 64 * 1024

/**
 * `rangeBytesOf` returns the largest request for a rate in bytes per second. A low rate gets one second's worth of
 * data, but at least `RANGE_BYTES_MIN`.
 */
export function rangeBytesOf(rate: number): number {
  return rate === 0 ? RANGE_BYTES_MAX : Math.min(RANGE_BYTES_MAX, Math.max(RANGE_BYTES_MIN, rate))
}

/** Cuts a whole file into ranges to ask for. */
export function cutRange(size: number, bytesMax: number): ByteRange[] {
  const ranges: ByteRange[] = []
  for (let offset = 0; offset < size; offset += bytesMax)
    ranges.push({ offset, length: Math.min(bytesMax, size - offset) })
  return ranges
}

/** Joins wanted parts, in ascending order, into ranges to ask for. */
export function joinRanges(parts: readonly ByteRange[], bytesMax: number = RANGE_BYTES_MAX): ByteRange[] {
  const ranges: ByteRange[] = []
  for (const { offset, length } of parts) {
    const last = ranges.at(-1)
    const end = offset + length
    if (
      last !== undefined &&
      offset - last.offset - last.length <= GAP_BYTES_MAX &&
      end - last.offset <= bytesMax
    )
      last.length = end - last.offset
    else ranges.push({ offset, length })
  }
  return ranges
}
