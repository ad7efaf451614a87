// All that the core remembers. Only `step` changes it.

import type { Heard, Result } from './commands.ts'
import type { Effect } from './effects.ts'
import { withOwn } from './merge.ts'
import { digestOf } from './roster.ts'
import type { Member, PeerState, Report, Roster, Settings } from './types.ts'

/** Knocks are this far apart at first. */
export const KNOCK_PAUSE_MS = 2000
const LOG_PAUSE_MS = 60_000
const NO_REPORT: Report = {}

/** `Knocking` is a series of knocks at one seed or member. */
export interface Knocking {
  readonly sinceMs: number
  /** Infinite while a knock is under way. */
  dueMs: number
  pauseMs: number
  /** Counts the knocks, to try a member's addresses in turn. */
  turn: number
  /** How the last knock ended. `taken` passes when the old owner of the address is seen to be down. */
  last: 'none' | 'welcome' | 'taken' | 'failed'
  reason: string | null
}

/** `Peer` is another machine. One that moves to another address becomes a new Peer. */
export interface Peer {
  member: Member
  /** Whether it was in state.json at the start. */
  isSaved: boolean
  state: PeerState
  /** When it entered that state. */
  sinceMs: number
  knocking: Knocking
  resetMs: number
  /** Infinite while a poll or a probe is under way. */
  pollDueMs: number
  /** The revision of its last answer. */
  rev: string
  report: Report
  reportDigest: string
  /** The digest of the roster that it showed last. */
  rosterDigest: string
  /** The counter of the last own revision that it has heard; 0 for none. */
  heard: number
  /** When it was last sent the roster. */
  shownMs: number
  /** Its poll that waits for a change. */
  held: { readonly id: number; readonly untilMs: number } | undefined
  handshake: number
  /** An open machine routes a peer that is not up until then, so that a poll can pass. */
  trialUntilMs: number | undefined
}

export interface Seed {
  readonly endpoint: string
  /** The member that answered there last. */
  key: string | undefined
  knocking: Knocking
  /** It may be a host of an outside etcd, which has no door. */
  mayBeOutside?: boolean
}

export interface KnockCall {
  readonly kind: 'knock'
  readonly target: Peer | Seed
  readonly knocking: Knocking
  readonly endpoint: string
  readonly secret: string
  /** How many knocks came just before it, without a pause. */
  readonly retries: number
}

/** `Call` is an effect whose outcome the host still owes. */
export type Call = KnockCall | { readonly kind: 'poll' | 'probe'; readonly peer: Peer }

/** `Wait` is a command that ends when the others have heard of it. */
export interface Wait {
  readonly id: number
  readonly untilMs: number
  readonly hasHeard: (peer: Peer) => boolean
  /** False once another change has won. */
  readonly holds: () => boolean
  readonly result: (heard: Heard) => Result
}

export interface State {
  readonly settings: Settings
  readonly random: () => string
  readonly startMs: number
  nowMs: number
  /** It is always in the roster. */
  own: Member
  roster: Roster
  rosterText: string
  rosterDigest: string
  report: Report
  reportText: string
  /** A revision is this word and `counter`. The word keeps the revisions of two processes apart. */
  readonly word: string
  counter: number
  /** The counter at the last change of the roster. */
  rosterCounter: number
  /** By key. It has exactly the other machines of the roster. */
  readonly peers: Map<string, Peer>
  readonly endpoints: Map<string, string>
  /** Endpoints are only hints, so the next tick saves them: one write for many knocks. */
  hasNewEndpoints: boolean
  /** By endpoint. */
  readonly seeds: Map<string, Seed>
  hasSeeds: boolean
  isReady: boolean
  readonly calls: Map<number, Call>
  lastId: number
  waits: Wait[]
  /** When each topic was last logged. */
  readonly logged: Map<Topic, number>
  /** The duties of the present step. It saves and applies before any of `effects`. */
  pending: { save: boolean; apply: boolean; readonly reset: string[]; readonly effects: Effect[] }
}

type Topic = 'door' | 'knock' | 'poll'

/** `emit` adds an effect to the present step. */
export function emit(state: State, effect: Effect): void {
  state.pending.effects.push(effect)
}

/** `log` adds a line to the journal. */
export function log(state: State, line: string): void {
  emit(state, { kind: 'log', line })
}

/** `logRarely` is for what others can repeat at will: it writes one line a minute for each topic. */
export function logRarely(state: State, topic: Topic, line: string): void {
  if (state.nowMs < (state.logged.get(topic) ?? -Infinity) + LOG_PAUSE_MS) return
  state.logged.set(topic, state.nowMs)
  log(state, line)
}

/** `call` notes an effect that will have an outcome, and returns its ID. */
export function call(state: State, call: Call): number {
  state.calls.set(++state.lastId, call)
  return state.lastId
}

/** `newKnocking` begins a series of knocks after a delay. */
export function newKnocking({ nowMs }: State, delayMs: number): Knocking {
  return {
    sinceMs: nowMs,
    dueMs: nowMs + delayMs,
    pauseMs: KNOCK_PAUSE_MS,
    turn: 0,
    last: 'none',
    reason: null,
  }
}

/** `describe` names a member in a log line. */
export function describe({ name, addresses }: Member): string {
  return `${name} (${addresses[0]})`
}

/** `changeOwn` changes this machine's record, and raises its serial if that makes a difference. */
export function changeOwn(state: State, change: Partial<Member>): void {
  const own = { ...state.own, ...change }
  if (JSON.stringify(own) === JSON.stringify(state.own)) return
  state.own = { ...own, serial: own.serial + 1 }
  setRoster(state, state.roster)
}

/** `outbid` raises the own serial above that of a record which would otherwise take this machine's place. */
export function outbid(state: State, serial: number): void {
  if (serial < state.own.serial) return
  state.own = { ...state.own, serial: serial + 1 }
  setRoster(state, state.roster)
}

/** `setRoster` is the only way to change the roster. It puts the own record in, and makes the peers follow. */
export function setRoster(state: State, next: Roster): void {
  const roster = withOwn(next, state.own)
  const text = JSON.stringify(roster)
  if (text === state.rosterText) return
  if (roster.secret !== state.roster.secret)
    log(
      state,
      `epoch ${roster.epoch} has a new secret; put it into the user-data of new and diskless machines: meshctl secret`,
    )
  state.roster = roster
  state.rosterText = text
  state.rosterDigest = digestOf(text)
  state.rosterCounter = ++state.counter
  state.pending.save = true
  state.pending.apply = true
  followRoster(state)
}

function followRoster(state: State): void {
  const others = state.roster.members.filter(member => !member.guest && member.key !== state.own.key)
  const machines = new Map(others.map(member => [member.key, member]))
  for (const [key, peer] of state.peers) {
    const member = machines.get(key)
    if (member !== undefined && member.addresses[0] === peer.member.addresses[0]) {
      peer.member = member
      continue
    }
    state.peers.delete(key)
    if (peer.held !== undefined) emit(state, { kind: 'answer-poll', id: peer.held.id, status: 403, body: '' })
    log(state, `${describe(peer.member)} ${member === undefined ? 'is no longer a member' : 'has moved'}`)
  }
  for (const key of state.endpoints.keys()) if (!machines.has(key)) state.endpoints.delete(key)
  for (const [key, member] of machines)
    if (!state.peers.has(key)) state.peers.set(key, newPeer(state, member))
}

function newPeer(state: State, member: Member): Peer {
  return {
    member,
    isSaved: false,
    state: 'new',
    sinceMs: state.nowMs,
    // With an endpoint, the tunnel gets the first chance: after a restart it mostly works.
    knocking: newKnocking(state, state.endpoints.has(member.key) ? KNOCK_PAUSE_MS : 0),
    resetMs: -Infinity,
    pollDueMs: state.nowMs,
    rev: '',
    report: NO_REPORT,
    reportDigest: digestOf('{}'),
    rosterDigest: '',
    heard: 0,
    shownMs: -Infinity,
    held: undefined,
    handshake: 0,
    trialUntilMs: undefined,
  }
}
