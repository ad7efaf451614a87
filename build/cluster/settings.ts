// cluster.yml, format 1. It is edited by people and by the commands, which keep the comments.

import { isDeepStrictEqual } from 'node:util'
import { parseDocument } from 'yaml'
import { type Arch, parseArch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { readYamlSettings } from '#lib/text/yaml-values.ts'
import { addressFamily } from '../../daemons/cloudinit/source/address.ts'
import { StrictObject } from '../rootfs/strict.ts'
import { parseDestination } from './destination.ts'
import { decodeFirewall, type FirewallSettings } from './firewall.ts'
import { isPublic } from './network/addresses.ts'

/** `DiskId` finds a disk again under another kernel, which may name it differently. */
export interface DiskId {
  size: number
  serial?: string
  /** The UUID of its partition table, or of a file system on the whole disk. */
  uuid?: string
}

export interface Machine {
  name: string
  /** The destination as it was typed. */
  ssh: string
  /** The host and port that it stood for, for colleagues whose ssh_config lacks that name. */
  host?: string
  port?: number
  /** Its address in the cluster. */
  address: string
  /** Its address towards the internet, if that is another one. */
  second?: string
  /** The address that a router forwards to it. */
  endpoint?: string
  /** The address of its visitors, if no other key says it. The mesh does not use it. */
  public?: string
  /** The disks that are erased. The first one gets the system. */
  disks: DiskId[]
  /** Absent until the machine has started from its disk. */
  machineId?: string
}

export interface Settings extends FirewallSettings {
  id: string
  /** Of all its machines. Absent: the default. */
  architecture?: Arch | undefined
  variant: string
  extensions: string[]
  /** Where releases are made: every night on the update server's machine, or by the computer that runs `update`. */
  builder: 'cluster' | 'here'
  /** The machine that serves releases and extensions. Absent while there is no machine. */
  updateServer?: string
  /** Such as `03:00-06:00` or `Sun 03:00-06:00`, in UTC; or `any`. */
  window: string
  /** Debian's packages, or `node`, that stay at the version of the last release. */
  hold?: string[]
  machines: Machine[]
}

export const SETTINGS_FILE = 'cluster.yml'
/** The mesh has been simulated with as many. */
export const MACHINES_MAX = 100
export const MACHINE_NAME = /^[a-z](?:[a-z0-9-]{0,61}[a-z0-9])?$/
export const MACHINE_NAME_RULE = 'lower-case letters, digits and dashes, and begin with a letter'
export const MACHINE_ID = /^[0-9a-f]{32}$/
const TIME = '([01]\\d|2[0-3]):([0-5]\\d)'
const WINDOW = new RegExp(`^(?:any|(?:(Mon|Tue|Wed|Thu|Fri|Sat|Sun) )?${TIME}-(?!\\2:\\3)${TIME})$`)
const NAME = /^[a-z0-9][a-z0-9-]{0,31}$/
const PACKAGE = /^[a-z0-9][a-z0-9+.-]{1,99}$/
/** An image has about as many sources. */
const HOLD_MAX = 100
const DAY_MINUTES = 24 * 60
const HEAD = '# The cluster of `orlop cluster`. This folder holds no secret, and belongs in git.\n\n{}'

/** `newSettings` returns the settings of a cluster without machines. */
export function newSettings(id: string): Settings {
  return {
    id,
    variant: 'default',
    extensions: ['backup', 'ingress'],
    builder: 'cluster',
    window: '03:00-06:00',
    machines: [],
  }
}

/** `decodeSettings` reads cluster.yml. @throws UserError that names the line or the key */
export function decodeSettings(text: string, file: string): Settings {
  const { value, lines } = readYamlSettings(
    text,
    (line, message) => new UserError(`${file}:${line}: ${message}`),
  )
  const top = new StrictObject(value, file)
  top.text('format', /^1$/, '1; a higher one needs a newer Orlop')
  const listed = top.object('machines')
  const machines = listed.names().map(name => decodeMachine(name, listed.object(name), file))
  const settings: Settings = {
    id: top.text('id', /^[0-9a-f]{16}$/, '16 hex digits'),
    ...(top.has('architecture') && {
      architecture: parseArch(top.text('architecture'), `${file}: "architecture"`),
    }),
    variant: top.text('variant', NAME, 'the name of a variant, such as default or metal'),
    extensions: top.texts('extensions'),
    builder: top.text('builder', /^(cluster|here)$/, 'cluster or here') as Settings['builder'],
    ...(top.has('update-server') && { updateServer: top.text('update-server') }),
    window: top.text('window', WINDOW, 'two times in UTC, as in 03:00-06:00 or Sun 03:00-06:00, or any'),
    // A list from which the last entry was deleted is an empty value.
    ...(top.has('hold') && top.value('hold') !== '' && { hold: top.texts('hold') }),
    ...decodeFirewall({ firewall: top.value('firewall'), open: top.value('open') }, { text, file, lines }),
    machines,
  }
  top.end()
  const problem = problemOf(settings)
  if (problem !== undefined) throw new UserError(`${file}: ${printable(problem)}`)
  return settings
}

function problemOf({ extensions, hold = [], updateServer, machines }: Settings): string | undefined {
  const odd = extensions.find(name => !NAME.test(name))
  if (odd !== undefined) return `"extensions" has '${odd}', which is not a valid extension name`
  const unfit = hold.find(name => !PACKAGE.test(name))
  if (unfit !== undefined)
    return `"hold" has '${unfit}'; it takes names of packages without a version, such as linux`
  if (hold.length > HOLD_MAX) return `"hold" has more than ${HOLD_MAX} names`
  if (machines.length > MACHINES_MAX) return `it has more than ${MACHINES_MAX} machines`
  const twin = machines.find((one, at) => machines.findIndex(other => other.address === one.address) < at)
  if (twin !== undefined) return `two machines have the address ${twin.address}`
  const isNamed = machines.some(({ name }) => name === updateServer)
  return isNamed || machines.length === 0 ? undefined : '"update-server" must name one of the machines'
}

function decodeMachine(name: string, entry: StrictObject, file: string): Machine {
  if (!MACHINE_NAME.test(name))
    throw new UserError(`${file}: the machine '${printable(name)}' must have ${MACHINE_NAME_RULE}`)
  const address = (key: string): string => {
    const text = entry.text(key)
    if (addressFamily(text) !== 4)
      throw new UserError(`${file}: "machines.${name}.${key}" must be an IPv4 address`)
    return text
  }
  const machine: Machine = {
    name,
    ssh: entry.text('ssh'),
    ...(entry.has('host') && { host: entry.text('host', /^[\w:][\w.:-]*$/, 'a host name or an address') }),
    ...(entry.has('port') && { port: Number(entry.text('port', /^\d{1,5}$/, 'a port')) }),
    address: address('address'),
    ...(entry.has('second') && { second: address('second') }),
    ...(entry.has('endpoint') && { endpoint: address('endpoint') }),
    ...(entry.has('public') && { public: address('public') }),
    disks: entry.objects('disks').map(decodeDisk),
    ...(entry.has('machine-id') && { machineId: entry.text('machine-id', MACHINE_ID, '32 hex digits') }),
  }
  entry.end()
  try {
    parseDestination(machine.ssh)
  } catch (cause) {
    throw new UserError(
      `${file}: "machines.${name}.ssh" must be USER@HOST or ssh://USER@HOST:PORT`,
      undefined,
      { cause },
    )
  }
  return machine
}

function decodeDisk(entry: StrictObject): DiskId {
  const disk = {
    size: Number(entry.text('size', /^\d{1,15}$/, 'a number of bytes')),
    ...(entry.has('serial') && { serial: entry.text('serial') }),
    ...(entry.has('uuid') && { uuid: entry.text('uuid') }),
  }
  entry.end()
  return disk
}

/** `encodeSettings` changes the text of cluster.yml where it differs, or makes a new one. */
export function encodeSettings(settings: Settings, before: string = HEAD): string {
  const document = parseDocument(before, { schema: 'failsafe' })
  const set = (path: string[], value: unknown): void => {
    const old = path.reduce((above, key) => above?.[key], document.toJS())
    if (value === undefined) document.deleteIn(path)
    else if (!isDeepStrictEqual(old, value)) document.setIn(path, document.createNode(value))
  }
  const { id, architecture, variant, extensions, builder, updateServer, window, machines } = settings
  const top = {
    format: '1',
    id,
    architecture,
    variant,
    extensions,
    builder,
    'update-server': updateServer,
    window,
    firewall: settings.firewall?.toString(),
  }
  for (const [key, value] of Object.entries(top)) set([key], value)
  const [{ open = [] }, listed] = [settings, document.toJS().open]
  // Commands only add entries, and the comments on the others stay.
  if (Array.isArray(listed) && isDeepStrictEqual(listed, open.slice(0, listed.length)))
    for (const entry of open.slice(listed.length)) document.addIn(['open'], document.createNode(entry))
  else if (settings.open !== undefined || listed !== '') set(['open'], settings.open)
  if (!document.has('machines')) set(['machines'], {})
  for (const name of Object.keys(document.toJS().machines))
    if (!machines.some(one => one.name === name)) set(['machines', name], undefined)
  for (const { name, machineId, ...rest } of machines) {
    const text = JSON.stringify({ ...rest, 'machine-id': machineId })
    set(
      ['machines', name],
      JSON.parse(text, (_, value) => (typeof value === 'number' ? String(value) : value)),
    )
  }
  return document.toString({ collectionStyle: 'block', lineWidth: 0 })
}

/** `windowOf` returns locksmith's settings for a window; undefined if machines may restart at any time. */
export function windowOf(window: string): { start: string; minutes: number } | undefined {
  const [, day, hour, minute, endHour, endMinute] = WINDOW.exec(window) ?? []
  if (hour === undefined) return undefined
  const minutes = (Number(endHour) - Number(hour)) * 60 + Number(endMinute) - Number(minute)
  return { start: `${day ? `${day} ` : ''}${hour}:${minute}`, minutes: (minutes + DAY_MINUTES) % DAY_MINUTES }
}

/** `builderOf` returns the name of the machine that builds, if one does. */
export function builderOf({ builder, updateServer }: Settings): string | undefined {
  return builder === 'cluster' ? updateServer : undefined
}

/** `publicAddress` returns the address to which DNS should send a machine's visitors. */
export function publicAddress(machine: Machine): string {
  const own = machine.public ?? machine.endpoint ?? machine.second ?? machine.address
  if (machine.public !== undefined || isPublic(own)) return own
  // Behind the NAT of AWS and its like, the server has only a private address, and the user has typed the public one.
  const typed = machine.host ?? parseDestination(machine.ssh).host
  return isPublic(typed) ? typed : own
}

/** `installed` returns the machines that have started from their disks. The others wait for `create` or `add`. */
export function installed({ machines }: Settings): Machine[] {
  return machines.filter(({ machineId }) => machineId !== undefined)
}
