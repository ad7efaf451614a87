import type { CompiledCloudConfig } from '../cloudconfig/compile.ts'
import type { KeysStep, Plan, Step } from '../plan/plan.ts'
import { isDrive, type SourceName } from '../source/source.ts'
import type { Metadata } from './metadata.ts'

export interface Applied extends Pick<CompiledCloudConfig, 'plan' | 'keyHolders' | 'preservesHostname'> {
  found: { source: SourceName }
}

const ORIGIN = { path: 'ssh_authorized_keys', line: 0, column: 0 }
const CLOUD_KEYS = 'cloud'

/**
 * Returns the platform's plan, as far as the configurations leave it. It comes first, and later plans override it.
 *
 * When the last key is removed in Proxmox, its user data has no `ssh_authorized_keys` at all. So a drive that speaks of
 * the default user starts from an empty set of keys.
 *
 * @param set name of the set of keys; without it, none is emptied
 */
export function platformPlan(steps: readonly Step[], applied: readonly Applied[], set?: string): Plan {
  const holders = applied.flatMap(({ found, keyHolders = [] }) => (isDrive(found.source) ? keyHolders : []))
  const emptied =
    set === undefined
      ? []
      : holders.map((user): KeysStep => ({ kind: 'keys', user, set, keys: [], origin: ORIGIN }))
  const keepsName = applied.some(({ preservesHostname }) => preservesHostname)
  return { steps: [...emptied, ...steps.filter(({ kind }) => kind !== 'hostname' || !keepsName)] }
}

/**
 * `withNameOf` returns the metadata for the configurations after `part`. A cloud-config without a hostname takes that
 * of the metadata, which must not undo the one of built-in user data.
 *
 * @param isNamed the machine has its name already
 */
export function withNameOf(part: Applied, isNamed: boolean, { hostname, ...rest }: Metadata): Metadata {
  const kept = isNamed || part.preservesHostname ? undefined : hostname
  const name = part.plan.steps.find(step => step.kind === 'hostname')?.name ?? kept
  return name === undefined ? rest : { ...rest, hostname: name }
}

/**
 * A cloud's keys are a set of their own, so that they and those of user data never replace each other. They go to `core`
 * and to the default user. The plan follows those of the configurations, which create that user.
 */
export function cloudKeysPlan(keys: string[] | undefined, applied: readonly Applied[]): Plan {
  if (keys === undefined) return { steps: [] }
  const users = new Set(['core', ...applied.flatMap(({ keyHolders = [] }) => keyHolders)])
  const origin = { ...ORIGIN, path: 'metadata' }
  return { steps: [...users].map(user => ({ kind: 'keys', user, set: CLOUD_KEYS, keys, origin })) }
}

/**
 * The keys of user data replace those of the OEM's, which is how a Vagrant box loses its well-known key. Beside a
 * NoCloud drive the OEM's configuration is the user's own, built into the image, and so the keys of both count.
 */
export function withOemKeys<Part extends Applied>(applied: readonly Part[]): Part[] {
  const oemSteps = applied.flatMap(({ found, plan }) => (found.source === 'OEM' ? plan.steps : []))
  const oemKeys = oemSteps.filter(step => step.kind === 'keys')
  const joined = (step: Step): Step => {
    if (step.kind !== 'keys') return step
    const same = oemKeys.find(({ user, set }) => user === step.user && set === step.set)
    return { ...step, keys: [...new Set([...(same?.keys ?? []), ...step.keys])] }
  }
  return applied.map(part =>
    part.found.source === 'NoCloud' ? { ...part, plan: { steps: part.plan.steps.map(joined) } } : part,
  )
}
