import assert from 'node:assert'
import type { KernelConfig, Link, Plan, Route, Tunnel } from './config.ts'
import { LINK, type Table, tableScript } from './table.ts'

export interface Command {
  program: 'ip' | 'wg' | 'nft'
  args: readonly string[]
  input?: string
}

export interface ChangeOptions {
  /** The file with the private key. */
  keyFile: string
  /** Keys of peers to remove and add again, which makes WireGuard forget the time of their last handshake. */
  reset?: readonly string[]
}

/**
 * `changes` returns the commands that turn one configuration into another: none if they are alike, and at most five
 * however many peers there are. The firewall comes first, so that nothing is reachable before it is guarded.
 */
export function changes(before: KernelConfig, after: Plan, options: ChangeOptions): Command[] {
  const reset = new Set(options.reset)
  const wanted = new Set(after.tunnels.map(({ key }) => key))
  const stays = ({ key }: Tunnel): boolean => wanted.has(key) && !reset.has(key)
  const removals = before.tunnels
    .filter(tunnel => !stays(tunnel))
    .flatMap(({ key }) => ['peer', key, 'remove'])
  const kept = new Map(before.tunnels.filter(stays).map(tunnel => [tunnel.key, tunnel]))
  const additions = after.tunnels.flatMap(tunnel => tunnelWords(kept.get(tunnel.key), tunnel))
  return [
    ...tableChanges(before.table, after.table),
    ...ip(linkLines(before.link, after.link)),
    ...wg(removals),
    ...wg([...deviceWords(before.link, after.link, options.keyFile), ...additions]),
    ...ip(routingLines(before, after)),
  ]
}

/** `tableChanges` returns the one command that changes the firewall, or none. */
export function tableChanges(before: Table, after: Table): Command[] {
  const input = tableScript(before, after)
  return input === '' ? [] : [{ program: 'nft', args: ['-f', '-'], input }]
}

function linkLines(before: Link | undefined, after: Link): string[] {
  const lines = before === undefined ? [`link add ${LINK} type wireguard`] : []
  for (const address of missing(after.addresses, before?.addresses ?? []))
    lines.push(`address add ${address}/32 dev ${LINK}${address.startsWith('169.254.') ? ' scope link' : ''}`)
  if (before?.mtu !== after.mtu || !before.isUp) lines.push(`link set ${LINK} mtu ${after.mtu} up`)
  return lines
}

function deviceWords(before: Link | undefined, after: Link, keyFile: string): string[] {
  return [
    ...(before?.port === after.port ? [] : ['listen-port', String(after.port)]),
    ...(before?.hasKey ? [] : ['private-key', keyFile]),
  ]
}

function tunnelWords(before: Tunnel | undefined, after: Tunnel): string[] {
  const words: string[] = []
  const allowed = after.allowedIps.join(',')
  if (before?.allowedIps.join(',') !== allowed) words.push('allowed-ips', allowed)
  if (after.endpoint !== undefined && after.endpoint !== before?.endpoint)
    words.push('endpoint', after.endpoint)
  if (after.keepaliveSeconds !== (before?.keepaliveSeconds ?? 0))
    words.push('persistent-keepalive', String(after.keepaliveSeconds))
  return words.length === 0 ? [] : ['peer', after.key, ...words]
}

function routingLines(before: KernelConfig, after: Plan): string[] {
  const place = ({ to, table }: Route): string => `${to} dev ${LINK} table ${table}`
  // With the scope of a link, the kernel would send a user's route `via MEMBER` into the tunnel.
  const whole = (route: Route): string => `${place(route)} src ${route.source} scope global`
  return [
    ...missing(after.routes.map(whole), before.routes.map(whole)).map(route => `route replace ${route}`),
    ...missing(before.routes.map(place), after.routes.map(place)).map(route => `route del ${route}`),
    // systemd-networkd deletes rules that it did not make, except those of the kernel.
    ...missing(after.rules, before.rules).map(rule => `rule add ${rule} protocol kernel`),
    ...missing(before.rules, after.rules).map(rule => `rule del ${rule}`),
    // Last, because the kernel deletes the routes whose source goes.
    ...missing(before.link?.addresses ?? [], after.link.addresses).map(
      address => `address del ${address}/32 dev ${LINK}`,
    ),
  ]
}

/** `missing` returns the items of `all` that `some` lacks. */
function missing(all: readonly string[], some: readonly string[]): string[] {
  const present = new Set(some)
  return all.filter(item => !present.has(item))
}

function ip(lines: readonly string[]): Command[] {
  for (const line of lines) assert(/^[\w ./]+$/.test(line), 'values are validated before they are planned')
  return lines.length === 0 ? [] : [{ program: 'ip', args: ['-batch', '-'], input: `${lines.join('\n')}\n` }]
}

function wg(words: readonly string[]): Command[] {
  return words.length === 0 ? [] : [{ program: 'wg', args: ['set', LINK, ...words] }]
}
