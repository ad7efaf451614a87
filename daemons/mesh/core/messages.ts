// The messages of the door and the poll: docs/protocols/mesh.md. Each decoder throws a UserError.

import { isHostName } from './address.ts'
import { check, countOf, type Fields, invalid, parseObject, textOf } from './fields.ts'
import { decodeMember, decodeRoster } from './roster.ts'
import type { Member, Report, Roster } from './types.ts'

export const KNOCK_BYTES_MAX = 4096
/** For the answer of the door, and for that of a poll. */
export const ANSWER_BYTES_MAX = 4 * 1024 * 1024

export interface Knock {
  readonly member: Member
  /** The knocker's record of whom it expects behind the door. A door that has lost its state must outbid it. */
  readonly known?: Member
}

export type Refusal =
  | { readonly error: 'self' | 'removed' | 'full' }
  | { readonly error: 'taken'; readonly by: string }
  | { readonly error: 'stale'; readonly serial: number }

export interface Welcome {
  readonly member: Member
  readonly roster: Roster
}

export interface PollAnswer {
  readonly rev: string
  /** Undefined if the asker has heard it. */
  readonly roster: Roster | undefined
  readonly report: Report
}

/** `Own` is the reader's roster. Most answers end with the same text, which then needs no second reading. */
export interface Own {
  readonly roster: Roster
  readonly rosterText: string
}

/** `decodeKnock` reads the line of a knocker. */
export function decodeKnock(line: string): Knock {
  const fields = parseObject(line, 'knock', KNOCK_BYTES_MAX)
  const member = decodeMachine(fields.member, 'member')
  return fields.known === undefined ? { member } : { member, known: decodeMember(fields.known, 'known') }
}

/** `decodeDoorAnswer` reads the line of a door. */
export function decodeDoorAnswer(line: string, own?: Own): Welcome | Refusal {
  const { fields, roster } = parseAnswer(line, own)
  const { error } = fields
  switch (error) {
    case undefined:
      if (roster === undefined) throw invalid('roster', 'an object')
      return { member: decodeMachine(fields.member, 'member'), roster }
    case 'self':
    case 'removed':
    case 'full':
      return { error }
    case 'taken':
      return { error, by: check(fields.by, 'by', isHostName, 'a host name') }
    case 'stale':
      return { error, serial: countOf(fields.serial, 'serial') }
    default:
      throw invalid('error', 'self, removed, full, taken or stale')
  }
}

/** `encodeWelcome` takes the roster as JSON, so that it is encoded once for all. */
export function encodeWelcome(member: Member, roster: string): string {
  return `{"member":${JSON.stringify(member)}${rosterAtEnd(roster)}`
}

/** `encodePollAnswer` takes the roster and the report as JSON. */
export function encodePollAnswer(rev: string, roster: string | undefined, report: string): string {
  const head = report === '{}' ? `{"rev":"${rev}"` : `{"rev":"${rev}",${report.slice(1, -1)}`
  return head + (roster === undefined ? '}' : rosterAtEnd(roster))
}

/** `decodePollAnswer` reads the body of a poll's answer. */
export function decodePollAnswer(body: string, own?: Own): PollAnswer {
  const { fields, roster } = parseAnswer(body, own)
  const { rev, ...report } = fields
  return { rev: textOf(rev, 'rev', /^[\w-]{1,64}$/, 'a word'), roster, report }
}

function rosterAtEnd(roster: string): string {
  return `,"roster":${roster}}`
}

function parseAnswer(text: string, own: Own | undefined): { fields: Fields; roster: Roster | undefined } {
  const end = rosterAtEnd(own?.rosterText ?? '')
  const isOwn = own !== undefined && text.slice(-end.length) === end
  const rest = isOwn ? `${text.slice(0, -end.length)}}` : text
  const { roster, ...fields } = parseObject(rest, 'answer', ANSWER_BYTES_MAX)
  if (isOwn) return { fields, roster: own.roster }
  return { fields, roster: roster === undefined ? undefined : decodeRoster(roster, 'roster', own?.roster) }
}

function decodeMachine(value: unknown, path: string): Member {
  const member = decodeMember(value, path)
  if (member.guest) throw invalid(`${path}.guest`, 'false')
  return member
}
