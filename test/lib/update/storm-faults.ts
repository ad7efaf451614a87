import { compareVersions } from '../../../update-engine/release/version.ts'
import type { Actor, Storm } from './storm.ts'

const MINUTE = 60_000
const HOUR = 60 * MINUTE

/** A fault tries to happen, and returns whether it did. */
type Fault = (storm: Storm, actor: Actor) => boolean

/** Ailments last for a while, and count as fired only when a request runs into them. */
export const AILMENTS = ['badMirror', 'staleMirror', 'fullDisk', 'wrongClock', 'outOfReach'] as const

const ail =
  (ailment: (typeof AILMENTS)[number]): Fault =>
  (storm, actor) => {
    const until = storm.now + storm.pick([HOUR, 6 * HOUR, 40 * HOUR])
    const isCommon = ailment !== 'outOfReach' && storm.random() < 0.3
    for (const one of isCommon ? storm.actors : [storm.foremost() ?? actor]) one.ailments.set(ailment, until)
    return false
  }

/** Runs `act` on a machine for which `fits` holds. */
const onSome =
  (fits: (actor: Actor) => boolean, act: (actor: Actor, storm: Storm) => void): Fault =>
  storm => {
    const fitting = storm.actors.filter(actor => !actor.isRetired && fits(actor))
    if (fitting.length > 0) act(storm.pick(fitting), storm)
    return fitting.length > 0
  }

/** What happens to a fleet in a storm, by name. */
export const FAULTS: Readonly<Record<string, Fault>> = {
  ...Object.fromEntries(AILMENTS.map(ailment => [ailment, ail(ailment)])),
  pause: storm => storm.order({ action: 'pause' }),
  halt: storm => storm.order({ action: 'halt' }),
  revoke: storm => storm.revoke(storm.server.rollout?.version),
  newVersion: storm => storm.giveOutNext(),
  reset: onSome(
    ({ machine }) => machine.waiting !== undefined,
    (actor, storm) => {
      if (!actor.machine.isOld) actor.left.add(actor.machine.waiting!)
      actor.machine.reset()
      if (storm.random() < 0.5) storm.boot(actor)
    },
  ),
  goBack: onSome(
    ({ machine }) => machine.other !== undefined && machine.waiting === undefined,
    ({ machine, left }) => {
      const version = machine.running
      machine.goBack()
      if (!machine.isOld) left.add(version)
    },
  ),
  retry: onSome(
    ({ machine, left }) => left.size > 0 && !machine.isOld && machine.waiting === undefined,
    ({ machine, left }) => {
      const target = [...left].at(-1)!
      left.delete(target)
      machine.check({ isOnDemand: true, retries: true, target })
      if (machine.waiting !== target) left.add(target)
    },
  ),
  onDemand: onSome(
    () => true,
    ({ machine }) => machine.check({ isOnDemand: true }),
  ),
  powerCut: onSome(
    () => true,
    (actor, storm) => storm.boot(actor),
  ),
  pin: onSome(
    ({ machine }) => machine.waiting === undefined,
    ({ machine }) => {
      machine.pin = machine.pin === undefined ? machine.running : undefined
    },
  ),
  retire: (storm, other) => {
    const actor = storm.foremost() ?? other
    if (actor.isRetired || storm.actors.filter(({ isRetired }) => !isRetired).length < 3) return false
    actor.isRetired = true
    return true
  },
  remove: (storm, { machine }) =>
    storm.isUp && storm.server.fleet.remove([machine.id], 'anna', storm.server.now) > 0,
  join: storm => storm.add() !== undefined,
  clone: (storm, { machine }) =>
    storm.actors.length > 4 &&
    compareVersions(machine.running, '1.0.0') === 0 &&
    storm.add(machine.id) !== undefined,
  serverDown: storm => {
    storm.downUntil = storm.now + storm.pick([MINUTE, 2 * HOUR, 30 * HOUR])
    return true
  },
  serverCutOff: storm => {
    storm.cutOffUntil = storm.now + storm.pick([20 * MINUTE, 5 * HOUR])
    return true
  },
  serverClock: storm => {
    storm.server.offsetMs =
      storm.server.offsetMs === 0 ? storm.pick([HOUR, -HOUR, 720 * HOUR, -720 * HOUR]) : 0
    storm.judge.disturbed()
    return true
  },
}
