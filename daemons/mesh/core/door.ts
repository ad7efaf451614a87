// Answering a knock: docs/protocols/mesh.md, "The door".

import { isSame } from './fields.ts'
import { reasonOf } from './hear.ts'
import { blocks, collide, has, withMember } from './merge.ts'
import { decodeKnock, encodeWelcome, type Knock, type Refusal } from './messages.ts'
import { resetIfDown } from './peers.ts'
import { MEMBERS_MAX } from './roster.ts'
import { describe, logRarely, outbid, type State, setRoster } from './state.ts'
import { isUp, type Member } from './types.ts'

/** `onKnock` returns the door's answer, or null if the knock deserves none. */
export function onKnock(state: State, from: string, secret: string, line: string): string | null {
  // The answer holds the secret, which may have changed since the handshake.
  if (secret !== state.roster.secret) return null
  try {
    return answer(state, decodeKnock(line))
  } catch (error) {
    logRarely(state, 'door', `ignored a knock from ${from}: ${reasonOf(error)}`)
    return null
  }
}

/** `holderOf` finds the member that has a machine's address under another key, and is not known to have gone. */
export function holderOf(state: State, { key, addresses }: Member): Member | undefined {
  const rival = state.roster.members.find(
    member => member.addresses[0] === addresses[0] && member.key !== key,
  )
  if (rival === undefined) return undefined
  // This machine and guests are not peers.
  const peer = state.peers.get(rival.key)
  return peer === undefined || isUp(peer.state) ? rival : undefined
}

function answer(state: State, { member, known }: Knock): string {
  const refusal = refusalOf(state, member)
  if (refusal !== undefined) {
    if (refusal.error !== 'self' && refusal.error !== 'stale')
      logRarely(state, 'door', `refused ${describe(member)}: ${refusal.error}`)
    return JSON.stringify(refusal)
  }
  if (known !== undefined && blocks(known, state.own)) outbid(state, known.serial)
  if (!isSame(state.peers.get(member.key)?.member, member)) setRoster(state, withMember(state.roster, member))
  resetIfDown(state, state.peers.get(member.key)!)
  return encodeWelcome(state.own, state.rosterText)
}

function refusalOf(state: State, member: Member): Refusal | undefined {
  const { members, removed } = state.roster
  if (member.key === state.own.key) return { error: 'self' }
  if (has(removed, member.key)) return { error: 'removed' }
  const holder = holderOf(state, member)
  if (holder !== undefined) return { error: 'taken', by: holder.name }
  const serials = members.filter(rival => blocks(rival, member)).map(rival => rival.serial)
  if (serials.length > 0) return { error: 'stale', serial: Math.max(...serials) }
  const isFull = members.length >= MEMBERS_MAX && !members.some(rival => collide(rival, member))
  return isFull ? { error: 'full' } : undefined
}
