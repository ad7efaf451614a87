import { Fields, SHA256 } from '../release/fields.ts'
import { VERSION } from '../release/version.ts'
import type { SlotName } from '../slots/state.ts'
import type { Installed } from './judgement.ts'

/** The agent remembers this many failed versions, since they may be offered again. */
const FAILED_MAX = 32

/** A version that fell back, and why. */
export interface Failed {
  version: string
  at: string
  reason: string
}

/**
 * `Memory` holds the agent's persistent state, in `state.json`. The boot partition is the authority on slots, so every
 * value here must be harmless whatever the disk holds.
 */
export interface Memory {
  /** The highest rollback index of a version that was good here. */
  rollbackIndex: number
  installed: Installed | undefined
  failed: Failed[]
  /** Timestamp of the last outcome that was reported to the update server. */
  told?: string
}

/** `NO_MEMORY` describes a machine that has never been updated. */
export const NO_MEMORY: Memory = { rollbackIndex: 0, installed: undefined, failed: [] }

/** `decodeMemory` parses `state.json`. @throws UserError */
export function decodeMemory(text: string, what: string): Memory {
  let value: unknown
  try {
    value = JSON.parse(text)
  } catch {
    value = undefined // Refused below.
  }
  const fields = new Fields(value, what)
  return {
    rollbackIndex: fields.integer('rollbackIndex', 0),
    installed: fields.has('installed') ? readInstalled(fields.object('installed')) : undefined,
    ...(fields.has('told') ? { told: fields.time('told') } : {}),
    failed: fields.list('failed', FAILED_MAX, (item, where) => {
      const one = new Fields(item, where)
      return {
        version: one.text('version', VERSION, 'a version'),
        at: one.time('at'),
        reason: one.text('reason', /^/, 'a text'),
      }
    }),
  }
}

function readInstalled(fields: Fields): Installed {
  return {
    version: fields.text('version', VERSION, 'a version'),
    slot: fields.text('slot', /^[ab]$/, 'a or b') as SlotName,
    rootHash: fields.text('rootHash', SHA256, 'a hash'),
    rollbackIndex: fields.integer('rollbackIndex', 0),
    at: fields.time('at'),
    ...(fields.has('previous') ? { previous: fields.text('previous', VERSION, 'a version') } : {}),
  }
}

/** The text of `state.json`. */
export function encodeMemory(memory: Memory): string {
  return `${JSON.stringify(memory, undefined, 2)}\n`
}

/** Notes a failure; the oldest ones are forgotten. */
export function withFailed(memory: Memory, failed: Failed): Memory {
  const others = memory.failed.filter(({ version }) => version !== failed.version)
  return { ...memory, installed: undefined, failed: [...others, failed].slice(-FAILED_MAX) }
}
