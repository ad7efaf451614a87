// A new slot is good only if what worked before works again: docs/updates.md, "What a new version must show".

import type { SlotName } from './state.ts'

const FORMAT = 1
/** A part that is plainly broken gets this long to mend itself. */
const BROKEN_MS_MAX = 90_000
/** One that may only be waiting gets this long. The boot's own deadline is ten minutes. */
const WAITING_MS_MAX = 6 * 60_000

/** `Card` is a network interface. Any one of its fields recognises it, since each of them may change. */
export interface Card {
  name: string
  address: string
  /** Its place on the bus. */
  device: string
}

/** `Worked` is what worked on the slot that has installed an update. */
export interface Worked {
  slot: SlotName
  /** The cards that had a link. */
  cards: Card[]
  /** A default gateway answered. */
  hasGateway: boolean
  /** meshd answered, and with `peers` reached another machine. */
  mesh: 'none' | 'alone' | 'peers'
  startsContainers: boolean
  hasProxy: boolean
}

/** `Trouble` is `isCertain` if the system is at fault. Otherwise the cause may lie around the machine. */
export interface Trouble {
  why: string
  isCertain: boolean
}

/** `Probes` looks at the machine. A probe of something that works returns undefined. */
export interface Probes {
  cards(): Promise<(Card & { hasLink: boolean })[]>
  gateway(): Promise<Trouble | undefined>
  mesh(): Promise<Worked['mesh']>
  container(): Promise<Trouble | undefined>
  proxy(): Promise<Trouble | undefined>
}

/** `firstTrouble` checks from the network upwards, since each part needs those before it. */
export async function firstTrouble(worked: Worked, probes: Probes): Promise<Trouble | undefined> {
  const unsure = (why: string): Trouble => ({ why, isCertain: false })
  const cards = await probes.cards()
  const found = worked.cards.map(old => ({
    old,
    now:
      cards.find(one => one.address === old.address) ??
      cards.find(one => one.device === old.device || one.name === old.name),
  }))
  const missing = found.find(({ now }) => now === undefined)?.old
  if (missing !== undefined)
    return { why: `the network interface ${missing.name} (${missing.address}) is missing`, isCertain: true }
  const dead = found.find(({ now }) => !now?.hasLink)?.old
  if (dead !== undefined) return unsure(`the network interface ${dead.name} has no link`)
  const gateway = worked.hasGateway ? await probes.gateway() : undefined
  if (gateway !== undefined) return gateway
  const mesh = worked.mesh === 'none' ? 'none' : await probes.mesh()
  if (mesh === 'none' && worked.mesh !== 'none') return unsure('mesh.service does not answer')
  if (mesh === 'alone' && worked.mesh === 'peers') return unsure('the mesh reaches no other machine')
  const container = worked.startsContainers ? await probes.container() : undefined
  return container ?? (worked.hasProxy ? await probes.proxy() : undefined)
}

/** `isOver` tells whether to give up on a trouble. `certainMs` is how long all troubles have been certain ones. */
export function isOver(trouble: Trouble, waitedMs: number, certainMs: number): boolean {
  return waitedMs >= WAITING_MS_MAX || (trouble.isCertain && certainMs >= BROKEN_MS_MAX)
}

/** `encodeWorked` returns the text of the record. */
export function encodeWorked(worked: Worked): string {
  return `${JSON.stringify({ format: FORMAT, ...worked })}\n`
}

/** `decodeWorked` returns undefined for a record that is damaged, or of a newer release. Nothing is compared then. */
export function decodeWorked(text: string): Worked | undefined {
  try {
    const { format, ...worked } = JSON.parse(text)
    const isCard = (card: Card): boolean =>
      [card.name, card.address, card.device].every(one => typeof one === 'string')
    return format === FORMAT && ['a', 'b'].includes(worked.slot) && worked.cards.every(isCard)
      ? worked
      : undefined
  } catch {
    return undefined
  }
}
