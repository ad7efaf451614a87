// The keys below /_orlop/dns: docs/protocols/apps-ingress.md, "Keys".

import { type Account, readAccount } from '#lib/dns/account.ts'
import { isAddress } from '#lib/dns/addresses.ts'
import type { NameBody } from '#lib/dns/shapes.ts'
import { fieldsOf, isObject } from '#lib/object.ts'

export const DNS_KEY = '/_orlop/dns'
export const CHALLENGE_PREFIX = 'txt.'
const FORMAT = 1

/** `Settings` has nothing about machines, so that `recover` can give it to another cluster. */
export interface Settings {
  account: Account
  /** They are followed without a route. */
  names: string[]
}

/** Both are by machine ID. An address of `flags` overrules that of the cluster's folder. */
export interface Addresses {
  folder: Record<string, string>
  flags: Record<string, string>
}

export interface NameState extends Pick<NameBody, 'notes' | 'changedAt' | 'isChanging' | 'adding'> {
  kind: Exclude<NameBody['kind'], 'unknown'>
  /** The cluster's addresses that the zone may have. One is entered before it is added, and stays until it is seen gone. */
  addresses: string[]
  /** The foreign addresses that `--take` has given up, until they are gone. */
  taken?: string[]
  /** A name whose records were all deleted by hand must not come back with the machines' addresses in the open. */
  isProxied?: true
  /** An app has had it. Else it is only of `--name`. */
  isRouted?: true
  /** Since when no route and no `--name` has it. */
  unroutedAt?: number
}

export interface Failure {
  why: string
  since: number
  /** How many tries have failed in a row. */
  count: number
  retryAt: number
}

/** `State` is written by the holder of the lease, and by `--take`. */
export interface State {
  names: Record<string, NameState>
  /** The addresses whose proxies answer, and are not to leave. */
  serving: string[]
  /** When each address left the last name, for as long as clients may still have it. */
  leftAt: Record<string, number>
  /** By what waits: `''` for everything, `zone NAME`, or a name. */
  failures: Record<string, Failure>
  /** The index of the settings under which they failed. */
  settingsIndex: number
}

/** `Challenge` is a TXT record that an order may have added. Its key is written first, so that a crash leaves nothing. */
export interface Challenge {
  name: string
  value: string
  /** The order has ended by then. */
  endsAt: number
}

export const NO_ADDRESSES: Addresses = { folder: {}, flags: {} }
export const NO_STATE: State = { names: {}, serving: [], leftAt: {}, failures: {}, settingsIndex: 0 }

/** `encode` returns the value of a key. */
export function encode(record: Settings | Addresses | State | Challenge): string {
  return JSON.stringify({ format: FORMAT, ...record })
}

/** `decodeSettings`, like the others here, returns undefined for a value that is damaged or of a newer release. */
export function decodeSettings(text: string): Settings | undefined {
  return decode(text, ({ account, names }) => isTexts(names) && Boolean(readAccount(account)))
}

/** `decodeAddresses` reads the key `addresses`. */
export function decodeAddresses(text: string): Addresses | undefined {
  return decode(text, ({ folder, flags }) => isMap(folder, isAddress) && isMap(flags, isAddress))
}

/** `decodeState` reads the key `state`. */
export function decodeState(text: string): State | undefined {
  const isName = (one: unknown): boolean => {
    const { kind, addresses, notes, taken = [] } = fieldsOf(one)
    return typeof kind === 'string' && [addresses, notes, taken].every(isTexts)
  }
  const isFailure = (one: unknown): boolean => {
    const { why, since, count, retryAt } = fieldsOf(one)
    return typeof why === 'string' && [since, count, retryAt].every(Number.isFinite)
  }
  return decode(
    text,
    ({ names, serving, leftAt, failures }) =>
      isMap(names, isName) &&
      isTexts(serving) &&
      isMap(leftAt, Number.isFinite) &&
      isMap(failures, isFailure),
  )
}

/** `decodeChallenge` reads a key that begins with `CHALLENGE_PREFIX`. */
export function decodeChallenge(text: string): Challenge | undefined {
  return decode(text, ({ name, value, endsAt }) => isTexts([name, value]) && Number.isFinite(endsAt))
}

function decode<T>(text: string, isValid: (fields: Record<string, unknown>) => boolean): T | undefined {
  try {
    const { format, ...record } = JSON.parse(text)
    return format === FORMAT && isValid(record) ? record : undefined
  } catch {
    return undefined
  }
}

function isTexts(value: unknown): boolean {
  return Array.isArray(value) && value.every(one => typeof one === 'string')
}

function isMap(value: unknown, isValid: (one: unknown) => boolean): boolean {
  return isObject(value) && Object.values(value).every(isValid)
}
