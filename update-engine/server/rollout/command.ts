import { UserError } from '#lib/errors.ts'
import { describeUnknown } from '../../release/fields.ts'
import { VERSION } from '../../release/version.ts'
import type { RolloutCommand } from '../api.ts'
import type { Fleet } from './fleet.ts'
import type { Group, Rollout } from './model.ts'

/** The maximum length of the reason that an operator gives for a command. */
const WHY_MAX = 500

/** A command that cannot be done. `field` names what is wrong in it. */
export class CommandError extends UserError {
  readonly field: string | undefined

  constructor(message: string, field?: string) {
    super(message)
    this.name = 'CommandError'
    this.field = field
  }
}

/** Reads a command. @throws CommandError for an invalid value, UserError for a key that it does not have */
export function readCommand(value: unknown): RolloutCommand {
  const given = (typeof value === 'object' && value !== null ? value : {}) as Record<string, unknown>
  const unknown = describeUnknown('key', Object.keys(given), ['action', 'version', 'why'])
  if (unknown !== undefined) throw new UserError(`the command: ${unknown}`)
  const { action, why, version } = given
  if (why !== undefined && (typeof why !== 'string' || why.length > WHY_MAX))
    throw new CommandError(`why must be a text of at most ${WHY_MAX} characters`, 'why')
  const reason = why === undefined ? {} : { why }
  if (action === 'target') {
    if (typeof version !== 'string' || !VERSION.test(version))
      throw new CommandError('version must be a version like 1.5.0', 'version')
    return { action, version, ...reason }
  }
  if (action !== 'pause' && action !== 'resume' && action !== 'halt')
    throw new CommandError('action must be pause, resume, halt or target', 'action')
  if (version !== undefined) throw new UserError(`the command: version applies to target, not to ${action}`)
  return { action, ...reason }
}

/**
 * Applies an operator's command to a roll-out.
 *
 * @param versions those that there are; undefined when this server has no releases and others give them out
 * @throws CommandError when it cannot be done
 */
export function command(
  fleet: Fleet,
  group: Group,
  wanted: RolloutCommand,
  versions: ReadonlyMap<string, unknown> | undefined,
  { who, now }: { who: string; now: number },
): void {
  if (wanted.action === 'target') {
    target(fleet, group, wanted, versions, { who, now })
    return
  }
  const { rollout } = group
  if (rollout === undefined) throw new CommandError(`group ${group.id} has no roll-out`, 'action')
  const { action, why } = wanted
  const { version } = rollout
  const said = why === undefined || why === '' ? '' : `: ${why}`
  const state = action === 'pause' ? 'paused' : action === 'halt' ? 'halted' : 'running'
  if (rollout.state === state)
    throw new CommandError(`the roll-out of ${version} is ${state} already`, 'action')
  if (state !== 'running') {
    const text = `${who} ${state} the roll-out of ${version}${said}`
    fleet.change(
      group,
      { ...rollout, state, why: why ? `${why} (${who})` : `${who} ${state} it` },
      { kind: state, text },
      now,
    )
    return
  }
  if (rollout.state === 'done') throw new CommandError(`the roll-out of ${version} is done`, 'action')
  const { why: _, ...rest } = rollout
  const excused = fleet.outlook(group, now)!.tally.failed
  const text = `${who} resumed the roll-out of ${version}${said}`
  fleet.change(group, { ...rest, state, excused, stageAt: now }, { kind: 'resumed', text }, now)
}

function target(
  fleet: Fleet,
  group: Group,
  { version, why }: { version: string; why?: string },
  versions: ReadonlyMap<string, unknown> | undefined,
  { who, now }: { who: string; now: number },
): void {
  if (versions !== undefined && !versions.has(version))
    throw new CommandError(`there is no release ${version} in the folders of this server`, 'version')
  // An operator who targets a version is assumed to know of its earlier failures and to have fixed the cause.
  fleet.forgive(group, version)
  const rollout: Rollout = {
    version,
    state: 'running',
    stages: group.policy.stages,
    stage: 0,
    startedAt: now,
    stageAt: now,
    goodAt: 0,
    excused: 0,
  }
  const text = `${who} began the roll-out of ${version}${why ? `: ${why}` : ''}`
  fleet.change(group, rollout, { kind: 'began', text }, now)
}
