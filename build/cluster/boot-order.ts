/** Such as `Boot0004* debian	HD(1,GPT,0c1f…,0x800,0x100000)/File(…)`. */
const ENTRY = /^Boot([0-9A-F]{4})\*? .*$/gm
const PARTITION = /\bHD\(\d+,GPT,([0-9a-f-]{36}),/i
const REMOVABLE = /\b(CDROM|USB)\(|\b(CD|DVD)/i
const NETWORK = /\b(MAC|IPv[46]|Uri)\(|\b(PXE|Network|HTTP)/i

/**
 * `bootOrder` gives the entry of the new ESP the place of the erased system's. Entries for the network that stood
 * before it stay there, since providers start their rescue systems that way.
 *
 * @param listing the output of `efibootmgr -v`, and perhaps a line `Erased:` with the UUIDs of the erased partitions
 * @param partitions the UUIDs of all partitions that exist now
 * @returns undefined if no entry leads to the ESP
 */
export function bootOrder(listing: string, esp: string, partitions: readonly string[]): string[] | undefined {
  const lines = new Map([...listing.matchAll(ENTRY)].map(([line, number]) => [number!, line]))
  const partitionOf = (number: string) => PARTITION.exec(lines.get(number) ?? '')?.[1]?.toLowerCase()
  const own = [...lines.keys()].find(number => partitionOf(number) === esp)
  if (own === undefined) return undefined
  const order = (/^BootOrder: ([0-9A-F,]+)$/m.exec(listing)?.[1]?.split(',') ?? []).filter(one => one !== own)
  const isDead = (number: string) => !partitions.includes(partitionOf(number) ?? esp)
  const isLocal = (number: string) => !NETWORK.test(lines.get(number) ?? '')
  const wiped = /^Erased:(.*)$/m.exec(listing)?.[1]?.toLowerCase().split(' ')
  const current = order.find(number => number === /^BootCurrent: (\w{4})$/m.exec(listing)?.[1])
  // Firmware keeps the entries of systems that are long gone, also before that of the network.
  const place =
    (current && isDead(current) ? current : undefined) ??
    (wiped ? order.find(number => wiped.includes(partitionOf(number) ?? 'none')) : order.findLast(isDead)) ??
    (current && isLocal(current) && !REMOVABLE.test(lines.get(current) ?? '') ? current : undefined) ??
    order.find(number => isLocal(number) && !isDead(number))
  const at = place === undefined ? order.length : order.indexOf(place)
  return order.toSpliced(at, 0, own)
}
