import { existsSync } from 'node:fs'
import { chmod, copyFile, mkdir, rm, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { DEFAULT_ARCH } from '#lib/architecture.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import { programFile } from '../../../place.ts'
import { FILES, qemuArguments } from '../arguments.ts'
import { firmwareFiles } from '../credentials.ts'
import {
  CPUS,
  firmwareOf,
  type MachineOptions,
  MEMORY_MIB,
  machineCredentials,
  planMachine,
} from '../plan.ts'
import type { MachineRecord } from '../record.ts'
import type { Accelerator } from './accelerator.ts'
import { prepareDisk } from './disk.ts'
import type { Programs } from './programs.ts'
import { ensureKey } from './ssh.ts'

/** Makes everything in the folder that QEMU will open. */
export async function prepareMachine(
  options: MachineOptions,
  programs: Programs,
  accelerator: Accelerator,
): Promise<{ args: string[]; record: MachineRecord }> {
  const { folder } = options
  const publicKey = await ensureKey(folder, programs)
  const disk = await prepareDisk(folder, options.disk, programs)
  const files = await writeFirmwareFiles(
    folder,
    machineCredentials(options, publicKey),
    options.firmwareFiles ?? {},
  )
  const variables = 'ovmf-variables.fd'
  if (firmwareOf(options) === 'uefi' && !existsSync(join(folder, variables))) {
    await copyFile(programs.ovmf.variables, join(folder, variables))
    await chmod(join(folder, variables), 0o600)
  }
  const plan = planMachine(options, {
    accelerator,
    dataFolders: programs.dataFolders,
    ovmf: { code: programs.ovmf.code, variables },
    disk,
    firmwareFiles: files,
    registryCommand: [process.execPath, programFile('registry'), options.registry ?? ''],
  })
  const log = await unlessAbsent(stat(join(folder, FILES.consoleLog)))
  const record: MachineRecord = {
    version: 1,
    name: options.name,
    ...(options.arch && options.arch !== DEFAULT_ARCH && { arch: options.arch }),
    memoryMiB: options.memoryMiB ?? MEMORY_MIB,
    cpus: options.cpus ?? CPUS,
    firmware: plan.firmware,
    diskBus: plan.diskBus,
    networkCard: plan.networkCard,
    image: 'base' in options.disk ? options.disk.base : 'own',
    address: options.address,
    consoleStart: log?.size ?? 0,
  }
  return { args: qemuArguments(plan), record }
}

async function writeFirmwareFiles(
  folder: string,
  credentials: Record<string, string | Uint8Array>,
  files: Record<string, string | Uint8Array>,
): Promise<{ name: string; file: string }[]> {
  const all = firmwareFiles(credentials, files)
  await rm(join(folder, 'firmware'), { recursive: true, force: true })
  await mkdir(join(folder, 'firmware'), { mode: 0o700 })
  const written: { name: string; file: string }[] = []
  for (const [index, { name, content }] of all.entries()) {
    const file = `firmware/${index}`
    await replaceFile(join(folder, file), content, { mode: 0o600 })
    written.push({ name, file })
  }
  return written
}
