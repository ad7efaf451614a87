// How two rosters become one: docs/protocols/mesh.md, "Merging".

import { compareText, type Fields, withUnknown } from './fields.ts'
import { digestOf, MARKS_MAX } from './roster.ts'
import type { Mark, Member, Roster } from './types.ts'

export interface Merged {
  readonly roster: Roster
  /** A banned machine may know the secret. The roster needs a new epoch before anybody sees it. */
  readonly exposed: boolean
}

/** `compareEpochs` is positive if `one` has the later epoch. */
export function compareEpochs(one: Roster, other: Roster): number {
  return one.epoch - other.epoch || compareText(one.tag, other.tag)
}

/** `areRelated` is false for two clusters that were founded with different secrets and have never changed them. */
export function areRelated(one: Roster, other: Roster): boolean {
  return one.secret === other.secret || compareEpochs(one, other) !== 0
}

/** `has` says whether a list has a mark. */
export function has(marks: readonly Mark[], id: string): boolean {
  return marks.some(mark => mark.id === id)
}

/** `merge` joins two related rosters. Their order makes no difference. */
export function merge(one: Roster, other: Roster): Merged {
  const [winner, loser] = compareEpochs(one, other) >= 0 ? [one, other] : [other, one]
  const sameSecret = winner.secret === loser.secret
  const removed = joinMarks(winner.removed, loser.removed)
  const banned = joinMarks(winner.banned, loser.banned)
  const honoured = new Set(winner.banned.map(mark => mark.id))
  const exposed = !sameSecret && banned.some(mark => !honoured.has(mark.id))
  // A member that joined by a secret that a banned machine knows may be that one with a new key. Of the others, both
  // records count: the winner's may be from before a move, and would cut its member off.
  const records = [
    ...(exposed ? alsoIn(loser, winner.members) : winner.members),
    ...(sameSecret ? loser.members : alsoIn(winner, loser.members)),
  ]
  // A secret of epoch 0 is not retired here: a new machine has that epoch with the newest secret of all.
  const lost = sameSecret || loser.epoch === 0 ? [] : [{ id: digestOf(loser.secret), serial: loser.epoch }]
  const known: Roster = {
    format: 1,
    epoch: winner.epoch,
    tag: winner.tag,
    secret: winner.secret,
    closed: winner.closed || loser.closed,
    allowed: later(winner.allowed, loser.allowed),
    members: joinMembers(records, removed),
    removed,
    banned,
    retired: joinMarks(winner.retired, [...loser.retired, ...lost]),
  }
  return { roster: withUnknown(known, joinUnknown(known, winner, loser)), exposed }
}

/** `withMember` adds a record, unless its key is removed or a record with its key or its address beats it. */
export function withMember(roster: Roster, member: Member): Roster {
  return { ...roster, members: joinMembers([...roster.members, member], roster.removed) }
}

/** `withOwn` puts a machine's own record in, in place of any with its key or its address. */
export function withOwn(roster: Roster, own: Member): Roster {
  const others = roster.members.filter(member => !collide(member, own))
  return { ...roster, members: [...others, own].sort(byKey) }
}

/** `withoutMembers` removes members for good. If they are banned, the roster needs a new epoch. */
export function withoutMembers(roster: Roster, members: readonly Member[], ban: boolean): Roster {
  const serial = 1 + Math.max(0, ...roster.removed.map(mark => mark.serial))
  const marks = members.map(({ key, addresses }) => ({ id: key, serial, address: addresses[0]! }))
  const removed = joinMarks(roster.removed, marks)
  const bans = ban ? marks.map(({ id }) => ({ id, serial })) : []
  return {
    ...roster,
    members: joinMembers(roster.members, removed),
    removed,
    banned: joinMarks(roster.banned, bans),
  }
}

/** `withEpoch` begins the next epoch, and retires the secret. */
export function withEpoch(roster: Roster, secret: string, tag: string): Roster {
  const retired = joinMarks(roster.retired, [{ id: digestOf(roster.secret), serial: roster.epoch }])
  return { ...roster, epoch: roster.epoch + 1, tag, secret, retired }
}

/** `collide` says whether a roster has room for only one of two records. */
export function collide(one: Member, other: Member): boolean {
  return one.key === other.key || one.addresses[0] === other.addresses[0]
}

/** `blocks` says whether `member` needs a higher serial to be sure of taking the place of `rival`. */
export function blocks(rival: Member, member: Member): boolean {
  return (
    collide(rival, member) &&
    rival.serial >= member.serial &&
    JSON.stringify(rival) !== JSON.stringify(member)
  )
}

function alsoIn(roster: Roster, members: readonly Member[]): Member[] {
  const keys = new Set(roster.members.map(member => member.key))
  return members.filter(member => keys.has(member.key))
}

function joinMembers(members: readonly Member[], removed: readonly Mark[]): Member[] {
  const gone = new Set(removed.map(mark => mark.id))
  const present = members.filter(member => !gone.has(member.key))
  const newest = latestBy(present, member => member.key)
  return latestBy(newest, member => member.addresses[0]!).sort(byKey)
}

function joinMarks<T extends Mark>(one: readonly T[], other: readonly T[]): T[] {
  return latestBy([...one, ...other], mark => mark.id)
    .sort((a, b) => b.serial - a.serial || compareText(a.id, b.id))
    .slice(0, MARKS_MAX)
    .sort((a, b) => compareText(a.id, b.id))
}

/** Of a field that this release does not know, the later epoch's value stays, and within an epoch the larger text. */
function joinUnknown(known: Roster, winner: Roster, loser: Roster): Fields {
  const fields = new Map<string, unknown>(Object.entries(winner))
  if (compareEpochs(winner, loser) === 0) {
    for (const [name, value] of Object.entries(loser)) {
      if (Object.hasOwn(known, name)) continue
      if (!fields.has(name) || JSON.stringify(value) > JSON.stringify(fields.get(name)))
        fields.set(name, value)
    }
  }
  return Object.fromEntries(fields)
}

function latestBy<T extends { readonly serial: number }>(
  items: readonly T[],
  idOf: (item: T) => string,
): T[] {
  const latest = new Map<string, T>()
  for (const item of items) {
    const rival = latest.get(idOf(item))
    latest.set(idOf(item), rival === undefined ? item : later(rival, item))
  }
  return [...latest.values()]
}

/** The text decides a tie. That of a record begins with its key. */
function later<T extends { readonly serial: number }>(one: T, other: T): T {
  if (one === other) return one
  if (one.serial !== other.serial) return one.serial > other.serial ? one : other
  return JSON.stringify(one) >= JSON.stringify(other) ? one : other
}

function byKey(one: Member, other: Member): number {
  return compareText(one.key, other.key)
}
