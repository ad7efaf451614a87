import type { DnsBody } from '../dns/shapes.ts'
import type { Trouble } from './shapes.ts'

/** `dnsTroubles` returns at most one trouble, however many names wait. It has lasted already, so its alert need not wait. */
export function dnsTroubles(dns: DnsBody | undefined): Trouble[] {
  if (!dns?.failure?.isLasting) return []
  const { why, since } = dns.failure
  const what = 'DNS does not follow the machines'
  return [{ key: 'dns', level: 'warn', what, why, since, command: 'fleetctl dns', alert: { kind: 'urgent' } }]
}
