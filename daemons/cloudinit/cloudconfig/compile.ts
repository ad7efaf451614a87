import type { HostnameStep, Plan, SettingsStep, Step } from '../plan/plan.ts'
import type { Finding, Substitutes } from '../plan/report.ts'
import { shown } from '../source/shown.ts'
import { checkDocument } from './check.ts'
import { readDocument, type Value } from './document.ts'
import { compileFiles } from './files.ts'
import { Findings } from './findings.ts'
import { notesOfCloudConfig } from './notes.ts'
import { compilePeople } from './people.ts'
import { plainFile } from './plain-file.ts'
import { boundFindings } from './render.ts'
import { compileServices } from './services.ts'
import { missingFinding, substitute } from './substitute.ts'
import { compileUnits } from './units.ts'
import { View } from './view.ts'

/** `CloudConfigOptions` holds the inputs for compiling a cloud-config, other than its text. */
export interface CloudConfigOptions {
  substitutes: Substitutes
  /** `tellMissing` says whether to warn when an address or the name of this machine is unknown. */
  tellMissing?: boolean
  /** Name of the set of keys. */
  sshKeyName?: string
  /** The hostname from the platform. The cloud-config's overrides it. */
  hostname?: string
  /** SSH keys from the platform, added to those of the cloud-config. */
  keys?: readonly string[]
}

/** `CompiledCloudConfig` holds the plan and the findings of a cloud-config. */
export interface CompiledCloudConfig {
  /** Not to be applied when there is an error among the findings. */
  plan: Plan
  findings: Finding[]
  /** Values that are valid and have no effect. */
  notes?: Finding[]
  /** `once` limits the configuration to the first start. */
  once: boolean
}

const KEY_SET = 'coreos-cloudinit'
const ENVIRONMENT = '/etc/environment'
const HOSTS = '/etc/hosts'
/** hostname(7): letters, digits, hyphens, dots; and underscores, as people have them. */
const HOSTNAME = /^[A-Za-z0-9]([A-Za-z0-9_.-]{0,62}[A-Za-z0-9])?$/
const ADDRESSES = ['public_ipv4', 'private_ipv4', 'public_ipv6', 'private_ipv6'] as const
const METADATA = { path: 'metadata', line: 0, column: 0 }
const EMPTY: Value = { kind: 'map', entries: [], origin: { path: '', line: 1, column: 1 } }

/**
 * `compileCloudConfig` makes a plan of a cloud-config, and says what is wrong with it (docs/protocols/provisioning.md,
 * "Plan").
 */
export function compileCloudConfig(text: string, options: CloudConfigOptions): CompiledCloudConfig {
  const { text: filled, missing, sourceColumn, isEdited } = substitute(text, options.substitutes)
  const { value, findings } = readDocument(filled, sourceColumn)
  if (options.tellMissing === true) findings.push(...missing.map(missingFinding))
  if (value === undefined && findings.some(({ severity }) => severity === 'error'))
    return { plan: { steps: [] }, findings, once: false }
  const document = value ?? EMPTY
  for (const finding of checkDocument(document)) findings.push(finding)
  const config = new View(document)
  const steps = compile(config, options, new Findings(findings))
  // A value that an unknown address left empty has its own warning, on the machine that lacks the address.
  const notes = notesOfCloudConfig(document).filter(({ line }) => !isEdited(line))
  return { plan: { steps }, findings: boundFindings(findings), notes, once: config.flag('once') === true }
}

function compile(config: View, options: CloudConfigOptions, findings: Findings): Step[] {
  const { substitutes, sshKeyName: set = KEY_SET, keys = [] } = options
  const coreos = config.map('coreos')
  const hostname = compileHostname(config, options.hostname, findings)
  const people = compilePeople(config, { set, keys }, findings)
  const files = compileFiles(config.maps('write_files'), findings)
  const services = compileServices(coreos, findings)
  const hosts = compileHosts(config, hostname, options.tellMissing === true, findings)
  const { units, commands } = compileUnits(coreos.maps('units'), findings)
  if (coreos.has('write_files'))
    findings.info(coreos.at('write_files'), 'write_files is no part of coreos: move it to the left')
  const isWritten = files.some(({ path }) => path === ENVIRONMENT)
  return [
    ...(hostname === undefined ? [] : [hostname]),
    ...people,
    ...files,
    ...services.oem,
    ...hosts,
    ...services.flannel,
    ...services.update,
    ...(isWritten ? [] : environment(substitutes)),
    ...units,
    ...services.units,
    ...commands,
    ...services.commands,
  ]
}

function compileHostname(
  config: View,
  given: string | undefined,
  findings: Findings,
): HostnameStep | undefined {
  const own = config.line('hostname')
  if (own !== undefined && !HOSTNAME.test(own))
    findings.error(
      config.at('hostname'),
      `'${shown(own)}' is no name of a host: at most 64 of a-z, 0-9, - and .`,
    )
  if (own !== undefined) return { kind: 'hostname', name: own, origin: config.at('hostname') }
  return given === undefined ? undefined : { kind: 'hostname', name: given, origin: METADATA }
}

function compileHosts(
  config: View,
  hostname: HostnameStep | undefined,
  tellMissing: boolean,
  findings: Findings,
): Step[] {
  if (config.word('manage_etc_hosts') !== 'localhost') return []
  const origin = config.at('manage_etc_hosts')
  if (hostname !== undefined) return [plainFile(HOSTS, `127.0.0.1 ${hostname.name}\n`, origin)]
  if (tellMissing) findings.warning(origin, `no hostname is known here, and ${HOSTS} is left as it is`)
  return []
}

/** `environment` writes the known addresses to /etc/environment, for other programs. */
function environment(substitutes: Substitutes): SettingsStep[] {
  const values = ADDRESSES.flatMap(name => {
    const value = substitutes[name]
    return value === undefined ? [] : [{ name: `COREOS_${name.toUpperCase()}`, value }]
  })
  return values.length === 0 ? [] : [{ kind: 'settings', path: ENVIRONMENT, values, origin: METADATA }]
}
