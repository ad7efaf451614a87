// The reasons why a server could not run Orlop, as far as the probe can see them. Each names a way out.

import { ARCHITECTURES, ARCHS, archCalled, DEFAULT_ARCH } from '#lib/architecture.ts'
import type { ModuleRules } from '../kernel/rules.ts'
import { type Disk, gigabytes } from './disks.ts'
import { judgeDriver, type KernelDrivers } from './drivers.ts'
import { type Facts, TAKEOVER_TOOLS } from './facts.ts'
import { isPublic } from './network/addresses.ts'
import { WORK_PLACES } from './scripts/places.ts'
import type { Settings } from './settings.ts'

/** `Image` is what decides the drivers of a cluster's release. */
export interface Image {
  settings: Settings
  modules: ModuleRules
  kernel?: KernelDrivers
  /** The rules of the variant `metal`, if the cluster could still take it. */
  metal?: ModuleRules | undefined
}

const MIB = 2 ** 20
/** Loading takes twice the size of the initrd. A rescue system holds it once more. A server of 1 GiB may show 840 MiB. */
const MEMORY_MIN = { disk: 800 * MIB, rescue: 1400 * MIB }
const LOAD_BYTES = 500 * MIB
const KEXEC_BYTES_MAX = 400 * MIB
/** The roots of systems that run from memory or from the network. */
const DISKLESS = /^(overlay(fs)?|aufs|tmpfs|ramfs|rootfs|squashfs|erofs|iso9660|nfs4?|fuse\.unionfs.*|)$/
export const WAY_AROUND =
  "start the provider's rescue system, or the disc of `orlop cluster iso`, and type this again"

/** `isRescue` tells whether a system runs from no disk. */
export function isRescue({ disks }: Facts): boolean {
  return !disks.some(({ mounts }) => mounts.includes('/'))
}

/** `whyNoMachine` returns the reason that makes all others pointless, if there is one. */
export function whyNoMachine({ bootId, kind }: Facts, ownBootId: string | undefined): string | undefined {
  if (bootId === ownBootId) return 'it is this computer'
  if (kind === 'container') return 'it is a container, which cannot run a kernel; rent a virtual machine'
  if (kind === 'xen-pv') return 'it is a Xen PV guest, which has no boot loader; rent an HVM or KVM one'
  return undefined
}

/** `workPlaceOf` returns the folder that takes kernel, initrd and kexec. One in memory comes last. */
export function workPlaceOf({ places = [] }: Facts): string | undefined {
  const fit = places.filter(({ freeBytes, obstacle }) => freeBytes >= KEXEC_BYTES_MAX && !obstacle)
  return (fit.find(({ isInMemory }) => !isInMemory) ?? fit[0])?.path
}

/** `whyNoMemoryBoot` says why the old system cannot start Orlop from memory. */
export function whyNoMemoryBoot(facts: Facts, settings: Settings): string[] {
  const { unread = {}, lacks = [], places = [] } = facts
  const reasons = unread.uname === undefined ? whyNotProcessor(facts, settings) : []
  const memory = facts.memoryBytes + (facts.crashBytes ?? 0)
  const isInMemory = isRescue(facts) && DISKLESS.test(facts.rootType ?? '') && unread.mounts === undefined
  const memoryMin = isInMemory ? MEMORY_MIN.rescue : MEMORY_MIN.disk
  if (unread.memory === undefined && memory < memoryMin) {
    const way =
      memory < MEMORY_MIN.disk ? 'rent one with 1 GiB' : 'start a system from its disk, which needs less'
    reasons.push(`it has ${Math.floor(memory / MIB)} MiB of memory, and needs ${memoryMin / MIB}; ${way}`)
  }
  if (unread.free === undefined && workPlaceOf(facts) === undefined) {
    const usable = places.find(({ obstacle }) => !obstacle)
    reasons.push(
      usable === undefined
        ? `${WORK_PLACES.join(', ')} are all noexec or read-only; run \`mount -o remount,rw,exec\` on one of their file systems`
        : `${usable.path} has ${gigabytes(usable.freeBytes)} free; make room for ${gigabytes(KEXEC_BYTES_MAX)}`,
    )
  }
  const missing = lacks.filter(name => TAKEOVER_TOOLS.includes(name))
  if (missing.length > 0) reasons.push(`it lacks ${missing.join(', ')}; install that, or ${WAY_AROUND}`)
  return [...reasons, ...whyNoKexec(facts)]
}

/** `memoryNotes` warns of a load that may not fit. Swap may save it, and a failure loses nothing. */
export function memoryNotes({ availableBytes = Infinity, crashBytes = 0 }: Facts): string[] {
  const free = `only ${Math.floor(availableBytes / MIB)} MiB of its memory are free`
  return availableBytes + crashBytes < LOAD_BYTES
    ? [`${free}, and loading Orlop takes about ${LOAD_BYTES / MIB}; stop what runs there first`]
    : []
}

function whyNoKexec({ kexec, systemId, needsKexecTools }: Facts): string[] {
  if (kexec === 'off') return [`its kernel does not allow kexec; ${WAY_AROUND}`]
  // Our kernel is signed by Debian, which no other system trusts.
  if (kexec === 'signed-only' && systemId !== 'debian')
    return [
      `its kernel is locked down; turn Secure Boot off, install the provider's Debian, or ${WAY_AROUND}`,
    ]
  return needsKexecTools
    ? [
        'its systemd is older than 246, and starts another kernel only with the program kexec; install kexec-tools',
      ]
    : []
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

/** `whyNoRoot` objects to a root that lies neither in memory nor on a disk that the probe knows. */
export function whyNoRoot(facts: Facts): string | undefined {
  return isRescue(facts) && !DISKLESS.test(facts.rootType ?? '')
    ? `its root (${facts.rootType}) lies on none of its disks, so it is unknown how it starts`
    : undefined
}

/** `whyNoFirmware` says why the server's host may start its kernel by itself. Orlop's boot loader would then never run. */
export function whyNoFirmware(facts: Facts, disk: Disk, name: string): string[] {
  if (facts.isUboot && disk.name.startsWith('mmcblk'))
    return [
      `its firmware is U-Boot, which may lie on ${disk.name} and would then be erased; if it is in a flash chip of its own, add --boots-from-disk ${name}`,
    ]
  if (facts.isUefi) return []
  const sign = disk.isBare
    ? `${disk.name} has no partition table`
    : facts.hasBootLoader === false && disk.mounts.length > 0
      ? 'no boot loader has started its kernel'
      : undefined
  const way = `set it at the provider to boot from its disk (Linode: the kernel "Direct Disk"), and add --boots-from-disk ${name}`
  return sign === undefined
    ? []
    : [`${sign}, so its host seems to start it, and would not start Orlop; ${way}`]
}

/** `whyNoLogin` says why the user's ssh would not reach Orlop. With own network files, only the user can know. */
export function whyNoLogin({ loginAddress, network, addresses }: Facts, hasOwnNetwork: boolean): string[] {
  if (loginAddress === undefined || network.source === undefined) return []
  const way = `name it by ${isPublic(network.source) ? network.source : `${network.source}, or by the public address that leads there`}`
  if (/^(127\.|::1$)/.test(loginAddress))
    return [`your login comes through a program on the server, which Orlop does not run; ${way}`]
  const place = addresses?.find(({ address }) => address === loginAddress)
  // The uplink has a refusal of its own.
  if (hasOwnNetwork || place === undefined || place.isKept || loginAddress === network.source) return []
  return [`your login comes to ${loginAddress} on ${place.link}, which Orlop does not carry over; ${way}`]
}

/** `checkDrivers` refuses for the disk, and for the cards of the default route and the login. Others get a note. */
export function checkDrivers(
  facts: Facts,
  disk: Disk | undefined,
  image: Image,
): { reasons: string[]; notes: string[]; lostCards: string[] } {
  const { drivers, network, loginAddress } = facts
  const { modules, kernel, metal, settings } = image
  const result = { reasons: [] as string[], notes: [] as string[], lostCards: [] as string[] }
  const vital = facts.addresses
    ?.filter(({ address }) => address === network.source || address === loginAddress)
    .flatMap(({ cards }) => cards)
  for (const device of [...network.cards, ...(disk ? [disk.name] : [])]) {
    const driver = drivers.get(device)
    if (driver === undefined) continue
    const { name } = driver
    const form = device === disk?.name ? 'initrd' : 'image'
    const verdict = judgeDriver(driver, form, modules, kernel)
    if (verdict === 'unknown')
      result.notes.push(
        `Orlop has no driver called ${name}; the proof shows whether another one serves ${device}`,
      )
    if (verdict !== 'missing') continue
    const lack = `${device} needs the driver ${name}, which the variant ${settings.variant} lacks`
    const way =
      metal && judgeDriver(driver, form, metal, kernel) === 'present'
        ? 'give --variant metal'
        : `a new cluster can take a variant of your own with it in "add.${form === 'image' ? 'modules' : form}"; see docs/variants.md`
    if (form === 'initrd' || (vital ?? network.cards).includes(device))
      result.reasons.push(`${lack}${form === 'initrd' ? ' at boot' : ''}; ${way}`)
    else {
      result.notes.push(`${lack}, so it has no network`)
      result.lostCards.push(device)
    }
  }
  return result
}
