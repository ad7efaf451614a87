// Knocking at the doors of others: docs/protocols/mesh.md, "Knocking".

import { endpointOf, splitEndpoint } from './address.ts'
import { holderOf } from './door.ts'
import type { KnockOutcome } from './effects.ts'
import { hear, reasonOf } from './hear.ts'
import { blocks, compareEpochs, has } from './merge.ts'
import { decodeDoorAnswer, type Refusal, type Welcome } from './messages.ts'
import { resetIfDown } from './peers.ts'
import { digestOf, isMemberAddress, MEMBERS_MAX } from './roster.ts'
import { SEEDS_MAX } from './settings.ts'
import {
  call,
  emit,
  type KnockCall,
  type Knocking,
  logRarely,
  newKnocking,
  outbid,
  type Peer,
  type Seed,
  type State,
} from './state.ts'
import { DOOR_PORT, isUp, type Member } from './types.ts'

const KNOCK_TIMEOUT_MS = 10_000
/** After this time the pauses between knocks begin to double. */
const EAGER_MS = 120_000
const KNOCK_PAUSE_MAX_MS = 60_000
/** One knock each for the other secret, the own serial and the door's serial. */
const RETRIES_MAX = 3
const NO_ANSWER = 'no answer at'
export const NO_TUNNEL = '2382/tcp answers, 2382/udp does not; open 2382/udp'

/** `setSeeds` replaces the seeds besides `join`. */
export function setSeeds(state: State, hosts: readonly string[], outside: readonly string[] = []): void {
  const found = hosts.slice(0, SEEDS_MAX).flatMap(host => endpointOf(host, DOOR_PORT) ?? [])
  const endpoints = new Set([...state.settings.join, ...found])
  for (const endpoint of state.seeds.keys()) if (!endpoints.has(endpoint)) state.seeds.delete(endpoint)
  for (const endpoint of endpoints)
    if (!state.seeds.has(endpoint))
      state.seeds.set(endpoint, { endpoint, key: undefined, knocking: newKnocking(state, 0) })
  const optional = new Set(outside.map(host => endpointOf(host, DOOR_PORT)))
  for (const [endpoint, seed] of state.seeds)
    seed.mayBeOutside = optional.has(endpoint) && !state.settings.join.includes(endpoint)
}

/** `openSeeds` lists the seeds that are neither the address of a member nor known to lead to one that is up. */
export function openSeeds(state: State): Seed[] {
  const doors = new Set(state.roster.members.flatMap(doorsOf))
  return [...state.seeds.values()].filter(({ endpoint, key }) => {
    if (doors.has(endpoint) || key === state.own.key) return false
    const peer = key === undefined ? undefined : state.peers.get(key)
    return peer === undefined || !isUp(peer.state)
  })
}

/** `hasDoor` tells whether the last knock at a seed was answered, however. */
export function hasDoor({ knocking: { last, reason } }: Seed): boolean {
  return last !== 'none' && reason?.startsWith(NO_ANSWER) !== true
}

/** `knockWhereDue` knocks at each open seed, and at each member that is not up. */
export function knockWhereDue(state: State): void {
  const begin = (target: Peer | Seed, endpoint: string) => {
    const { knocking } = target
    knock(state, { kind: 'knock', target, knocking, endpoint, secret: state.roster.secret, retries: 0 })
  }
  for (const seed of openSeeds(state)) if (state.nowMs >= seed.knocking.dueMs) begin(seed, seed.endpoint)
  for (const peer of state.peers.values()) {
    if (isUp(peer.state) || state.nowMs < peer.knocking.dueMs) continue
    const last = state.endpoints.get(peer.member.key)
    const doors = [...new Set([...(last === undefined ? [] : [last]), ...doorsOf(peer.member)])]
    begin(peer, doors[peer.knocking.turn++ % doors.length]!)
  }
}

/** `spareSecret` is the secret of the settings, if it may be newer than the roster's. */
export function spareSecret({ settings: { secret }, roster }: State): string | undefined {
  return secret === roster.secret || has(roster.retired, digestOf(secret)) ? undefined : secret
}

/** `onKnocked` takes the outcome of a knock. */
export function onKnocked(state: State, call: KnockCall, outcome: KnockOutcome): void {
  const { knocking, endpoint } = call
  if (state.nowMs >= knocking.sinceMs + EAGER_MS)
    knocking.pauseMs = Math.min(2 * knocking.pauseMs, KNOCK_PAUSE_MAX_MS)
  knocking.dueMs = state.nowMs + knocking.pauseMs
  if (outcome.kind === 'no-answer') {
    note(knocking, 'failed', `${NO_ANSWER} ${endpoint}`)
  } else if (outcome.kind === 'another-secret') {
    const secret = spareSecret(state)
    if (secret !== undefined && secret !== call.secret) retry(state, { ...call, secret })
    else note(knocking, 'failed', 'another secret')
  } else {
    try {
      const answer = decodeDoorAnswer(outcome.line, state)
      if (!isUsable(state, call.secret)) return
      if ('error' in answer) onRefusal(state, call, answer)
      else onWelcome(state, call, answer, outcome.address)
    } catch (error) {
      note(knocking, 'failed', reasonOf(error))
      logRarely(state, 'knock', `ignored the answer of ${endpoint}: ${knocking.reason}`)
    }
  }
}

function onRefusal(state: State, call: KnockCall, refusal: Refusal): void {
  const { knocking, target } = call
  switch (refusal.error) {
    case 'self':
      if ('key' in target) target.key = state.own.key
      note(knocking, 'failed', `${call.endpoint} is this machine`)
      break
    case 'removed':
      note(
        knocking,
        'failed',
        'this machine was removed; to join again, empty /var/lib/mesh and restart mesh.service',
      )
      break
    case 'full':
      note(knocking, 'failed', `the cluster has ${MEMBERS_MAX} members; remove one`)
      break
    case 'taken':
      note(knocking, 'taken', `${refusal.by} has our address`)
      break
    case 'stale':
      outbid(state, refusal.serial)
      retry(state, call)
  }
}

function onWelcome(state: State, call: KnockCall, welcome: Welcome, address: string): void {
  const objection = objectionTo(state, call, welcome)
  if (objection !== undefined) {
    note(call.knocking, 'failed', objection)
    return
  }
  hear(state, welcome.roster)
  const known = state.roster.members.find(rival => blocks(rival, welcome.member))
  const peer = state.peers.get(welcome.member.key)
  if (known !== undefined) retry(state, call, known)
  else if (peer === undefined) note(call.knocking, 'failed', 'it is not a member')
  else onMet(state, call, peer, address)
}

function objectionTo(state: State, call: KnockCall, { member, roster }: Welcome): string | undefined {
  if (has(state.roster.removed, member.key)) return 'it was removed'
  // The settings may hold a secret that this machine has skipped. Only a later epoch shows that it is a newer one.
  if (call.secret !== state.roster.secret && compareEpochs(roster, state.roster) <= 0) return 'another secret'
  const holder = holderOf(state, member)
  return holder === undefined ? undefined : `it has the address of ${holder.name}`
}

function onMet(state: State, call: KnockCall, peer: Peer, address: string): void {
  const { key, name } = peer.member
  if ('key' in call.target) call.target.key = key
  if (call.target !== peer) note(call.knocking, 'failed', `${name} answers at ${call.endpoint}`)
  note(peer.knocking, 'welcome', NO_TUNNEL)
  const endpoint = `${address}:${splitEndpoint(call.endpoint).port}`
  if (isMemberAddress(address) && endpoint !== state.endpoints.get(key)) {
    state.endpoints.set(key, endpoint)
    state.hasNewEndpoints = true
    state.pending.apply = true
  }
  resetIfDown(state, peer)
}

function knock(state: State, request: KnockCall, known?: Member): void {
  request.knocking.dueMs = Infinity
  const { endpoint, secret } = request
  const line = JSON.stringify({ member: state.own, known })
  emit(state, {
    kind: 'knock',
    id: call(state, request),
    ...splitEndpoint(endpoint),
    secret,
    line,
    timeoutMs: KNOCK_TIMEOUT_MS,
  })
}

/** `isUsable` is false for a secret that was retired during a knock. Whoever knows only that one is a stranger. */
function isUsable(state: State, secret: string): boolean {
  return secret === state.roster.secret || secret === spareSecret(state)
}

function retry(state: State, call: KnockCall, known?: Member): void {
  if (!isUsable(state, call.secret)) return
  if (call.retries < RETRIES_MAX) knock(state, { ...call, retries: call.retries + 1 }, known)
  else note(call.knocking, 'failed', 'another machine has the same key or address')
}

function note(knocking: Knocking, last: Knocking['last'], reason: string): void {
  knocking.last = last
  knocking.reason = reason
}

/** `doorsOf` has the addresses after the endpoint, because few routers forward what comes from behind them. */
function doorsOf({ endpoint, addresses }: Member): string[] {
  const doors = addresses.map(address => `${address}:${DOOR_PORT}`)
  return endpoint === null ? doors : [endpoint, ...doors]
}
