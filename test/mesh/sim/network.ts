// The wire between machines, and a model of WireGuard on it. Its times are those of the protocol's paper.

import type { Handshakes } from '../../../daemons/mesh/core/effects.ts'
import type { View } from '../../../daemons/mesh/core/types.ts'
import type { Kernel, Link, Machine, World } from './world.ts'

/** WireGuard repeats a handshake no sooner. */
export const HANDSHAKE_PAUSE_MS = 5000
const REKEY_MS = 120_000
/** Data that gets no answer for this long starts a handshake. */
const UNANSWERED_MS = 15_000

/** `listenerAt` finds the machine that gets a first packet to a host, and the address of that host. */
export function listenerAt(world: World, host: string): { machine: Machine; address: string } | undefined {
  for (const machine of world.machines) {
    if (machine.nat?.forward === host) return { machine, address: host }
    if (machine.address !== host && machine.name !== host) continue
    if (machine.nat === undefined) return { machine, address: machine.address }
    world.faults.fired('nat-blocked')
  }
  return undefined
}

/** `crosses` sends one packet over the wire. */
export function crosses(world: World, from: Machine, to: Machine): boolean {
  if (from.kernel === undefined || to.kernel === undefined) return false
  const fault =
    from.side !== to.side ? 'split' : world.random.chance(world.lossRate) ? 'packet-lost' : undefined
  if (fault !== undefined) world.faults.fired(fault)
  return fault === undefined
}

/** `tunnel` sends one packet to an address through WireGuard, and returns the machine that accepts it. */
export function tunnel(world: World, from: Machine, address: string): Machine | undefined {
  const link = from.kernel?.routes.get(address)
  if (link === undefined) return undefined
  if (world.nowMs >= (link.unansweredMs ?? Infinity) + UNANSWERED_MS || isOld(world, link))
    shakeHands(world, from, link)
  const to = targetOf(world, link)
  const back = to?.kernel?.links.get(from.kernel!.key)
  if (
    to === undefined ||
    link.session === undefined ||
    back?.session !== link.session ||
    !crosses(world, from, to)
  ) {
    link.unansweredMs ??= world.nowMs
    return undefined
  }
  link.unansweredMs = undefined
  return back.address === from.address && to.address === address ? to : undefined
}

/** `keepAlive` is WireGuard's timer: with a persistent keepalive, each link wants a session at all times. */
export function keepAlive(world: World, machine: Machine): void {
  for (const link of machine.kernel!.links.values()) if (isOld(world, link)) shakeHands(world, machine, link)
}

/** `configure` does to the kernel what the host does for an `apply`. */
export function configure(world: World, machine: Machine, view: View, reset: readonly string[]): void {
  const kernel = machine.kernel!
  const wanted = new Set(view.peers.map(peer => peer.key))
  for (const key of kernel.links.keys()) if (!wanted.has(key) || reset.includes(key)) kernel.links.delete(key)
  kernel.routes.clear()
  kernel.view = view
  for (const { key, address, endpoint, routed } of view.peers) {
    const link = kernel.links.get(key) ?? newLink(key)
    kernel.links.set(key, link)
    link.address = address
    if (routed) kernel.routes.set(address, link)
    if (endpoint === null || endpoint === link.endpoint) continue
    link.endpoint = endpoint
    link.roamed = undefined
    if (link.session === undefined) shakeHands(world, machine, link)
  }
}

/** `handshakesOf` is `wg show latest-handshakes`. */
export function handshakesOf({ links }: Kernel): Handshakes {
  return new Map(links.values().map(({ key, session }) => [key, session?.sinceMs ?? 0]))
}

function newLink(key: string): Link {
  return {
    key,
    address: '',
    endpoint: null,
    roamed: undefined,
    timestamp: -Infinity,
    session: undefined,
    triedMs: -Infinity,
    unansweredMs: undefined,
  }
}

function isOld(world: World, { session }: Link): boolean {
  return session === undefined || world.nowMs >= session.sinceMs + REKEY_MS
}

function targetOf(world: World, { roamed, endpoint }: Link): Machine | undefined {
  // After a restart a machine may have another address, and has another port at its router.
  if (roamed !== undefined) return roamed.machine.kernel === roamed.kernel ? roamed.machine : undefined
  return endpoint === null ? undefined : listenerAt(world, endpoint.split(':')[0]!)?.machine
}

function shakeHands(world: World, from: Machine, link: Link): void {
  if (world.nowMs < link.triedMs + HANDSHAKE_PAUSE_MS) return
  const to = targetOf(world, link)
  if (to === undefined) return
  link.triedMs = world.nowMs
  const kernel = from.kernel!
  const back = to.kernel?.key === link.key ? to.kernel.links.get(kernel.key) : undefined
  if (back === undefined || !crosses(world, from, to)) return
  const timestamp = world.nowMs + from.clockOffsetMs
  if (timestamp <= back.timestamp) {
    world.faults.fired('handshake-refused')
    return
  }
  back.timestamp = timestamp
  back.roamed = { machine: from, kernel }
  if (!crosses(world, to, from)) return
  const session = { sinceMs: world.nowMs }
  for (const end of [link, back]) Object.assign(end, { session, unansweredMs: undefined })
  kernel.greeted.add(link.key)
  to.kernel!.greeted.add(kernel.key)
}
