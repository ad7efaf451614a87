// What is done to a mesh: faults, and the commands of an operator who does not wait for them to pass.

import type { Command, Result } from '../../../daemons/mesh/core/commands.ts'
import { Violation } from '../../sim/check/violation.ts'
import { kill, powerOff, powerOn, setContainers, startDocker, wipe } from './machines.ts'
import type { Machine, MeshFault, World } from './world.ts'

type Act = (world: World, machine: Machine) => void

/** `freeAddress` draws from few addresses, so that machines often get one that another had. */
export function freeAddress(world: World): string {
  for (;;) {
    const address = `172.17.8.${1 + world.random.below(world.machines.length + 4)}`
    if (world.machines.every(machine => machine.address !== address)) return address
  }
}

/** `drain` changes a machine's containers, and checks what `wait` says about who has heard of it. */
export function drain(world: World, machine: Machine, then: (by: number) => void): void {
  setContainers(world, machine, [{ state: 'drained' }, ...machine.containers.slice(1)])
  const { version } = world
  const { daemon, key } = machine
  daemon?.command({ kind: 'wait', timeoutMs: 10_000 }, result => {
    if (result.kind !== 'heard') throw new Violation('drain', `${machine.name} got ${JSON.stringify(result)}`)
    const { by, missing } = result.heard
    for (const other of world.machines) {
      const seen = other.daemon && other.kernel!.view?.peers.find(peer => peer.key === key)?.report.version
      if (daemon.state.peers.has(other.key) && !missing.includes(other.name) && Number(seen) < version)
        throw new Violation(
          'drain',
          `${machine.name} says that ${other.name} has heard, which has an older report`,
        )
    }
    then(by)
  })
}

function note(world: World, machine: Machine, fault: MeshFault): void {
  world.faults.fired(fault)
  world.say(machine, fault)
}

function later(world: World, run: () => void): void {
  world.after(world.random.exponential(world.random.pick([1000, 10_000, 40_000])), undefined, run)
}

/** `reboot` does something to a machine while it is off. */
function reboot(fault: MeshFault, meanwhile: Act): Act {
  return (world, machine) => {
    note(world, machine, fault)
    powerOff(world, machine)
    meanwhile(world, machine)
    later(world, () => world.isRough && powerOn(world, machine))
  }
}

function restart(fault: MeshFault, meanwhile: Act): Act {
  return (world, machine) => {
    note(world, machine, fault)
    kill(machine)
    meanwhile(world, machine)
    later(world, () => world.isRough && powerOn(world, machine))
  }
}

function command(world: World, machine: Machine, fault: MeshFault, command: Command): void {
  if (machine.role !== 'member') return
  world.say(machine, JSON.stringify(command))
  machine.daemon?.command(command, result => {
    world.say(machine, `${command.kind}: ${result.kind === 'failed' ? result.message : 'done'}`)
    if (result.kind !== 'failed') world.faults.fired(fault)
    else if (result.message.startsWith('another change won')) world.faults.fired('change-lost')
    followUp(world, result)
  })
}

/** The operator deletes leases, and puts a new secret into the user-data of some machines. */
function followUp(world: World, result: Result): void {
  if (result.kind !== 'changed') return
  const { secret, removed } = result
  world.leases = world.leases.filter(lease => removed.every(member => member.key !== lease.key))
  if (secret === null) return
  for (const machine of world.members)
    if (world.random.chance(0.5)) machine.settings = { ...machine.settings, secret }
}

function newSecret(world: World, machine: Machine): void {
  command(world, machine, 'secret-changed', {
    kind: 'new-secret',
    secret: null,
    force: world.random.chance(0.7),
  })
}

function remove(world: World, machine: Machine): void {
  const victim = world.random.pick(world.machines)
  const { daemon } = machine
  if (daemon === undefined || machine.role !== 'member' || victim === machine || victim === world.machines[0])
    return
  // The operator names every record of the victim, also those of its lost disks.
  const records = daemon.state.roster.members.filter(member => member.name === victim.name)
  if (records.length === 0) return
  victim.role = 'removed'
  const keepSecret = world.random.chance(0.25)
  const names = records.length === 1 ? [victim.name] : records.map(member => member.addresses[0]!)
  command(world, machine, 'machine-removed', {
    kind: 'remove',
    names,
    keepSecret,
    force: world.random.chance(0.8),
  })
}

const loseDisk = reboot('disk-lost', wipe)

function split(world: World): void {
  const sides = world.random.between(1, 3)
  for (const machine of world.machines) machine.side = world.random.below(sides)
  world.say(undefined, `sides ${world.machines.map(machine => machine.side).join('')}`)
}

/** Each run takes some of these, so that rare combinations get their turn. */
export const ACTS: readonly Act[] = [
  split,
  world => {
    world.lossRate = world.random.pick([0, 0.02, 0.2, 0.5])
    world.say(undefined, `loss ${world.lossRate}`)
  },
  restart('daemon-killed', () => {}),
  restart('state-lost', (_, machine) => {
    machine.disk = undefined
  }),
  (world, machine) => {
    const { disk, key } = machine
    const restore = restart('state-restored', () => {
      machine.disk = disk
    })
    later(world, () => machine.key === key && world.isRough && restore(world, machine))
  },
  (world, machine) => {
    const { daemon } = machine
    if (daemon === undefined || daemon.paused) return
    note(world, machine, 'daemon-paused')
    daemon.paused = true
    later(world, () => daemon.ended || world.schedule.resume(daemon))
  },
  reboot('power-cut', () => {}),
  loseDisk,
  reboot('address-changed', (world, machine) => {
    machine.address = freeAddress(world)
  }),
  reboot('clock-jumped', (world, machine) => {
    machine.clockOffsetMs += world.random.pick([-1, -1, 1]) * 86_400_000
  }),
  (world, machine) => {
    note(world, machine, 'leases-lost')
    world.leases = []
  },
  (world, machine) => {
    if (machine.block === undefined) startDocker(world, machine)
    const states = ['healthy', 'healthy', 'starting', 'unhealthy'] as const
    setContainers(
      world,
      machine,
      Array.from({ length: world.random.below(4) }, () => ({ state: world.random.pick(states) })),
    )
  },
  (world, machine) => drain(world, machine, () => {}),
  newSecret,
  remove,
  // Two operators at once, on both sides of a split, and the victim tries a new key.
  (world, machine) => {
    split(world)
    remove(world, machine)
    for (const victim of world.machines)
      if (victim.role === 'removed' && world.random.chance(0.5)) loseDisk(world, victim)
    later(world, () => world.isRough && newSecret(world, world.random.pick(world.members)))
  },
  (world, machine) => {
    const name = `guest-${world.random.below(3)}`
    if (world.random.chance(0.7))
      command(world, machine, 'guest-added', { kind: 'guest', name, address: null, key: world.newKey() })
    else
      command(world, machine, 'machine-removed', {
        kind: 'remove',
        names: [name],
        keepSecret: false,
        force: false,
      })
  },
  (world, machine) => {
    const kind = world.random.pick(['allow', 'allow', 'disallow'] as const)
    command(world, machine, 'network-allowed', { kind, network: `10.0.${world.random.below(3)}.0/24` })
  },
  (world, machine) =>
    command(world, machine, 'cluster-closed', { kind: 'close', force: true, cluster: [], strangers: {} }),
]
