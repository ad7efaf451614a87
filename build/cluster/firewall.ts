// The firewall's keys in cluster.yml, the policy that follows from them, and the ports that `create` opens for an app.

import { isSeq } from 'yaml'
import type { Published } from '#lib/apps/shapes.ts'
import type { Printed } from '#lib/apps/translate/print.ts'
import { UserError } from '#lib/errors.ts'
import { databaseAt } from '#lib/firewall/databases.ts'
import { OPEN_MAX, openingText, type Policy, parseOpening, reachOf } from '#lib/firewall/policy.ts'
import { parseYaml } from '#lib/text/yaml.ts'
import type { YamlSettings } from '#lib/text/yaml-values.ts'

export interface FirewallSettings {
  /** Absent: nobody has chosen, and the firewall is off. */
  firewall?: boolean
  /** The ports that the firewall leaves open, as they were written. */
  open?: string[]
}

/** `decodeFirewall` reads the keys `firewall` and `open`. @throws UserError that names the line */
export function decodeFirewall(
  { firewall, open }: Readonly<Record<string, unknown>>,
  { text, file, lines }: { text: string; file: string; lines: YamlSettings['lines'] },
): FirewallSettings {
  const at = (key: string) => `${file}:${lines.get(key)}`
  if (firewall !== undefined && firewall !== 'true' && firewall !== 'false')
    throw new UserError(`${at('firewall')}: "firewall" must be true or false`)
  const chosen = firewall === undefined ? {} : { firewall: firewall === 'true' }
  if (open === undefined || open === '') return chosen
  if (!Array.isArray(open) || open.length > OPEN_MAX)
    throw new UserError(
      `${at('open')}: "open" must be a list of up to ${OPEN_MAX} ports`,
      'write it as in open: [25, 51820/udp]',
    )
  const entryLines = linesOfOpen(text)
  for (const [index, entry] of open.entries())
    parseOpening(entry, `${file}:${entryLines[index] ?? lines.get('open')}`)
  // Its author would believe that the other ports are closed.
  if (firewall === undefined && open.length > 0)
    throw new UserError(`${at('open')}: "open" has no effect without the firewall`, 'add "firewall: true"')
  return { ...chosen, open }
}

function linesOfOpen(text: string): number[] {
  const { contents, lines } = parseYaml(text)
  const list = contents !== null && 'get' in contents ? contents.get('open', true) : undefined
  const items = (isSeq(list) ? list.items : []) as { range: [number] }[]
  return items.map(({ range: [start] }) => lines.linePos(start).line)
}

/** `policyOf` returns the policy of every machine of a cluster. */
export function policyOf({ firewall = false, open = [] }: FirewallSettings): Policy {
  const openings = open.map(entry => parseOpening(entry, 'open'))
  return { closed: firewall, open: [...new Map(openings.map(one => [openingText(one), one])).values()] }
}

/** `openWords` lists all that a policy leaves open. */
export function openWords(open: readonly string[]): string {
  return ['SSH', '80', '443', 'the mesh', ...open].join(', ')
}

/** `AppPort` is a port of the app that `create` deploys. */
export type AppPort = Published & { isRoot?: boolean }

/** On the Internet, strangers use such a server to flood others. */
const AMPLIFIERS: Readonly<Record<number, string>> = {
  53: 'a DNS server',
  67: 'a DHCP server',
  123: 'a time server',
  161: 'an SNMP agent',
  1900: 'a UPnP server',
  5353: 'an mDNS server',
}

/** `publicPorts` returns the ports with a fixed number and no route at which an app expects strangers. */
export function publicPorts({ published = [], routes = [], root = [] }: Printed): AppPort[] {
  const hasRoute = ({ service, target, protocol }: Published) =>
    protocol === 'tcp' && routes.some(route => route.service === service && route.target === target)
  return published
    .filter(port => port.reach === 'public' && !port.isPicked && !hasRoute(port))
    .map(port => ({ ...port, isRoot: root.includes(port.service) }))
}

/** `whyClosed` names the ports that a file publishes for a laptop or a home, and that the Internet should not get unasked. */
function whyClosed({ target, isRoot }: AppPort): string | undefined {
  // A range that begins at a database's port is a cluster of them.
  const program = databaseAt(target) ?? AMPLIFIERS[target]
  if (program !== undefined) return `seems to be ${program}`
  return isRoot ? 'can act as root on all machines' : undefined
}

/**
 * `withPorts` turns the firewall on for a new cluster. It returns the settings, and a line for each port of the app.
 *
 * @param requested the entries of `--open`
 */
export function withPorts(
  settings: FirewallSettings,
  requested: readonly string[],
  ports: readonly AppPort[],
): { settings: Required<FirewallSettings>; lines: string[] } {
  const open = [...(settings.open ?? [])]
  const known = new Set(policyOf(settings).open.map(openingText))
  open.push(...new Set(requested.filter(entry => !known.has(entry))))
  const given = policyOf({ firewall: true, open })
  const lines: string[] = []
  const sorted = ports.toSorted((a, b) => a.protocol.localeCompare(b.protocol) || a.first - b.first)
  for (const port of sorted) {
    const { service, first, last, protocol } = port
    if (port.by === 'host') {
      lines.push(`  ${service} has the host's network, so its ports are not known; open them by --open`)
      continue
    }
    // An entry is the user's word on a port, also one with `from`.
    const isListed = given.open.some(
      one => one.protocol === protocol && one.first <= last && first <= one.last,
    )
    if (isListed || (first === last && reachOf(given, first, protocol).kind === 'public')) continue
    const why = whyClosed(port)
    const text = openingText({ first, last, protocol })
    if (why !== undefined)
      lines.push(`  ${text} stays closed, because ${service} ${why}; --open ${text} opens it`)
    else if (!open.includes(text)) {
      open.push(text)
      lines.push(`  ${text} is opened to everybody, because ${service} publishes it`)
    }
  }
  if (open.length > OPEN_MAX)
    throw new UserError(`more than ${OPEN_MAX} ports would be open`, 'name ranges with --open FIRST-LAST')
  return { settings: { firewall: true, open }, lines }
}
