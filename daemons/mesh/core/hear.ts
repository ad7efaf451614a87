// The merging of another machine's roster.

import { UserError } from '#lib/errors.ts'
import { areRelated, blocks, has, merge, withEpoch } from './merge.ts'
import { RECORDS_MAX } from './roster.ts'
import { log, outbid, type State, setRoster } from './state.ts'
import type { Roster } from './types.ts'

const TAG_DIGITS = 16

/** `hear` merges another machine's roster into the own. It throws a UserError, and changes nothing, if it cannot. */
export function hear(state: State, theirs: Roster): void {
  if (theirs === state.roster) return
  if (!areRelated(state.roster, theirs)) throw new UserError('its cluster was founded with another secret')
  if (has(theirs.removed, state.own.key)) throw new UserError('its roster has removed this machine')
  const { roster, exposed } = merge(state.roster, theirs)
  if (roster.members.length >= RECORDS_MAX)
    throw new UserError(`the roster would have ${RECORDS_MAX} members`)
  // A machine that has lost state.json, or got an old one back, finds a later record of itself.
  const known = theirs.members.find(member => member.key === state.own.key)
  if (known !== undefined && blocks(known, state.own)) outbid(state, known.serial)
  if (exposed) log(state, 'an epoch has won whose secret a removed machine may know; beginning another')
  setRoster(state, exposed ? nextEpoch(state, roster, state.random()) : roster)
}

/** `nextEpoch` gives a roster a new secret and a random tag. */
export function nextEpoch(state: State, roster: Roster, secret: string): Roster {
  return withEpoch(roster, secret, state.random().slice(0, TAG_DIGITS))
}

/** `reasonOf` returns the message of a UserError, and throws any other error again. */
export function reasonOf(error: unknown): string {
  if (error instanceof UserError)
    return error.hint === undefined ? error.message : `${error.message}; ${error.hint}`
  throw error
}
