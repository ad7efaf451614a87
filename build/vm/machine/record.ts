import { ARCHS, type Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { jsonIn } from '#lib/object.ts'
import {
  DISK_BUSES,
  type DiskBus,
  FIRMWARES,
  type Firmware,
  NETWORK_CARDS,
  type NetworkCard,
} from './arguments.ts'
import type { ProcessIdentity } from './host/identity.ts'

export const RECORD = 'machine.json'

/** The machine state that persists between commands, in `machine.json` in its folder. */
export interface MachineRecord {
  version: 1
  name: string
  /** Absent: the default. */
  arch?: Arch
  memoryMiB: number
  cpus: number
  firmware: Firmware
  diskBus: DiskBus
  networkCard: NetworkCard
  /** SHA-256 or path that tells images apart: the machine's disk goes on from this one. */
  image: string
  /** In the network of its cluster; absent when it is in none. */
  address?: string | undefined
  /** QEMU when it was last started; absent when it was stopped in order. */
  process?: ProcessIdentity
  /** Port of 127.0.0.1 that leads to the guest's SSH. */
  sshPort?: number
  /** The offset in the console log at which the last start begins. */
  consoleStart?: number
  /** The machine was suspended to disk and resumes from its saved memory. */
  isSaved?: boolean
}

/** Valid machine names. A name is used as a folder name and as a command-line argument. */
export const NAME_PATTERN = /^[a-z][a-z0-9-]{0,31}$/

/** @throws UserError */
export function checkMachineName(name: string): string {
  if (NAME_PATTERN.test(name)) return name
  throw new UserError(
    `invalid machine name '${name}'`,
    'use up to 32 lower-case letters, digits and hyphens, beginning with a letter',
  )
}

/** The text of a record, for its file. */
export function formatRecord(record: MachineRecord): string {
  return `${JSON.stringify(record, null, 2)}\n`
}

/**
 * @param path for messages
 * @throws UserError when the text is not a record
 */
export function parseRecord(text: string, path: string): MachineRecord {
  const bad = (what: string) =>
    new UserError(`${path}: ${what}`, 'remove the machine with `npm run orlop -- destroy NAME`')
  const value = jsonIn(text)
  if (value === undefined) throw bad('is not JSON')
  if (typeof value !== 'object' || value === null) throw bad('is not an object')
  const fields: Record<string, unknown> = { ...value }
  if (fields.version !== 1) throw bad(`version is ${JSON.stringify(fields.version)}, but only 1 is supported`)
  const words = (name: string) => {
    const found = fields[name]
    if (typeof found === 'string' && found !== '') return found
    throw bad(`${name} must be a string`)
  }
  const count = (name: string, from: Record<string, unknown> = fields) => {
    const found = from[name]
    if (typeof found === 'number' && Number.isSafeInteger(found) && found >= 0) return found
    throw bad(`${name} must be a whole number`)
  }
  const one = <T extends string>(name: string, of: readonly T[]) => {
    const found = of.find(item => item === fields[name])
    if (found !== undefined) return found
    throw bad(`${name} must be one of ${of.join(', ')}`)
  }
  const process = fields.process
  if (process !== undefined && (typeof process !== 'object' || process === null))
    throw bad('process must be an object')
  const processFields: Record<string, unknown> = { ...process }
  const bootId = processFields.bootId
  return {
    version: 1,
    name: words('name'),
    ...(fields.arch === undefined ? {} : { arch: one('arch', ARCHS) }),
    memoryMiB: count('memoryMiB'),
    cpus: count('cpus'),
    firmware: one('firmware', FIRMWARES),
    diskBus: one('diskBus', DISK_BUSES),
    networkCard: one('networkCard', NETWORK_CARDS),
    image: words('image'),
    ...(fields.address === undefined ? {} : { address: words('address') }),
    ...(process === undefined
      ? {}
      : {
          process: {
            pid: count('pid', processFields),
            startTicks: count('startTicks', processFields),
            bootId: typeof bootId === 'string' ? bootId : '',
          },
        }),
    ...(fields.sshPort === undefined ? {} : { sshPort: count('sshPort') }),
    ...(fields.consoleStart === undefined ? {} : { consoleStart: count('consoleStart') }),
    ...(fields.isSaved === true ? { isSaved: true } : {}),
  }
}
