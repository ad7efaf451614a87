import { fieldsIn } from '#lib/object.ts'

/** `AppliedState` records the configurations that were applied, in `applied.json` of the workspace. */
export interface AppliedState {
  version: 1
  /** SHA-256 of configurations that apply once only (Ignition, and `once: true`), in hexadecimal. */
  once: string[]
}

/** Configurations of a machine change rarely; those of long ago are forgotten first. */
const ONCE_MAX = 100

export const NO_STATE: AppliedState = { version: 1, once: [] }

/** `parseState` treats a damaged state as empty. At worst, a configuration is then applied again. */
export function parseState(text: string | undefined): AppliedState {
  const { once } = fieldsIn(text ?? '')
  return Array.isArray(once)
    ? { version: 1, once: once.filter(digest => typeof digest === 'string') }
    : NO_STATE
}

/** The state after another configuration. */
export function withApplied(state: AppliedState, digest: string): AppliedState {
  if (state.once.includes(digest)) return state
  return { version: 1, once: [...state.once, digest].slice(-ONCE_MAX) }
}

/**
 * `hostnameMark` returns the entry of `once` which says that a configuration has written /etc/hostname. The platform's
 * name must not replace it at later boots, when the parts that the configuration refers to are not fetched.
 */
export function hostnameMark(digest: string): string {
  return `${digest} hostname`
}

/** The text of the file. */
export function formatState(state: AppliedState): string {
  return `${JSON.stringify(state)}\n`
}
