import { UserError } from '#lib/errors.ts'
import type { PackageContents } from '../deb/host/unpack.ts'
import { type CpioItem, encodeCpio } from '../fs/cpio.ts'
import type { Content, FileEntry } from '../rootfs/entry.ts'

// The kernel looks for microcode in uncompressed archives at the start of the initrd, before it unpacks anything
// (kernel: Documentation/arch/x86/microcode.rst).

const FOLDER = 'kernel/x86/microcode'
/** Intel's processors load an update only from a multiple of 16 bytes. The length of this name puts the file there. */
const ALIGNER = `${FOLDER}/.align-16-bytes`
const INTEL_FILES = /^(usr\/)?lib\/firmware\/intel-ucode\/[^/]+$/
const AMD_FILES = /^(usr\/)?lib\/firmware\/amd-ucode\/[^/]+\.bin$/
/** The header of an Intel update has its total size at this offset. Zero there means 2048. */
const INTEL_SIZE_AT = 32
const INTEL_SIZE_DEFAULT = 2048
const INTEL_HEADER_BYTES = 48

/**
 * Makes the archives that go in front of the initrd. Only the microcode decides their bytes, so an update finds them
 * unchanged on the machine. Intel's is fifty times larger and comes first, where a change of AMD's does not move it.
 *
 * @throws UserError when a package holds no microcode, or a damaged file
 */
export function encodeMicrocode(
  packages: readonly PackageContents[],
  read: (content: Content) => Uint8Array,
): Buffer {
  const empty = packages.find(
    one => filesOf([one], INTEL_FILES).length + filesOf([one], AMD_FILES).length === 0,
  )
  if (empty !== undefined)
    throw new UserError(
      `the package ${empty.package.name} holds no microcode`,
      '"add.microcode" takes intel-microcode and amd64-microcode',
    )
  const intel = filesOf(packages, INTEL_FILES).flatMap(file => intelUpdates(file, read(file.content)))
  // Processors that share an update each have a file with it, which is a third of the package.
  const distinct = new Map(intel.map(update => [update.toString('latin1'), update]))
  const amd = filesOf(packages, AMD_FILES).map(file => read(file.content))
  return Buffer.concat([
    archiveOf('GenuineIntel.bin', [...distinct.values()]),
    archiveOf('AuthenticAMD.bin', amd),
  ])
}

function filesOf(packages: readonly PackageContents[], pattern: RegExp): FileEntry[] {
  return packages
    .flatMap(({ entries }) => entries)
    .filter((entry): entry is FileEntry => entry.type === 'file' && pattern.test(entry.path))
    .sort((a, b) => (a.path < b.path ? -1 : 1))
}

/** The kernel stops at the first damaged update, and would miss all that follow it. */
function intelUpdates(file: FileEntry, content: Uint8Array): Buffer[] {
  const bytes = Buffer.from(content.buffer, content.byteOffset, content.length)
  const updates: Buffer[] = []
  for (let at = 0; at < bytes.length;) {
    const hasHeader = at + INTEL_HEADER_BYTES <= bytes.length && bytes.readUInt32LE(at) === 1
    const size = hasHeader ? bytes.readUInt32LE(at + INTEL_SIZE_AT) || INTEL_SIZE_DEFAULT : 0
    if (size < INTEL_HEADER_BYTES || size % 16 !== 0 || at + size > bytes.length)
      throw new UserError(`${file.origin}: ${file.path} has an invalid microcode update at byte ${at}`)
    updates.push(bytes.subarray(at, at + size))
    at += size
  }
  return updates
}

function archiveOf(name: string, parts: readonly Uint8Array[]): Buffer {
  if (parts.length === 0) return Buffer.alloc(0)
  const common = { uid: 0, gid: 0, mtime: 0, origin: 'orlop' }
  const folders = ['kernel', 'kernel/x86', FOLDER, ALIGNER].map(
    (path): CpioItem => ({ entry: { ...common, type: 'directory', path, mode: 0o755 } }),
  )
  const data = Buffer.concat(parts)
  const content: Content = { kind: 'bytes', bytes: data }
  const entry: FileEntry = { ...common, type: 'file', path: `${FOLDER}/${name}`, mode: 0o644, content }
  return encodeCpio([...folders, { entry, data }])
}
