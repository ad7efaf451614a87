// The text of `fleetctl dns`.

import type { AddressBody, DnsBody, NameBody } from '#lib/dns/shapes.ts'
import { clockText } from '#lib/text/words.ts'
import { columns } from './text.ts'

const ID_DIGITS = 8
const STATES = {
  alias: 'by a CNAME',
  foreign: 'not followed',
  outside: 'not followed',
  unknown: 'not read yet',
} as const

/** `dnsLines` lists the names and the machines, and then what needs a person. */
export function dnsLines({ provider, isTrial, names, machines, failure }: DnsBody, now: number): string[] {
  const at = (time: number): string => `${clockText(time, now)} UTC`
  const failing =
    failure && `Failing since ${at(failure.since)}, next try at ${at(failure.retryAt)}: ${failure.why}`
  if (provider === undefined)
    return [
      failing ??
        'No provider is set, so visitors are also sent to a dead machine: fleetctl dns --provider PROVIDER',
    ]
  const rows = names.map(one => [one.name, addressesText(one), one.changedAt ? at(one.changedAt) : '-'])
  const notes = names.flatMap(({ name, notes, deletedAt }) =>
    [...notes, ...(deletedAt ? [`no route has it, so it is deleted at ${at(deletedAt)}`] : [])].map(
      note => `note: ${name}: ${note}`,
    ),
  )
  const unknown = machines.find(({ address }) => address === undefined)
  return [
    isTrial ? 'This cluster is a trial, and changes no record' : `DNS follows the machines, at ${provider}`,
    ...(rows.length === 0
      ? ['No app has a route yet']
      : columns([['NAME', 'ADDRESSES', 'LAST CHANGE'], ...rows])),
    '',
    ...columns([['MACHINE', 'ADDRESS', 'PROXY'], ...machines.map(machineRow)]),
    ...notes,
    ...(unknown
      ? [
          `note: a machine without an address gets no visitors: fleetctl dns --address ${unknown.name}=ADDRESS`,
        ]
      : []),
    ...(failing ? [failing] : []),
  ]
}

function addressesText({ kind, addresses, isChanging, adding = [] }: NameBody): string {
  if (kind !== 'followed') return STATES[kind]
  const change = adding.length > 0 ? ` (adding ${adding.join(', ')})` : isChanging ? ' (changing)' : ''
  return (addresses.filter(one => !adding.includes(one)).join(', ') || 'none yet') + change
}

function machineRow({ id, name, address, isServing }: AddressBody): string[] {
  const state = name === undefined ? 'unreachable' : isServing ? 'serves' : 'does not serve'
  return [name ?? id.slice(0, ID_DIGITS), address ?? 'unknown', address === undefined ? '-' : state]
}
