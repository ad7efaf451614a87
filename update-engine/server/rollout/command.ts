import { UserError } from '#lib/errors.ts'
import { describeUnknown } from '../../release/fields.ts'
import { compareVersions, VERSION } from '../../release/version.ts'
import type { BackCommand, RolloutCommand } from '../api.ts'
import type { Fleet } from './fleet.ts'
import { LIVE_MS } from './hearing.ts'
import { type Group, type Machine, orderable, type Rollout } from './model.ts'
import { passedBefore } from './passed.ts'
import { productOfGroup } from './product.ts'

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
export function readCommand(value: unknown): RolloutCommand | BackCommand {
  const given = (typeof value === 'object' && value !== null ? value : {}) as Record<string, unknown>
  const unknown = describeUnknown('key', Object.keys(given), ['action', 'version', 'why'])
  if (unknown !== undefined) throw new UserError(`the command: ${unknown}`)
  const { action, why, version } = given
  if (why !== undefined && (typeof why !== 'string' || why.length > WHY_MAX))
    throw new CommandError(`why must be a string of at most ${WHY_MAX} characters`, 'why')
  const reason = why === undefined ? {} : { why }
  if (action === 'back' && version === undefined) return { action, ...reason }
  if (action === 'target' || action === 'back') {
    if (typeof version !== 'string' || !VERSION.test(version))
      throw new CommandError('version must be a version like 1.5.0', 'version')
    return { action, version, ...reason }
  }
  if (action !== 'pause' && action !== 'resume' && action !== 'halt')
    throw new CommandError('action must be pause, resume, halt, target or back', 'action')
  if (version !== undefined)
    throw new UserError(`the command: version applies to target and back, not to ${action}`)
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
  wanted: RolloutCommand | BackCommand,
  versions: ReadonlyMap<string, unknown> | undefined,
  { who, now }: { who: string; now: number },
): void {
  if (wanted.action === 'target' || wanted.action === 'back') {
    const version = versionOf(group, wanted)!
    if (versions !== undefined && !versions.has(version))
      throw new CommandError(`there is no release ${version} on this server`, 'version')
    begin(fleet, group, { ...wanted, version }, { who, now })
    return
  }
  if (group.rollout === undefined) throw new CommandError(`group ${group.id} has no roll-out`, 'action')
  const { isSelfHalted, suspects: _suspects, ...rollout } = group.rollout
  const { action, why } = wanted
  const { version } = rollout
  const said = why === undefined || why === '' ? '' : `: ${why}`
  const state = action === 'pause' ? 'paused' : action === 'halt' ? 'halted' : 'running'
  // A person may confirm the server's own halt, which then no longer ends by itself.
  if (rollout.state === state && !isSelfHalted)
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

/** The version that a command gives out, if any. @throws CommandError when the version before is not known */
export function versionOf({ id, rollout }: Group, wanted: RolloutCommand | BackCommand): string | undefined {
  if (wanted.action !== 'back') return wanted.action === 'target' ? wanted.version : undefined
  const version = wanted.version ?? rollout?.before
  if (version === undefined)
    throw new CommandError(`the version that group ${id} ran before is not known; name it`, 'version')
  return version
}

function begin(
  fleet: Fleet,
  group: Group,
  { action, version, why }: { action: string; version: string; why?: string },
  { who, now }: { who: string; now: number },
): void {
  const isBack = action === 'back'
  if (isBack) checkBack(fleet, group, version)
  const members = [...fleet.count(group.id).machines].map(one => fleet.machines.get(one)!)
  const good = fleet.outlook(group, now)?.tally.good ?? 0
  const passed = isBack ? undefined : passedBefore(version, group.rollout, { good, members })
  // An operator who targets a version is assumed to know of its earlier failures and to have fixed the cause.
  fleet.forgive(group, version)
  const rollout: Rollout = {
    version,
    state: 'running',
    // Machines have run the version before, and each hour of a stage would be an hour with the one that is given up.
    stages: isBack ? [{ permyriad: 10_000, soakMinutes: 0 }] : group.policy.stages,
    stage: 0,
    startedAt: now,
    stageAt: now,
    goodAt: 0,
    excused: 0,
    ...(passed !== undefined && { passed }),
  }
  const before = group.rollout?.version === version ? group.rollout.before : commonestBelow(members, version)
  if (isBack) rollout.isBack = true
  else if (before !== undefined) rollout.before = before
  const what = isBack ? `began to roll the group back to ${version}` : `began the roll-out of ${version}`
  fleet.change(group, rollout, { kind: 'began', text: `${who} ${what}${why ? `: ${why}` : ''}` }, now)
}

function checkBack(fleet: Fleet, { id, rollout }: Group, version: string): void {
  if (productOfGroup(id) !== 'orlop')
    throw new CommandError(`only Orlop's machines can be rolled back, not those of group ${id}`, 'action')
  const known = [...fleet.count(id).versions.keys(), rollout?.version ?? '']
  if (!known.some(one => compareVersions(orderable(one), version) > 0))
    throw new CommandError(`group ${id} has no version above ${version} to roll back from`, 'version')
}

/** The version below `version` that most machines run, not counting retired ones. */
function commonestBelow(members: readonly Machine[], version: string): string | undefined {
  const latest = members.reduce((time, { lastSeen }) => Math.max(time, lastSeen), 0)
  const live = members.filter(({ lastSeen }) => latest - lastSeen < LIVE_MS)
  const below = [...Map.groupBy(live, one => one.version)].filter(
    ([one]) => VERSION.test(one) && compareVersions(one, version) < 0,
  )
  return below.toSorted(
    ([a, some], [b, others]) => others.length - some.length || compareVersions(b, a),
  )[0]?.[0]
}
