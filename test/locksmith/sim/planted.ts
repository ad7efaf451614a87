import { decide, type Step } from '../../../daemons/locksmith/core/decide.ts'

/** Mistakes that locksmiths have made; a simulation that does not find them finds nothing. */
export const PLANTED: Readonly<Record<string, () => typeof decide>> = {
  // As the original does.
  'frees the lock when it starts': () => facts => {
    const { holding, boot } = facts
    if (holding !== undefined && holding.boot !== boot) return { do: 'free', holding, why: 'planted' }
    return decide(facts)
  },
  'restarts without asking the update agent': () => facts => decide({ ...facts, isUnconfirmed: false }),
  'restarts without a drain': () => facts => decide({ ...facts, isUndrained: false }),
  'frees the lock before the apps serve': () => facts =>
    decide({ ...facts, health: facts.health && { ...facts.health, missed: undefined } }),
  'takes the lock before it looks at the window': () => facts => {
    const step = decide({ ...facts, window: undefined })
    const isClosed = facts.window !== undefined && facts.window.leftMs === undefined
    if (!isClosed || !['reboot', 'warn'].includes(step.do)) return step
    return { do: 'wait', ms: 300_000, isTrying: false, why: 'planted' }
  },
  'notes that a version is bad after it has freed the lock': () => {
    let note: Step | undefined
    return facts => {
      if (note !== undefined && facts.holding === undefined) {
        const step = note
        note = undefined
        return step
      }
      const step = decide(facts)
      if (step.do !== 'note') return step
      note = step
      return { do: 'free', holding: step.holding, why: 'planted' }
    }
  },
}
