import { ETHERNET_BYTES } from '../../../../build/vm/switch/frame.ts'

const ADDRESS_AT = { source: 12, destination: 16 }
const HEADER_CHECKSUM_AT = 10
const [TCP, UDP] = [6, 17]
/** The checksums of these protocols cover the addresses too. */
const CHECKSUM_AT: Record<number, number> = { [TCP]: 16, [UDP]: 6 }

/** `translate` replaces an address in a frame with IPv4, and adjusts its checksums (RFC 1624). */
export function translate(frame: Buffer, which: keyof typeof ADDRESS_AT, address: number): void {
  const packet = frame.subarray(ETHERNET_BYTES)
  const before = packet.readUInt32BE(ADDRESS_AT[which])
  if (before === address) return
  packet.writeUInt32BE(address, ADDRESS_AT[which])
  const adjust = (at: number) => {
    let sum = (~packet.readUInt16BE(at) & 0xffff) + halves(~before) + halves(address)
    while (sum > 0xffff) sum = halves(sum)
    packet.writeUInt16BE(~sum & 0xffff, at)
  }
  adjust(HEADER_CHECKSUM_AT)
  const [protocol, isLaterFragment] = [packet[9]!, (packet.readUInt16BE(6) & 0x1fff) !== 0]
  if (!(protocol in CHECKSUM_AT) || isLaterFragment) return
  const at = (packet[0]! & 0x0f) * 4 + CHECKSUM_AT[protocol]!
  // A datagram may go without a checksum.
  if (protocol === TCP || packet.readUInt16BE(at) !== 0) adjust(at)
}

function halves(value: number): number {
  return (value >>> 16) + (value & 0xffff)
}
