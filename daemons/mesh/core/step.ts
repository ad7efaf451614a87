// The core of the mesh. effects.ts has the duties of its host.

import { isHostName } from './address.ts'
import { endWaits, onCommand } from './control.ts'
import { onKnock } from './door.ts'
import type { Boot, Effect, Input } from './effects.ts'
import { knockWhereDue, onKnocked, openSeeds, setSeeds, spareSecret } from './knock.ts'
import { onHandshakes, onPolled, onProbed, tendPeer } from './peers.ts'
import { answerHeld, onPoll, onReport } from './poll.ts'
import { decodeMember, firstRoster, isBlock } from './roster.ts'
import { encodeSaved } from './saved.ts'
import { changeOwn, emit, log, type State, setRoster } from './state.ts'
import { isUp, type Member, type Roster } from './types.ts'
import { viewOf } from './view.ts'

/** etcd waits for `ready`. This covers the 12 s until the old key of a lost disk is down, and a tunnel after that. */
const READY_MAX_MS = 30_000
const WORD_DIGITS = 12

/** `start` makes the state. It throws a UserError if the machine's key, addresses or ID are invalid. */
export function start(boot: Boot, nowMs: number): State {
  const { settings, saved, random, report } = boot
  const own = ownRecord(boot)
  const roster = rosterAtStart(boot, own)
  const state: State = {
    settings,
    random,
    startMs: nowMs,
    nowMs,
    own,
    roster,
    rosterText: '',
    rosterDigest: '',
    report,
    reportText: JSON.stringify(report),
    word: random().slice(0, WORD_DIGITS),
    counter: 0,
    rosterCounter: 0,
    peers: new Map(),
    endpoints: new Map(Object.entries(saved?.endpoints ?? {})),
    hasNewEndpoints: false,
    seeds: new Map(),
    hasSeeds: false,
    isReady: false,
    calls: new Map(),
    lastId: 0,
    waits: [],
    logged: new Map(),
    pending: { save: false, apply: false, reset: [], effects: [] },
  }
  setRoster(state, roster)
  for (const peer of state.peers.values()) peer.isSaved = true
  setSeeds(state, [])
  onHandshakes(state, boot.handshakes)
  if (spareSecret(state) !== undefined)
    log(
      state,
      "the secret of the settings is not the cluster's; to change the cluster's, run: meshctl secret new -",
    )
  return state
}

/** `secretOf` is the only secret that opens the door now. */
export function secretOf(state: State): string {
  return state.roster.secret
}

/** `step` takes one input, changes the state, and says what the host has to do. */
export function step(state: State, input: Input, nowMs: number): Effect[] {
  const { counter } = state
  state.nowMs = nowMs
  take(state, input)
  if (input.kind === 'tick' || state.counter !== counter)
    for (const peer of state.peers.values()) answerHeld(state, peer)
  endWaits(state)
  const { save, apply, reset, effects } = state.pending
  state.pending = { save: false, apply: false, reset: [], effects: [] }
  const first: Effect[] = []
  if (save) {
    const text = encodeSaved({
      key: state.own.key,
      roster: state.roster,
      endpoints: Object.fromEntries(state.endpoints),
    })
    first.push({ kind: 'save', text })
  }
  if (apply) first.push({ kind: 'apply', view: viewOf(state), reset })
  return [...first, ...effects]
}

function take(state: State, input: Input): void {
  switch (input.kind) {
    case 'tick':
      tick(state)
      break
    case 'seeds':
      state.hasSeeds = true
      setSeeds(state, input.hosts, input.outside)
      knockWhereDue(state)
      break
    case 'handshakes':
      onHandshakes(state, input.handshakes)
      break
    case 'knock': {
      const line = onKnock(state, input.from, input.secret, input.line)
      emit(state, { kind: 'answer-knock', id: input.id, line })
      break
    }
    case 'poll':
      onPoll(state, input.id, input.from, input.after)
      break
    case 'report':
      onReport(state, input.report)
      break
    case 'block':
      if (input.block === null || isBlock(input.block)) changeOwn(state, { block: input.block })
      else log(state, 'ignored an invalid block')
      break
    case 'command':
      onCommand(state, input.id, input.command)
      break
    default:
      takeOutcome(state, input)
  }
}

function takeOutcome(state: State, input: Extract<Input, { outcome: unknown }>): void {
  const call = state.calls.get(input.id)
  if (call === undefined) throw new Error(`${input.kind} for call ${input.id}, which is not under way`)
  state.calls.delete(input.id)
  if (call.kind === 'knock') {
    if (input.kind === 'knocked') onKnocked(state, call, input.outcome)
    return
  }
  // What a removed machine answers must not be heard.
  if (state.peers.get(call.peer.member.key) !== call.peer) return
  if (input.kind === 'polled') onPolled(state, call.peer, input.outcome)
  if (input.kind === 'probed') onProbed(state, call.peer, input.outcome)
}

function tick(state: State): void {
  state.pending.save ||= state.hasNewEndpoints
  state.hasNewEndpoints = false
  for (const peer of state.peers.values()) tendPeer(state, peer)
  knockWhereDue(state)
  if (state.isReady || (state.nowMs < state.startMs + READY_MAX_MS && isMeeting(state))) return
  state.isReady = true
  emit(state, { kind: 'ready' })
}

/** `isMeeting` says whether a tunnel may be about to come up. etcd must not take a cluster for new that only seems so. */
function isMeeting(state: State): boolean {
  if (!state.hasSeeds) return true
  if (openSeeds(state).some(({ knocking: { last } }) => last === 'none' || last === 'taken')) return true
  return state.peers.values().some(peer => {
    const { last } = peer.knocking
    if (isUp(peer.state)) return false
    // A member that is dead must not delay every restart of the others.
    const isExpected = last === 'welcome' || (last === 'none' && !peer.isSaved)
    return last === 'taken' || (peer.state === 'new' && isExpected)
  })
}

function ownRecord({ settings, saved, key, addresses, name, machine }: Boot): Member {
  const last = saved?.roster.members.find(member => member.key === saved.key)
  const fresh = {
    ...last,
    key,
    serial: last?.serial ?? 1,
    addresses,
    name: isHostName(name) ? name : (addresses[0] ?? '').replaceAll('.', '-'),
    machine,
    endpoint: settings.endpoint,
    block: last?.block ?? null,
    guest: false,
  }
  const own = decodeMember(fresh, 'record of this machine')
  return last === undefined || JSON.stringify(own) === JSON.stringify(last)
    ? own
    : { ...own, serial: own.serial + 1 }
}

/** A machine that has met nobody follows its settings, so that a mistyped secret can be corrected there. */
function rosterAtStart({ settings: { secret }, saved }: Boot, own: Member): Roster {
  if (saved === undefined) return firstRoster(secret, own)
  const { roster } = saved
  const others = roster.members.filter(member => member.key !== saved.key)
  const isAlone = roster.epoch === 0 && others.every(member => member.guest)
  return { ...roster, secret: isAlone ? secret : roster.secret, members: others }
}
