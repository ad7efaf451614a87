/** A connection may hold this many times the free bytes, so one alone gets four fifths. */
const SHARE = 4

/**
 * A `Budget` is memory that all connections share. The less is free, the less one connection may hold. So those that hold
 * most are refused first, and room remains for those that hold little.
 */
export class Budget {
  usedBytes = 0
  bytesMax: number

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /** More than half is used. Work that can wait should wait now, so that nothing has to be refused. */
  get isTight(): boolean {
    return 2 * this.usedBytes > this.bytesMax
  }

  /** `allows` says whether a connection that holds `heldBytes` may take `moreBytes`. */
  allows(heldBytes: number, moreBytes = 0): boolean {
    return heldBytes + moreBytes <= SHARE * (this.bytesMax - this.usedBytes - moreBytes)
  }
}
