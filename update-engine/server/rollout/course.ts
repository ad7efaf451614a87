import { advance, isTooMany, limitOf } from './advance.ts'
import { type Group, type Machine, type Rollout, type Stall, SUSPECTS_MAX, type Tally } from './model.ts'
import { named } from './stall.ts'

const NAMES_MAX = 5

/** A change that a roll-out makes by itself, and the event that tells of it. */
export interface Turn {
  rollout: Rollout
  news?: { kind: 'stage' | 'halted' | 'done' | 'resumed' | 'stalled' | 'moving'; text: string }
}

/** Returns the halt, the next stage or the end that is due. `members` is read only for a halt. */
export function nextTurn(
  group: Group,
  tally: Tally,
  members: Iterable<Machine>,
  now: number,
): Turn | undefined {
  const rollout = group.rollout!
  const { version, stage, stages } = rollout
  const next = advance(rollout, tally, group.policy, now)
  if (next === undefined) return undefined
  if (next === 'halt') return halt(group, tally, members)
  if (next === 'done') {
    const text =
      tally.good > 0
        ? `version ${version} runs on all eligible machines`
        : `all eligible machines already run version ${version} or later`
    // Machines that join later get the version as in the last stage.
    return { rollout: { ...rollout, state: 'done', stage: stages.length - 1 }, news: { kind: 'done', text } }
  }
  const share = stages[stage + 1]!.permyriad / 100
  const text = `stage ${stage + 2} of ${stages.length} of version ${version} begins, for ${share} % of the machines`
  return { rollout: { ...rollout, stage: stage + 1, stageAt: now }, news: { kind: 'stage', text } }
}

function halt(group: Group, tally: Tally, members: Iterable<Machine>): Turn {
  const rollout = group.rollout!
  const { version, excused } = rollout
  // Those whose state changed last come last.
  const lost = [...members].filter(
    ({ state, grant }) => grant?.rollout === version && (state === 'failed' || state === 'silent'),
  )
  const names = lost.slice(-NAMES_MAX).map(({ alias, id }) => alias || id)
  const reason = lost.at(-1)?.reason
  const last = reason === undefined ? '' : `; ${names.at(-1)} ${reason.text}`
  const failed = tally.failed - excused
  const why = `${failed} of ${failed + tally.good} machines failed with version ${version}: ${named({ count: lost.length, names })}${last}`
  const halted: Rollout = { ...rollout, state: 'halted', why, isSelfHalted: true }
  const suspects = lost.filter(({ state }) => state === 'silent').map(({ id }) => id)
  const isProved = isTooMany(failed - suspects.length, tally.good, limitOf(rollout, group.policy))
  if (!isProved && suspects.length <= SUSPECTS_MAX) halted.suspects = suspects
  return { rollout: halted, news: { kind: 'halted', text: `halted: ${why}` } }
}

/** A silent machine has turned up without having started the version. The last of the suspects ends the halt. */
export function afterFalseAlarm(
  { rollout, policy }: Group,
  tally: Tally,
  { alias, id }: Machine,
): Turn | undefined {
  if (rollout?.state !== 'halted' || !rollout.suspects?.includes(id)) return undefined
  const suspects = rollout.suspects.filter(one => one !== id)
  if (suspects.length > 0 || isTooMany(tally.failed - rollout.excused, tally.good, limitOf(rollout, policy)))
    return { rollout: { ...rollout, suspects } }
  const { why: _, isSelfHalted: __, suspects: ___, ...rest } = rollout
  const text = `the roll-out of ${rollout.version} continues: ${alias || id} was only unreachable, and has not restarted`
  return { rollout: { ...rest, state: 'running' }, news: { kind: 'resumed', text } }
}

/** Returns the change when a stall begins, ends or has another cause. A new text alone is not an event. */
export function afterStall(
  rollout: Rollout,
  found: Omit<Stall, 'since'> | undefined,
  now: number,
): Turn | undefined {
  const { stall, ...rest } = rollout
  const subject = `the roll-out of ${rollout.version}`
  if (found === undefined)
    return stall && { rollout: rest, news: { kind: 'moving', text: `${subject} is no longer stalled` } }
  if (stall?.cause === found.cause)
    return stall.text === found.text ? undefined : { rollout: { ...rest, stall: { ...stall, ...found } } }
  const stalled = { ...rest, stall: { ...found, since: stall?.since ?? now } }
  return { rollout: stalled, news: { kind: 'stalled', text: `${subject} is stalled: ${found.text}` } }
}
