import { DISK_BUSES, FIRMWARES, NETWORK_CARDS } from '../../vm/machine/arguments.ts'
import type { MachineOptions } from '../../vm/machine/plan.ts'
import type { MachineRecord } from '../../vm/machine/record.ts'
import type { Arguments } from '../command.ts'

type Shape = Pick<MachineOptions, 'memoryMiB' | 'cpus' | 'firmware' | 'diskBus' | 'networkCard'>

/**
 * `machineShape` takes each setting from the command line, else the machine's record, else the config, else the
 * defaults.
 */
export function machineShape(
  parsed: Arguments,
  before: MachineRecord | undefined,
  config: { vmMemory?: number; vmCpus?: number } = {},
): Shape {
  const memoryMiB =
    parsed.count('memory', { min: 256, max: 1024 * 1024 }) ?? before?.memoryMiB ?? config.vmMemory
  const cpus = parsed.count('cpus', { min: 1, max: 64 }) ?? before?.cpus ?? config.vmCpus
  const firmware = choice(parsed, 'firmware', FIRMWARES) ?? before?.firmware
  const diskBus = choice(parsed, 'disk', DISK_BUSES) ?? before?.diskBus
  const networkCard = choice(parsed, 'nic', NETWORK_CARDS) ?? before?.networkCard
  // Unset keys stay absent, because the result is spread over other options.
  const shape = Object.entries({ memoryMiB, cpus, firmware, diskBus, networkCard })
  return Object.fromEntries(shape.filter(([, value]) => value !== undefined))
}

function choice<T extends string>(parsed: Arguments, flag: string, of: readonly T[]): T | undefined {
  return of.find(item => item === parsed.text(flag))
}
