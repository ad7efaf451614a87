/**
 * The file system of discs (ECMA-119, also called ISO 9660) with a catalogue of boot images (El Torito 1.0). Pure: it
 * places files and gives the bytes of everything else; the caller writes them.
 *
 *     sector 0–15    not used by discs: boot code and partition table of a stick
 *     sector 16      volume descriptor, then that of the boot catalogue, then the end of descriptors
 *     …              boot catalogue, two path tables, folders, files
 *
 * Names are stored in upper case. GRUB and Linux show them and look them up in lower case.
 */

/** Bytes in a sector of a disc. */
export const DISC_SECTOR = 2048

const DESCRIPTORS = 16
const CATALOGUE = DESCRIPTORS + 3
const PATH_TABLES = CATALOGUE + 1
const FIRST_FOLDER = PATH_TABLES + 2
const IDENTIFIER = 'CD001'
/** `BOOTABLE` marks a catalogue entry as bootable. The entries use no floppy emulation. */
const BOOTABLE = 0x88
const UEFI = 0xef
/** A BIOS loads this many 512-byte sectors of its boot image. */
const BIOS_SECTORS = 4

export interface DiscRequest {
  label: string
  /** Timestamp of everything on the disc, in seconds since the epoch. */
  time: number
  /** Path (with slashes) → size in bytes, in disc order. */
  files: ReadonlyMap<string, number>
  /** Files that firmware starts. */
  boot: { bios?: string | undefined; uefi: string }
}

export interface DiscLayout {
  /** From sector 16 up to the first file. */
  head: Buffer
  /** First sector of each file. */
  sectors: Map<string, number>
  /** Total number of sectors. */
  end: number
}

interface Folder {
  path: string
  sector: number
  children: string[]
}

/** Places the files of a disc and describes them. */
export function planDisc(request: DiscRequest): DiscLayout {
  const folders = foldersOf([...request.files.keys()])
  const sectors = new Map<string, number>()
  let end = FIRST_FOLDER + folders.length
  for (const [path, size] of request.files) {
    sectors.set(path, end)
    end += Math.ceil(size / DISC_SECTOR)
  }
  const head = Buffer.alloc((FIRST_FOLDER + folders.length - DESCRIPTORS) * DISC_SECTOR)
  const put = (sector: number, bytes: Buffer) => {
    if (bytes.length > DISC_SECTOR) throw new Error(`too much for sector ${sector} of a disc`)
    bytes.copy(head, (sector - DESCRIPTORS) * DISC_SECTOR)
  }
  const tables = (['LE', 'BE'] as const).map(order => encodePathTable(folders, order))
  put(DESCRIPTORS, encodeVolume(request, end, tables[0]!.length, folders[0]!))
  put(DESCRIPTORS + 1, encodeBootRecord())
  put(DESCRIPTORS + 2, descriptor(255))
  put(CATALOGUE, encodeCatalogue(request, sectors))
  for (const [index, table] of tables.entries()) put(PATH_TABLES + index, table)
  for (const folder of folders) put(folder.sector, encodeFolder(folder, folders, sectors, request))
  return { head, sectors, end }
}

/** `foldersOf` sorts the folders by depth, as path tables require. The root comes first. */
function foldersOf(files: readonly string[]): Folder[] {
  const paths = new Set([''])
  for (const file of files)
    for (let at = file.indexOf('/'); at > 0; at = file.indexOf('/', at + 1)) paths.add(file.slice(0, at))
  const depth = (path: string) => (path === '' ? 0 : path.split('/').length)
  const all = [...paths].sort((a, b) => depth(a) - depth(b) || (a < b ? -1 : 1))
  return all.map((path, index) => ({
    path,
    sector: FIRST_FOLDER + index,
    children: [...files, ...all]
      .filter(child => child !== '' && parentOf(child) === path)
      .sort((a, b) => (nameOf(a) < nameOf(b) ? -1 : 1)),
  }))
}

function parentOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf('/')))
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf('/') + 1).toUpperCase()
}

function descriptor(type: number): Buffer {
  const bytes = Buffer.alloc(DISC_SECTOR)
  bytes[0] = type
  bytes.write(IDENTIFIER, 1, 'latin1')
  bytes[6] = 1
  return bytes
}

function encodeVolume({ label, time }: DiscRequest, end: number, tableBytes: number, root: Folder): Buffer {
  const bytes = descriptor(1)
  bytes.fill(' ', 8, 72)
  bytes.write(label, 40, 'latin1')
  both32(end).copy(bytes, 80)
  for (const [at, value] of [
    [120, 1],
    [124, 1],
    [128, DISC_SECTOR],
  ] as const)
    both16(value).copy(bytes, at)
  both32(tableBytes).copy(bytes, 132)
  bytes.writeUInt32LE(PATH_TABLES, 140)
  bytes.writeUInt32BE(PATH_TABLES + 1, 148)
  encodeRecord('\0', { sector: root.sector, size: DISC_SECTOR, isFolder: true, time }).copy(bytes, 156)
  bytes.fill(' ', 190, 813)
  const date = new Date(time * 1000).toISOString().replace(/\D/g, '').slice(0, 16)
  for (const [index, text] of [date, date, '0'.repeat(16), '0'.repeat(16)].entries())
    bytes.write(text, 813 + 17 * index, 'latin1')
  bytes[881] = 1
  return bytes
}

function encodeBootRecord(): Buffer {
  const bytes = descriptor(0)
  bytes.write('EL TORITO SPECIFICATION', 7, 'latin1')
  bytes.writeUInt32LE(CATALOGUE, 71)
  return bytes
}

/** The catalogue holds a validation entry, the BIOS entry, and a section with the UEFI entry; or that entry alone. */
function encodeCatalogue({ boot, files }: DiscRequest, sectors: ReadonlyMap<string, number>): Buffer {
  const bytes = Buffer.alloc(4 * 32)
  bytes[0] = 1
  if (boot.bios === undefined) bytes[1] = UEFI
  bytes.writeUInt16LE(0xaa55, 30)
  let sum = 0
  for (let at = 0; at < 32; at += 2) sum += bytes.readUInt16LE(at)
  bytes.writeUInt16LE(-sum & 0xffff, 28)
  const entry = (at: number, path: string, count: number) => {
    bytes[at] = BOOTABLE
    bytes.writeUInt16LE(count, at + 6)
    bytes.writeUInt32LE(sectors.get(path)!, at + 8)
  }
  if (boot.bios !== undefined) {
    entry(32, boot.bios, BIOS_SECTORS)
    bytes.set([0x91, UEFI, 1, 0], 64)
  }
  entry(boot.bios === undefined ? 32 : 96, boot.uefi, files.get(boot.uefi)! / 512)
  return bytes
}

function encodePathTable(folders: readonly Folder[], order: 'LE' | 'BE'): Buffer {
  const records = folders.map(({ path, sector }) => {
    const name = Buffer.from(path === '' ? '\0' : nameOf(path), 'latin1')
    const bytes = Buffer.alloc(8 + name.length + (name.length % 2))
    bytes[0] = name.length
    const parent = folders.findIndex(folder => folder.path === parentOf(path)) + 1
    bytes[`writeUInt32${order}`](sector, 2)
    bytes[`writeUInt16${order}`](parent, 6)
    name.copy(bytes, 8)
    return bytes
  })
  return Buffer.concat(records)
}

function encodeFolder(
  folder: Folder,
  folders: readonly Folder[],
  sectors: ReadonlyMap<string, number>,
  { files, time }: DiscRequest,
): Buffer {
  const find = (path: string) => folders.find(one => one.path === path)
  const toFolder = (name: string, { sector }: Folder) =>
    encodeRecord(name, { sector, size: DISC_SECTOR, isFolder: true, time })
  const records = [toFolder('\0', folder), toFolder('\x01', find(parentOf(folder.path))!)]
  for (const path of folder.children) {
    const inner = find(path)
    const file = { sector: sectors.get(path) ?? 0, size: files.get(path) ?? 0, isFolder: false, time }
    records.push(inner ? toFolder(nameOf(path), inner) : encodeRecord(`${nameOf(path)};1`, file))
  }
  return Buffer.concat(records)
}

function encodeRecord(
  name: string,
  { sector, size, isFolder, time }: { sector: number; size: number; isFolder: boolean; time: number },
): Buffer {
  const length = 33 + name.length
  const bytes = Buffer.alloc(length + (length % 2))
  bytes[0] = bytes.length
  both32(sector).copy(bytes, 2)
  both32(size).copy(bytes, 10)
  const date = new Date(time * 1000)
  bytes.set([date.getUTCFullYear() - 1900, date.getUTCMonth() + 1, date.getUTCDate()], 18)
  bytes.set([date.getUTCHours(), date.getUTCMinutes(), date.getUTCSeconds(), 0], 21)
  bytes[25] = isFolder ? 2 : 0
  both16(1).copy(bytes, 28)
  bytes[32] = name.length
  bytes.write(name, 33, 'latin1')
  return bytes
}

/** `both32` encodes a number in both byte orders, as ISO 9660 does for most numbers. */
function both32(value: number): Buffer {
  const bytes = Buffer.alloc(8)
  bytes.writeUInt32LE(value, 0)
  bytes.writeUInt32BE(value, 4)
  return bytes
}

function both16(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeUInt16LE(value, 0)
  bytes.writeUInt16BE(value, 2)
  return bytes
}
