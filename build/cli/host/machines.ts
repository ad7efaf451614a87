import { existsSync } from 'node:fs'
import { homedir } from 'node:os'
import { join, resolve } from 'node:path'
import { type Arch, OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { namesIn } from '#lib/host/files.ts'
import { Cache } from '../../cache/host/cache.ts'
import { openLockedTools } from '../../deb/host/fallback.ts'
import type { Tools } from '../../tools/host/tools.ts'
import { Cluster } from '../../vm/cluster/host/cluster.ts'
import { isRunning } from '../../vm/machine/host/identity.ts'
import { Machine, type MachineHost, readRecord } from '../../vm/machine/host/machine.ts'
import { choosePrograms } from '../../vm/machine/host/programs.ts'
import { checkMachineName, type MachineRecord, NAME_PATTERN } from '../../vm/machine/record.ts'
import type { Arguments, CliContext } from '../command.ts'
import { folderHint } from './choice.ts'

type Environment = Readonly<Record<string, string | undefined>>

export interface NamedMachine {
  name: string
  folder: string
}

/** Folder of this user's state: `ORLOP_HOME`, else `XDG_STATE_HOME/orlop`, else `~/.local/state/orlop`. */
export function homeFolder(environment: Environment = process.env): string {
  const state = environment.XDG_STATE_HOME || join(homedir(), '.local/state')
  return environment.ORLOP_HOME || join(state, 'orlop')
}

/** The default config: in `ORLOP_HOME`, else `XDG_CONFIG_HOME/orlop`, else `~/.config/orlop`. */
export function configPath(environment: Environment = process.env): string {
  const home = environment.ORLOP_HOME
  const folder = home || join(environment.XDG_CONFIG_HOME || join(homedir(), '.config'), 'orlop')
  return join(folder, 'config')
}

/** Folder of this user's machines. */
export function machinesFolder(environment: Environment = process.env): string {
  return join(homeFolder(environment), 'machines')
}

export const CONFIG_FLAG = {
  type: 'string',
  value: 'FILE',
  help: 'cluster config (default: ~/.config/orlop/config, if it exists)',
} as const

/** The cluster of this user, by its config. */
export async function openCluster(parsed: Arguments, context: CliContext): Promise<Cluster> {
  const config = parsed.has('config') ? parsed.text('config') : undefined
  const cluster = await Cluster.open({
    home: homeFolder(),
    root: context.root,
    defaultConfig: configPath(),
    config: config && resolve(config),
  })
  for (const note of cluster.notes) context.progress.note(note)
  return cluster
}

/** Returns the folder of a machine, which need not exist. @throws UserError if the name is invalid */
export function machineCalled(name: string): NamedMachine {
  return { name: checkMachineName(name), folder: join(machinesFolder(), name) }
}

/** The one machine that the command line names, else the first one of the cluster. */
export async function namedMachine(parsed: Arguments, context: CliContext): Promise<NamedMachine> {
  const [name] = parsed.operands
  if (name !== undefined) return machineCalled(name)
  const cluster = await openCluster(parsed, context)
  return machineCalled(cluster.members(1)[0]!.name)
}

/**
 * The machines that the command line names, else all that there are.
 *
 * @throws UserError when one that is named is not there, or there are none
 */
export async function namedMachines(parsed: Arguments): Promise<NamedMachine[]> {
  const machines = (parsed.operands.length > 0 ? parsed.operands : await machineNames()).map(machineCalled)
  for (const { name, folder } of machines) if (!existsSync(folder)) throw notRunning(name, false)
  if (machines.length === 0) throw new UserError('there are no machines', 'start them with `npm start`')
  return machines
}

/** Names of all machines there are, sorted. */
export async function machineNames(): Promise<string[]> {
  return (await namesIn(machinesFolder())).filter(name => NAME_PATTERN.test(name))
}

/** Names of the machines that were last started in the cluster, whatever the config calls its machines today. */
export async function clusterNames(): Promise<string[]> {
  const names = await machineNames()
  // A machine with a damaged record may be one of them.
  const isMember = (name: string) =>
    readRecord(machineCalled(name).folder).then(
      record => record?.address !== undefined,
      () => true,
    )
  const found = await Promise.all(names.map(isMember))
  return names.filter((_, index) => found[index])
}

/** Stops the shared services once no machine of the cluster is running. */
export async function stopShared(): Promise<void> {
  const names = await machineNames()
  // A damaged record must not fail the command that stopped the other machines.
  const found = await Promise.all(
    names.map(name => lookUp(machineCalled(name).folder).catch(() => undefined)),
  )
  if (found.some(one => one?.running)) return
  await Cluster.stop({ home: homeFolder() })
}

/** The programs for machines, fetched when they are missing. */
export async function openTools(
  context: CliContext,
  arch: Arch = OWN_ARCH,
): Promise<{ cache: Cache; tools: Tools; host: MachineHost }> {
  const { progress, signal } = context
  const cache = await Cache.open()
  const tools = await openLockedTools(context.root, { cache, progress, signal }, arch)
  return {
    cache,
    tools,
    host: { programs: choosePrograms(tools, process.env, arch), cacheFolder: cache.root },
  }
}

/** The record of a machine and whether it runs. */
export async function lookUp(
  folder: string,
): Promise<{ record: MachineRecord; running: boolean } | undefined> {
  const record = await readRecord(folder)
  if (record === undefined) return undefined
  return { record, running: record.process !== undefined && (await isRunning(record.process)) }
}

/**
 * A machine that runs.
 *
 * @throws UserError when there is none, or it does not run
 */
export async function openMachine({ name, folder }: NamedMachine, context: CliContext): Promise<Machine> {
  const found = await lookUp(folder)
  if (found?.running) {
    const { host } = await openTools(context)
    const machine = await Machine.open(folder, host)
    if (machine) return machine
  }
  throw notRunning(name, found !== undefined)
}

/** `needRunning` checks a machine without connecting to it. @throws UserError as `openMachine` */
export async function needRunning(name: string): Promise<void> {
  const found = await lookUp(machineCalled(name).folder)
  if (!found?.running) throw notRunning(name, found !== undefined)
}

/** `noSuchMachine` also names the command for a server, since a folder's machines have the same names. */
export async function noSuchMachine(name: string, forServers: string): Promise<UserError> {
  const servers = await folderHint(forServers)
  return servers === undefined
    ? notRunning(name, false)
    : new UserError(`there is no virtual machine ${name}`, servers)
}

/** The error for commands that need a running machine. */
export function notRunning(name: string, exists: boolean): UserError {
  return new UserError(
    exists ? `machine ${name} is not running` : `there is no machine ${name}`,
    `start it with \`npm run orlop -- up ${name}\``,
  )
}
