import { jsonIn } from '#lib/object.ts'
import { Fields, SHA256 } from '../release/fields.ts'
import { VERSION } from '../release/version.ts'
import type { SlotName } from '../slots/state.ts'
import type { Installed } from './judgement.ts'

/** The agent remembers this many failed versions, since they may be offered again. */
const FAILED_MAX = 32
/** A version that has fallen back so often is at fault, whatever each time looked like. */
export const DOUBTS_MAX = 3

/** A version that is not taken again, and why: it fell back, or a person left it. */
export interface Failed {
  version: string
  at: string
  reason: string
  /** Older agents ignore this field and take the version for failed, so they keep away from it too. */
  left?: 'cancelled' | 'went-back'
  /** How often it fell back for what may have been trouble around the machine. With this field it is taken again. */
  doubts?: number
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
  /** The lower version that ran before the last good update. The update server may take the machine back to it. */
  previous?: string | undefined
  /** The update server took the machine back from this version, so no person has left it. */
  takenBack?: string | undefined
}

/** `NO_MEMORY` describes a machine that has never been updated. */
export const NO_MEMORY: Memory = { rollbackIndex: 0, installed: undefined, failed: [] }

/** `decodeMemory` parses `state.json`. @throws UserError */
export function decodeMemory(text: string, what: string): Memory {
  const value = jsonIn(text)
  const fields = new Fields(value, what)
  return {
    rollbackIndex: fields.integer('rollbackIndex', 0),
    installed: fields.has('installed') ? readInstalled(fields.object('installed')) : undefined,
    ...(fields.has('told') ? { told: fields.time('told') } : {}),
    ...optionalVersion(fields, 'previous'),
    ...optionalVersion(fields, 'takenBack'),
    failed: fields.list('failed', FAILED_MAX, (item, where) => {
      const one = new Fields(item, where)
      return {
        version: one.text('version', VERSION, 'a version'),
        at: one.time('at'),
        reason: one.text('reason', /^/, 'a text'),
        ...(one.has('left') ? { left: one.word('left', ['cancelled', 'went-back'] as const) } : {}),
        ...(one.has('doubts') ? { doubts: one.integer('doubts', 1) } : {}),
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
    ...optionalVersion(fields, 'previous'),
    ...(fields.has('sha256') ? { sha256: fields.text('sha256', SHA256, 'a hash') } : {}),
    ...(fields.has('wish') ? { wish: fields.word('wish', ['now', 'version'] as const) } : {}),
    ...(fields.has('doubts') ? { doubts: fields.integer('doubts', 1) } : {}),
  }
}

function optionalVersion<Name extends string>(fields: Fields, name: Name): { [key in Name]?: string } {
  return fields.has(name) ? ({ [name]: fields.text(name, VERSION, 'a version') } as Record<Name, string>) : {}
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
