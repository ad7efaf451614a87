// The GPT as sfdisk prints and takes it. Starts and sizes are in bytes.

export const MIB = 1024 ** 2

export interface Partition {
  number: number
  start: number
  size: number
  label: string
  guid?: string | undefined
  typeGuid?: string | undefined
  /** It ends in the last MiB that can be used. */
  isLast?: boolean
}

export interface Geometry {
  bytes: number
  sectorBytes: number
}

export interface Table {
  first: number
  end: number
  partitions: Partition[]
}

interface Printed {
  firstlba: number
  'table-length'?: string
  partitions?: { node: string; start: number; size: number; type: string; uuid?: string; name?: string }[]
}

const ENTRY_BYTES = 128
const ENTRIES = 128
/** The types of an MBR's partitions that only contain others. */
const EXTENDED = ['5', 'f', '85']
const LINUX_DATA = '0fc63daf-8483-4772-8e79-3d69d8477de4'

/** `emptyTable` describes a new GPT, whose backup takes the end of the disk. */
export function emptyTable({ bytes, sectorBytes }: Geometry, entries: number = ENTRIES): Table {
  const backup = (Math.ceil((entries * ENTRY_BYTES) / sectorBytes) + 1) * sectorBytes
  return { first: MIB, end: bytes - backup, partitions: [] }
}

/** `parseTable` reads `sfdisk --json`. The end comes from the disk, which may have grown since the table was written. */
export function parseTable(json: string, geometry: Geometry): Table {
  const printed = (JSON.parse(json.slice(json.indexOf('{'))) as { partitiontable: Printed }).partitiontable
  const { sectorBytes } = geometry
  const { end } = emptyTable(geometry, Number(printed['table-length'] ?? ENTRIES))
  const partitions = (printed.partitions ?? []).map(({ node, start, size, type, uuid, name = '' }) => ({
    number: Number(/\d+$/.exec(node)![0]),
    start: start * sectorBytes,
    size: size * sectorBytes,
    label: name,
    guid: uuid?.toLowerCase(),
    typeGuid: type.toLowerCase(),
    isLast: (start + size) * sectorBytes > Math.floor(end / MIB) * MIB,
  }))
  return { first: printed.firstlba * sectorBytes, end, partitions }
}

/** `parseMbr` reads `sfdisk --json` of an MBR, and returns its partitions within the bounds of a new GPT. */
export function parseMbr(json: string, geometry: Geometry): Table {
  const table = emptyTable(geometry)
  const partitions = parseTable(json, geometry)
    .partitions.filter(({ typeGuid }) => !EXTENDED.includes(typeGuid!))
    .map(({ number, start, size, isLast }) => ({
      number,
      start,
      size,
      label: '',
      isLast: isLast === true && start + size <= table.end,
    }))
  return { ...table, partitions }
}

/** `partitionLine` returns the input of `sfdisk -N` for a partition. Without its number a new one would get the first free one. */
export function partitionLine(
  { number, start, size, label, guid, typeGuid }: Partition,
  sectorBytes: number,
): string {
  const name = [...Buffer.from(label)].map(byte => `\\x${byte.toString(16).padStart(2, '0')}`).join('')
  const fields = [
    `start=${start / sectorBytes}`,
    `size=${size / sectorBytes}`,
    `type=${typeGuid ?? LINUX_DATA}`,
  ]
  if (guid !== undefined) fields.push(`uuid=${guid}`)
  if (name !== '') fields.push(`name="${name}"`)
  return `${number}: ${fields.join(', ')}\n`
}

/** `describePartition` names a partition, for messages. */
export function describePartition({ number, label, size }: Partition): string {
  return `partition ${number} (${label === '' ? '' : `${label}, `}${Math.floor(size / MIB)} MiB)`
}
