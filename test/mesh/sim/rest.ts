// What must hold once the faults have ended, and what a mesh that is well must do in time.

import { compareEpochs } from '../../../daemons/mesh/core/merge.ts'
import { isUp, type Roster, type View } from '../../../daemons/mesh/core/types.ts'
import { Directory } from '../../../daemons/mesh/names/directory.ts'
import { Machines } from '../../../daemons/mesh/names/machines.ts'
import { Violation } from '../../sim/check/violation.ts'
import { textOf } from './judge.ts'
import { containerAddress, kill, powerOff, powerOn, setContainers, startDocker, wipe } from './machines.ts'
import { drain } from './nemesis.ts'
import { listenerAt } from './network.ts'
import type { Machine, World } from './world.ts'

/** Knocks are up to a minute apart, and a member may have two wrong doors before the right one. */
const HEALING_MS = 300_000
const ROUNDS_MAX = 4
/** A poll's timeout and a probe's, with a margin. */
const DOWN_MS = 15_000
/** A change reaches all by way of the hub, and each may have just sent a roster. */
const SPREAD_MS = 4000

/** `heal` ends all faults. If the secret has changed, an operator helps the machines that are locked out. */
export function heal(world: World): void {
  world.say(undefined, 'healing')
  world.isRough = false
  world.lossRate = 0
  for (const machine of world.machines) {
    machine.side = 0
    if (machine.daemon?.paused) world.schedule.resume(machine.daemon)
    powerOn(world, machine)
  }
  // Until then a machine may take another for up that has restarted, and a command may be under way.
  world.pass(DOWN_MS)
  for (let round = 0; !settles(world, HEALING_MS); round++) {
    judgeTunnels(world)
    const secrets = new Set(world.members.map(machine => rosterOf(machine).secret))
    if (secrets.size === 1 || round === ROUNDS_MAX) throw new Violation('healing', troubleOf(world)!)
    world.faults.fired('locked-out')
    const { secret } = world.members.map(rosterOf).sort(compareEpochs).at(-1)!
    for (const machine of world.members.filter(machine => rosterOf(machine).secret !== secret)) {
      kill(machine)
      machine.settings = { ...machine.settings, secret }
      // The user-data is not enough for a machine that can reach none of those who have its secret.
      if (round > 0) machine.disk = undefined
      powerOn(world, machine)
    }
  }
  for (const machine of world.machines) if (machine.role !== 'member') powerOff(world, machine)
  world.pass(DOWN_MS)
}

/** `judgeNames`: each block has one owner, and the answers are the healthy instances that can be reached. */
export function judgeNames(world: World): void {
  const { members } = world
  for (let round = 0; round < ROUNDS_MAX; round++) {
    const lacking = members.filter(machine => viewOf(machine).self.block !== machine.block)
    for (const machine of lacking) startDocker(world, machine)
    if (lacking.length > 0) world.pass(SPREAD_MS)
  }
  for (const machine of members.filter(() => world.random.chance(3 / members.length)))
    setContainers(world, machine, [{ state: 'healthy' }, { state: 'starting' }])
  world.pass(SPREAD_MS)
  if (new Set(members.map(machine => machine.block)).size < members.length)
    throw new Violation('blocks', 'two machines run Docker with one block')
  for (const machine of members) {
    const view = viewOf(machine)
    for (const { name, key, block } of members) {
      if ([view.self, ...view.peers].find(member => member.key === key)?.block !== block)
        throw new Violation('blocks', `${machine.name} does not route ${block} to ${name}`)
    }
    const directory = new Directory()
    directory.update(new Machines(line => world.say(machine, line)).of(view))
    const found = (directory.find('web')?.addresses ?? [])
      .map(({ address }) => address)
      .sort()
      .join(' ')
    const wanted = members
      .filter(other => other === machine || canMeet(machine, other))
      .flatMap(healthyOf)
      .sort()
      .join(' ')
    if (found !== wanted)
      throw new Violation('answers', `${machine.name} answers "${found}", not "${wanted}"`)
  }
}

/** Each trial does one thing to a mesh that is well. */
export const TRIALS: readonly ((world: World, machine: Machine) => void)[] = [
  (world, machine) => {
    let heardBy = 0
    drain(world, machine, by => {
      heardBy = by
    })
    world.pass(1000)
    const wanted = 1 + reachedBy(world, machine).length
    if (heardBy !== wanted)
      throw new Violation('calm drain', `${heardBy} of ${wanted} have heard ${machine.name} within 1 s`)
  },
  (world, machine) => {
    world.say(machine, 'its daemon stops')
    kill(machine)
    const isMissed = () => reachedBy(world, machine).some(other => !sees(other, machine))
    if (world.passUntil(isMissed, DOWN_MS))
      throw new Violation('calm stop', `${machine.name} counts as down without its daemon`)
    powerOn(world, machine)
    mustSettle(world, 'calm stop', DOWN_MS)
  },
  (world, machine) => {
    const [hub] = world.machines
    world.say(machine, 'it restarts with an empty disk')
    machine.settings = { ...machine.settings, secret: rosterOf(machine).secret }
    powerOff(world, machine)
    wipe(world, machine)
    powerOn(world, machine)
    world.passUntil(() => machine.daemon!.readyWith !== undefined, 35_000)
    const hasTunnel = machine.daemon!.readyWith?.peers.some(peer => peer.key === hub!.key && isUp(peer.state))
    if (machine !== hub && !hasTunnel)
      throw new Violation('calm ready', `${machine.name} lets etcd start without a tunnel to its seed`)
    mustSettle(world, 'calm disk', 60_000)
  },
  (world, machine) => {
    world.say(machine, 'it restarts with its clock set back')
    powerOff(world, machine)
    machine.clockOffsetMs -= 86_400_000
    powerOn(world, machine)
    world.pass(DOWN_MS)
    mustSettle(world, 'calm clock', 90_000)
  },
  (world, machine) => {
    world.say(machine, 'it changes the secret while another is off')
    const away = world.random.pick(world.members)
    if (away === machine || away === world.machines[0]) return
    powerOff(world, away)
    machine.daemon!.command({ kind: 'new-secret', secret: null, force: true }, () => {})
    world.pass(DOWN_MS)
    away.clockOffsetMs -= world.random.below(2) * 86_400_000
    powerOn(world, away)
    if (!settles(world, 100_000)) judgeTunnels(world)
  },
  (world, machine) => {
    const [hub, ...others] = world.members
    const victim = others.find(other => other !== machine)
    if (machine === hub || victim === undefined) return
    world.say(
      machine,
      `it removes ${victim.name} while it is cut off; the victim joins again, and the hub changes the secret`,
    )
    machine.side = 1
    victim.settings = { ...victim.settings, secret: rosterOf(victim).secret }
    victim.role = 'removed'
    const names = rosterOf(machine).members.flatMap(({ name, addresses }) =>
      name === victim.name ? addresses : [],
    )
    machine.daemon!.command({ kind: 'remove', names, keepSecret: false, force: true }, () => {})
    powerOff(world, victim)
    wipe(world, victim)
    powerOn(world, victim)
    world.pass(20_000)
    hub!.daemon!.command({ kind: 'new-secret', secret: null, force: true }, () => {})
    world.pass(1000)
    heal(world)
  },
]

function mustSettle(world: World, checker: string, msMax: number): void {
  if (!settles(world, msMax)) throw new Violation(checker, troubleOf(world)!)
}

function settles(world: World, msMax: number): boolean {
  return world.passUntil(() => troubleOf(world) === undefined, msMax)
}

function troubleOf(world: World): string | undefined {
  const { members } = world
  const starting = members.find(machine => machine.daemon!.readyWith === undefined)
  if (starting !== undefined) return `${starting.name} is not ready`
  for (const machine of members) {
    if (textOf(rosterOf(machine)) !== textOf(rosterOf(members[0]!)))
      return `the rosters of ${machine.name} and ${members[0]!.name} differ`
    const missed = reachedBy(world, machine).find(other => !sees(machine, other))
    if (missed !== undefined) return `${machine.name} does not see ${missed.name} up`
  }
  return undefined
}

/** `judgeTunnels`: two machines that know one another need no secret, if one knows where the other is. */
function judgeTunnels(world: World): void {
  const knows = (one: Machine, { key, address }: Machine) =>
    rosterOf(one).members.some(member => member.key === key && member.addresses[0] === address)
  for (const one of world.members) {
    for (const other of reachedBy(world, one)) {
      const host = one.disk!.endpoints[other.key]?.split(':')[0] ?? ''
      if (!knows(one, other) || !knows(other, one) || listenerAt(world, host)?.machine !== other) continue
      const [mine, theirs] = [rosterOf(one), rosterOf(other)]
      if (mine.epoch === 0 && theirs.epoch === 0 && mine.secret !== theirs.secret) continue
      if (!sees(one, other) || mine.secret !== theirs.secret)
        throw new Violation('tunnel', `${one.name} knows where ${other.name} is, but they have not met`)
    }
  }
}

function healthyOf(machine: Machine): string[] {
  return machine.containers.flatMap(({ state }, index) =>
    state === 'healthy' ? containerAddress(machine, index) : [],
  )
}

function canMeet(one: Machine, other: Machine): boolean {
  return [one, other].some(({ nat }) => nat === undefined || nat.forward !== undefined)
}

function reachedBy(world: World, machine: Machine): Machine[] {
  return world.members.filter(other => other !== machine && canMeet(machine, other))
}

function sees(one: Machine, other: Machine): boolean {
  return viewOf(one).peers.some(peer => peer.key === other.key && isUp(peer.state))
}

function rosterOf(machine: Machine): Roster {
  return machine.disk!.roster
}

function viewOf(machine: Machine): View {
  return machine.kernel!.view!
}
