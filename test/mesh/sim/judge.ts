// What must hold at every moment. Each check looks at disks, kernels and messages, and throws a Violation.

import { hash } from 'node:crypto'
import type { Roster, Saved, View } from '../../../daemons/mesh/core/types.ts'
import { Violation } from '../../sim/check/violation.ts'
import type { Machine, World } from './world.ts'

const TEXTS = new WeakMap<Roster, string>()

/** `textOf` encodes a roster once. */
export function textOf(roster: Roster): string {
  if (!TEXTS.has(roster)) TEXTS.set(roster, JSON.stringify(roster))
  return TEXTS.get(roster)!
}

/** `judgeSave`: no banned machine knows the secret, and a disk never goes back behind an epoch, a removal or closing. */
export function judgeSave(world: World, { name, disk }: Machine, { roster }: Saved): void {
  const knower = roster.banned
    .map(({ id }) => world.owners.get(id))
    .find(owner => owner?.secrets.has(roster.secret))
  if (knower !== undefined)
    throw new Violation('secret', `${name} has a secret that ${knower.name} knows, which it has removed`)
  const before = disk?.roster
  if (before === undefined) return
  if (roster.epoch < before.epoch)
    throw new Violation('epoch', `${name} went from epoch ${before.epoch} to ${roster.epoch}`)
  if (before.closed && !roster.closed) throw new Violation('closed', `${name} has opened a closed cluster`)
  for (const { id } of before.removed) {
    if (roster.members.some(member => member.key === id) || !roster.removed.some(mark => mark.id === id))
      throw new Violation('removal', `${name} has forgotten that ${id} was removed`)
  }
}

/** `judgeApply`: strangers and banned machines are not peers, and an open machine routes none before a handshake. */
export function judgeApply(world: World, machine: Machine, view: View): void {
  const { name, disk, kernel } = machine
  const banned = new Set(disk?.roster.banned.map(({ id }) => world.owners.get(id)))
  for (const peer of view.peers) {
    const owner = world.owners.get(peer.key)
    if (owner === undefined) continue
    if (owner !== machine && (owner.role === 'stranger' || machine.role === 'stranger' || banned.has(owner)))
      throw new Violation('peers', `${name} has ${owner.name} as a peer, which must not have the secret`)
    if (!view.closed && peer.routed && !kernel!.greeted.has(peer.key))
      throw new Violation('open', `${name} is open, and routes ${owner.name} before a handshake`)
  }
}

/** `judgeKnock`: a retired secret opens only the doors of those who must stay out. */
export function judgeKnock({ name, disk }: Machine, secret: string): void {
  const { roster } = disk!
  if (secret !== roster.secret && roster.retired.some(({ id }) => id === hash('sha256', secret)))
    throw new Violation('retired', `${name} knocks with a retired secret`)
}

/** `judgeShown`: the roster in a message is on the sender's disk and in its kernel. Returns it, if there is one. */
export function judgeShown({ name, disk, kernel }: Machine, message: string): Roster | undefined {
  const at = message.indexOf('"roster":')
  if (at === -1) return undefined
  const roster = disk?.roster
  const from = at + '"roster":'.length
  if (roster === undefined || message.slice(from, from + textOf(roster).length) !== textOf(roster))
    throw new Violation('order', `${name} shows a roster that it has not saved`)
  const { links, key: own } = kernel!
  if (
    links.size !== roster.members.length - 1 ||
    !roster.members.every(({ key }) => key === own || links.has(key))
  )
    throw new Violation('order', `${name} shows a roster that its kernel does not have`)
  return roster
}

/** `judgeSeen`: no machine sees a roster that bans it, under whichever key it comes. */
export function judgeSeen(world: World, machine: Machine, roster: Roster): void {
  if (roster.banned.some(({ id }) => world.owners.get(id) === machine))
    throw new Violation(
      'secret',
      `${machine.name} sees the roster of epoch ${roster.epoch}, which has removed it`,
    )
}
