// What `create` and `add` do with each server, or why they do nothing at all. Each server says how far it is, so a
// command that is typed again needs no journal.

import { parseDestination, type Resolved, SSH_PORT } from './destination.ts'
import { chooseDisks, type Disk, findDisk, idOf } from './disks.ts'
import type { Facts } from './facts.ts'
import { chooseAddresses, natAddressOf } from './network/addresses.ts'
import {
  checkDrivers,
  type Image,
  isRescue,
  memoryNotes,
  WAY_AROUND,
  whyNoFirmware,
  whyNoLogin,
  whyNoMachine,
  whyNoMemoryBoot,
  whyNoRoot,
} from './refusals.ts'
import { type Machine, publicAddress, type Settings } from './settings.ts'

export { isRescue }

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
  /** The user has said that its firmware starts the disk that gets Orlop. */
  isBootSet?: boolean
}

export interface PlanContext extends Image {
  /** The hashes of the cluster's root documents. */
  trusted: readonly string[]
  /** The boot id of this computer, if it has one. */
  ownBootId: string | undefined
}
/** @deprecated Use `PlanContext`. */
export type Ground = PlanContext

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
  /** The address or name to which the user's ssh has connected. */
  reachedAt?: string
  /** Remarks for the plan, none of which is a refusal. */
  notes?: string[]
}

interface Verdict {
  stage: Stage
  erased: Disk[]
  reasons: string[]
  notes?: string[]
  /** The cards that have no driver in the image. */
  lostCards?: string[]
}

/** The image has 1.4 GB, and STATE needs room for containers. */
const DISK_BYTES_MIN = 4e9
const REINSTALL =
  "reinstall it at the provider with any Linux, or start the provider's rescue system, and type this again"

/** `planServers` returns the plan, and all reasons against it. With a reason, nothing may be changed. */
export function planServers(
  servers: readonly Server[],
  context: PlanContext,
): { planned: Planned[]; refusals: string[] } {
  const refusals: string[] = []
  const fit: Omit<Planned, 'machine'>[] = []
  for (const server of servers) {
    const { ownNetwork } = server
    const { stage, erased, reasons, notes = [], lostCards = [] } = judge(server, context)
    const facts = withoutCards(server.facts, lostCards)
    const twin = servers.find(
      other => other.facts.bootId === facts.bootId && facts.bootId !== '' && !facts.unread?.bootId,
    )
    if (twin !== undefined && twin !== server)
      reasons.push(`it is the same server as ${twin.ssh}; name it once`)
    refusals.push(...reasons.map(reason => `${server.name} (${server.ssh}): ${reason}`))
    const isOwnNetwork = Object.keys(ownNetwork).length > 0
    const generated = Object.fromEntries(facts.network.files.map(({ name, content }) => [name, content]))
    const isShared = servers.some(other => other !== server && other.facts.hostKey === facts.hostKey)
    const isRescued = !erased.some(({ mounts }) => mounts.length > 0) || isRescue(facts)
    const needsNewKey = stage === 'foreign' && (facts.hostKey === undefined || isShared || isRescued)
    fit.push({
      stage,
      facts,
      erased,
      network: isOwnNetwork ? ownNetwork : generated,
      isOwnNetwork,
      needsNewKey,
      reachedAt: server.reachedAt ?? server.resolved.host,
      notes,
    })
  }
  if (refusals.length > 0) return { planned: [], refusals }
  const machines = machinesOf(servers, fit, context.settings)
  const all = [
    ...context.settings.machines.filter(one => !servers.some(({ name }) => name === one.name)),
    ...machines,
  ]
  for (const { name, ssh, address } of machines) {
    const twin = all.find(other => other.address === address)!
    if (twin.name === name) continue
    const apart = 'put the servers into one network, or into networks with different addresses'
    const way = machines.includes(twin)
      ? apart
      : `if it replaces that machine, run \`orlop cluster remove ${twin.name}\` first; else ${apart}`
    refusals.push(`${name} (${ssh}): ${twin.name} has its address ${address} too; ${way}`)
  }
  return { planned: fit.map((one, at) => ({ ...one, machine: machines[at]! })), refusals }
}

/** `withoutCards` keeps the addresses of cards that will not work from becoming the machine's address. */
function withoutCards(facts: Facts, lost: readonly string[]): Facts {
  const { network } = facts
  const isLost = (address: string) =>
    facts.addresses?.some(one => one.address === address && one.cards.some(card => lost.includes(card)))
  const addresses = network.addresses.filter(({ address }) => !isLost(address))
  const keeps = network.keeps.filter(line => !isLost(line.split('/')[0]!))
  return lost.length === 0 ? facts : { ...facts, network: { ...network, addresses, keeps } }
}

function judge(server: Server, context: PlanContext): Verdict {
  const { name, facts } = server
  const known = context.settings.machines.find(one => one.name === name)
  const stage = stageOf(server, known, context)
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
  if (stage === 'spare') return { stage, erased: [], reasons: whyNoNetwork(server, stage) }
  const hopeless = stage === 'foreign' ? whyNoMachine(facts, context.ownBootId) : undefined
  return hopeless ? { stage, erased: [], reasons: [hopeless] } : judgeFresh(server, stage, known, context)
}

/** `judgeFresh` judges a server that still has its old disks, and on which this cluster has never run. */
function judgeFresh(server: Server, stage: Stage, known: Machine | undefined, context: PlanContext): Verdict {
  const { name, facts, ownNetwork, isBootSet } = server
  const { listening: _, ...unread } = facts.unread ?? {}
  const isForeign = stage === 'foreign'
  const choice = unread.disks || unread.mounts ? undefined : chooseFor(server, known)
  const erased = choice && 'erased' in choice ? choice.erased : []
  const { reasons, notes, lostCards } = checkDrivers(facts, erased[0], context)
  const doubts = isForeign && erased[0] ? whyNoFirmware(facts, erased[0], name) : []
  const outside = natAddressOf(facts.network, server.reachedAt)
  if (outside !== undefined) notes.push(`${outside} is forwarded to it, and must be fixed at the provider`)
  if (isForeign) notes.push(...memoryNotes(facts))
  if (isBootSet && doubts.length > 0 && !facts.isUboot)
    notes.push('its old system starts again only if you undo the setting of its boot at the provider')
  return {
    stage,
    erased,
    notes,
    lostCards,
    reasons: [
      ...Object.values(unread).map(why => `${why}; install or mend that, or ${WAY_AROUND}`),
      ...(isForeign ? whyNoMemoryBoot(facts, context.settings) : []),
      ...whyNoNetwork(server, stage),
      ...whyNoLogin(facts, Object.keys(ownNetwork).length > 0),
      ...(choice && 'refusal' in choice ? [choice.refusal] : []),
      ...(isBootSet ? [] : doubts),
      ...reasons,
    ],
  }
}

function chooseFor(server: Server, known: Machine | undefined): ReturnType<typeof chooseDisks> {
  const { name, facts, namedDisks, isBootSet } = server
  const noRoot = isBootSet && namedDisks.length > 0 ? undefined : whyNoRoot(facts)
  if (noRoot !== undefined) {
    const way = `if its firmware starts a disk, give --disk ${name}=DISK --boots-from-disk ${name}`
    return { refusal: `${noRoot}; ${way}` }
  }
  return chooseDisks(facts.disks, {
    named: namedDisks,
    bytesMin: DISK_BYTES_MIN,
    isUefi: facts.isUefi,
    machine: name,
    isBootSet,
    saysRescue: /rescue|recovery/i.test(`${facts.hostname} ${facts.system}`),
    former: known?.disks,
  })
}

function stageOf(
  { name, facts }: Server,
  known: Machine | undefined,
  context: PlanContext,
): Stage | { refusal: string } {
  const { id } = context.settings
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
    const way = orlop?.isOnDisk
      ? 'run `ssh core@ADDRESS sudo orlop-reset --force`'
      : 'erase that disk with wipefs --all'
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
  if (context.trusted.includes(orlop.trust)) return orlop.isOnDisk ? 'spare' : 'disc'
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

function whyNoNetwork({ name, facts: { network, unread }, ownNetwork }: Server, stage: Stage): string[] {
  if (unread?.['network-links'] !== undefined && stage !== 'spare') return []
  if (network.source === undefined)
    return ['it has no IPv4 address with a default route, which the mesh needs; order one at the provider']
  if (Object.keys(ownNetwork).length > 0 || stage === 'spare') return []
  return network.refusals.map(
    reason => `${reason}; write files for systemd-networkd into machines/${name}/ of the cluster's folder`,
  )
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
    fresh.map(one => ({ network: fit[servers.indexOf(one)]!.facts.network, reachedAt: one.reachedAt })),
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
    const machine = {
      name,
      ssh,
      ...(resolved.host !== typed.host.toLowerCase() && { host: resolved.host }),
      ...(resolved.port !== (typed.port ?? SSH_PORT) && { port: resolved.port }),
      address,
      ...(second && { second }),
      ...(endpoint && { endpoint }),
      disks: fit[at]!.erased.map(idOf),
    }
    // An older Orlop refuses a folder with this key, so it is written only where no other key has the address.
    const outside = known?.public ?? natAddressOf(facts.network, server.reachedAt)
    return outside && outside !== publicAddress(machine) ? { ...machine, public: outside } : machine
  })
}
