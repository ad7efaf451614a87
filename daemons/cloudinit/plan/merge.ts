import type { Plan, Step } from './plan.ts'

/**
 * `mergePlans` joins plans in order. A later step replaces an earlier one for the same thing: a machine has one name,
 * and a unit that is written twice would be changed twice at every boot.
 */
export function mergePlans(plans: readonly Plan[]): Plan {
  const last = new Map<string, Step>()
  const steps = plans.flatMap(plan => plan.steps)
  for (const step of steps) {
    const key = keyOf(step)
    if (key !== undefined) last.set(key, step)
  }
  return {
    steps: steps.filter(step => {
      const key = keyOf(step)
      return key === undefined || last.get(key) === step
    }),
  }
}

/** `keyOf` returns the key by which steps replace each other, or undefined for steps that accumulate. */
function keyOf(step: Step): string | undefined {
  switch (step.kind) {
    case 'hostname':
    case 'kernel-arguments':
    case 'encrypted-state':
      return step.kind
    case 'file':
      return step.append.length > 0 ? undefined : `path ${step.path}`
    case 'directory':
    case 'link':
      return `path ${step.path}`
    case 'keys':
      return `keys ${step.user} ${step.set}`
    default:
      return undefined
  }
}
