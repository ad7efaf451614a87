// The rules of meshctl's commands: docs/protocols/mesh.md, "Commands". A rule refuses by throwing a UserError.

import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { addressOf, contains, isAddress, isHostName, spanOf } from './address.ts'
import type { Command, GuestPeer, Heard, Result } from './commands.ts'
import { check, countOf } from './fields.ts'
import { nextEpoch, reasonOf } from './hear.ts'
import { has, withMember, withoutMembers } from './merge.ts'
import { ALLOWED_MAX, decodeKey, digestOf, isMemberAddress, MEMBERS_MAX } from './roster.ts'
import { decodeNetwork, isSecret } from './settings.ts'
import { describe, emit, log, type State, setRoster, type Wait } from './state.ts'
import { statusOf } from './status.ts'
import { DOOR_PORT, isUp, type Member } from './types.ts'
import { placesOf } from './view.ts'

const WAIT_MAX_MS = 30_000
const WAITS_MAX = 1024
const GUEST_RANGE = '10.183.0.0/24'

type Of<Kind> = Extract<Command, { kind: Kind }>
type Waiting = Omit<Wait, 'id'>

/** `onCommand` answers a command, or makes its change and leaves the answer to `endWaits`. */
export function onCommand(state: State, id: number, command: Command): void {
  let outcome: Result | Waiting
  try {
    if (state.waits.length >= WAITS_MAX)
      throw new UserError(`${WAITS_MAX} commands are waiting`, 'try again later')
    outcome = run(state, command)
  } catch (error) {
    outcome = { kind: 'failed', message: reasonOf(error) }
  }
  if ('kind' in outcome) emit(state, { kind: 'answer-command', id, result: outcome })
  else state.waits.push({ id, ...outcome })
}

/** `endWaits` answers each command that has been heard, has lost, or has waited long enough. */
export function endWaits(state: State): void {
  state.waits = state.waits.filter(wait => {
    const result = resultOf(state, wait)
    if (result !== undefined) emit(state, { kind: 'answer-command', id: wait.id, result })
    return result === undefined
  })
}

function resultOf(state: State, wait: Wait): Result | undefined {
  if (!wait.holds()) return { kind: 'failed', message: 'another change won: run it again' }
  const missing = [...state.peers.values()].filter(peer => !wait.hasHeard(peer))
  // A peer that is `new` may well be up: this daemon has only just started.
  if (state.nowMs < wait.untilMs && missing.some(peer => peer.state !== 'down')) return undefined
  const of = state.peers.size + 1
  return wait.result({ by: of - missing.length, of, missing: missing.map(peer => peer.member.name).sort() })
}

function run(state: State, command: Command): Result | Waiting {
  switch (command.kind) {
    case 'status':
      return { kind: 'status', status: statusOf(state) }
    case 'secret':
      return { kind: 'secret', secret: state.roster.secret }
    case 'allowed':
      return { kind: 'allowed', settings: state.settings.allow, roster: state.roster.allowed.list }
    case 'new-secret':
      return newSecret(state, command)
    case 'remove':
      return remove(state, command)
    case 'allow':
    case 'disallow':
      return allow(state, decodeNetwork(command.network, 'network'), command.kind === 'allow')
    case 'guest':
      return guest(state, command)
    case 'close':
      return close(state, command)
    case 'wait': {
      const { counter } = state
      const untilMs = state.nowMs + Math.min(countOf(command.timeoutMs, 'timeout'), WAIT_MAX_MS)
      return { untilMs, hasHeard: peer => peer.heard >= counter, holds: () => true, result: asHeard }
    }
  }
}

/**
 * `spread` waits until the others show the same roster. That they have received ours is not enough: one of them may
 * have a change that beats it.
 */
function spread(state: State, holds: () => boolean, result: (heard: Heard) => Result): Waiting {
  const untilMs = state.nowMs + WAIT_MAX_MS
  return { untilMs, hasHeard: peer => peer.rosterDigest === state.rosterDigest, holds, result }
}

function asHeard(heard: Heard): Result {
  return { kind: 'heard', heard }
}

function newSecret(state: State, command: Of<'new-secret'>): Waiting {
  const secret = check(command.secret ?? state.random(), 'secret', isSecret, '64 hex digits').toLowerCase()
  if (secret !== state.roster.secret) {
    if (has(state.roster.retired, digestOf(secret)))
      throw new UserError('that secret is retired', 'make another with: meshctl secret make')
    if (!command.force) needMajority(state, [])
    setRoster(state, nextEpoch(state, state.roster, secret))
  }
  const holds = () => state.roster.secret === secret
  return spread(state, holds, heard => ({ kind: 'changed', secret, removed: [], heard }))
}

function remove(state: State, { names, keepSecret, force }: Of<'remove'>): Waiting {
  const removed = [...new Set(names.map(name => find(state, name)))]
  if (removed.length === 0) throw new UserError('no member to remove', 'name one')
  const ban = !keepSecret && removed.some(member => !member.guest)
  if (ban && !force) needMajority(state, removed)
  log(state, `removing ${removed.map(describe).join(', ')}`)
  const roster = withoutMembers(state.roster, removed, ban)
  setRoster(state, ban ? nextEpoch(state, roster, state.random()) : roster)
  // No other change undoes a removal, but one may bring another secret.
  const result = (heard: Heard): Result => ({
    kind: 'changed',
    secret: ban ? state.roster.secret : null,
    removed,
    heard,
  })
  return spread(state, () => true, result)
}

function find(state: State, name: string): Member {
  const found = state.roster.members.filter(member => member.name === name || member.addresses.includes(name))
  const member = found.length === 1 ? found[0] : found.find(member => member.addresses[0] === name)
  if (found.length === 0) throw new UserError(`no member is called ${printable(name)}`, 'see meshctl status')
  if (member === undefined)
    throw new UserError(`${found.length} members are called ${name}`, 'give the first address')
  if (member.key === state.own.key)
    throw new UserError(`${name} is this machine`, 'remove it from another one')
  return member
}

/** `needMajority` makes it unlikely that both sides of a split begin an epoch. */
function needMajority(state: State, leaving: readonly Member[]): void {
  const staying = [...state.peers.values()].filter(
    peer => !leaving.some(({ key }) => key === peer.member.key),
  )
  const up = 1 + staying.filter(peer => isUp(peer.state)).length
  const all = 1 + staying.length
  if (2 * up <= all)
    throw new UserError(
      `only ${up} of ${all} machines that stay are up`,
      'wait for more than half, or add --force',
    )
}

function allow(state: State, network: string, isWanted: boolean): Waiting {
  const { serial, list } = state.roster.allowed
  const holds = () => state.roster.allowed.list.includes(network) === isWanted
  if (!isWanted && state.settings.allow.includes(network) && holds())
    throw new UserError(`${network} is allowed by the settings`, 'take it out of coreos.mesh.allow')
  if (!isWanted && holds()) throw new UserError(`${network} is not in the list`, 'see meshctl allow')
  if (!holds()) {
    const next = isWanted ? [...list, network].sort() : list.filter(other => other !== network)
    if (next.length > ALLOWED_MAX)
      throw new UserError(`${ALLOWED_MAX} networks are allowed already`, 'disallow one')
    setRoster(state, { ...state.roster, allowed: { serial: serial + 1, list: next } })
  }
  return spread(state, holds, asHeard)
}

function guest(state: State, command: Of<'guest'>): Waiting {
  const name = check(command.name, 'name', isHostName, 'a host name')
  const known = state.roster.members.find(member => member.name === name)
  if (known?.guest === false) throw new UserError(`${name} is a machine`, 'choose another name')
  if (known !== undefined && command.address !== null && command.address !== known.addresses[0])
    throw new UserError(
      `${name} has the address ${known.addresses[0]}`,
      `to change it, first run: meshctl remove ${name}`,
    )
  const guest = known ?? addGuest(state, command)
  const holds = () => state.roster.members.some(member => member.key === guest.key)
  const created = known === undefined
  return spread(state, holds, heard => ({
    kind: 'guest',
    guest,
    created,
    machines: guestPeers(state),
    heard,
  }))
}

function addGuest(state: State, { name, address: wanted, key }: Of<'guest'>): Member {
  const { members, removed } = state.roster
  if (members.length >= MEMBERS_MAX)
    throw new UserError(`the cluster has ${MEMBERS_MAX} members`, 'remove one')
  if (has(removed, decodeKey(key, 'key')) || members.some(member => member.key === key))
    throw new UserError('that key has been used', 'make another')
  const ownerOf = (address: string) =>
    members.find(
      ({ addresses, block }) => addresses.includes(address) || (block !== null && contains(block, address)),
    )
  const { first, last } = spanOf(GUEST_RANGE)
  const candidates = Array.from({ length: last - first - 1 }, (_, index) => addressOf(first + 1 + index))
  const address = wanted ?? candidates.find(address => ownerOf(address) === undefined)
  if (address === undefined) throw new UserError(`${GUEST_RANGE} is full`, 'give an address with --address')
  const owner = ownerOf(check(address, 'address', isMemberAddress, 'an IPv4 address'))
  if (owner !== undefined)
    throw new UserError(`${address} belongs to ${owner.name}`, 'choose another address')
  if (contains(state.settings.range, address))
    throw new UserError(
      `${address} is in the containers' range ${state.settings.range}`,
      'choose another address',
    )
  const guest = {
    key,
    serial: 1,
    addresses: [address],
    name,
    machine: '',
    endpoint: null,
    block: null,
    guest: true,
  }
  setRoster(state, withMember(state.roster, guest))
  return guest
}

function guestPeers({ roster }: State): GuestPeer[] {
  const members = new Map(roster.members.map(member => [member.key, member]))
  return placesOf(roster).flatMap(({ key, addresses, block }) => {
    const member = members.get(key)!
    if (member.guest) return []
    const endpoint = member.endpoint ?? `${member.addresses.at(-1)}:${DOOR_PORT}`
    return {
      key,
      endpoint,
      networks: [...addresses.map(address => `${address}/32`), ...(block === null ? [] : [block])],
    }
  })
}

function close(state: State, command: Of<'close'>): Waiting {
  const obstacles = command.force || state.roster.closed ? [] : obstaclesOf(state, command)
  if (obstacles.length > 0)
    throw new UserError(
      `closing would cut off ${obstacles.join(', ')}`,
      'let each join, run meshctl allow ADDRESS, or add --force',
    )
  setRoster(state, { ...state.roster, closed: true })
  return spread(state, () => true, asHeard)
}

function obstaclesOf(state: State, { cluster, strangers }: Of<'close'>): string[] {
  const { members, allowed } = state.roster
  const networks = ['127.0.0.0/8', ...state.settings.allow, ...allowed.list]
  const isAllowed = (address: string) =>
    isAddress(address) && networks.some(network => contains(network, address))
  const memberAt = (address: string) => members.find(member => member.addresses.includes(address))
  const obstacles = new Map<string, string>()
  for (const { name, addresses, guest, key } of members) {
    const found = strangers[addresses[0]!]
    if (found === undefined && !guest && isUp(state.peers.get(key)?.state ?? 'up'))
      obstacles.set(key, `the unknown clients of ${name}, which did not list them`)
    for (const address of found ?? [])
      if (memberAt(address) === undefined && !isAllowed(address))
        obstacles.set(address, `${address} (a client of ${name})`)
  }
  for (const address of cluster) {
    const member = memberAt(address)
    if (member === undefined) {
      if (!isAllowed(address)) obstacles.set(address, `${address} (in etcd or fleet, but no member)`)
    } else if (!isUp(state.peers.get(member.key)?.state ?? 'up'))
      obstacles.set(address, `${address} (${member.name} is not up)`)
  }
  return [...obstacles.values()].map(printable)
}
