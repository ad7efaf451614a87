import { advance, isTooMany, limitOf } from './advance.ts'
import type { Group, Machine, Rollout, Stall, Tally } from './model.ts'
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
  if (next === 'halt') {
    const why = whyHalted(rollout, tally, members)
    const halted: Rollout = { ...rollout, state: 'halted', why, isSelfHalted: true }
    return { rollout: halted, news: { kind: 'halted', text: `halted: ${why}` } }
  }
  if (next === 'done') {
    const text =
      tally.good > 0
        ? `version ${version} runs on all machines that can have it`
        : `all machines that can have version ${version} run it or a higher one already`
    // Machines that join later get the version as in the last stage.
    return { rollout: { ...rollout, state: 'done', stage: stages.length - 1 }, news: { kind: 'done', text } }
  }
  const share = stages[stage + 1]!.permyriad / 100
  const text = `stage ${stage + 2} of ${stages.length} of version ${version} begins, for ${share} % of the machines`
  return { rollout: { ...rollout, stage: stage + 1, stageAt: now }, news: { kind: 'stage', text } }
}

function whyHalted({ version, excused }: Rollout, tally: Tally, members: Iterable<Machine>): string {
  const names: string[] = []
  let last = ''
  for (const { id, state, grant, alias, reason } of members) {
    if (grant?.rollout !== version || (state !== 'failed' && state !== 'silent')) continue
    names.push(alias || id)
    // Those whose state changed last come last.
    if (reason !== undefined) last = `; ${names.at(-1)} ${reason.text}`
  }
  const failed = tally.failed - excused
  const shown = named({ count: names.length, names: names.slice(-NAMES_MAX) })
  return `${failed} of ${failed + tally.good} machines failed with version ${version}: ${shown}${last}`
}

/** Ends the server's own halt, if it rested on the silence of a machine that never started the version. */
export function afterFalseAlarm(
  { rollout, policy }: Group,
  tally: Tally,
  { alias, id }: Machine,
): Turn | undefined {
  if (rollout?.state !== 'halted' || !rollout.isSelfHalted) return undefined
  if (isTooMany(tally.failed - rollout.excused, tally.good, limitOf(rollout, policy))) return undefined
  const { why: _, isSelfHalted: __, ...rest } = rollout
  const text = `the roll-out of ${rollout.version} goes on: ${alias || id} was only out of reach, and has not restarted`
  return { rollout: { ...rest, state: 'running' }, news: { kind: 'resumed', text } }
}

/** Returns the change when a stall begins, ends or has another cause. A new text alone is no event. */
export function afterStall(
  rollout: Rollout,
  found: Omit<Stall, 'since'> | undefined,
  now: number,
): Turn | undefined {
  const { stall, ...rest } = rollout
  const subject = `the roll-out of ${rollout.version}`
  if (found === undefined)
    return stall && { rollout: rest, news: { kind: 'moving', text: `${subject} moves again` } }
  if (stall?.cause === found.cause)
    return stall.text === found.text ? undefined : { rollout: { ...rest, stall: { ...stall, ...found } } }
  const stalled = { ...rest, stall: { ...found, since: stall?.since ?? now } }
  return { rollout: stalled, news: { kind: 'stalled', text: `${subject} is stalled: ${found.text}` } }
}
