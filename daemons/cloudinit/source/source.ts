import type { Metadata } from '../metadata/metadata.ts'
import { CLOUDS, cloudNamed, LINK_LOCAL } from './clouds/table.ts'
import type { CommandLine } from './cmdline.ts'
import type { NetworkFile } from './networkd.ts'

export interface Found {
  source: SourceName
  /** `place` names the source for messages, such as a path or a URL. */
  place: string
  /** Absent when it has none, or an empty one. */
  userData: Uint8Array | undefined
  metadata: Metadata
  /** Network cards, as files for systemd-networkd. */
  networkFiles: NetworkFile[]
}

export type SourceName =
  | 'flag'
  | 'kernel command line'
  | 'fw_cfg'
  | 'guestinfo'
  | 'config drive'
  | 'installed user_data'
  | 'Vagrant'
  | 'NoCloud'
  | 'metadata service'
  | 'OEM'

/** `Facts` describes a machine before the search for its configuration. */
export interface Facts {
  commandLine: CommandLine
  /** Those of `FACT_PATHS` that exist. */
  paths: ReadonlySet<string>
  /** The firmware's (DMI) strings, trimmed; empty when unknown. */
  vendor: string
  product: string
  productVersion: string
  assetTag?: string
  /** The processor or the firmware reports a hypervisor. */
  isVirtual: boolean
  /** Tags of 9p shares that the hypervisor offers. */
  shares: readonly string[]
}

export type Kind =
  | 'file'
  | 'url'
  | 'firmware'
  | 'guestinfo'
  | 'ovf'
  | 'ovf-drive'
  | 'directory'
  | 'drive'
  | 'share'
  | 'nocloud'
  | 'ec2'
  | 'cloud'
  | 'waagent'

export interface Candidate {
  source: SourceName
  kind: Kind
  /** Path, URL, device, tag or a cloud's id, by the kind. */
  argument: string
}

/** A place that a flag names. */
export interface Explicit {
  /** `cmdline`: whatever the kernel's command line points to; `drive`: a config drive, if there is one. */
  kind: 'file' | 'url' | 'cmdline' | 'guestinfo' | 'ovf' | 'directory' | 'drive' | 'ec2' | 'cloud' | 'waagent'
  /** Empty when the kind needs none. */
  argument: string
}

export interface Source {
  name: SourceName
  /** The places it has on a machine, if any; a text says why it has none. */
  places(facts: Facts): Candidate[] | string
}

const FW_CFG = '/sys/firmware/qemu_fw_cfg/by_name'
const LABELS = '/dev/disk/by-label'

/** Names of the firmware's files with user data, the first that exists counts: ours, Ignition's, and Flatcar's. */
export const FIRMWARE_NAMES = ['opt/io.orlop/config', 'opt/com.coreos/config', 'opt/org.flatcar-linux/config']
export const FIRMWARE_METADATA = 'opt/io.orlop/metadata'
/** `firmwarePath` says where the kernel (module qemu_fw_cfg) shows the file of a name. */
export function firmwarePath(name: string): string {
  return `${FW_CFG}/${name}/raw`
}

/** Label and 9p tag of a config drive. */
export const DRIVE_LABEL = 'config-2'
/** On vfat, labels may be in capitals. */
const DRIVES = [`${LABELS}/${DRIVE_LABEL}`, `${LABELS}/${DRIVE_LABEL.toUpperCase()}`]
const NOCLOUD_DRIVES = [`${LABELS}/cidata`, `${LABELS}/CIDATA`]
/** udev writes a blank of a label like this. */
const OVF_DRIVE = `${LABELS}/OVF\\x20ENV`
const INSTALLED = '/var/lib/coreos-install/user_data'
const VAGRANT = '/var/lib/coreos-vagrant/vagrantfile-user-data'
const OEM_FOLDER = '/usr/share/oem'
const OEM_FILES = [`${OEM_FOLDER}/cloud-config.yml`, `${OEM_FOLDER}/config.ign`]
/** Programs that read guestinfo. Reading it without them takes instructions for I/O ports. */
export const GUESTINFO_PROGRAMS = ['/usr/bin/vmware-rpctool', '/usr/bin/vmtoolsd']
/** The address of EC2-compatible metadata services. */
export const EC2_BASE = LINK_LOCAL

/** The paths whose existence decides which sources there are. */
export const FACT_PATHS: readonly string[] = [
  ...[...FIRMWARE_NAMES, FIRMWARE_METADATA].map(firmwarePath),
  ...GUESTINFO_PROGRAMS,
  ...DRIVES,
  ...NOCLOUD_DRIVES,
  OVF_DRIVE,
  INSTALLED,
  VAGRANT,
  ...OEM_FILES,
]

/**
 * `SOURCES` lists all sources by precedence: a machine's configuration is the user data of the first one that has any.
 * `OEM` is not among them; it is applied first and in addition.
 *
 * 1. The kernel's command line applies to this very boot.
 * 2. The hypervisor's data apply to this machine: fw_cfg, guestinfo, a config drive.
 * 3. The files on its disk date from the installation.
 * 4. A NoCloud drive follows them: machines were installed beside one while it was not read, and must stay as they are.
 * 5. A cloud's metadata service comes last, because anybody in that network could impersonate it.
 */
export const SOURCES: readonly Source[] = [
  { name: 'kernel command line', places: commandLinePlaces },
  { name: 'fw_cfg', places: firmwarePlaces },
  { name: 'guestinfo', places: guestinfoPlaces },
  { name: 'config drive', places: facts => whyNoDrive(facts) ?? drives(facts) },
  { name: 'installed user_data', places: facts => filePlaces(facts, 'installed user_data', [INSTALLED]) },
  { name: 'Vagrant', places: facts => filePlaces(facts, 'Vagrant', [VAGRANT]) },
  { name: 'NoCloud', places: facts => whyNoDrive(facts) ?? noCloudPlaces(facts) },
  { name: 'metadata service', places: metadataPlaces },
]

/** `OEM` provides the configuration of a platform's image. It is applied first, whatever else there is. */
export const OEM: Source = { name: 'OEM', places: facts => filePlaces(facts, 'OEM', OEM_FILES) }

/** `isDrive` tells whether a source is a drive that a hypervisor attaches. */
export function isDrive(source: SourceName): boolean {
  return source === 'config drive' || source === 'NoCloud'
}

/** `mayLackDrive` tells whether a drive that is still to appear would be read. */
export function mayLackDrive(facts: Facts): boolean {
  const earlier = [...FIRMWARE_NAMES.map(firmwarePath), ...DRIVES]
  const isDecided = facts.commandLine.configUrl !== undefined || earlier.some(path => facts.paths.has(path))
  return !isDecided && whyNoDrive(facts) === undefined
}

/** `needsNetwork` tells whether a place can be read only when there is a network. */
export function needsNetwork({ kind }: Candidate): boolean {
  return kind === 'url' || kind === 'ec2' || kind === 'cloud'
}

/** The places to look at, in their order, and why the other sources have none. */
export function placesToTry(facts: Facts): { candidates: Candidate[]; without: string[] } {
  const candidates: Candidate[] = []
  const without: string[] = []
  for (const { name, places } of SOURCES) {
    const found = places(facts)
    if (typeof found === 'string') without.push(`${name}: ${found}`)
    else candidates.push(...found)
  }
  return { candidates, without }
}

/** The places that flags name, in the order of the list of sources; those of one kind in the order of the flags. */
export function explicitPlaces(
  explicit: readonly Explicit[],
  facts: Facts,
): { candidates: Candidate[]; without: string[] } {
  const candidates: Candidate[] = []
  const without: string[] = []
  const ordered = [...explicit].sort(
    (a, b) => EXPLICIT_ORDER.indexOf(a.kind) - EXPLICIT_ORDER.indexOf(b.kind),
  )
  for (const { kind, argument } of ordered) {
    const places =
      kind === 'cmdline'
        ? commandLinePlaces(facts)
        : kind === 'drive'
          ? drives(facts)
          : [{ source: 'flag' as const, kind, argument }]
    if (typeof places === 'string') without.push(`${kind}: ${places}`)
    else candidates.push(...places)
  }
  return { candidates, without }
}

/** A file named by a flag takes precedence over all other sources. */
const EXPLICIT_ORDER: readonly Explicit['kind'][] = [
  'file',
  'url',
  'cmdline',
  'guestinfo',
  'ovf',
  'directory',
  'drive',
  'waagent',
  'ec2',
  'cloud',
]

function commandLinePlaces({ commandLine }: Facts): Candidate[] | string {
  const url = commandLine.configUrl
  if (url === undefined) return 'no cloud-config-url= or coreos.config.url='
  const source = 'kernel command line'
  const oem = /^oem:\/*(.*)$/.exec(url)?.[1]
  // A path that leaves the folder is not cleaned up, it is refused as the URL it is.
  if (oem === undefined || oem === '' || oem.split('/').some(part => /^\.*$/.test(part)))
    return [{ source, kind: 'url', argument: url }]
  return [{ source, kind: 'file', argument: `${OEM_FOLDER}/${oem}` }]
}

function firmwarePlaces({ paths }: Facts): Candidate[] | string {
  const names = [...FIRMWARE_NAMES, FIRMWARE_METADATA]
  if (!names.some(name => paths.has(firmwarePath(name)))) return `no ${FIRMWARE_NAMES.join(', ')}`
  return [{ source: 'fw_cfg', kind: 'firmware', argument: '' }]
}

function guestinfoPlaces({ paths, vendor, product, isVirtual, commandLine }: Facts): Candidate[] | string {
  const isVmware = isVirtual && /vmware/i.test(`${vendor} ${product}`)
  if (!isVmware && commandLine.oemId !== 'vmware') return 'not on VMware'
  const places: Candidate[] = []
  if (GUESTINFO_PROGRAMS.some(path => paths.has(path)))
    places.push({ source: 'guestinfo', kind: 'guestinfo', argument: '' })
  if (paths.has(OVF_DRIVE)) places.push({ source: 'guestinfo', kind: 'ovf-drive', argument: OVF_DRIVE })
  if (places.length > 0) return places
  return `neither ${GUESTINFO_PROGRAMS.join(' nor ')} is there to read it, nor a disc labelled 'OVF ENV'`
}

function whyNoDrive(facts: Facts): string | undefined {
  const wanted = facts.commandLine.configDrive
  if (wanted === false) return 'forbidden on the kernel command line'
  if (wanted === undefined && !facts.isVirtual) return 'not in a virtual machine, and no coreos.configdrive=1'
  return undefined
}

function noCloudPlaces({ paths }: Facts): Candidate[] | string {
  const argument = NOCLOUD_DRIVES.find(path => paths.has(path))
  return argument === undefined
    ? 'no disk labelled cidata'
    : [{ source: 'NoCloud', kind: 'nocloud', argument }]
}

function drives({ paths, shares }: Facts): Candidate[] | string {
  const source = 'config drive'
  const drive = DRIVES.find(path => paths.has(path))
  if (drive !== undefined) return [{ source, kind: 'drive', argument: drive }]
  if (shares.includes(DRIVE_LABEL)) return [{ source, kind: 'share', argument: DRIVE_LABEL }]
  return `no disk labelled ${DRIVE_LABEL}, and no 9p share of that tag`
}

function filePlaces({ paths }: Facts, source: SourceName, wanted: readonly string[]): Candidate[] | string {
  const path = wanted.find(path => paths.has(path))
  return path === undefined ? `no ${wanted.join(', ')}` : [{ source, kind: 'file', argument: path }]
}

function metadataPlaces(facts: Facts): Candidate[] | string {
  const { vendor, product, productVersion, assetTag = '', isVirtual, commandLine } = facts
  if (commandLine.oemId === 'none') return 'forbidden on the kernel command line'
  const cloud =
    cloudNamed(commandLine.oemId) ??
    CLOUDS.filter(({ isVirtualOnly }) => isVirtual || !isVirtualOnly).find(
      ({ firmware }) =>
        firmware.vendor?.test(vendor) ||
        firmware.product?.test(product) ||
        firmware.assetTag?.test(assetTag) ||
        firmware.any?.test(`${vendor} ${product} ${productVersion}`),
    )
  if (cloud === undefined) return 'neither the firmware nor coreos.oem.id= names a known cloud'
  return [{ source: 'metadata service', kind: 'cloud', argument: cloud.ids[0] }]
}
