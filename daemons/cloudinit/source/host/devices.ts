import { readdir, realpath } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { isThere } from '#lib/host/files.ts'
import { type Card, inPciOrder, unmatchedLines } from '../cards.ts'
import type { NetworkFile } from '../networkd.ts'
import { readHint } from './files.ts'

const NET = '/sys/class/net'
const BLOCK = '/sys/block'
const PCI = '/sys/bus/pci/devices'
const SCSI = '/sys/bus/scsi/devices'
const USB = '/sys/bus/usb/devices'
const UDEV_DATA = '/run/udev/data'
/** udev keeps this file while it has events to handle. */
const UDEV_BUSY = '/run/udev/queue'
/** Later folders override files of the same name. */
const NETWORK_FOLDERS = ['/run/systemd/network', '/etc/systemd/network']
const PCI_STORAGE = '0x01'
const PCI_ETHERNET = '0x0200'
const USB_STORAGE = '08'
/** SCSI types of disks and optical drives. */
const SCSI_DRIVES = ['0', '5']
/** The longest wait for udev to name the network cards. */
const CARDS_MS_MAX = 30_000
/** A drive gets as long as `udevadm settle` waits, since a boot that misses it has no user data, keys or new address. */
const DRIVES_MS_MAX = 120_000
/** The kernel scans a USB drive a second after it appears, and udev has nothing to do meanwhile. */
const USB_MS_MAX = 5000
const POLL_MS = 100
export const DRIVE_IS_LATE =
  'timed out waiting for udev to probe a drive; if that holds the configuration, restart the machine'
const CARD_IS_LATE =
  'timed out waiting for udev to name a network card; if an address is missing, restart the machine'

/** A wait for udev. After `ms` it warns, and the devices that exist by then are used. */
interface Wait {
  warn?: (line: string) => void
  ms?: number
}

/** The network cards, by PCI address. While udev has still to load a card's driver or to name it, this waits. */
export async function readCards(root = '/', { warn, ms = CARDS_MS_MAX }: Wait = {}): Promise<Card[]> {
  if (!(await waitWhile(ms, () => isCardComing(root)))) warn?.(CARD_IS_LATE)
  return await cardsNow(root)
}

/**
 * Waits while a drive is on its way: a controller has no driver yet, or udev has not read the label of a disk or disc.
 * A machine whose drives are all known does not wait.
 *
 * @returns false if it timed out
 */
export async function waitForDrives(root = '/', ms = DRIVES_MS_MAX): Promise<boolean> {
  await waitWhile(USB_MS_MAX, () => lacksUsbDrive(root))
  return await waitWhile(ms, () => isDriveComing(root))
}

/** The optical drives in which udev has found a file system, with its type. */
export async function loadedDiscs(
  root = '/',
  { warn, ms }: Wait = {},
): Promise<{ source: string; type: string }[]> {
  if (!(await waitForDrives(root, ms))) warn?.(DRIVE_IS_LATE)
  const discs: { source: string; type: string }[] = []
  for (const name of (await list(root, BLOCK)).filter(name => /^sr\d+$/.test(name))) {
    const data = await read(root, UDEV_DATA, `b${await read(root, BLOCK, name, 'dev')}`)
    const type = /^E:ID_FS_TYPE=(udf|iso9660)$/m.exec(data)?.[1]
    if (type !== undefined) discs.push({ source: `/dev/${name}`, type })
  }
  return discs
}

/** One line for each network file of this machine that matches no card, whoever wrote it. */
export async function unmatchedNetworkFiles(root = '/'): Promise<string[]> {
  const files = new Map<string, NetworkFile>()
  for (const folder of NETWORK_FOLDERS)
    for (const name of await list(root, folder)) {
      const content = /\.(network|netdev|link)$/.test(name) ? await read(root, folder, name) : ''
      files.set(name, { name, content })
    }
  if (files.size === 0) return []
  const check = async (cards: Card[]) => {
    const devices = (await list(root, NET)).filter(name => !cards.some(card => card.name === name))
    return unmatchedLines([...files.values()], cards, devices)
  }
  // A hardware address needs no wait for udev, unlike a name: `eth0` is about to become another.
  const nameless = (await cardsNow(root)).map(card => ({ ...card, name: '' }))
  const isClear = unmatchedLines([...files.values()], nameless).length === 0
  return isClear ? [] : await check(await readCards(root))
}

async function cardsNow(root: string): Promise<Card[]> {
  const cards: Card[] = []
  for (const name of await list(root, NET)) {
    const place = await realpath(join(root, NET, name, 'device')).catch(() => undefined)
    if (place === undefined) continue
    // A card in a bond shows the bond's address.
    const mac =
      (await read(root, NET, name, 'bonding_slave/perm_hwaddr')) || (await read(root, NET, name, 'address'))
    const data = await read(root, UDEV_DATA, `n${await read(root, NET, name, 'ifindex')}`)
    const aliases = [...data.matchAll(/^E:ID_NET_NAME_\w+=(.+)$/gm)].map(([, alias]) => alias!)
    cards.push({ name, mac, aliases, place })
  }
  return inPciOrder(cards)
}

/** `isCardComing` tells whether udev is busy, and a card lacks its driver or its name. */
export async function isCardComing(root: string): Promise<boolean> {
  if (!(await isUdevBusy(root))) return false
  const cards = await cardsNow(root)
  for (const address of await pciDevices(root, PCI_ETHERNET))
    if (!cards.some(({ place }) => place.includes(address))) return true
  for (const { name } of cards)
    if (!(await isHandled(root, `n${await read(root, NET, name, 'ifindex')}`))) return true
  return false
}

/** `isDriveComing` tells whether udev is busy, and a controller or drive lacks its driver, or a drive its label. */
export async function isDriveComing(root: string): Promise<boolean> {
  if (!(await isUdevBusy(root))) return false
  const disks = await disksNow(root)
  for (const address of await pciDevices(root, PCI_STORAGE)) {
    const hasDisk = disks.some(({ place }) => place.includes(address))
    if (!hasDisk && !(await exists(root, PCI, address, 'driver'))) return true
  }
  for (const name of await list(root, SCSI)) {
    if (!SCSI_DRIVES.includes(await read(root, SCSI, name, 'type'))) continue
    // A drive that has appeared since the disks were listed would escape the check of labels below.
    const [block] = await list(root, SCSI, name, 'block')
    if (!disks.some(disk => disk.name === block)) return true
  }
  // A single disk is the system's.
  for (const { name } of disks.length > 1 ? disks : []) {
    const partitions = (await list(root, BLOCK, name)).filter(part => part.startsWith(name))
    for (const part of ['', ...partitions])
      if (!(await isHandled(root, `b${await read(root, BLOCK, name, part, 'dev')}`))) return true
  }
  return false
}

async function lacksUsbDrive(root: string): Promise<boolean> {
  for (const name of await list(root, USB)) {
    if ((await read(root, USB, name, 'bInterfaceClass')) !== USB_STORAGE) continue
    if (!(await disksNow(root)).some(({ place }) => place.includes(`/${name}/`))) return true
  }
  return false
}

/** Disks and optical drives, without the block devices that the kernel makes by itself. */
async function disksNow(root: string): Promise<{ name: string; place: string }[]> {
  const disks: { name: string; place: string }[] = []
  for (const name of await list(root, BLOCK)) {
    const place = await realpath(join(root, BLOCK, name, 'device')).catch(() => undefined)
    if (place !== undefined) disks.push({ name, place })
  }
  return disks
}

async function pciDevices(root: string, kind: string): Promise<string[]> {
  const addresses = await list(root, PCI)
  const classes = await Promise.all(addresses.map(address => read(root, PCI, address, 'class')))
  return addresses.filter((_, index) => classes[index]!.startsWith(kind))
}

async function isHandled(root: string, id: string): Promise<boolean> {
  const data = await readHint(join(root, UDEV_DATA, id))
  return data !== undefined && !/^E:(ID_PROCESSING|ID_RENAMING)=1$/m.test(data)
}

function isUdevBusy(root: string): Promise<boolean> {
  return exists(root, UDEV_BUSY)
}

/** Polls until a condition ends, for `ms` at most, and tells whether it has ended. */
export async function waitWhile(ms: number, holds: () => Promise<boolean>): Promise<boolean> {
  const end = performance.now() + ms
  while (await holds()) {
    if (performance.now() >= end) return false
    await sleep(POLL_MS)
  }
  return true
}

/** Devices come and go while they are probed, so any error counts as absent, here and below. */
function list(...parts: string[]): Promise<string[]> {
  return readdir(join(...parts)).catch(() => [])
}

async function read(...parts: string[]): Promise<string> {
  return ((await readHint(join(...parts))) ?? '').trim()
}

function exists(...parts: string[]): Promise<boolean> {
  return isThere(join(...parts)).catch(() => false)
}
