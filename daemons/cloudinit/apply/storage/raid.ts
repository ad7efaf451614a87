import { UserError } from '#lib/errors.ts'
import type { RaidStep } from '../../plan/plan.ts'
import { describeHeld, type Held } from '../wipes.ts'

export interface Member {
  name: string
  /** Absent if the device is missing. */
  held: Held | undefined
  /** Its partition is wiped in this run. */
  isGivenUp: boolean
  /** From its superblock, where that can be read. */
  shape?: { level: string; active: number } | undefined
}

/** `own` are the members of the existing array; without any it is made. `fresh` are overwritten. */
export interface ArrayVerdict<T> {
  own: T[]
  fresh: T[]
}

export const RAID_MEMBER = 'linux_raid_member'

/** `judgeArray` keeps an array of this name, level and size, and overwrites only blank or wiped devices. @throws UserError */
export function judgeArray<T extends Member>(step: RaidStep, members: readonly T[]): ArrayVerdict<T> {
  const active = step.devices.length - step.spares
  // The label is HOST:NAME. Superblocks of version 0.90 have none.
  const isNamed = ({ held }: T) =>
    held?.type === RAID_MEMBER && (held.label ?? step.name).split(':').at(-1) === step.name
  const fits = ({ shape }: T) =>
    shape === undefined || (shape.level === step.level && shape.active === active)
  const own = members.filter(one => isNamed(one) && fits(one))
  const stranger = own.find(one => one.held!.uuid !== own[0]!.held!.uuid)
  if (stranger !== undefined)
    throw new UserError(
      `${own[0]!.name} and ${stranger.name} belong to two arrays named ${step.name}`,
      'erase the wrong one with wipefs --all',
    )
  const fresh = members.filter(one => one.held !== undefined && !own.includes(one))
  const used = fresh.find(one => one.held!.type !== undefined && !one.isGivenUp)
  if (used === undefined) return { own, fresh }
  if (isNamed(used))
    throw new UserError(
      `${step.name} is a ${used.shape!.level} of ${used.shape!.active} devices`,
      'correct the entry, or reshape the array with mdadm --grow',
    )
  throw new UserError(
    `${used.name} holds ${describeHeld(used.held!)}`,
    'check the name of the device, or erase it with wipefs --all',
  )
}

/** `createWords` returns the arguments of mdadm. With the home host `any`, the array keeps its name on every machine. */
export function createWords({ name, level, spares, options }: RaidStep, nodes: readonly string[]): string[] {
  return [
    ...['--create', `/dev/md/${name}`, '--force', '--run', '--homehost', 'any', '--level', level],
    ...[
      '--raid-devices',
      `${nodes.length - spares}`,
      ...(spares > 0 ? ['--spare-devices', `${spares}`] : []),
    ],
    ...options,
    ...nodes,
  ]
}
