// Probe and plan, for `create` and `add`. Nothing here changes anything, on a server or on this computer.

import { join } from 'node:path'
import { ARCHITECTURES, archCalled, DEFAULT_ARCH } from '#lib/architecture.ts'
import { isThere, readIfThere } from '#lib/host/files.ts'
import { readText } from '#lib/host/text.ts'
import { readData } from '../../host/data.ts'
import { parseModuleRules } from '../../kernel/rules.ts'
import { readVariant, VARIANTS } from '../../variants/host/read.ts'
import { variantModules } from '../../variants/inputs.ts'
import { parseKernelDrivers } from '../drivers.ts'
import { distinct, type Login, parseLogins, without } from '../logins.ts'
import { nameServers, readBootFlags, readDiskWishes } from '../names.ts'
import { bestOf, canBuild, whyNoBuilder } from '../order.ts'
import { type Planned, planServers, type Server } from '../plan.ts'
import type { Image } from '../refusals.ts'
import { installed, SETTINGS_FILE, type Settings } from '../settings.ts'
import { type Surveyed, speakerOf } from '../survey.ts'
import { mistakesIn } from './configure.ts'
import { LOGINS_FILE } from './folder.ts'
import { type Found, lookAtAll } from './look.ts'
import { firstSurvey, NO_MAJORITY, needDescent } from './machines.ts'
import { refuse, type Session } from './session.ts'
import type { Target } from './takeover.ts'

export interface PrepareOptions {
  /** `[NAME=]DESTINATION`. */
  servers: readonly string[]
  /** `NAME=DISK[,DISK]…`. */
  disks: readonly string[]
  /** The servers whose firmware the user has set to start the disk that gets Orlop. */
  bootSet?: readonly string[]
  /** The time that a server may take to start from its disk. */
  bootWaitMs?: number | undefined
  variant?: string | undefined
  builder?: Settings['builder'] | undefined
  /** Files with public keys. */
  keyFiles: readonly string[]
}
/** @deprecated Use `PrepareOptions`. */
export type Wishes = PrepareOptions

export interface Prepared {
  targets: Target[]
  /** The folder's settings with these servers. */
  settings: Settings
  logins: Login[]
  /** The machines that are installed already. */
  cluster: Surveyed[]
}

/** The partitions before STATE, and the records of its file system. */
const SYSTEM_BYTES = 1.9e9

/** `prepare` returns the plan. @param check adds reasons of the caller's @throws UserError with all refusals */
export async function prepare(
  session: Session,
  options: PrepareOptions,
  check: (found: readonly Found[], cluster: readonly Surveyed[]) => Promise<string[]>,
): Promise<Prepared> {
  const { folder, reach } = session
  const named = nameServers(options.servers, folder.settings.machines)
  const disks = readDiskWishes(options.disks, named)
  const bootSet = readBootFlags(options.bootSet ?? [], named)
  const given = await readKeyFiles(options.keyFiles)
  const { found, refusals } = await lookAtAll(session, named, options.bootWaitMs)
  const cluster = await firstSurvey(session)
  needDescent(session, cluster)
  if (folder.history.length > 0 && speakerOf(cluster) === undefined) refusals.push(NO_MAJORITY)

  const before = chooseKind(session, options, { found, cluster }, refusals)
  const servers = await Promise.all(
    found.map(async ({ name, ssh, facts }): Promise<Server> => {
      const resolved = await reach.resolve(ssh)
      return {
        name,
        ssh,
        facts,
        resolved,
        reachedAt: resolved.address,
        ownNetwork: folder.networkOf(name),
        namedDisks: disks.get(name) ?? [],
        isBootSet: bootSet.includes(name),
      }
    }),
  )
  const ownBootId = (await readIfThere('/proc/sys/kernel/random/boot_id'))?.toString().trim()
  const image = await imageOf(session, before, cluster.length === 0)
  const plan = planServers(servers, { ...image, trusted: await folder.trusted(), ownBootId })
  const planned = new Map(plan.planned.map(({ machine }) => [machine.name, machine]))
  const machines = [
    ...new Map([...before.machines.map(one => [one.name, one] as const), ...planned]).values(),
  ]
  const { updateServer, refusal } = chooseServer(before, plan.planned)
  if (refusal !== undefined) refusals.push(refusal)
  const settings = { ...before, machines, ...(updateServer && { updateServer }) }

  const { logins, problems } = await chooseLogins(session, given, found)
  refusals.push(...plan.refusals, ...problems, ...(await check(found, cluster)))
  if (logins.length > 0 && updateServer !== undefined)
    refusals.push(...(await mistakesIn(folder, settings, logins)))
  refuse(refusals)
  return {
    targets: plan.planned.map((one, at) => ({ ...one, shell: found[at]!.shell })),
    settings,
    logins,
    cluster,
  }
}

/** `chooseKind` returns the settings with the architecture, the variant and the builder. It adds to `refusals`. */
function chooseKind(
  { folder }: Session,
  options: PrepareOptions,
  { found, cluster }: { found: readonly Found[]; cluster: readonly Surveyed[] },
  refusals: string[],
): Settings {
  const isBlank = folder.history.length + cluster.length === 0 && !found.some(({ facts }) => facts.orlop)
  const arch =
    (isBlank ? archCalled(found[0]?.facts.processor) : undefined) ??
    folder.settings.architecture ??
    DEFAULT_ARCH
  const isMetal =
    folder.isNew && ARCHITECTURES[arch].hasBios && found.some(({ facts }) => facts.kind === 'metal')
  const variant = options.variant ?? (isMetal ? 'metal' : folder.settings.variant)
  if (variant !== folder.settings.variant && (cluster.length > 0 || found.some(({ facts }) => facts.orlop)))
    refusals.push(
      `--variant is for a new cluster on servers without Orlop, and this one has ${folder.settings.variant}; leave it out, or reinstall the servers at the provider`,
    )
  const builder = options.builder ?? folder.settings.builder
  if (builder !== folder.settings.builder && folder.history.length > 0)
    refusals.push(
      `--builder is for a new cluster; change "builder" in ${folder.shown(SETTINGS_FILE)}, and apply that`,
    )
  return {
    ...folder.settings,
    architecture: arch === DEFAULT_ARCH ? undefined : arch,
    variant,
    builder,
  }
}

/** `chooseServer` picks the machine that serves the updates, and perhaps builds them. */
function chooseServer(
  settings: Settings,
  planned: readonly Planned[],
): { updateServer: string | undefined; refusal?: string } {
  const { updateServer, builder } = settings
  // A server that an earlier attempt named, and this one does not, cannot serve the updates.
  const serving = [...installed(settings), ...planned.map(({ machine }) => machine)]
  const kept = serving.find(({ name }) => name === updateServer)
  if (builder === 'here' || kept?.machineId !== undefined || planned.length === 0)
    return { updateServer: (kept ?? serving[0])?.name }
  const servers = planned.map(({ machine, facts }) => {
    // A machine that was reset has its system already.
    const diskBytes = machine.disks[0] ? machine.disks[0].size - SYSTEM_BYTES : facts.freeBytes
    const memoryBytes = facts.memoryBytes + (facts.crashBytes ?? 0)
    return { name: machine.name, room: { memoryBytes, diskBytes } }
  })
  const best = servers.find(({ name, room }) => name === updateServer && canBuild(room)) ?? bestOf(servers)
  if (best !== undefined) return { updateServer: best.name }
  const way = 'rent a larger one, or add --builder here and run `orlop cluster update` from cron or CI'
  return {
    updateServer: serving[0]!.name,
    refusal: `${whyNoBuilder(servers.map(({ name }) => name).join(', '))}; ${way}`,
  }
}

/** `readKeyFiles` reads the files of `--ssh-key`. @throws UserError */
export async function readKeyFiles(files: readonly string[]): Promise<Login[]> {
  return distinct(
    (await Promise.all(files.map(async file => parseLogins(await readText(file), file)))).flat(),
  )
}

/** `chooseLogins` returns the folder's keys, else those of `--ssh-key`, else the user's own that the servers list. */
async function chooseLogins(
  { folder, reach }: Session,
  given: Login[],
  found: readonly Found[],
): Promise<{ logins: Login[]; problems: string[] }> {
  const file = folder.shown(LOGINS_FILE)
  const listed = folder.logins
  if (listed.length > 0 && without(given, listed).length > 0)
    return { logins: listed, problems: [`--ssh-key is for a new cluster; add the key to ${file}`] }
  const offered = await Promise.all(
    found.map(({ ssh, wasAsked }) =>
      wasAsked || listed.length + given.length === 0 ? reach.keysFor(ssh) : [],
    ),
  )
  const own = found.flatMap(({ facts }, at) => without(offered[at]!, without(offered[at]!, facts.logins)))
  const logins = [listed, given, distinct(own)].find(some => some.length > 0) ?? []
  if (logins.length === 0)
    return {
      logins,
      problems:
        found.length > 0
          ? ['the servers list none of your SSH keys; load one with ssh-add, or name one with --ssh-key FILE']
          : [],
    }
  // Orlop takes no password, and the many logins after kexec cannot each ask for a passphrase.
  const lacking = found.filter(
    ({ wasAsked }, at) => wasAsked && without(offered[at]!, logins).length === offered[at]!.length,
  )
  return {
    logins,
    problems: lacking.map(
      ({ name, ssh }) => `${name} (${ssh}): ssh offers it no key of the cluster; load one with ssh-add`,
    ),
  }
}

async function imageOf(session: Session, settings: Settings, isNew: boolean): Promise<Image> {
  const { architecture: arch = DEFAULT_ARCH } = settings
  const file = 'kernel-config/drivers.json'
  const mayBeMetal = isNew && ARCHITECTURES[arch].hasBios
  return {
    settings,
    modules: await modulesOf(session, settings),
    kernel: parseKernelDrivers(await readData(session.root, file), file, arch),
    metal: mayBeMetal ? await modulesOf(session, { ...settings, variant: 'metal' }) : undefined,
  }
}

async function modulesOf(
  { root, folder }: Session,
  { variant, architecture: arch = DEFAULT_ARCH }: Settings,
): Promise<ReturnType<typeof parseModuleRules>> {
  const file = 'kernel-config/modules.json'
  const rules = parseModuleRules(await readData(root, file), file, arch)
  const isOwn = await isThere(join(folder.path, VARIANTS, `${variant}.json`))
  if (variant === 'default' && !isOwn) return rules
  return variantModules(rules, await readVariant(isOwn ? folder.path : root, variant, arch))
}
