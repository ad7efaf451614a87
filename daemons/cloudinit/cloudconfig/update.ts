import { requirementOf } from '#lib/update-conf/keys.ts'
import { refusalOf } from '../../locksmith/client.ts'
import { findingOf } from '../plan/report.ts'
import { shown } from '../source/shown.ts'
import type { Findings } from './findings.ts'
import { LOCKSMITH } from './sections.ts'
import type { View } from './view.ts'

/** The keys of `coreos.update` that update_engine checks. The last four are ours. */
const CHECKED = ['group', 'server', 'mirror', 'download_rate', 'download_max', 'target']
/** Such an address is only known on the machine. */
const ADDRESS = /\$(?:private|public)_ipv[46]/

/** `agentSettings` returns the lines of update.conf for update_engine, and reports values that it would refuse. */
export function agentSettings(section: View, findings: Findings): { name: string; value: string }[] {
  const settings: { name: string; value: string }[] = []
  for (const key of CHECKED) {
    // Quotes for the shell were once necessary inside the value.
    const value = section.line(key)?.replace(/^(["'])(.*)\1$/, '$2')
    if (value === undefined) continue
    const name = key.toUpperCase()
    settings.push({ name, value })
    const requirement = ADDRESS.test(value) ? undefined : requirementOf(name, value)
    if (requirement === undefined) continue
    // An error would keep the whole configuration from a machine, its SSH keys included.
    const message = `invalid value ${shown(value)}: ${key.replace('_', '-')} must be ${requirement}`
    findings.list.push({ ...findingOf('warning', message, section.scalar(key)!.origin), isInvalid: true })
  }
  const [user, password] = [section.line('download_user'), section.line('download_password')]
  if (user !== undefined) settings.push({ name: 'DOWNLOAD_USER', value: user })
  if (password !== undefined) settings.push({ name: 'DOWNLOAD_PASSWORD', value: password })
  if (password !== undefined && user === undefined)
    findings.warning(section.at('download_password'), 'download-password is not used without download-user')
  return settings
}

/**
 * `checkLocksmith` reports settings that locksmithd would refuse. They are warnings, because update.conf or a drop-in
 * may have the other half of a pair.
 *
 * @param variables what the section becomes
 */
export function checkLocksmith(coreos: View, variables: Record<string, string>, findings: Findings): void {
  if (Object.values(variables).some(value => ADDRESS.test(value))) return
  const section = coreos.map('locksmith')
  const isReported = Object.entries(LOCKSMITH).some(([key, schema]) => {
    const value = section.line(key)
    if (value === undefined || schema.kind !== 'text') return false
    return schema.pattern?.test(value) === false || schema.words?.includes(value) === false
  })
  const refusal = isReported ? undefined : refusalOf(variables)
  if (refusal !== undefined)
    findings.warning(coreos.at('locksmith'), `locksmithd will refuse these settings: ${shown(refusal)}`)
}
