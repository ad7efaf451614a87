// Whether other machines are up: docs/protocols/mesh.md, "Up and down".

import type { Handshakes, PollOutcome } from './effects.ts'
import { hear, reasonOf } from './hear.ts'
import { decodePollAnswer } from './messages.ts'
import { digestOf } from './roster.ts'
import { call, describe, emit, log, logRarely, newKnocking, type Peer, type State } from './state.ts'
import { isUp, type PeerState } from './types.ts'

const POLL_TIMEOUT_MS = 8000
const PROBE_TIMEOUT_MS = 4000
/** A new peer has this long for its first answer, and so has one of an open machine after a handshake. */
const GRACE_MS = 15_000
const POLL_PAUSE_MS = 1000
const POLL_PAUSE_DOWN_MS = 2000
const RESET_PAUSE_MS = 60_000
/** One end waits this much longer. In step, each reset of one could end the session that the other's has just begun. */
const RESET_SHIFT_MS = 15_000

/** `tendPeer` does what has become due for a peer. */
export function tendPeer(state: State, peer: Peer): void {
  const { nowMs } = state
  if (peer.state === 'new' && nowMs >= peer.sinceMs + GRACE_MS) setState(state, peer, 'down')
  if (peer.trialUntilMs !== undefined && nowMs >= peer.trialUntilMs) {
    peer.trialUntilMs = undefined
    state.pending.apply = true
  }
  // No knock succeeds at a member that has missed a new secret, so its clock must be forgiven without one.
  const pauseMs = RESET_PAUSE_MS + (state.own.key < peer.member.key ? 0 : RESET_SHIFT_MS)
  if (nowMs >= Math.max(peer.sinceMs, peer.resetMs) + pauseMs) resetIfDown(state, peer)
  if (nowMs >= peer.pollDueMs) poll(state, peer)
}

/** `resetIfDown` makes WireGuard forget the time of a peer's last handshake: it refuses a clock that went back. */
export function resetIfDown(state: State, peer: Peer): void {
  if (peer.state !== 'down' || state.nowMs < peer.resetMs + RESET_PAUSE_MS) return
  peer.resetMs = state.nowMs
  state.pending.reset.push(peer.member.key)
  state.pending.apply = true
}

/** `onHandshakes` gives each peer with a new handshake a grace period. */
export function onHandshakes(state: State, handshakes: Handshakes): void {
  for (const [key, peer] of state.peers) {
    const handshake = handshakes.get(key) ?? 0
    if (handshake !== 0 && handshake !== peer.handshake && !isUp(peer.state)) {
      if (peer.trialUntilMs === undefined) state.pending.apply = true
      peer.trialUntilMs = state.nowMs + GRACE_MS
    }
    peer.handshake = handshake
  }
}

/** `onPolled` takes the outcome of a poll. */
export function onPolled(state: State, peer: Peer, outcome: PollOutcome): void {
  const isAnswered =
    outcome.kind === 'answer' ? takeAnswer(state, peer, outcome.body) : outcome.kind === 'unchanged'
  // The answer may have moved or displaced its sender.
  if (state.peers.get(peer.member.key) !== peer) return
  if (isAnswered) {
    setState(state, peer, 'up')
    poll(state, peer)
  } else if (peer.state === 'up') {
    setState(state, peer, 'doubted')
    const id = call(state, { kind: 'probe', peer })
    emit(state, { kind: 'probe', id, address: peer.member.addresses[0]!, timeoutMs: PROBE_TIMEOUT_MS })
  } else peer.pollDueMs = state.nowMs + (peer.state === 'down' ? POLL_PAUSE_DOWN_MS : POLL_PAUSE_MS)
}

/** `onProbed` takes the outcome of a probe. A refusal comes from the peer's kernel: only its daemon is away. */
export function onProbed(state: State, peer: Peer, outcome: 'connected' | 'refused' | 'silent'): void {
  const isThere = outcome !== 'silent'
  setState(state, peer, isThere ? 'up' : 'down')
  peer.pollDueMs = state.nowMs + (isThere ? POLL_PAUSE_MS : POLL_PAUSE_DOWN_MS)
}

function poll(state: State, peer: Peer): void {
  peer.pollDueMs = Infinity
  const id = call(state, { kind: 'poll', peer })
  emit(state, {
    kind: 'poll',
    id,
    address: peer.member.addresses[0]!,
    after: peer.rev,
    timeoutMs: POLL_TIMEOUT_MS,
  })
}

function takeAnswer(state: State, peer: Peer, body: string): boolean {
  try {
    const { rev, roster, report } = decodePollAnswer(body, state)
    if (roster !== undefined) {
      hear(state, roster)
      peer.rosterDigest = roster === state.roster ? state.rosterDigest : digestOf(JSON.stringify(roster))
    }
    peer.rev = rev
    const digest = digestOf(JSON.stringify(report))
    if (digest !== peer.reportDigest) {
      peer.report = report
      peer.reportDigest = digest
      state.pending.apply = true
    }
    return true
  } catch (error) {
    logRarely(state, 'poll', `ignored the answer of ${describe(peer.member)}: ${reasonOf(error)}`)
    return false
  }
}

function setState(state: State, peer: Peer, next: PeerState): void {
  const last = peer.state
  if (next === last) return
  peer.state = next
  peer.sinceMs = state.nowMs
  state.pending.apply = true
  if (isUp(next) && isUp(last)) return
  log(state, `${describe(peer.member)} is ${next}`)
  if (!isUp(last)) return
  // A poll without a revision is answered at once, so the peer is up as soon as it is back.
  peer.rev = ''
  peer.trialUntilMs = undefined
  peer.knocking = newKnocking(state, 0)
}
