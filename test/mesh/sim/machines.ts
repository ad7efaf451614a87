// What can be done to a machine: power, its daemon, and Docker.

import { addressOf, spanOf } from '../../../daemons/mesh/core/address.ts'
import { DEFAULTS } from '../../../daemons/mesh/core/settings.ts'
import { viewOf } from '../../../daemons/mesh/core/view.ts'
import { chooseBlock } from '../../../daemons/mesh/network/lease.ts'
import { meshPool } from '../../../daemons/mesh/network/pool.ts'
import { Daemon } from './daemon.ts'
import { HANDSHAKE_PAUSE_MS, keepAlive } from './network.ts'
import type { Container, Machine, World } from './world.ts'

const POOL = meshPool(DEFAULTS.range)

/** `powerOn` boots a machine, or starts its daemon if only that is missing. */
export function powerOn(world: World, machine: Machine): void {
  if (machine.kernel === undefined) {
    const kernel = {
      key: machine.key,
      links: new Map(),
      routes: new Map(),
      greeted: new Set<string>(),
      view: undefined,
    }
    machine.kernel = kernel
    world.owners.set(machine.key, machine)
    const timer = () => {
      if (machine.kernel !== kernel) return
      keepAlive(world, machine)
      world.after(HANDSHAKE_PAUSE_MS, undefined, timer)
    }
    timer()
  }
  if (machine.daemon !== undefined) return
  world.say(machine, `starts at ${machine.address} with ${machine.key.slice(0, 6)}`)
  machine.daemon = new Daemon(world, machine)
}

/** `kill` ends the daemon. The kernel stays as it is. */
export function kill(machine: Machine): void {
  const { daemon } = machine
  machine.daemon = undefined
  daemon?.end()
}

/** `powerOff` leaves only the disk. */
export function powerOff(world: World, machine: Machine): void {
  machine.kernel = undefined
  kill(machine)
  machine.block = undefined
  setContainers(world, machine, [])
}

/** `wipe` gives a machine that is off an empty disk. */
export function wipe(world: World, machine: Machine): void {
  machine.disk = undefined
  machine.key = world.newKey()
}

/** `startDocker` takes the saved block if the roster routes it, and else leases one. */
export function startDocker(world: World, machine: Machine): void {
  const { daemon, key, address } = machine
  if (daemon === undefined || daemon.paused) return
  const { self, peers } = viewOf(daemon.state)
  const block =
    self.block ??
    chooseBlock(POOL, world.leases, { key, address, saved: self.claimed ?? undefined, peers }, 0)!
  if (!world.leases.some(lease => lease.block === block))
    world.leases.push({ block, address, key, index: 0, expires: false })
  machine.block = block
  daemon.give({ kind: 'block', block })
  setContainers(world, machine, machine.containers)
}

/** `containerAddress` is the address of a machine's container. */
export function containerAddress({ block }: Machine, index: number): string {
  return addressOf(spanOf(block!).first + 2 + index)
}

/** `setContainers` runs these containers, all named `web`, if Docker has a block. */
export function setContainers(world: World, machine: Machine, containers: readonly Container[]): void {
  machine.containers = machine.block === undefined ? [] : containers
  const instances = machine.containers.map(({ state }, index) => ({
    names: ['web'],
    address: containerAddress(machine, index),
    port: null,
    network: 'bridge',
    container: String(index).padStart(64, '0'),
    state,
  }))
  machine.report = { instances, version: ++world.version }
  machine.daemon?.give({ kind: 'report', report: machine.report })
}
