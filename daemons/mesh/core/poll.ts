// Answering the polls of other machines: docs/protocols/mesh.md, "The poll".

import { encodePollAnswer } from './messages.ts'
import { emit, type Peer, type State } from './state.ts'
import type { Report } from './types.ts'

const HOLD_MS = 5000
/** When many machines join at once, each would else make every machine send the roster to every other. */
const ROSTER_PAUSE_MS = 1000

/** `onPoll` holds a poll until `answerHeld` answers it. */
export function onPoll(state: State, id: number, from: string, after: string): void {
  const peer = state.peers.values().find(peer => peer.member.addresses[0] === from)
  if (peer === undefined) {
    emit(state, { kind: 'answer-poll', id, status: 403, body: '' })
    return
  }
  // A machine has one poll at a time, so it has given up the one before.
  if (peer.held !== undefined) emit(state, { kind: 'answer-poll', id: peer.held.id, status: 304, body: '' })
  const [, word, counter] = /^(\w+)-(\d{1,15})$/.exec(after) ?? []
  peer.heard = word === state.word && Number(counter) <= state.counter ? Number(counter) : 0
  peer.held = { id, untilMs: state.nowMs + HOLD_MS }
  answerHeld(state, peer)
}

/** `answerHeld` answers a peer's poll if there is news, or if it has waited long enough. */
export function answerHeld(state: State, peer: Peer): void {
  if (peer.held === undefined) return
  const { id, untilMs } = peer.held
  if (peer.heard < state.counter) {
    // Containers change far more often than members do.
    const roster = peer.heard < state.rosterCounter ? state.rosterText : undefined
    if (roster !== undefined && state.nowMs < peer.shownMs + ROSTER_PAUSE_MS) return
    if (roster !== undefined) peer.shownMs = state.nowMs
    const body = encodePollAnswer(`${state.word}-${state.counter}`, roster, state.reportText)
    emit(state, { kind: 'answer-poll', id, status: 200, body })
  } else if (state.nowMs >= untilMs) emit(state, { kind: 'answer-poll', id, status: 304, body: '' })
  else return
  peer.held = undefined
}

/** `onReport` makes a revision of a report that differs from the last. */
export function onReport(state: State, report: Report): void {
  const text = JSON.stringify(report)
  if (text === state.reportText) return
  state.report = report
  state.reportText = text
  state.counter++
  state.pending.apply = true
}
