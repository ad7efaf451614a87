import { fieldsOf, textOf } from './failure.ts'
import type { StoreSettings } from './locksmith-flags.ts'

/** An installed update that waits for the restart: what the update agent says in /run/update_engine/need-reboot. */
export interface Need {
  version: string
  /** System slot that it was put into: `a` or `b`; `''` when that is not said. */
  slot: string
}

/** `Outcome` says how a restart into a new version went: what the update agent says in /var/lib/update_engine/outcome.json. */
export interface Outcome {
  isGood: boolean
  /** The version that was installed. */
  version: string
  reason: string
  /** ISO time; tells one outcome from the next. */
  at: string
}

/**
 * That this machine may hold the reboot lock. It is on the disk before the lock is taken and until it was given back, so
 * that nothing that can happen in between, a power cut among it, leaves a lock that nobody frees.
 */
export interface Holding {
  /** ID of the boot in which it was written. */
  boot: string
  /** ISO time. */
  at: string
  /** Somebody called `locksmithctl reboot`, and that program restarts the machine. */
  isByHand: boolean
  /** What the machine restarts into; undefined when no update waited. */
  need: Need | undefined
  /** `at` of the outcome that was there before, to know the one of this restart by; `''` for none. */
  outcomeBefore: string
  /** Where the lock is; undefined when that cannot be read, and is as the settings say. */
  store: StoreSettings | undefined
}

/** Reads what waits for a restart. What is there without saying what it is waits all the same. */
export function parseNeed(text: string): Need {
  const { version, slot } = fieldsOf(text)
  return { version: textOf(version), slot: textOf(slot) }
}

/** Reads an outcome; undefined for what is none. */
export function parseOutcome(text: string): Outcome | undefined {
  const { outcome, version, reason, at } = fieldsOf(text)
  if (outcome !== 'good' && outcome !== 'fell-back') return undefined
  return { isGood: outcome === 'good', version: textOf(version), reason: textOf(reason), at: textOf(at) }
}

/** The note as it is written. */
export function encodeHolding(holding: Holding): string {
  return `${JSON.stringify(holding)}\n`
}

/** Reads the note. One that is damaged still says that there may be a lock to give back. */
export function parseHolding(text: string): Holding {
  const { boot, at, isByHand, need, outcomeBefore, store } = fieldsOf(text)
  return {
    boot: textOf(boot),
    at: textOf(at),
    isByHand: isByHand === true,
    need: typeof need === 'object' && need !== null ? parseNeed(JSON.stringify(need)) : undefined,
    outcomeBefore: textOf(outcomeBefore),
    store: isStore(store) ? store : undefined,
  }
}

function isStore(value: unknown): value is StoreSettings {
  if (typeof value !== 'object' || value === null) return false
  const { endpoints, ...texts } = value as Record<string, unknown>
  const names = ['caFile', 'certFile', 'keyFile', 'username', 'password', 'group']
  return Array.isArray(endpoints) && names.every(name => typeof texts[name] === 'string')
}
