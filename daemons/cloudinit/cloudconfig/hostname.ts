import type { HostnameStep, Step } from '../plan/plan.ts'
import { shown } from '../source/shown.ts'
import type { Findings } from './findings.ts'
import { plainFile } from './plain-file.ts'
import type { View } from './view.ts'

/** hostname(7): letters, digits, hyphens, dots; and underscores, as people have them. */
const HOSTNAME = /^[A-Za-z0-9]([A-Za-z0-9_.-]{0,62}[A-Za-z0-9])?$/
const FQDN = /^[A-Za-z0-9][A-Za-z0-9_.-]{0,252}$/
const HOSTS = '/etc/hosts'
/** The lines of the image's file. Containers in the host's network get a copy, and need `localhost` in it. */
const LOCALHOST = '127.0.0.1 localhost\n::1 localhost ip6-localhost ip6-loopback\n'
const METADATA = { path: 'metadata', line: 0, column: 0 }

export interface Names {
  hostname?: HostnameStep | undefined
  fqdn?: string | undefined
}

/**
 * Reads `hostname`, `fqdn` and `prefer_fqdn_over_hostname`.
 *
 * @param given the platform's hostname
 */
export function compileNames(config: View, given: string | undefined, findings: Findings): Names {
  const own = config.line('hostname')
  if (own !== undefined && !HOSTNAME.test(own))
    findings.error(
      config.at('hostname'),
      `invalid hostname '${shown(own)}': use at most 64 of a-z, 0-9, - and .`,
    )
  const fqdn = fqdnOf(config, findings)
  const named = (name: string, origin: HostnameStep['origin']): Names => ({
    hostname: { kind: 'hostname', name, origin },
    fqdn,
  })
  if (fqdn !== undefined && config.flag('prefer_fqdn_over_hostname') === true) {
    if (HOSTNAME.test(fqdn)) return named(fqdn, config.at('fqdn'))
    findings.warning(config.at('fqdn'), 'fqdn cannot be the hostname, which has at most 64 characters')
  }
  if (own !== undefined) return named(own, config.at('hostname'))
  if (fqdn !== undefined) return named(firstLabel(fqdn), config.at('fqdn'))
  return given === undefined ? {} : named(given, METADATA)
}

function fqdnOf(config: View, findings: Findings): string | undefined {
  // Proxmox appends all search domains to the name, with blanks between them.
  const fqdn = config.line('fqdn')?.trim().split(' ', 1)[0]?.replace(/\.$/, '')
  if (fqdn === undefined || (FQDN.test(fqdn) && HOSTNAME.test(firstLabel(fqdn)))) return fqdn
  findings.warning(config.at('fqdn'), `invalid fqdn '${shown(fqdn)}' is ignored`)
  return undefined
}

function firstLabel(name: string): string {
  return name.split('.', 1)[0]!
}

/** The step of `manage_etc_hosts`. */
export function compileHosts(
  config: View,
  { hostname, fqdn }: Names,
  tellMissing: boolean,
  findings: Findings,
): Step[] {
  const word = config.word('manage_etc_hosts')
  if (word !== 'localhost' && word !== 'template' && config.flag('manage_etc_hosts') !== true) return []
  const origin = config.at('manage_etc_hosts')
  if (hostname === undefined) {
    if (tellMissing) findings.warning(origin, `no hostname is known here, and ${HOSTS} is left as it is`)
    return []
  }
  const names = new Set(fqdn === undefined ? [hostname.name] : [fqdn, hostname.name, firstLabel(fqdn)])
  // With `localhost`, the original of cloud-config wrote this line alone.
  const others = word === 'localhost' ? '' : LOCALHOST
  return [plainFile(HOSTS, `${others}127.0.0.1 ${[...names].join(' ')}\n`, origin)]
}
