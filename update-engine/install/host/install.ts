import { existsSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { describeFailure, UserError } from '#lib/errors.ts'
import { runTool } from '#lib/host/run.ts'
import { KERNEL_ARGUMENTS_FILE, type KernelArguments, signedWords } from '#lib/kernel-arguments.ts'
import { describeDisk } from '../disks.ts'
import type { Settings } from '../install-flags.ts'
import { type Image, withLargeSectors } from '../large-sectors.ts'
import { LARGE_SECTOR } from '../large-table.ts'
import { type InstallList, originOf, PIECE_BYTES, pieceSize } from '../pieces.ts'
import { unpackPieces } from '../unpack.ts'
import { type Job, writeDisk } from '../write.ts'
import { putArguments } from './arguments.ts'
import { onState, readConfig, readKept, readNetworkFiles, readWishes } from './config.ts'
import { encryptState } from './encrypt.ts'
import { post } from './fetch.ts'
import { findPieces, readOwnList } from './files.ts'
import { findKept } from './keep.ts'
import { addToState, type StateFile } from './state.ts'
import { findDisk, needBlank, readFully, withTarget } from './target.ts'

/** The root in memory, as the initrd leaves it. */
const ROOT = '/run/orlop/dev/root'
/** It exists when UEFI has started the machine. */
const UEFI = '/sys/firmware/efi'

export interface Output {
  /** Steps that are done, and decisions that were made. */
  tell(line: string): void
  warn(line: string): void
  progress: Job['progress']
}

/**
 * Checks everything, and then writes the disk unless only a plan was asked for.
 *
 * @param memory files that replace those of the running system, for tests
 * @throws UserError
 */
export async function install(
  settings: Settings,
  output: Output,
  memory: { list?: string; root?: string; encrypter?: string } = {},
): Promise<void> {
  if (process.getuid?.() !== 0) throw new UserError('only root can write to disks', 'use sudo')
  const own = await readOwnList(memory.list)
  needVersion(settings.version, own.version)
  const need = { size: own.size, overwrites: settings.overwrites, isUefi: existsSync(UEFI) }
  const disk = await findDisk(settings.disk, need)
  if (!settings.overwrites) await needBlank(disk)
  const place = await findPieces(own, settings)
  const files: StateFile[] = []
  if (settings.config !== undefined) files.push(await readConfig(settings.config, output.warn))
  const config = files[0] && (await readWishes(files[0]))
  const entries = await findKept(disk, config?.storage ?? [], own.size)
  const kernelArguments = argumentsOf(settings, config?.kernelArguments)
  files.push(...(await furtherFiles(settings, kernelArguments)))
  const pieces = unpackPieces(own, await place.read())
  const how = { isUnattended: settings.restarts, program: memory.encrypter }
  const encrypted =
    settings.encrypts || config?.encrypts ? await encryptState(own, pieces, files, how) : undefined
  const image: Image = {
    list: encrypted?.list ?? (await addToState(own, pieces, files)),
    piece: index => pieces.get(index),
  }
  const isLarge = disk.sectorSize === LARGE_SECTOR
  const { list, piece } = isLarge ? withLargeSectors(image) : image

  output.tell(`disk           ${describeDisk(disk)}`)
  for (const { number, label, size } of entries)
    output.tell(
      `keeps          ${label || 'a partition'}, ${Math.floor(size / 2 ** 20)} MiB, as partition ${number}`,
    )
  if (isLarge) output.tell(`sectors        ${LARGE_SECTOR} bytes: it will start by UEFI only`)
  output.tell(`system         version ${own.version}: ${describeParts(own)} from ${place.name}`)
  output.tell(`configuration  ${settings.config ?? 'none: nobody can log in without one'}`)
  if (settings.verbose) for (const { path, bytes } of files) output.tell(`  ${path}, ${bytes.length} bytes`)
  if (encrypted) output.tell("STATE          encrypted, and opened by this machine's TPM")
  if (settings.isPlanOnly) {
    output.tell('nothing was written')
    return
  }
  await using root = await open(memory.root ?? ROOT, 'r')
  const read = async (index: number): Promise<Buffer> => {
    const known = piece(index)
    if (known !== undefined) return known
    if (originOf(list, index) !== 'root') throw new Error(`piece ${index} has no source`)
    return await readFully(root, index * PIECE_BYTES - list.root.offset, pieceSize(list, index))
  }
  const kept = entries.length > 0 ? { entries, sectorSize: disk.sectorSize } : undefined
  await withTarget(disk, target => writeDisk(target, { list, read, kept, progress: output.progress }))
  if (encrypted) {
    output.tell('recovery key   shown only now: keep it outside this machine')
    output.tell(`  ${encrypted.recoveryKey}`)
  }
  if (kernelArguments)
    await putArguments(disk.path, kernelArguments).catch((error: unknown) =>
      output.warn(`the kernel arguments come only after the first boot: ${describeFailure(error) ?? error}`),
    )
  output.tell(`${disk.path} has the system now: restart the machine from it`)
  if (settings.report !== undefined)
    await post(settings.report).catch((error: unknown) =>
      output.warn(describeFailure(error) ?? String(error)),
    )
  if (settings.restarts) await runTool('systemctl', ['reboot'])
}

function needVersion(wanted: string | undefined, own: string): void {
  if (wanted === undefined || wanted === own) return
  throw new UserError(
    `-V ${wanted}: this system is version ${own}, and installs itself`,
    `start the machine with the files of ${wanted}`,
  )
}

function argumentsOf(
  { kernelArguments: words }: Settings,
  configured?: KernelArguments,
): KernelArguments | undefined {
  if (words === undefined) return configured
  // The configuration would write the file of arguments again at the first boot, without these.
  if (configured !== undefined)
    throw new UserError(
      'the configuration has kernel arguments too',
      'move those of --kernel-argument into it',
    )
  return { add: [...new Set(words)], remove: [] }
}

/** `furtherFiles` returns what the flags put on STATE. Of several files with one path, the last counts. */
async function furtherFiles(settings: Settings, wanted: KernelArguments | undefined): Promise<StateFile[]> {
  const files = settings.copiesNetwork ? await readNetworkFiles() : []
  for (const path of settings.keeps ?? []) files.push(...(await readKept(path)))
  if (settings.kernelArguments !== undefined && wanted !== undefined) {
    const bytes = Buffer.from(`${signedWords(wanted).join('\n')}\n`)
    files.push({ path: onState(KERNEL_ARGUMENTS_FILE), bytes, mode: 0o644 })
  }
  return [...new Map(files.map(file => [file.path, file])).values()]
}

function describeParts({ root, file }: InstallList): string {
  const mb = (bytes: number) => (bytes / 1e6).toFixed(1)
  return `${mb(root.size)} MB from memory, ${mb(file.size)} MB`
}
