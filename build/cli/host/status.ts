import { join } from 'node:path'
import { unlessAbsent } from '#lib/host/files.ts'
import { tableLines } from '#lib/text/table.ts'
import { FILES } from '../../vm/machine/arguments.ts'
import { Console } from '../../vm/machine/host/console.ts'
import type { Boot } from '../../vm/machine/transcript.ts'
import { QmpClient } from '../../vm/qmp/host/client.ts'
import type { Command } from '../command.ts'
import { folderHint } from './choice.ts'
import { lookUp, machineCalled, machineNames, type NamedMachine, noSuchMachine } from './machines.ts'
import { NAMES_MAX } from './power.ts'

export interface MachineStatus {
  name: string
  /** `failed` means that its health checks failed. */
  state: 'stopped' | 'booting' | 'up' | 'failed' | 'suspended'
  firmware: string
  memoryMiB: number
  cpus: number
  folder: string
  /** Present while it runs. */
  sshPort?: number | undefined
  /** The address in the cluster's network. */
  address?: string | undefined
  pid?: number | undefined
  /** The slot of the last boot, according to the console. */
  slot?: string | undefined
  version?: string | undefined
}

/** A machine that runs answers at once. */
const ANSWER_TIMEOUT_MS = 2000

export const statusCommand: Command = {
  name: 'status',
  summary: 'list your machines and their state',
  usage: '[NAME]... [--json]',
  flags: { json: { type: 'boolean', help: 'print the machines as a JSON array' } },
  operands: { min: 0, max: NAMES_MAX },
  completes: 'machines',
  examples: [['npm run orlop -- status --json', 'for scripts: name, state, sshPort, slot, …']],
  async run(parsed, context) {
    const machines = (parsed.operands.length > 0 ? parsed.operands : await machineNames()).map(machineCalled)
    const found = await Promise.all(machines.map(machineStatus))
    const all = found.filter(status => status !== undefined)
    const missing = found.indexOf(undefined)
    if (parsed.operands.length > 0 && missing >= 0)
      throw await noSuchMachine(machines[missing]!.name, 'cluster status')
    if (parsed.set('json')) context.print(JSON.stringify(all))
    else if (all.length === 0) context.print(await noMachines())
    else for (const line of table(all)) context.print(line)
    return 0
  },
}

async function noMachines(): Promise<string> {
  const servers = await folderHint('cluster status')
  return servers === undefined ? 'No machines. `npm start` makes one.' : `No virtual machines; ${servers}`
}

/** The status of a machine; undefined when there is none of that name. */
export async function machineStatus({ name, folder }: NamedMachine): Promise<MachineStatus | undefined> {
  const found = await lookUp(folder)
  if (found === undefined) return undefined
  const { record, running } = found
  const boot = await lastBoot(folder, record.consoleStart ?? 0)
  const atRest = record.isSaved ? 'suspended' : 'stopped'
  const state = running ? stateOf(await runState(folder), boot) : atRest
  return {
    name,
    state,
    firmware: record.firmware,
    memoryMiB: record.memoryMiB,
    cpus: record.cpus,
    folder,
    address: record.address,
    sshPort: running ? record.sshPort : undefined,
    pid: running ? record.process?.pid : undefined,
    slot: boot?.slot,
    version: boot?.version,
  }
}

/** The state of a machine whose QEMU runs. */
export function stateOf(runState: string, boot: Boot | undefined): MachineStatus['state'] {
  if (runState === 'paused' || runState === 'suspended') return 'suspended'
  if (boot?.failure !== undefined) return 'failed'
  return boot?.version === undefined ? 'booting' : 'up'
}

async function lastBoot(folder: string, fromByte: number): Promise<Boot | undefined> {
  const console = await unlessAbsent(Console.follow(folder, fromByte))
  await console?.end(new Error('read'))
  return console?.boots.at(-1)
}

/** Returns QEMU's run state. A busy control socket counts as `running`, because somebody is using the machine. */
async function runState(folder: string): Promise<string> {
  try {
    const qmp = await QmpClient.connect(join(folder, FILES.visitors), ANSWER_TIMEOUT_MS)
    const answer = await qmp.execute('query-status', undefined, { timeoutMs: ANSWER_TIMEOUT_MS })
    qmp.close()
    return typeof answer === 'object' && answer !== null && 'status' in answer
      ? String(answer.status)
      : 'running'
  } catch {
    return 'running'
  }
}

/** Formats the machines as a table with a header line. */
export function table(all: readonly MachineStatus[]): string[] {
  return tableLines([
    ['NAME', 'STATE', 'ADDRESS', 'SLOT', 'VERSION', 'FIRMWARE', 'MEMORY', 'CPUS', 'SSH'],
    ...all.map(one => [
      one.name,
      one.state,
      one.address ?? '-',
      one.slot ?? '-',
      one.version ?? '-',
      one.firmware,
      `${one.memoryMiB} MiB`,
      String(one.cpus),
      one.sshPort === undefined ? '-' : `127.0.0.1:${one.sshPort}`,
    ]),
  ])
}
