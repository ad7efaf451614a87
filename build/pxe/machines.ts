import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { nearest } from '#lib/text/nearest.ts'
import { readDocument, type Value } from '../../daemons/cloudinit/cloudconfig/document.ts'
import { View } from '../../daemons/cloudinit/cloudconfig/view.ts'
import { settingIn, whyNotPassed } from './kernel.ts'
import { Warnings } from './warnings.ts'

/** `diskless` runs from memory, `install` boots into memory and installs itself, `disk` boots from the disk. */
export type Boot = 'diskless' | 'install' | 'disk'

/** An entry of `machines.yml`, for one machine or for all remaining ones. */
export interface Profile {
  /** Such as `52-54-00-12-34-56`. */
  mac: string | undefined
  /** In lower case. */
  uuid: string | undefined
  hostname: string | undefined
  boot: Boot
  /** The target of `install`: a path below /dev, or `smallest`. */
  disk: string | undefined
  /** Relative to the file. */
  userData: string | undefined
  vars: ReadonlyMap<string, string>
  /** Further words of the kernel command line. */
  kernel: string
  /** The profile's line in the file, for messages. */
  line: number
}

/** The identifiers that a machine sends with a request. */
export interface Caller {
  /** As in a profile. */
  mac: string
  uuid: string | undefined
}

const KEYS = ['mac', 'uuid', 'hostname', 'boot', 'disk', 'user_data', 'vars', 'kernel'] as const
const BOOTS: readonly Boot[] = ['diskless', 'install', 'disk']
/** Pairs as Linux and Windows print them, groups of four or six as switches do, or no marks, as on labels. */
const MAC = /^(?:\w\w([: -])\w\w(?:\1\w\w){4}|\w{4}([.:-])\w{4}\2\w{4}|\w{6}[:-]?\w{6})$/
const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/
const HOSTNAME = /^(?=.{1,64}$)[a-z0-9](?:[a-z0-9-]*[a-z0-9])?(?:\.[a-z0-9](?:[a-z0-9-]*[a-z0-9])?)*$/i
const DISK = /^(?:smallest|\/dev\/[A-Za-z0-9_.:+@/-]+)$/
/** Names that `{{name}}` may have in user-data. */
export const NAME = /^[a-z_][a-z0-9_]*$/i
const MACHINES_MAX = 10_000
/** Room for that many machines with a dozen lines each. */
const LIMITS = { tokensMax: 100 * MACHINES_MAX, nodesMax: 50 * MACHINES_MAX }

/** A machine without a file that says otherwise: it runs from memory. */
export const PLAIN: Profile = {
  mac: undefined,
  uuid: undefined,
  hostname: undefined,
  boot: 'diskless',
  disk: undefined,
  userData: undefined,
  vars: new Map(),
  kernel: '',
  line: 0,
}

/** Normalizes a MAC address to the form `52-54-00-12-34-56`; undefined if it is invalid. */
export function readMac(text: string): string | undefined {
  const digits = text.toLowerCase().replaceAll(/[^0-9a-f]/g, '')
  return MAC.test(text) && digits.length === 12 ? digits.replaceAll(/..(?!$)/g, '$&-') : undefined
}

/** Normalizes a firmware UUID to lower case; undefined if it is invalid. */
export function readUuid(text: string): string | undefined {
  const small = text.toLowerCase()
  return UUID.test(small) ? small : undefined
}

/** The first profile that fits a machine; undefined when none does. */
export function findProfile(profiles: readonly Profile[], { mac, uuid }: Caller): Profile | undefined {
  return profiles.find(
    profile =>
      (profile.mac === undefined || profile.mac === mac) &&
      (profile.uuid === undefined || profile.uuid === uuid),
  )
}

/**
 * Reads `machines.yml`.
 *
 * @param path for messages
 * @param warnings receives what is odd but harmless
 * @throws UserError that names line and key of the first mistake
 */
export function parseMachines(text: string, path: string, warnings: Warnings = new Warnings()): Profile[] {
  const { value, findings } = readDocument(text, undefined, LIMITS)
  const [mistake] = findings
  if (mistake !== undefined) throw new UserError(`${path}:${mistake.line}: ${mistake.message}`)
  const top = value?.kind === 'map' ? value.entries : []
  const other = top.find(({ key }) => key !== 'machines')
  if (other !== undefined)
    throw new UserError(
      `${path}:${other.origin.line}: unknown key ${printable(other.name)}`,
      'the only key is machines',
    )
  const list = top[0]?.value
  if (list?.kind !== 'list' || list.items.length === 0)
    throw new UserError(`${path}: machines must be a list, each with keys such as mac and boot`)
  if (list.items.length > MACHINES_MAX) throw new UserError(`${path}: has more than ${MACHINES_MAX} machines`)
  const profiles = list.items.map(item => new Reader(item, path, warnings).profile())
  checkReach(profiles, path, warnings)
  return profiles
}

/** A profile that is never reached is a mistake in the order, or a line that was copied. */
function checkReach(profiles: readonly Profile[], path: string, warnings: Warnings): void {
  const seen = new Map<string, number>()
  const lineOf = (mac?: string, uuid?: string): number | undefined => seen.get(`${mac} ${uuid}`)
  for (const { mac, uuid, line, boot, disk } of profiles) {
    const unreached = (before: number): string =>
      `${path}:${line}: this entry is never used: the one in line ${before} matches its machines first`
    const before = lineOf(mac, uuid) ?? lineOf()
    if (before !== undefined) throw new UserError(unreached(before))
    const wider = lineOf(mac) ?? lineOf(undefined, uuid)
    if (wider !== undefined) warnings.add('unreached', `warning: ${unreached(wider)}`)
    if (mac === undefined && uuid === undefined && boot === 'install')
      warnings.stress(
        `warning: ${path}:${line}: this entry has no mac or uuid: EVERY ${seen.size > 0 ? 'other ' : ''}machine ` +
          `that starts from this network installs itself (disk: ${disk})`,
      )
    seen.set(`${mac} ${uuid}`, line)
  }
}

class Reader {
  readonly #view: View
  readonly #path: string
  readonly #warnings: Warnings

  constructor(value: Value, path: string, warnings: Warnings) {
    this.#view = new View(value)
    this.#path = path
    this.#warnings = warnings
    if (value.kind !== 'map')
      throw this.#error(value.origin.line, 'a machine must have keys, such as mac and boot')
    for (const { key, name, origin } of value.entries) {
      if (!KEYS.some(known => known === key)) {
        const meant = nearest(key, KEYS)
        const hint = meant === undefined ? `the keys are ${KEYS.join(', ')}` : `did you mean ${meant}?`
        throw this.#error(origin.line, `unknown key ${name}`, hint)
      }
      if (this.#view.has(key)) continue
      // Ignoring one of these would widen the entry to machines that it is not meant for.
      if (key === 'mac' || key === 'uuid')
        throw this.#error(
          origin.line,
          `${name} has no value`,
          'fill it in, or remove the key to match any machine',
        )
      this.#warn(origin.line, `${name} has no value and is ignored`)
    }
  }

  profile(): Profile {
    const boot = this.#word('boot', text => BOOTS.find(one => one === text), BOOTS.join(', ')) ?? 'diskless'
    const disk = this.#text('disk', DISK, 'smallest, or a path such as /dev/disk/by-id/NAME')
    const line = this.#view.origin.line
    if (boot === 'install' && disk === undefined)
      throw this.#error(line, 'install needs disk: a path such as /dev/disk/by-id/NAME, or smallest')
    if (boot !== 'install' && disk !== undefined)
      throw this.#error(this.#view.at('disk').line, `disk is for boot: install, and this is ${boot}`)
    return {
      mac: this.#word('mac', readMac, 'an address such as 52:54:00:12:34:56'),
      uuid: this.#word('uuid', readUuid, 'a UUID such as 4c4c4544-0038-5210-8031-b4c04f4d3132'),
      hostname: this.#text('hostname', HOSTNAME, 'a host name'),
      boot,
      disk,
      line,
      userData: this.#text('user_data', /^[^\0]+$/, 'a file name'),
      vars: this.#vars(),
      kernel: this.#kernel(boot),
    }
  }

  #kernel(boot: Boot): string {
    const words = this.#word('kernel', text => text, 'one line of text') ?? ''
    const { line } = this.#view.at('kernel')
    const problem = whyNotPassed(words)
    if (problem !== undefined) throw this.#error(line, `kernel ${problem}`)
    const setting = settingIn(words)
    if (words !== '' && boot === 'disk') this.#warn(line, 'kernel is ignored with boot: disk')
    else if (setting !== undefined) this.#warn(line, `kernel: iPXE replaces ${setting} by its value`)
    return words
  }

  #vars(): Map<string, string> {
    const vars = new Map<string, string>()
    const value = this.#view.value('vars')
    if (value === undefined) return vars
    const { line } = this.#view.at('vars')
    if (value.kind !== 'map')
      throw this.#error(line, 'vars must be a map of names to values, such as {rack: a3}')
    if (!this.#view.has('user_data')) this.#warn(line, 'vars is ignored without user_data')
    for (const { name, value: inner, origin } of value.entries) {
      if (!NAME.test(name)) throw this.#error(origin.line, `vars: ${name} must be letters, digits and _`)
      if (inner.kind !== 'text') throw this.#error(origin.line, `vars: ${name} must be a string`)
      if (name === 'mac' || (name === 'hostname' && this.#view.has(name)))
        this.#warn(origin.line, `vars: ${name} is ignored, because {{${name}}} is the machine's own`)
      else if (inner.text === '' && !inner.quoted)
        this.#warn(origin.line, `vars: ${name} has no value; write "" for an empty string`)
      vars.set(name, inner.text)
    }
    return vars
  }

  #text(key: string, pattern: RegExp, what: string): string | undefined {
    return this.#word(key, text => (pattern.test(text) ? text : undefined), what)
  }

  /** A value that a function reads; undefined when the key is not there. */
  #word<T>(key: string, read: (text: string) => T | undefined, what: string): T | undefined {
    if (!this.#view.has(key)) return undefined
    const text = this.#view.line(key)
    const value = text === undefined ? undefined : read(text)
    if (value !== undefined) return value
    throw this.#error(
      this.#view.at(key).line,
      `${key} must be ${what}${text === undefined ? '' : `, not '${text}'`}`,
    )
  }

  #warn(line: number, message: string): void {
    this.#warnings.add(message, `warning: ${this.#path}:${line}: ${message}`)
  }

  #error(line: number, message: string, hint?: string): UserError {
    return new UserError(printable(`${this.#path}:${line}: ${message}`), hint)
  }
}
