// What `create` and `add` do with each server, or why they do nothing at all. Each server says how far it is, so a
// command that is typed again needs no journal.

import { ARCHITECTURES, ARCHS, archCalled, DEFAULT_ARCH } from '#lib/architecture.ts'
import type { ModuleRules } from '../kernel/rules.ts'
import { parseDestination, type Resolved, SSH_PORT } from './destination.ts'
import { chooseDisks, type Disk, findDisk, gigabytes, idOf } from './disks.ts'
import { hasDriver } from './drivers.ts'
import type { Facts } from './facts.ts'
import { chooseAddresses } from './network/addresses.ts'
import { WORK_PLACE } from './scripts/places.ts'
import type { Machine, Settings } from './settings.ts'

/**
 * `Stage` says how far a server is:
 *
 *   foreign    runs its old system, or a rescue system
 *   disc       runs the disc of `orlop cluster iso`
 *   memory     runs Orlop from memory, and its disks are as they were
 *   written    runs Orlop from memory, and has it on its disk
 *   installed  runs Orlop from its disk
 *   spare      runs this cluster's Orlop from its disk, and was removed and reset
 */
export type Stage = 'foreign' | 'disc' | 'memory' | 'written' | 'installed' | 'spare'

export interface Server {
  name: string
  ssh: string
  resolved: Pick<Resolved, 'host' | 'port'>
  /** The IPv4 address of that host, if it has one. */
  reachedAt: string | undefined
  facts: Facts
  /** The user's files in machines/NAME, which take the place of the generated ones. */
  ownNetwork: Readonly<Record<string, string>>
  namedDisks: readonly string[]
}

export interface Ground {
  settings: Settings
  /** The hashes of the cluster's root documents. */
  trusted: readonly string[]
  modules: ModuleRules
  /** The boot id of this computer, if it has one. */
  ownBootId: string | undefined
}

export interface Planned {
  machine: Machine
  stage: Stage
  facts: Facts
  /** Empty unless the stage is foreign, disc or memory. */
  erased: Disk[]
  network: Record<string, string>
  isOwnNetwork: boolean
  /** Its host key is missing, or others may know it. */
  needsNewKey: boolean
}

const MIB = 2 ** 20
/** Loading takes twice the size of the initrd. A rescue system holds it once more. */
const MEMORY_MIN = { disk: 900 * MIB, rescue: 1400 * MIB }
const JUMP_BYTES_MAX = 400 * MIB
/** The image has 1.4 GB, and STATE needs room for containers. */
const DISK_BYTES_MIN = 4e9
const WAY_AROUND =
  "start the provider's rescue system, or the disc of `orlop cluster iso`, and type this again"
const REINSTALL =
  "reinstall it at the provider with any Linux, or start the provider's rescue system, and type this again"

/** `planServers` returns the plan, and all reasons against it. With a reason, nothing may be changed. */
export function planServers(
  servers: readonly Server[],
  ground: Ground,
): { planned: Planned[]; refusals: string[] } {
  const refusals: string[] = []
  const fit: Omit<Planned, 'machine'>[] = []
  for (const server of servers) {
    const { facts, ownNetwork } = server
    const { stage, erased, reasons } = judge(server, ground)
    const twin = servers.find(other => other.facts.bootId === facts.bootId && facts.bootId !== '')
    if (twin !== undefined && twin !== server)
      reasons.push(`it is the same server as ${twin.ssh}; name it once`)
    refusals.push(...reasons.map(reason => `${server.name} (${server.ssh}): ${reason}`))
    const isOwnNetwork = Object.keys(ownNetwork).length > 0
    const generated = Object.fromEntries(facts.network.files.map(({ name, content }) => [name, content]))
    const isShared = servers.some(other => other !== server && other.facts.hostKey === facts.hostKey)
    const needsNewKey = stage === 'foreign' && (facts.hostKey === undefined || isShared || isRescue(facts))
    fit.push({
      stage,
      facts,
      erased,
      network: isOwnNetwork ? ownNetwork : generated,
      isOwnNetwork,
      needsNewKey,
    })
  }
  if (refusals.length > 0) return { planned: [], refusals }
  const machines = machinesOf(servers, fit, ground.settings)
  const all = [
    ...ground.settings.machines.filter(one => !servers.some(({ name }) => name === one.name)),
    ...machines,
  ]
  for (const { name, ssh, address } of machines) {
    const twin = all.find(other => other.address === address)!
    if (twin.name !== name)
      refusals.push(
        `${name} (${ssh}): ${twin.name} has its address ${address}; run \`orlop cluster remove ${twin.name}\` first`,
      )
  }
  return { planned: fit.map((one, at) => ({ ...one, machine: machines[at]! })), refusals }
}

/** `isRescue` tells whether a system runs from no disk. */
export function isRescue({ disks }: Facts): boolean {
  return !disks.some(({ mounts }) => mounts.includes('/'))
}

function judge(server: Server, ground: Ground): { stage: Stage; erased: Disk[]; reasons: string[] } {
  const { name, facts } = server
  const known = ground.settings.machines.find(one => one.name === name)
  const stage = stageOf(server, known, ground)
  if (typeof stage !== 'string') return { stage: 'foreign', erased: [], reasons: [stage.refusal] }
  if (stage === 'written' || stage === 'installed') return { stage, erased: [], reasons: [] }
  if (stage === 'memory') {
    const erased = disksAgain(known!, facts)
    return {
      stage,
      erased: erased ?? [],
      reasons: erased ? [] : ['it lacks a disk that cluster.yml names for it'],
    }
  }
  const reasons = [...(stage === 'foreign' ? whyNoJump(facts, ground) : []), ...whyNoNetwork(server, stage)]
  if (stage === 'spare' || facts.kind === 'container') return { stage, erased: [], reasons }
  const need = { named: server.namedDisks, bytesMin: DISK_BYTES_MIN, isUefi: facts.isUefi, machine: name }
  const choice = chooseDisks(facts.disks, need)
  if ('refusal' in choice) return { stage, erased: [], reasons: [...reasons, choice.refusal] }
  if (stage === 'foreign') reasons.push(...whyNoDrivers(facts, choice.erased[0]!, ground))
  return { stage, erased: choice.erased, reasons }
}

function stageOf(
  { name, facts }: Server,
  known: Machine | undefined,
  ground: Ground,
): Stage | { refusal: string } {
  const { id } = ground.settings
  const { orlop } = facts
  const identity = orlop?.identity
  const owner = facts.owners.find(one => one.id === id)
  if (identity !== undefined && identity.id !== id)
    return {
      refusal: `it is ${identity.name} of another cluster, ${identity.id}; in that cluster's folder, \`orlop cluster remove ${identity.name}\` resets it for \`create\` or \`add\` there. For this folder, ${REINSTALL}`,
    }
  const stranger = [identity, owner].find(
    one => one !== undefined && (one.name !== name || known === undefined),
  )
  if (stranger !== undefined) {
    const way = orlop?.isOnDisk ? 'run `sudo orlop-reset --force` on it' : 'erase that disk with wipefs --all'
    return { refusal: `it has the data of ${stranger.name} of this cluster; if that was removed, ${way}` }
  }
  if (identity !== undefined && orlop!.isOnDisk) return 'installed'
  if (known?.machineId !== undefined && owner === undefined)
    return {
      refusal: `${name} is in the cluster, but this server has lost it; run \`orlop cluster remove ${name}\` first`,
    }
  if (owner !== undefined)
    return identity && known?.machineId === undefined
      ? 'written'
      : { refusal: `it runs ${facts.system}, and its disk has ${name} already; start it from that disk` }
  if (identity !== undefined) return 'memory'
  if (orlop === undefined) return 'foreign'
  if (ground.trusted.includes(orlop.trust)) return orlop.isOnDisk ? 'spare' : 'disc'
  return {
    refusal: `it runs an Orlop that trusts other keys, and allows no kexec; name the folder of the cluster that it was in with --cluster, or ${REINSTALL}`,
  }
}

/** `disksAgain` finds the disks of cluster.yml under Orlop. Those that are half erased have lost their UUIDs. */
export function disksAgain({ disks: ids }: Machine, { disks, orlop }: Facts): Disk[] | undefined {
  const begun = orlop?.erasing ?? []
  const found = ids.map((id, at) =>
    begun.length === ids.length ? disks.find(({ name }) => name === begun[at]) : findDisk(id, disks),
  )
  const isWhole =
    found.length > 0 && found.every(disk => disk !== undefined) && new Set(found).size === found.length
  return isWhole ? (found as Disk[]) : undefined
}

function whyNoJump(facts: Facts, { ownBootId, settings }: Ground): string[] {
  if (facts.bootId === ownBootId) return ['it is this computer']
  if (facts.kind === 'container')
    return ['it is a container, which cannot run a kernel; rent a virtual machine']
  if (facts.kind === 'xen-pv')
    return ['it is a Xen PV guest, which has no boot loader; rent an HVM or KVM one']
  const reasons = whyNotProcessor(facts, settings)
  const memoryMin = isRescue(facts) ? MEMORY_MIN.rescue : MEMORY_MIN.disk
  if (facts.memoryBytes < memoryMin)
    reasons.push(`it has ${Math.floor(facts.memoryBytes / MIB)} MiB of memory, and needs ${memoryMin / MIB}`)
  if (facts.freeBytes < JUMP_BYTES_MAX)
    reasons.push(
      `${WORK_PLACE} has ${gigabytes(facts.freeBytes)} free; make room for ${gigabytes(JUMP_BYTES_MAX)}`,
    )
  if (facts.kexec === 'off') reasons.push(`its kernel does not allow kexec; ${WAY_AROUND}`)
  // Our kernel is signed by Debian, which no other system trusts.
  if (facts.kexec === 'signed-only' && facts.systemId !== 'debian')
    reasons.push(
      `its kernel is locked down; turn Secure Boot off, install the provider's Debian, or ${WAY_AROUND}`,
    )
  return reasons
}

function whyNotProcessor({ processor, isUefi }: Facts, { architecture = DEFAULT_ARCH }: Settings): string[] {
  const arch = archCalled(processor)
  if (arch === undefined)
    return [
      `its processor is ${processor}, and Orlop needs ${ARCHS.map(one => ARCHITECTURES[one].machine).join(' or ')}`,
    ]
  if (arch !== architecture)
    return [`it is ${arch}, and the cluster is ${architecture}; its builder makes one kind of release`]
  return isUefi || ARCHITECTURES[arch].hasBios
    ? []
    : [`it does not start by UEFI, which Orlop needs on ${arch}`]
}

function whyNoNetwork({ name, facts: { network }, ownNetwork }: Server, stage: Stage): string[] {
  if (network.source === undefined)
    return ['it has no IPv4 address with a default route, which the mesh needs']
  if (Object.keys(ownNetwork).length > 0 || stage === 'spare') return []
  return network.refusals.map(reason => `${reason}; write files for systemd-networkd into machines/${name}/`)
}

function whyNoDrivers({ drivers, network }: Facts, disk: Disk, { modules, settings }: Ground): string[] {
  const devices = [
    ...network.cards.map(card => [card, modules.image] as const),
    [disk.name, modules.initrd] as const,
  ]
  return devices.flatMap(([device, rules]) => {
    const driver = drivers.get(device)
    if (driver === undefined || hasDriver(rules, driver)) return []
    const way = 'a new cluster takes another with --variant; see docs/hardware.md'
    return `${device} needs the driver ${driver.name}, which the variant ${settings.variant} lacks; ${way}`
  })
}

/** `machinesOf` keeps the entries of servers that have left their old systems, and recreates the others. */
function machinesOf(
  servers: readonly Server[],
  fit: readonly Omit<Planned, 'machine'>[],
  settings: Settings,
): Machine[] {
  const isFresh = (at: number) => ['foreign', 'disc', 'spare'].includes(fit[at]!.stage)
  const fresh = servers.filter((_, at) => isFresh(at))
  const others = settings.machines.filter(({ name }) => !fresh.some(one => one.name === name))
  const places = chooseAddresses(
    fresh.map(({ facts, reachedAt }) => ({ network: facts.network, reachedAt })),
    others.map(({ address }) => address),
  )
  return servers.map((server, at) => {
    const { name, ssh, resolved, facts } = server
    const known = settings.machines.find(one => one.name === name)
    if (!isFresh(at)) return known!
    const typed = parseDestination(ssh)
    // The user may have chosen another of its addresses after an attempt that failed.
    const isChosen = facts.network.addresses.some(({ address }) => address === known?.address)
    const { address, second, endpoint } = isChosen ? known! : places[fresh.indexOf(server)]!
    return {
      name,
      ssh,
      ...(resolved.host !== typed.host.toLowerCase() && { host: resolved.host }),
      ...(resolved.port !== (typed.port ?? SSH_PORT) && { port: resolved.port }),
      address,
      ...(second && { second }),
      ...(endpoint && { endpoint }),
      disks: fit[at]!.erased.map(idOf),
    }
  })
}
