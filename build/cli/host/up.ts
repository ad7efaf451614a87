import { resolve } from 'node:path'
import { ARCHS, type Arch, DEFAULT_ARCH, OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { INSTANCES_MAX } from '../../vm/cluster/config.ts'
import { type Arrival, admit, type Launch } from '../../vm/cluster/host/admission.ts'
import { type Cluster, USER_DATA_NAME } from '../../vm/cluster/host/cluster.ts'
import { HOST_FROM_GUEST } from '../../vm/cluster/host/discovery.ts'
import { withOwnSecret } from '../../vm/cluster/host/secrets.ts'
import type { Member } from '../../vm/cluster/members.ts'
import { hasMesh, refusedPorts } from '../../vm/cluster/mesh.ts'
import { DISK_BUSES, FIRMWARES, NETWORK_CARDS } from '../../vm/machine/arguments.ts'
import { unlessAborted } from '../../vm/machine/host/deadline.ts'
import { beganFrom, hasDisk, startOrDiscard } from '../../vm/machine/host/disk.ts'
import { accelerationFor, Machine } from '../../vm/machine/host/machine.ts'
import { firmwareOf, type MachineOptions } from '../../vm/machine/plan.ts'
import { chooseRegistry } from '../../vm/registry/host/applications.ts'
import type { Arguments, CliContext, Command } from '../command.ts'
import { ARCH_FLAG, archOption } from './arch.ts'
import { watchBoot } from './boot.ts'
import { VERSION_FLAG } from './build.ts'
import { type ChosenImage, chooseImage } from './choose-image.ts'
import { startsEtcd, waitHealthy } from './health.ts'
import { archOfMachine } from './machine-arch.ts'
import { machineShape } from './machine-shape.ts'
import {
  CONFIG_FLAG,
  clusterNames,
  lookUp,
  machineCalled,
  type NamedMachine,
  openCluster,
  openTools,
} from './machines.ts'
import { shareForSaved, wakeSaved } from './power.ts'
import { askMachine } from './secret.ts'
import { planStart, wantedMachines } from './start-plan.ts'
import { machineStatus } from './status.ts'

export { machineShape }

/** The flags that take effect when a machine starts. */
const START_FLAGS = ['user-data', 'arch', 'memory', 'cpus', 'firmware', 'disk', 'nic', 'version', 'image']

export const upCommand: Command = {
  name: 'up',
  summary: 'build the image if needed, and start the cluster or the named machines',
  usage: '[NAME]... [--instances N] [--config FILE] [--user-data FILE] [--memory MIB] [--cpus N] [--json]',
  flags: {
    instances: {
      type: 'string',
      value: 'N',
      help: 'number of machines (default: from the config, else 3)',
    },
    config: CONFIG_FLAG,
    'user-data': {
      type: 'string',
      value: 'FILE',
      help: 'configure the machines with a cloud-config, Ignition, Butane or script; up fills in <token> and <secret>',
    },
    memory: {
      type: 'string',
      value: 'MIB',
      help: 'memory per machine (default: as last time, else from the config, else 1024)',
    },
    cpus: {
      type: 'string',
      value: 'N',
      help: 'processors per machine (default: as last time, else from the config, else 1)',
    },
    arch: { ...ARCH_FLAG, help: `${ARCHS.join(' or ')} (default: as last time, else this host's)` },
    firmware: {
      type: 'string',
      value: 'KIND',
      help: 'bios or uefi (default: as last time, else bios)',
      choices: FIRMWARES,
    },
    disk: {
      type: 'string',
      value: 'BUS',
      help: 'virtio, ahci, nvme or ide (default: as last time, else virtio)',
      choices: DISK_BUSES,
    },
    nic: {
      type: 'string',
      value: 'CARD',
      help: 'virtio, e1000 or e1000e (default: as last time, else virtio)',
      choices: NETWORK_CARDS,
    },
    version: VERSION_FLAG,
    image: {
      type: 'string',
      value: 'FILE',
      help: 'start from this .raw, .qcow2 or .vmdk instead of building',
    },
    json: { type: 'boolean', help: 'print the machines as JSON; all other output goes to stderr' },
  },
  operands: { min: 0, max: INSTANCES_MAX },
  completes: 'machines',
  examples: [
    ['npm start', 'builds, and starts core-01, core-02 and core-03, which form a closed cluster'],
    ['npm start -- --instances 1', 'starts a cluster of one machine'],
    ['npm run orlop -- up core-02', 'starts core-02 again after `halt` or `destroy`'],
    ['npm run orlop -- up core-03 --arch arm64', 'starts a new core-03 as an arm64 machine'],
    [
      'npm run orlop -- up two --memory 512 --firmware uefi',
      'any other name starts a standalone machine without user-data',
    ],
  ],
  plan: (parsed, context) => planStart(parsed, context, checkStart(parsed)),
  async run(parsed, given) {
    const context = besideJson(parsed, given)
    const instances = checkStart(parsed)
    const cluster = await openCluster(parsed, context)
    const machines = wantedMachines(parsed, cluster, instances)
    if (parsed.text('image') !== undefined && parsed.text('version') !== undefined)
      context.progress.note('--version is ignored, because --image names the image')
    await shareForSaved(machines, cluster)
    const wanted = await findStopped(machines, parsed, context)
    if (wanted.length > 0) await new Start(parsed, context, cluster, instances).run(wanted)
    const first = machines[0]!.name
    const isWhole = cluster.member(first) !== undefined && parsed.operands.length === 0
    // The check logs in on the first of these, and must try one that has just started.
    const asked = [...new Set([...wanted, ...machines])]
    const isEtcdHealthy = isWhole
      ? await waitHealthy(asked, await cluster.userData(userDataPath(parsed)), context, wanted.length > 0)
      : undefined
    if (parsed.set('json'))
      given.print(JSON.stringify({ machines: await Promise.all(machines.map(machineStatus)), isEtcdHealthy }))
    else printNextSteps(first, context)
    return 0
  },
}

/** With `--json`, stdout is kept for the JSON: the lines for people become notes. */
export function besideJson(parsed: Arguments, context: CliContext): CliContext {
  return parsed.set('json') ? { ...context, print: context.progress.note } : context
}

/** Checks the numbers on the command line before any work, and returns that of `--instances`. @throws UsageError */
export function checkStart(parsed: Arguments): number | undefined {
  firmwareOf({ ...machineShape(parsed, undefined), arch: archOption(parsed) ?? OWN_ARCH })
  return parsed.count('instances', { min: 1, max: INSTANCES_MAX })
}

/** Returns the machines that have to boot, and resumes those that were suspended to disk. */
async function findStopped(
  machines: readonly NamedMachine[],
  parsed: Arguments,
  context: CliContext,
): Promise<NamedMachine[]> {
  const stopped: NamedMachine[] = []
  for (const machine of machines) {
    const found = await lookUp(machine.folder)
    if (found?.running) context.print(`Machine ${machine.name} is already running.`)
    else if (found?.record.isSaved) {
      await wakeSaved(machine, context)
      context.print(`Machine ${machine.name} has resumed from disk.`)
    } else stopped.push(machine)
  }
  const others = machines.filter(machine => !stopped.includes(machine)).map(({ name }) => name)
  const flags = START_FLAGS.filter(flag => parsed.text(flag) !== undefined).map(flag => `--${flag}`)
  if (others.length > 0 && flags.length > 0)
    context.progress.note(
      `${flags.join(', ')}: ignored for ${others.join(', ')}; \`npm run orlop -- reload\` restarts machines with new settings`,
    )
  return stopped
}

/** One start of several machines. */
class Start {
  readonly #parsed: Arguments
  readonly #context: CliContext
  readonly #cluster: Cluster
  readonly #instances: number | undefined

  constructor(parsed: Arguments, context: CliContext, cluster: Cluster, instances: number | undefined) {
    this.#parsed = parsed
    this.#context = context
    this.#cluster = cluster
    this.#instances = instances
  }

  async run(machines: readonly NamedMachine[]): Promise<void> {
    const { print } = this.#context
    const cluster = this.#cluster
    // These checks come before the slow work, so that mistakes are reported at once.
    const members = machines.map(({ name }) => cluster.member(name)).filter(member => member !== undefined)
    const path = userDataPath(this.#parsed)
    const userData = members.length > 0 || path !== undefined ? await cluster.userData(path) : ''
    const commons = await this.#commons(machines)
    const fresh = machines.filter(({ folder }) => !hasDisk(folder)).map(({ name }) => name)
    const count = this.#instances ?? cluster.config.numInstances
    let isEmulated = false
    for (const { disk, host, arch } of new Set(commons.values())) {
      const { accelerator, note } = await unlessAborted(
        accelerationFor(disk, host, arch),
        this.#context.signal,
      )
      if (note !== undefined) this.#context.progress.note(note)
      isEmulated ||= accelerator === 'tcg'
    }
    const shared: Map<string, Partial<MachineOptions>> = members.length === 0
      ? new Map()
      : await cluster.prepare(members, userData, { count, fresh, isEmulated })
    this.#warnOfGuard(members, userData)
    const began = performance.now()
    const starts: Promise<void>[] = []
    // A login delays an emulated machine, and all members wait for the slowest. They have one user-data, so one login
    // stands for all: that of `waitHealthy`, if it follows.
    const tried = this.#parsed.operands.length === 0 && startsEtcd(userData) ? undefined : members[0]?.name
    const start = async (name: string, given: Partial<MachineOptions> | undefined) =>
      print(
        await this.#start(
          machineCalled(name),
          { ...commons.get(name)!, ...given },
          machines.length - 1,
          tried,
        ),
      )
    const launch: Launch = async (names, fill) => {
      const wave = names.map(name =>
        start(
          name,
          withUserData(shared.get(name), text => fill(text, name)),
        ),
      )
      starts.push(...wave)
      await Promise.allSettled(wave)
    }
    const alone = async ({ name, folder }: NamedMachine) => {
      if (path === undefined) return await start(name, {})
      await start(name, { firmwareFiles: { [USER_DATA_NAME]: await withOwnSecret(userData, folder) } })
    }
    const first = [
      ...(members.length === 0 ? [] : [this.#admit(members, userData, launch)]),
      ...machines.filter(({ name }) => !shared.has(name)).map(alone),
    ]
    const results = [...(await Promise.allSettled(first)), ...(await Promise.allSettled(starts))]
    const failures = results
      .filter(result => result.status === 'rejected')
      .map(({ reason }) => reason as unknown)
    if (failures.length === 1 || failures.some(reason => !(reason instanceof UserError))) throw failures[0]
    if (failures.length > 1)
      throw new UserError(failures.map(reason => (reason as UserError).message).join('; '))
    if (machines.length > 1)
      print(
        `All ${machines.length} machines are up after ${((performance.now() - began) / 1000).toFixed(0)} s.`,
      )
  }

  async #admit(members: readonly Member[], userData: string, launch: Launch): Promise<void> {
    const cluster = this.#cluster
    const arrival: Arrival = {
      folder: cluster.folder,
      userData,
      isSample: cluster.isSample(userDataPath(this.#parsed)),
      starting: members.map(({ name }) => name),
      existing: (await clusterNames()).filter(name => hasDisk(machineCalled(name).folder)),
      ask: name => askMachine(name, this.#context),
      note: this.#context.progress.note,
    }
    await admit(arrival, launch)
  }

  #warnOfGuard(members: readonly Member[], userData: string): void {
    const forwarded = members[0]?.forwards.map(({ guest }) => guest) ?? []
    for (const port of refusedPorts(userData, forwarded, HOST_FROM_GUEST))
      this.#context.progress.note(
        `port ${port} is forwarded, but a closed cluster refuses this host there; add \`allow: [${HOST_FROM_GUEST}]\` to coreos.mesh in the user-data`,
      )
  }

  /** The options of each machine by its name. Machines of one architecture share theirs. */
  async #commons(machines: readonly NamedMachine[]): Promise<Map<string, Common>> {
    const archs = await Promise.all(machines.map(machine => archOfMachine(machine, this.#parsed)))
    const byArch = new Map<Arch, Common>()
    for (const arch of new Set(archs)) byArch.set(arch, await this.#common(arch))
    return new Map(machines.map(({ name }, index) => [name, byArch.get(archs[index]!)!]))
  }

  async #common(arch: Arch): Promise<Common> {
    const { disk, twins } = await chooseImage(this.#parsed, this.#context, arch)
    const { cache, tools, host } = await openTools(this.#context, arch)
    return {
      arch,
      host,
      disk,
      twins,
      lifetime: 'detached',
      isLean: true,
      registry: await chooseRegistry(tools, { ...this.#context, cache }, arch),
      // Autologin is safe: anyone who can reach this machine's console owns its disk file anyway.
      credentials: { 'agetty.autologin': 'core', 'login.noauth': 'yes' },
    }
  }

  async #start(
    { name, folder }: NamedMachine,
    { host, twins, ...options }: Common,
    beside: number,
    tried: string | undefined,
  ): Promise<string> {
    const before = await lookUp(folder)
    const member = this.#cluster.member(name)
    const shape = machineShape(this.#parsed, before?.record, member === undefined ? {} : this.#cluster.config)
    if (hasDisk(folder) && !(await beganFromOneOf(folder, twins)))
      this.#context.progress.note(
        `${name} keeps its disk, which was created from another image; destroy it to use this image`,
      )
    await using machine = await startOrDiscard(folder, () =>
      Machine.start({ ...options, name, folder, ...shape }, host),
    )
    const boot = await watchBoot(machine, beside, this.#context, member === undefined || name === tried)
    if (this.#parsed.text('image') !== undefined && (await ignoresMesh(machine.ssh, options.firmwareFiles)))
      this.#context.progress.note(
        `${name} is open, because its release has no mesh, and an update would cut it off from machines that stay open; take coreos.mesh out of the user-data, and recreate the cluster`,
      )
    const kind = options.arch === DEFAULT_ARCH ? (shape.firmware ?? 'bios') : options.arch
    const at = member === undefined ? '' : ` at ${member.address}`
    return `Machine ${name} is up${at}: release ${boot.version}, slot ${boot.slot}, ${kind}, ${machine.accelerator}.`
  }
}

/** The options shared by the machines of one architecture that start together. */
type Common = Omit<MachineOptions, 'name' | 'folder'> & {
  host: Parameters<typeof Machine.start>[1]
  twins: ChosenImage['twins']
}

function withUserData(
  options: Partial<MachineOptions> | undefined,
  change: (userData: string) => string,
): Partial<MachineOptions> {
  const files = options?.firmwareFiles
  return {
    ...options,
    firmwareFiles: { ...files, [USER_DATA_NAME]: change(String(files?.[USER_DATA_NAME])) },
  }
}

/** An older release skips `coreos.mesh` as an unknown key. */
async function ignoresMesh(ssh: Machine['ssh'], files: MachineOptions['firmwareFiles']): Promise<boolean> {
  return (
    hasMesh(String(files?.[USER_DATA_NAME] ?? '')) && (await ssh.exec('test -e /usr/bin/meshctl')).code === 1
  )
}

async function beganFromOneOf(folder: string, images: readonly string[]): Promise<boolean> {
  for (const image of images) if (await beganFrom(folder, image)) return true
  return false
}

function userDataPath(parsed: Arguments): string | undefined {
  const path = parsed.text('user-data')
  return path === undefined ? undefined : resolve(path)
}

function printNextSteps(name: string, context: CliContext): void {
  for (const line of [
    `  npm run orlop -- ssh ${name}`,
    `  npm run orlop -- ssh ${name} -- docker run busybox /bin/echo hello world`,
    `  npm run orlop -- console ${name}`,
    '  npm run orlop -- status',
    '  npm run orlop -- destroy',
  ])
    context.print(line)
}
