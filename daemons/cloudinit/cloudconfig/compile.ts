import type { Plan, SettingsStep, Step } from '../plan/plan.ts'
import type { Finding, Substitutes } from '../plan/report.ts'
import { checkDocument } from './check.ts'
import { readDocument, type Value } from './document.ts'
import { compileFiles } from './files.ts'
import { Findings } from './findings.ts'
import { normalize } from './forms.ts'
import { compileHosts, compileNames } from './hostname.ts'
import { compileMesh } from './mesh.ts'
import { notesOfCloudConfig } from './notes.ts'
import { CORE, compilePeople, defaultUserOf } from './people.ts'
import { boundFindings } from './render.ts'
import { compileServices } from './services.ts'
import { missingFinding, substitute } from './substitute.ts'
import { compileUnits } from './units.ts'
import { View } from './view.ts'

export interface CloudConfigOptions {
  substitutes: Substitutes
  /** Whether to warn when an address or the name of this machine is unknown. */
  tellMissing?: boolean
  sshKeyName?: string
  /** The hostname from the platform. The cloud-config's overrides it. */
  hostname?: string | undefined
  /** SSH keys from the platform, added to those of the cloud-config. */
  keys?: readonly string[]
}

export interface CompiledCloudConfig {
  /** Not to be applied when there is an error among the findings. */
  plan: Plan
  findings: Finding[]
  /** Values that are valid and have no effect. */
  notes?: Finding[]
  /** Apply the configuration at the first boot only. */
  once: boolean
  /** Set if the configuration names the default user, as Proxmox does: the accounts that get exactly the listed keys. */
  keyHolders?: string[]
  /** Set if the platform must not set the hostname either. */
  preservesHostname?: true
}

const KEY_SET = 'coreos-cloudinit'
const ENVIRONMENT = '/etc/environment'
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
  const { document, listsDefault } = normalize(value ?? EMPTY, new Findings(findings))
  for (const finding of checkDocument(document)) findings.push(finding)
  const config = new View(document)
  const isUnfilled = (line: number) => options.tellMissing !== true && isEdited(line)
  const mesh = compileMesh(document, { substitutes: options.substitutes, isUnfilled }, new Findings(findings))
  const steps = compile(config, mesh, options, new Findings(findings))
  // A value that an unknown address left empty has its own warning, on the machine that lacks the address.
  const notes = notesOfCloudConfig(document).filter(({ line }) => !isEdited(line))
  const once = config.flag('once') === true
  const compiled: CompiledCloudConfig = { plan: { steps }, findings: boundFindings(findings), notes, once }
  if (listsDefault || config.has('user')) compiled.keyHolders = [...new Set([CORE, defaultUserOf(config)])]
  if (config.flag('preserve_hostname') === true) compiled.preservesHostname = true
  return compiled
}

function compile(config: View, mesh: Step[], options: CloudConfigOptions, findings: Findings): Step[] {
  const { substitutes, sshKeyName: set = KEY_SET, keys = [] } = options
  const coreos = config.map('coreos')
  const names = compileNames(config, options.hostname, findings)
  const hostname = config.flag('preserve_hostname') === true ? undefined : names.hostname
  const people = compilePeople(config, { set, keys, hostname: names.hostname?.name }, findings)
  const files = compileFiles(config.maps('write_files'), findings)
  const services = compileServices(coreos, findings)
  const hosts = compileHosts(config, names, options.tellMissing === true, findings)
  const { units, commands } = compileUnits(coreos.maps('units'), findings)
  if (coreos.has('write_files'))
    findings.info(
      coreos.at('write_files'),
      'write_files does not belong below coreos: move it to the top level',
    )
  const isWritten = files.some(({ path, append }) => path === ENVIRONMENT && append.length === 0)
  return [
    ...(hostname === undefined ? [] : [hostname]),
    ...people,
    ...files.filter(({ append }) => append.length === 0),
    ...services.oem,
    ...hosts,
    ...files.filter(({ append }) => append.length > 0),
    ...mesh,
    ...services.flannel,
    ...services.secrets,
    ...services.update,
    ...(isWritten ? [] : environment(substitutes)),
    ...units,
    ...services.units,
    ...commands,
    ...services.commands,
  ]
}

/** `environment` writes the known addresses to /etc/environment, for other programs. */
function environment(substitutes: Substitutes): SettingsStep[] {
  const values = ADDRESSES.flatMap(name => {
    const value = substitutes[name]
    return value === undefined ? [] : [{ name: `COREOS_${name.toUpperCase()}`, value }]
  })
  return values.length === 0 ? [] : [{ kind: 'settings', path: ENVIRONMENT, values, origin: METADATA }]
}
