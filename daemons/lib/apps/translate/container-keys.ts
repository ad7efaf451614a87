import type { Draft } from './draft.ts'
import { type Field, isMapping, type Keys, skip } from './field.ts'

/* The keys of a service that become the field of Docker's request that Compose fills. */

type Reader = Keys<Draft>[string]

export const NO_GPU = ['the machines have no driver for GPUs', 'Run this service elsewhere'] as const
export const OF_ANOTHER = [
  "a container cannot have the mounts of another, and without the key it lacks that one's files",
  'Use a named volume, mounted in both',
] as const

const text = (field: Field) => field.text()
const texts = (field: Field) => field.texts()
const flag = (field: Field) => field.flag()
const integer = (field: Field) => field.integer()
// Compose keeps a count of processors in 32 bits, so that 0.1 may come as 0.10000000149.
const nanoCpus = (field: Field) => Math.round(field.number() * 1e6) * 1e3
const nanoseconds = (field: Field) => field.milliseconds() * 1e6

function config(name: string, read: (field: Field) => unknown): Reader {
  return (field, draft) => {
    draft.config[name] = read(field)
  }
}

function host(name: string, read: (field: Field) => unknown): Reader {
  return (field, draft) => {
    draft.host[name] = read(field)
  }
}

function namespace(name: string, ...modes: string[]): Reader {
  return host(name, field => {
    const mode = field.text()
    if (/^(service|container):/.test(mode))
      field.refuse(
        "a container cannot share this with another, which may run on another machine. Without it they see neither each other's processes nor shared memory",
        'Run both programs in one container, or write units by hand',
      )
    else if (!modes.includes(mode)) field.refuse(`it can only be ${modes.join(' or ')}`)
    return mode
  })
}

export const LIMIT_KEYS: Keys<Draft> = {
  cpus: host('NanoCpus', nanoCpus),
  memory: host('Memory', integer),
  pids: host('PidsLimit', integer),
}

export const CONTAINER_KEYS: Keys<Draft> = {
  // `readCommand` reads these two, since an empty list has a meaning there.
  command: skip,
  entrypoint: skip,
  environment: readEnvironment,
  healthcheck: readHealthCheck,
  labels: (field, draft) => {
    draft.labels = new Map(field.pairs())
    if (draft.labels.has('orlop.name'))
      field.refuse('orlop.name is set from the names of the service', 'Give further names as aliases')
  },
  user: config('User', text),
  working_dir: config('WorkingDir', text),
  domainname: config('Domainname', text),
  tty: config('Tty', flag),
  stop_signal: config('StopSignal', text),
  stop_grace_period: (field, draft) => {
    draft.graceSeconds = Math.ceil(field.milliseconds() / 1000)
    draft.config.StopTimeout = draft.graceSeconds
  },
  init: host('Init', flag),
  read_only: host('ReadonlyRootfs', flag),
  shm_size: host('ShmSize', integer),
  ulimits: host('Ulimits', field => field.entries().map(([name, limit]) => ulimitOf(name, limit))),
  sysctls: host('Sysctls', field => Object.fromEntries(field.pairs())),
  cap_add: host('CapAdd', texts),
  cap_drop: host('CapDrop', texts),
  privileged: host('Privileged', flag),
  security_opt: readSecurity,
  devices: host('Devices', field => field.list().map(deviceOf)),
  group_add: host('GroupAdd', texts),
  extra_hosts: host('ExtraHosts', extraHostsOf),
  pids_limit: host('PidsLimit', integer),
  oom_score_adj: host('OomScoreAdj', integer),
  mem_limit: host('Memory', integer),
  memswap_limit: host('MemorySwap', integer),
  cpus: host('NanoCpus', nanoCpus),
  cpu_shares: host('CpuShares', integer),
  cpuset: host('CpusetCpus', text),
  pid: namespace('PidMode', 'host'),
  ipc: namespace('IpcMode', 'host', 'private', 'shareable'),
  cgroup: namespace('CgroupnsMode', 'host', 'private'),
  uts: namespace('UTSMode', 'host'),
  userns_mode: namespace('UsernsMode', 'host'),
}

/** `readCommand` keeps an empty list, which takes the image's own entrypoint away. */
export function readCommand({ field, config }: Draft): void {
  if (field.get('command').value !== undefined) config.Cmd = field.get('command').texts()
  if (field.get('entrypoint').value !== undefined) config.Entrypoint = field.get('entrypoint').texts()
}

function readEnvironment(field: Field, draft: Draft): void {
  // The name of `"A=b": c` ends at the first `=` for the container, and the rest may be a secret.
  const pairs = field.pairs()
  draft.variables = pairs.map(([name]) => name.split('=', 1)[0]!)
  if (draft.variables.includes('')) field.refuse('a variable has no name', 'Correct it')
  draft.config.Env = pairs.map(([name, value]) => `${name}=${value}`)
}

function readHealthCheck(field: Field, draft: Draft): void {
  const check: Record<string, unknown> = {}
  const set = (name: string, read: (field: Field) => unknown) => (member: Field) => {
    check[name] = read(member)
  }
  const keys = {
    test: set('Test', texts),
    interval: set('Interval', nanoseconds),
    timeout: set('Timeout', nanoseconds),
    start_period: set('StartPeriod', nanoseconds),
    start_interval: set('StartInterval', nanoseconds),
    retries: set('Retries', integer),
    disable: skip,
  }
  field.read(keys, undefined)
  const kind = field.get('disable').flag() ? 'NONE' : field.get('test').texts()[0]
  if (kind !== undefined) draft.hasHealthCheck = kind !== 'NONE'
  if (kind !== undefined && !['NONE', 'CMD', 'CMD-SHELL'].includes(kind))
    field.get('test').refuse('it does not begin with CMD, CMD-SHELL or NONE', 'Correct it')
  draft.config.Healthcheck = kind === 'NONE' ? { Test: ['NONE'] } : check
  draft.startPeriodMs = Number(check.StartPeriod ?? 0) / 1e6
}

function ulimitOf(name: string, field: Field): object {
  if (!isMapping(field.value)) return { Name: name, Soft: field.integer(), Hard: field.integer() }
  field.allow('soft', 'hard')
  return { Name: name, Soft: field.get('soft').integer(), Hard: field.get('hard').integer() }
}

/** Two options are the work of Docker's clients, and the engine refuses them. */
function readSecurity(field: Field, { host }: Draft): void {
  const options = field.texts()
  if (options.some(option => /^seccomp[=:](?!(unconfined|builtin)$)/.test(option)))
    field.refuse('a seccomp profile in a file is not sent', 'Use the default profile, or seccomp=unconfined')
  const kept = options.filter(option => !/^systempaths[=:]unconfined$/.test(option))
  if (kept.length < options.length) Object.assign(host, { MaskedPaths: [], ReadonlyPaths: [] })
  host.SecurityOpt = kept
}

function deviceOf(field: Field): object {
  const keys = ['source', 'target', 'permissions']
  const parts = isMapping(field.value)
    ? keys.map(key =>
        field
          .allow(...keys)
          .get(key)
          .text(),
      )
    : field.text().split(':')
  if (parts.length === 2 && /^[rwm]+$/.test(parts[1]!)) parts.splice(1, 0, '')
  const [source = '', target, permissions] = parts
  if (!source.startsWith('/')) field.refuse('only a device with a path is supported, and no GPU', NO_GPU[1])
  return { PathOnHost: source, PathInContainer: target || source, CgroupPermissions: permissions || 'rwm' }
}

function extraHostsOf(field: Field): string[] {
  const lines = isMapping(field.value)
    ? field.entries().flatMap(([name, addresses]) => addresses.texts().map(address => `${name}=${address}`))
    : field.texts()
  // Some versions of Compose write them in the order of a hash table.
  return lines.map(line => line.replace(/[=:]\[?([^\]]*)\]?$/, ':$1')).sort()
}
