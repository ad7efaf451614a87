const MIB = 1024 * 1024

/** `Limits` are the store's sizes. Tests make them small, so that a few changes reach every path. */
export interface Limits {
  /** A segment is sealed when it has reached this size. */
  segmentBytes: number
  /** Appended records are buffered, and written in chunks of this size. */
  chunkBytes: number
  /** So much of the newest segment stays in memory after it was written. */
  cacheBytes: number
  /** The store is behind when this much is unwritten. */
  behindBytes: number
  /** The room that is kept back for getting out of a full disk. */
  reserveBytes: number
  /** One slice of a long job reads at most so many records or bytes. */
  sliceRecords: number
  sliceBytes: number
  /** The keys and values of one answer. gRPC cannot send a larger message. */
  answerBytes: number
  /** When the long reads beside the largest one hold this much, they wait for it. */
  readingBytes: number
  /** A leaf of the index is split beyond so many keys. */
  leafKeys: number
}

/** `limitsOf` fills in the defaults, most of which follow from the size of a segment. */
export function limitsOf(given: Partial<Limits> = {}): Limits {
  const { segmentBytes = 64 * MIB } = given
  return {
    segmentBytes,
    chunkBytes: Math.min(MIB / 4, Math.ceil(segmentBytes / 4)),
    cacheBytes: Math.ceil(segmentBytes / 16),
    behindBytes: Math.max(MIB, segmentBytes),
    reserveBytes: Math.ceil(segmentBytes / 8),
    sliceRecords: 512,
    sliceBytes: MIB,
    answerBytes: 2 ** 31 - 1,
    readingBytes: 256 * MIB,
    leafKeys: 256,
    ...given,
  }
}
