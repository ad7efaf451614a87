import { UserError } from '#lib/errors.ts'
import { readDocument, type Value } from '../../daemons/cloudinit/cloudconfig/document.ts'
import { nearest } from '../../daemons/cloudinit/cloudconfig/nearest.ts'
import { View } from '../../daemons/cloudinit/cloudconfig/view.ts'

/** `Boot` says how machines start: from memory, from memory to install themselves, or from their disk. */
export type Boot = 'diskless' | 'install' | 'disk'

/** An entry of `machines.yml`, for one machine or for all remaining ones. */
export interface Profile {
  /** Such as `52-54-00-12-34-56`. */
  mac: string | undefined
  /** In lower case. */
  uuid: string | undefined
  hostname: string | undefined
  boot: Boot
  /** `disk` says where `install` goes: a path below /dev, or `smallest`. */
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
const MAC = /^[0-9a-f]{2}(?:([:-])[0-9a-f]{2})(?:\1[0-9a-f]{2}){4}$/
const UUID = /^[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$/
const HOSTNAME = /^(?=.{1,64}$)[a-z0-9](?:[a-z0-9-]*[a-z0-9])?(?:\.[a-z0-9](?:[a-z0-9-]*[a-z0-9])?)*$/i
const DISK = /^(?:smallest|\/dev\/[A-Za-z0-9_.:+@/-]+)$/
/** Operators of iPXE's scripts, which know no quotes; a command line has one line. */
const NOT_KERNEL = /[^ -~]|(?:^| )(?:\|\||&&)(?: |$)/
/** Names that `{{name}}` may have in user-data. */
export const NAME = /^[a-z_][a-z0-9_]*$/i
const MACHINES_MAX = 10_000

/** A machine without a file that says otherwise: it runs from memory. */
export const PLAIN: Profile = {
  ...{ mac: undefined, uuid: undefined, hostname: undefined, disk: undefined, userData: undefined },
  ...{ boot: 'diskless', vars: new Map(), kernel: '', line: 0 },
}

/** A hardware address as the server writes it; undefined when it is none. */
export function readMac(text: string): string | undefined {
  const small = text.toLowerCase()
  return MAC.test(small) ? small.replaceAll(':', '-') : undefined
}

/** The UUID that a firmware gives its machine; undefined when it is none. */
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
 * @throws UserError that names line and key of the first mistake
 */
export function parseMachines(text: string, path: string): Profile[] {
  const { value, findings } = readDocument(text)
  const [mistake] = findings
  if (mistake !== undefined) throw new UserError(`${path}:${mistake.line}: ${mistake.message}`)
  const top = value?.kind === 'map' ? value.entries : []
  const other = top.find(({ key }) => key !== 'machines')
  if (other !== undefined)
    throw new UserError(`${path}:${other.origin.line}: there is no ${other.name}, only machines`)
  const list = top[0]?.value
  if (list?.kind !== 'list' || list.items.length === 0)
    throw new UserError(`${path}: machines must be a list, each with keys such as mac and boot`)
  if (list.items.length > MACHINES_MAX) throw new UserError(`${path}: has more than ${MACHINES_MAX} machines`)
  const profiles = list.items.map(item => new Reader(item, path).profile())
  checkReach(profiles, path)
  return profiles
}

/** A profile that is never reached is a mistake in the order, or a line that was copied. */
function checkReach(profiles: readonly Profile[], path: string): void {
  const seen = new Map<string, number>()
  for (const { mac, uuid, line } of profiles) {
    const key = `${mac} ${uuid}`
    const before = seen.get(key) ?? seen.get('undefined undefined')
    if (before !== undefined)
      throw new UserError(`${path}:${line}: no machine gets here: all that it is for stop at line ${before}`)
    seen.set(key, line)
  }
}

class Reader {
  readonly #view: View
  readonly #path: string

  constructor(value: Value, path: string) {
    this.#view = new View(value)
    this.#path = path
    if (value.kind !== 'map')
      throw this.#error(value.origin.line, 'a machine must have keys, such as mac and boot')
    for (const { key, name, origin } of value.entries) {
      if (KEYS.some(known => known === key)) continue
      const meant = nearest(key, KEYS)
      const hint = meant === undefined ? `there are ${KEYS.join(', ')}` : `is ${meant} meant?`
      throw this.#error(origin.line, `a machine has no ${name}: ${hint}`)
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
      hostname: this.#text('hostname', HOSTNAME, 'the name of a host'),
      ...{ boot, disk, line },
      userData: this.#text('user_data', /^[^\0]+$/, 'the name of a file'),
      vars: this.#vars(),
      kernel:
        this.#word(
          'kernel',
          text => (NOT_KERNEL.test(text) ? undefined : text),
          'one line without || and &&',
        ) ?? '',
    }
  }

  #vars(): Map<string, string> {
    const vars = new Map<string, string>()
    const value = this.#view.value('vars')
    if (value !== undefined && value.kind !== 'map')
      throw this.#error(this.#view.at('vars').line, 'vars must be names with values, such as {rack: a3}')
    for (const { name, value: inner, origin } of value?.entries ?? []) {
      if (!NAME.test(name)) throw this.#error(origin.line, `vars: ${name} must be letters, digits and _`)
      if (inner.kind !== 'text') throw this.#error(origin.line, `vars: ${name} must be a text`)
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

  #error(line: number, message: string): UserError {
    return new UserError(`${this.#path}:${line}: ${message}`)
  }
}
