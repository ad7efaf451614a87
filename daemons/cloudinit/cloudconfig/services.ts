import { quote } from '#lib/cli/quote.ts'
import { hideLogins } from '#lib/etcd/login.ts'
import { UPDATE_CONF, UPDATE_DEFAULTS } from '#lib/update-conf/keys.ts'
import type { CommandStep, FileStep, Origin, SettingsStep, UnitStep, Verb } from '../plan/plan.ts'
import { environmentLine } from './environment.ts'
import { checkEtcd, translateEtcd } from './etcd.ts'
import type { Findings } from './findings.ts'
import { plainFile } from './plain-file.ts'
import { EXTENSION } from './schema.ts'
import { type Setting, settingsOf } from './section-variables.ts'
import { ETCD2, FLANNEL, FLEET, LOCKSMITH } from './sections.ts'
import { agentSettings, checkLocksmith } from './update.ts'
import type { View } from './view.ts'

/** Steps of the sections of `coreos` that set programs up. */
export interface ServiceSteps {
  oem: FileStep[]
  update: SettingsStep[]
  flannel: FileStep[]
  /** Files with the passwords of units. */
  secrets: FileStep[]
  units: UnitStep[]
  commands: CommandStep[]
}

const DROP_IN = '20-cloudinit.conf'
export const FLANNEL_ENVIRONMENT = '/run/flannel/options.env'
const OEM_RELEASE = '/etc/oem-release'
const LOCKSMITHD = 'locksmithd.service'
const UPDATE_ENGINE = 'update-engine.service'
/** The folder is not in /run, because Ignition writes the same drop-ins once and for all. */
const SECRETS = '/etc/coreos'
const SECRET_MODE = 0o600
/** The units that take passwords, each with its file that wins over the user-data and so has to be read last. */
const OVERRIDES = new Map([
  ['fleet.service', '/etc/default/fleet'],
  [LOCKSMITHD, UPDATE_CONF],
])

/**
 * `compileServices` returns the steps for the sections etcd, etcd2, fleet, flannel, locksmith, update, oem and
 * extensions (docs/protocols/provisioning.md, "Keys").
 */
export function compileServices(coreos: View, findings: Findings): ServiceSteps {
  checkEtcd(coreos, findings)
  const steps: ServiceSteps = {
    oem: oem(coreos.map('oem')),
    update: [],
    flannel: flannel(coreos.map('flannel'), findings),
    secrets: [],
    units: [],
    commands: [],
  }
  const add = (section: string, unit: string, prefix: string, settings: readonly Setting[]) =>
    dropIn(steps, unit, prefix, settings, coreos.at(section))
  add('etcd', 'etcd.service', 'ETCD', translateEtcd(coreos.map('etcd'), findings))
  add('etcd2', 'etcd2.service', 'ETCD', settingsOf(coreos.map('etcd2'), ETCD2))
  add('fleet', 'fleet.service', 'FLEET', settingsOf(coreos.map('fleet'), FLEET))
  const locksmith = settingsOf(coreos.map('locksmith'), LOCKSMITH)
  add('locksmith', LOCKSMITHD, 'LOCKSMITHD', locksmith)
  const variables = locksmith.map(({ key, value }) => [variable('LOCKSMITHD', key), value])
  checkLocksmith(coreos, Object.fromEntries(variables), findings)
  update(coreos.map('update'), steps, findings)
  for (const { text, origin } of coreos.texts('extensions'))
    if (EXTENSION.test(text)) command(steps, `orlop-extension@${text}.service`, 'start', origin)
  return steps
}

function variable(prefix: string, key: string): string {
  if (prefix === 'LOCKSMITHD' && key.startsWith('window_')) return `REBOOT_${key.toUpperCase()}`
  if (prefix === 'FLANNELD' && key === 'interface') return 'FLANNELD_IFACE'
  return `${prefix}_${key.toUpperCase()}`
}

/** `dropIn` keeps passwords in a file of root, because `systemctl show` gives `Environment=` to every user. */
function dropIn(
  steps: ServiceSteps,
  unit: string,
  prefix: string,
  settings: readonly Setting[],
  origin: Origin,
): void {
  if (settings.length === 0) return
  const override = OVERRIDES.get(unit)
  const secrets = override === undefined ? [] : settings.filter(isSecret)
  const lines = settings
    .filter(setting => !secrets.includes(setting))
    .map(({ key, value }) => environmentLine(variable(prefix, key), value))
  if (secrets.length > 0) {
    const path = `${SECRETS}/${unit}.env`
    // `%%` means `%` in every value of these sections.
    const text = secrets.map(
      ({ key, value }) => `${variable(prefix, key)}=${word(value.replaceAll('%%', '%'))}\n`,
    )
    steps.secrets.push({ ...plainFile(path, text.join(''), origin), mode: SECRET_MODE })
    lines.push(`EnvironmentFile=${path}\n`, `EnvironmentFile=-${override}\n`)
  }
  const content = `[Service]\n${lines.join('')}`
  steps.units.push({ kind: 'unit', name: unit, runtime: true, dropIns: [{ name: DROP_IN, content }], origin })
}

function isSecret({ key, value }: Setting): boolean {
  return key.endsWith('password') || hideLogins(value) !== value
}

function flannel(section: View, findings: Findings): FileStep[] {
  const settings = settingsOf(section, FLANNEL)
  if (settings.length === 0) return []
  const access = settings.find(({ key }) => /^etcd_(\w+file|username|password)$/.test(key))?.key
  if (access !== undefined && !section.has('etcd_endpoints'))
    findings.warning(
      section.at(access),
      `flannel: ${access} is ignored without etcd_endpoints: etcd is reached with the settings of fleet`,
    )
  const lines = settings.map(({ key, value }) => `${variable('FLANNELD', key)}=${word(value)}`)
  const file = plainFile(FLANNEL_ENVIRONMENT, lines.join('\n'), section.origin)
  return [settings.some(isSecret) ? { ...file, mode: SECRET_MODE } : file]
}

/** A value of an EnvironmentFile= (systemd.exec(5)), quoted only where necessary. */
function word(value: string): string {
  return /^[^\s"'\\]*$/.test(value) ? value : `"${value.replaceAll(/["\\`$]/g, '\\$&')}"`
}

function oem(section: View): FileStep[] {
  const line = (key: string) => section.line(key) ?? ''
  if (line('id') === '') return []
  const lines = [
    `ID=${line('id')}`,
    `VERSION_ID=${line('version_id')}`,
    `NAME=${quote(line('name'))}`,
    `HOME_URL=${quote(line('home_url'))}`,
    `BUG_REPORT_URL=${quote(line('bug_report_url'))}`,
  ]
  return [plainFile(OEM_RELEASE, lines.map(text => `${text}\n`).join(''), section.origin)]
}

function update(section: View, steps: ServiceSteps, findings: Findings): void {
  const strategy = section.word('reboot_strategy')
  const agent = agentSettings(section, findings)
  const { origin } = section
  // A YAML that was written by a program has `false` where somebody wrote `off`.
  const isOff = strategy === 'off' || strategy === 'false'
  const own = strategy === undefined ? [] : [{ name: 'REBOOT_STRATEGY', value: isOff ? 'off' : strategy }]
  const values = [...agent, ...own].toSorted((a, b) => (a.name < b.name ? -1 : 1))
  if (values.length === 0) return
  steps.update.push({ kind: 'settings', path: UPDATE_CONF, template: UPDATE_DEFAULTS, values, origin })
  if (strategy === 'best-effort')
    findings.warning(
      section.at('reboot_strategy'),
      'best-effort is no longer supported: use etcd-lock or reboot',
    )
  if (strategy !== undefined) {
    steps.units.push({ kind: 'unit', name: LOCKSMITHD, runtime: true, dropIns: [], mask: isOff, origin })
    command(steps, LOCKSMITHD, isOff ? 'stop' : 'restart', origin)
  }
  if (agent.length > 0) command(steps, UPDATE_ENGINE, 'restart', origin)
}

function command(steps: ServiceSteps, unit: string, verb: Verb, origin: Origin): void {
  steps.commands.push({ kind: 'command', unit, verb, origin })
}
