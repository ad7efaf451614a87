// The changes of `fleetctl dns`: #lib/dns/shapes.ts lists the routes.

import { PROVIDERS } from '#lib/dns/account.ts'
import { openProvider } from '#lib/dns/host/open.ts'
import type { Provider, Zone } from '#lib/dns/provider.ts'
import type { DnsChange, DnsPlan } from '#lib/dns/shapes.ts'
import { refuseAs, tryWriting, zoneOf, zonesFor, zonesText } from '#lib/dns/zones.ts'
import { UserError } from '#lib/errors.ts'
import { readKey, replaceKey } from '../../alerts/host/keys.ts'
import { Refusal } from '../../api/refusal.ts'
import {
  addressLines,
  changedAddresses,
  claimLines,
  readChange,
  takeLine,
  takeOf,
  withTaken,
} from '../change.ts'
import {
  CHALLENGE_PREFIX,
  DNS_KEY,
  decodeAddresses,
  decodeState,
  encode,
  NO_ADDRESSES,
  NO_STATE,
} from '../records.ts'
import { UNROUTED_MINUTES } from '../round.ts'
import type { Stored } from '../status.ts'
import type { Context } from './context.ts'
import { knownOf, untilRead } from './keys.ts'
import { readClaims } from './review.ts'

/** The holder of the lease also writes the state. */
const TRIES_MAX = 10
const ENDING =
  'the cluster is to forget its token. All records stay as they are, and follow the machines no more'

/** `planChange` answers `POST /v1/dns/plan`. */
export async function planChange(context: Context, value: unknown): Promise<DnsPlan> {
  const change = readChange(value)
  const next = await storedAfter(context, change)
  if (next === undefined) return { lines: [ENDING], take: {} }
  const { account } = next.settings
  const lines = addressLines(next.addresses, await context.fleet.look())
  const gone = (context.stored()?.settings.names ?? []).filter(
    name => !context.wanted(next.settings)!.has(name),
  )
  lines.push(...gone.map(name => `the records of ${name} are to be DELETED in ${UNROUTED_MINUTES} minutes`))
  const [known, taking] = [await knownOf(context, next), Object.keys(change.take ?? {})]
  const names = change.account
    ? [...known.wanted]
    : [...addedNames(context, change), ...taking.filter(name => known.wanted.has(name))]
  if (!change.account && names.length + taking.length === 0) return { lines, take: {} }
  using provider = openProvider(account)
  const zones = await checkedZones(context, provider, change, next)
  const claims = await readClaims(provider, zones, names, known).catch(refuseAs(account, 'read the records'))
  const take = Object.fromEntries(taking.map(name => [name, takeOf(name, claims.get(name))]))
  if (change.account)
    lines.unshift(`DNS is to be set at ${PROVIDERS[account.provider].title}, in ${zonesText(zones)}`)
  for (const [name, claim] of claims)
    if (take[name] === undefined) lines.push(...claimLines(name, claim))
    else lines.push(takeLine(name, take[name], claim))
  return { lines, take }
}

/** `makeChange` answers `POST /v1/dns`. It returns when this machine's copy has the change. */
export async function makeChange(context: Context, value: unknown): Promise<void> {
  const { folder } = context
  const change = readChange(value)
  const next = await storedAfter(context, change)
  if (next === undefined) return change.account === null ? await forget(context) : undefined
  const { account } = next.settings
  const [wanted, take] = [context.wanted(next.settings)!, change.take ?? {}]
  for (const name of Object.keys(take)) if (!wanted.has(name)) takeOf(name, undefined)
  const view = await context.fleet.look()
  if (change.account) addressLines(next.addresses, view)
  const tested = change.account ? [...wanted] : addedNames(context, change)
  if (change.account || tested.length > 0) {
    using provider = openProvider(account)
    await tryWriting(account, provider, await checkedZones(context, provider, change, next), tested)
  }
  // Only a new token may replace what cannot be read.
  const readable = <T>(record: T | undefined, text: string, empty: T): T => {
    if (record !== undefined || text === '' || change.account) return record ?? empty
    throw new UserError(
      'the state of DNS is damaged, or of a newer release',
      'ask an updated machine, or set the token again',
    )
  }
  await update(context, 'addresses', text =>
    encode(changedAddresses(readable(decodeAddresses(text), text, NO_ADDRESSES), change, view)),
  )
  if (change.account || change.names) await update(context, 'settings', () => encode(next.settings))
  if (change.account || Object.keys(take).length > 0)
    await update(context, 'state', text =>
      encode(withTaken(readable(decodeState(text), text, NO_STATE), take)),
    )
  await untilRead(context, () => folder.values.has('settings'))
}

/** Returns undefined if the cluster then has no token. @throws UserError */
async function storedAfter(context: Context, change: DnsChange): Promise<Stored | undefined> {
  await untilRead(context)
  const old = context.stored()
  const account = change.account === undefined ? old?.settings.account : change.account
  const isUsers =
    change.names !== undefined || Object.keys({ ...change.take, ...change.addresses }).length > 0
  if (!account && isUsers) throw new UserError('the cluster has no DNS provider', 'add --provider PROVIDER')
  if (!account) return undefined
  if (context.isTrial() && (change.account || isUsers))
    throw new UserError(
      'this cluster is a trial, and changes no DNS record',
      'make it real first, by fleetctl recover KIT',
    )
  return {
    settings: { account, names: change.names ?? old?.settings.names ?? [] },
    addresses: changedAddresses(old?.addresses ?? NO_ADDRESSES, change, await context.fleet.look()),
    state: old?.state ?? NO_STATE,
  }
}

function addedNames({ stored }: Context, { names = [] }: DnsChange): string[] {
  return names.filter(name => !stored()?.settings.names.includes(name))
}

/** @throws UserError for a token of other zones */
async function checkedZones(
  context: Context,
  provider: Provider,
  change: DnsChange,
  { settings, state }: Stored,
): Promise<Zone[]> {
  const wanted = context.wanted(settings)!
  const zones = await zonesFor(settings.account, provider, change.account ? [...wanted] : [])
  const followed = [...wanted].filter(name => state.names[name]?.kind === 'followed')
  const outside = [...settings.names, ...(change.account ? followed : [])].find(name => !zoneOf(name, zones))
  if (outside === undefined) return zones
  throw new UserError(
    `the token is for ${zonesText(zones)}, and not for ${outside}`,
    followed.includes(outside)
      ? 'give it that zone too, or first run fleetctl dns --provider='
      : 'correct --name',
  )
}

async function update(context: Context, name: string, textOf: (old: string) => string): Promise<void> {
  const { keys, folder } = context
  for (let tries = 1; tries <= TRIES_MAX; tries++) {
    const old = await readKey(keys, `${DNS_KEY}/${name}`)
    const written = await replaceKey(keys, `${DNS_KEY}/${name}`, old, textOf(old.text))
    if (written !== undefined)
      return await untilRead(context, () => (folder.indexes.get(name) ?? 0) >= written.index)
  }
  throw new Refusal(409, 'somebody else keeps changing the settings of DNS', 'try again')
}

/** The token goes first, so that the holder writes no more. */
async function forget(context: Context): Promise<void> {
  const { folder } = context
  const challenges = [...folder.indexes.keys()].filter(name => name.startsWith(CHALLENGE_PREFIX))
  for (const name of ['settings', 'state', 'addresses', ...challenges]) await folder.remove(name)
  await untilRead(context, () => !folder.indexes.has('settings'))
}
