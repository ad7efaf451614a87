import { ALWAYS_OPEN } from '#lib/firewall/policy.ts'
import { tableLines } from '#lib/text/table.ts'
import type { Heard } from '../core/commands.ts'
import { DROPS, type Drop } from '../kernel/drops.ts'
import type { Answers, FirewallStatus } from './protocol.ts'

const PORTS_SHOWN_MAX = 20

/** `statusLines` returns the output of `meshctl status`. */
export function statusLines({ status, strangers, dropped, firewall, warnings }: Answers['status']): string[] {
  const rows = status.lines.map(({ name, address, block, state, reason }) => [
    name ?? '-',
    address,
    block ?? '-',
    reason === null ? state : `${state}: ${reason}`,
  ])
  const verb = status.closed ? 'refused' : 'would have refused'
  const drops = Object.entries(dropped ?? {})
    .filter(([, packets]) => packets > 0)
    .map(([reason, packets]) => `${packets} ${DROPS[reason as Drop]}`)
  return [
    `${status.closed ? 'closed' : 'open'}, epoch ${status.epoch}`,
    ...tableLines([['NAME', 'ADDRESS', 'BLOCK', 'STATE'], ...rows]),
    ...(firewall?.closed ? firewallLines(firewall) : []),
    ...(strangers.length === 0 ? [] : [`${verb} in the last 10 minutes: ${strangers.join(', ')}`]),
    ...(drops.length === 0 ? [] : [`packets dropped since the boot: ${drops.join('; ')}`]),
    ...warnings,
  ]
}

function firewallLines({ open, refused }: FirewallStatus): string[] {
  const some = (items: readonly (string | number)[]): string => {
    const more = items.length - PORTS_SHOWN_MAX
    return `${items.slice(0, PORTS_SHOWN_MAX).join(', ')}${more > 0 ? `, and ${more} more` : ''}`
  }
  const tried = refused.map(({ port, packets }) => `${port} (${packets})`)
  return [
    `the firewall is on, and opens ${some([...ALWAYS_OPEN, ...open])}`,
    ...(tried.length === 0
      ? []
      : [`closed ports that were tried in the last hour, with their packets: ${some(tried)}`]),
  ]
}

/** `nameLines` returns the output of `meshctl names`, with a row for each name of each instance. */
export function nameLines({ instances, machines }: Answers['names']): string[] {
  const rows = instances.flatMap(({ names, address, machine, state }) =>
    names.map(name => [name, address, machines[machine] ?? machine, state]),
  )
  rows.sort((a, b) => (a.join(' ') < b.join(' ') ? -1 : 1))
  return tableLines([['NAME', 'ADDRESS', 'MACHINE', 'STATE'], ...rows])
}

/** `heardLine` says how far a change has spread. */
export function heardLine({ by, of, missing }: Heard): string {
  return `heard by ${by} of ${of}${missing.length === 0 ? '' : `; not yet: ${missing.join(', ')}`}`
}
