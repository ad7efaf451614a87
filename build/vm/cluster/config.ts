import { UserError } from '#lib/errors.ts'
import { nearest } from '#lib/text/nearest.ts'
import { integerOfWord, isNullWord, truthOfWord } from '#lib/text/scalar.ts'
import { readYamlSettings, type YamlValue } from '#lib/text/yaml-values.ts'
import { Expression, notPlain, parseRuby, TOKEN_BLOCK } from './ruby.ts'

/** The settings of a local cluster. They are named after the variables of coreos-vagrant's config.rb. */
export interface ClusterConfig {
  numInstances: number
  /** They are called PREFIX-01, PREFIX-02, … */
  instanceNamePrefix: string
  /** MiB of each. */
  vmMemory: number
  /** Processors of each. */
  vmCpus: number
  /** Port of the guest → port of this host for the first machine; each further one gets the next. */
  forwardedPorts: ReadonlyMap<number, number>
  /** Port of this host for Docker of the first machine; each further one gets the next. */
  exposeDockerTcp: number | undefined
  /** The channel that machines get their updates from. */
  updateChannel: string | undefined
  /** Path of the user-data, relative to the config file; absent: the sample. */
  userData: string | undefined
}

export const DEFAULT_CONFIG: ClusterConfig = {
  numInstances: 3,
  instanceNamePrefix: 'core',
  vmMemory: 1024,
  vmCpus: 1,
  forwardedPorts: new Map(),
  exposeDockerTcp: undefined,
  updateChannel: undefined,
  userData: undefined,
}

/** Machines get the addresses from .101 on. Lower ones are reserved for services of the host. */
export const INSTANCES_MAX = 50
const MEMORY_MIB_MIN = 256
const MEMORY_MIB_MAX = 1024 * 1024
const CPUS_MAX = 64
const PORT_MAX = 65_535
export const CONFIG_BYTES_MAX = 64 * 1024
/** Tells a config.rb from YAML: only Ruby has lines that begin with `$` or `=begin`. */
const RUBY = /^(?:[ \t]*\$|=begin\b)/m
/** Short enough that PREFIX-50 is still a valid machine name. */
const PREFIX = /^[a-z][a-z0-9-]{0,27}$/
const CHANNEL = /^[a-z][a-z0-9-]{0,31}$/i
/** Names that older files use. */
const ALIASES: Readonly<Record<string, string>> = {
  vb_memory: 'vm_memory',
  vb_cpus: 'vm_cpus',
  memory: 'vm_memory',
  cpus: 'vm_cpus',
  name_base: 'instance_name_prefix',
}
/** Settings in those files that have no effect here, each with the reason. */
const MEANINGLESS: Readonly<Record<string, string>> = {
  vm_gui: 'machines have a serial console, see `orlop console`',
  vb_gui: 'machines have a serial console, see `orlop console`',
  vb_cpuexecutioncap: 'QEMU has no such limit',
  enable_serial_logging: 'the console is always kept, see `orlop console NAME --log`',
  image_version: 'the image is built from this checkout',
  new_discovery_url: 'the discovery service is built in',
  share_home: 'shared folders are not supported',
  shared_folders: 'shared folders are not supported',
  host_folder: 'shared folders are not supported',
  core_folder: 'shared folders are not supported',
  ip_cnet: 'the network of the machines is 172.17.8.0/24',
  ip_base: 'the network of the machines is 172.17.8.0/24',
  [TOKEN_BLOCK]: 'the discovery service is built in',
}

export interface Setting {
  name: string
  value: unknown
  line: number
}

/**
 * Reads the config of a cluster: YAML (`num_instances: 3`), or the assignments of coreos-vagrant's config.rb
 * (`$num_instances=3`).
 *
 * @param path for messages
 * @returns the config, and a line for each setting that has no effect: meaningless here, empty, or set again
 * @throws UserError naming the line for anything else that is not understood
 */
export function parseConfig(text: string, path: string): { config: ClusterConfig; notes: string[] } {
  if (Buffer.byteLength(text) > CONFIG_BYTES_MAX)
    throw new UserError(`${path}: is longer than ${CONFIG_BYTES_MAX} bytes`)
  const notes: string[] = []
  const settings = RUBY.test(text) ? parseRuby(text, path, line => notes.push(line)) : parseYaml(text, path)
  const config: { -readonly [Name in keyof ClusterConfig]: ClusterConfig[Name] } = { ...DEFAULT_CONFIG }
  const applied = new Map<string, Setting>()
  const noEffect = ({ line, name }: Setting, reason: string) =>
    notes.push(`${path}:${line}: ${name} has no effect: ${reason}`)
  for (const setting of settings) {
    const name = Object.hasOwn(ALIASES, setting.name) ? ALIASES[setting.name]! : setting.name
    if (Object.hasOwn(MEANINGLESS, name)) {
      noEffect(setting, MEANINGLESS[name]!)
      continue
    }
    apply(config, name, new Reader(setting, path))
    const before = applied.get(name)
    if (before !== undefined)
      noEffect(
        before,
        `line ${setting.line} sets ${setting.name === before.name ? 'it again' : setting.name}`,
      )
    if (setting.value === '') noEffect(setting, 'it has no value')
    applied.set(name, setting)
  }
  return { config, notes }
}

function apply(
  config: { -readonly [Name in keyof ClusterConfig]: ClusterConfig[Name] },
  name: string,
  value: Reader,
): void {
  switch (name) {
    case 'num_instances':
      config.numInstances = value.count(1, INSTANCES_MAX)
      return
    case 'instance_name_prefix':
      config.instanceNamePrefix = value.word(PREFIX, 'up to 28 lower-case letters, digits and hyphens')
      return
    case 'vm_memory':
      config.vmMemory = value.count(MEMORY_MIB_MIN, MEMORY_MIB_MAX)
      return
    case 'vm_cpus':
      config.vmCpus = value.count(1, CPUS_MAX)
      return
    case 'forwarded_ports':
      config.forwardedPorts = value.ports()
      return
    case 'expose_docker_tcp':
      config.exposeDockerTcp = value.isOff ? undefined : value.count(1, PORT_MAX)
      return
    case 'update_channel':
      config.updateChannel = value.isOff
        ? undefined
        : value.word(CHANNEL, 'the name of a channel').toLowerCase()
      return
    case 'user_data':
      config.userData = value.isOff ? undefined : value.word(/^[^\0\n]+$/, 'a path')
      return
    default: {
      const meant = nearest(name, OPTIONS)
      throw value.error(
        `is not an option; ${meant === undefined ? `the options are ${OPTIONS.join(', ')}` : `did you mean ${meant}?`}`,
      )
    }
  }
}

export const OPTIONS: readonly string[] = [
  'num_instances',
  'instance_name_prefix',
  'vm_memory',
  'vm_cpus',
  'forwarded_ports',
  'expose_docker_tcp',
  'update_channel',
  'user_data',
]

class Reader {
  readonly #setting: Setting
  readonly #path: string

  constructor(setting: Setting, path: string) {
    this.#setting = setting
    this.#path = path
  }

  error(what: string): UserError {
    return new UserError(`${this.#path}:${this.#setting.line}: ${this.#setting.name} ${what}`)
  }

  get isOff(): boolean {
    const value = this.#value
    if (typeof value !== 'string') return value === null || value === false
    return isNullWord(value) || truthOfWord(value) === false
  }

  count(min: number, max: number): number {
    const number = integerOf(this.#value)
    if (number !== undefined && number >= min && number <= max) return number
    const shown = number ?? describe(this.#value)
    throw this.error(`must be a whole number from ${min} to ${max}, not ${shown}`)
  }

  word(pattern: RegExp, what: string): string {
    const value = this.#value
    if (typeof value === 'string' && pattern.test(value)) return value
    throw this.error(`must be ${what}, not ${describe(value)}`)
  }

  ports(): Map<number, number> {
    const value = this.#value
    if (!(value instanceof Map)) throw this.error('must map guest ports to host ports')
    const ports = new Map<number, number>()
    for (const pair of value) {
      const [guest, host] = pair.map(port => {
        const number = integerOf(port)
        if (number !== undefined && number >= 1 && number <= PORT_MAX) return number
        throw this.error(`has an invalid port: ${number ?? describe(port)}`)
      })
      ports.set(guest!, host!)
    }
    return ports
  }

  get #value(): unknown {
    const { value, line } = this.#setting
    if (value instanceof Expression) throw notPlain(this.#path, line)
    return value
  }
}

/** The integer that a value is, or is written as: in quotes, or in any way of YAML. */
function integerOf(value: unknown): number | undefined {
  return typeof value === 'string' || typeof value === 'number' ? integerOfWord(String(value)) : undefined
}

function describe(value: unknown): string {
  if (value === '') return 'empty'
  return value instanceof Map ? 'a map' : JSON.stringify(value)
}

function parseYaml(text: string, path: string): Setting[] {
  const { value, lines } = readYamlSettings(
    text,
    (line, message) => new UserError(`${path}:${line}: ${message}`),
  )
  if (value === null || value === '') return []
  if (!isMapping(value))
    throw new UserError(`${path}: must be options and values, such as \`num_instances: 3\``)
  return [...lines].map(([name, line]) => {
    const written = value[name]!
    return { name, value: isMapping(written) ? new Map(Object.entries(written)) : written, line }
  })
}

function isMapping(value: YamlValue): value is Record<string, YamlValue> {
  return typeof value === 'object' && !Array.isArray(value)
}
