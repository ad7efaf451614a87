// The messages of the door and the poll: docs/protocols/mesh.md. Each decoder throws a UserError.

import { isHostName } from './address.ts'
import { check, countOf, invalid, parseObject, textOf } from './fields.ts'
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
  /** Not yet decoded, since it mostly equals the own. Undefined if the asker has heard it. */
  readonly roster: unknown
  readonly report: Report
}

/** `decodeKnock` reads the line of a knocker. */
export function decodeKnock(line: string): Knock {
  const fields = parseObject(line, 'knock', KNOCK_BYTES_MAX)
  const member = decodeMachine(fields.member, 'member')
  return fields.known === undefined ? { member } : { member, known: decodeMember(fields.known, 'known') }
}

/** `decodeDoorAnswer` reads the line of a door. */
export function decodeDoorAnswer(line: string): Welcome | Refusal {
  const fields = parseObject(line, 'answer', ANSWER_BYTES_MAX)
  const { error } = fields
  switch (error) {
    case undefined:
      return { member: decodeMachine(fields.member, 'member'), roster: decodeRoster(fields.roster, 'roster') }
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

/** `encodePollAnswer` takes the roster and the report as JSON, so that each is encoded once for all askers. */
export function encodePollAnswer(rev: string, roster: string | undefined, report: string): string {
  const head = roster === undefined ? `{"rev":"${rev}"` : `{"rev":"${rev}","roster":${roster}`
  return report === '{}' ? `${head}}` : `${head},${report.slice(1)}`
}

/** `decodePollAnswer` reads the body of a poll's answer. */
export function decodePollAnswer(body: string): PollAnswer {
  const { rev, roster, ...report } = parseObject(body, 'answer', ANSWER_BYTES_MAX)
  return { rev: textOf(rev, 'rev', /^[\w-]{1,64}$/, 'a word'), roster, report }
}

function decodeMachine(value: unknown, path: string): Member {
  const member = decodeMember(value, path)
  if (member.guest) throw invalid(`${path}.guest`, 'false')
  return member
}
