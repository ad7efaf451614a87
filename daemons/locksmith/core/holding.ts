import { fieldsIn } from '#lib/object.ts'
import { parseServed, type Served } from './apps.ts'
import { textOf } from './failure.ts'
import type { StoreSettings } from './locksmith-flags.ts'

/** `Need` describes an update that waits for a restart. The update agent writes /run/update_engine/need-reboot. */
export interface Need {
  version: string
  /** System slot that it was put into: `a` or `b`; `''` when that is not said. */
  slot: string
}

/**
 * `Outcome` says how a restart into a new version went. The update agent writes it to
 * /var/lib/update_engine/outcome.json.
 */
export interface Outcome {
  isGood: boolean
  /** The version that was installed. */
  version: string
  reason: string
  /** ISO time; tells one outcome from the next. */
  at: string
  /** The machine may have fallen back for trouble around it, and tries the version again. */
  willRetry?: boolean
}

/**
 * `Holding` records that this machine may hold the reboot lock. It is on disk from before the lock is taken until after
 * the release, so that no failure in between, not even a power cut, leaves a lock that nobody frees.
 */
export interface Holding {
  /** ID of the boot in which it was written. */
  boot: string
  /** ISO time. */
  at: string
  /** Somebody called `locksmithctl reboot`, and that program restarts the machine. */
  isByHand: boolean
  /** The update that the machine restarts into; undefined if none was pending. */
  need: Need | undefined
  /** The `at` of the previous outcome, to recognize the outcome of this restart; `''` for none. */
  outcomeBefore: string
  /** The location of the lock. Undefined if unreadable; the current settings then apply. */
  store: StoreSettings | undefined
  /** Absent if appd could not tell, or an older release wrote the record. */
  served?: Served | undefined
}

/** `parseNeed` reads the pending update. A file without valid contents still requests a restart. */
export function parseNeed(text: string): Need {
  const { version, slot } = fieldsIn(text)
  return { version: textOf(version), slot: textOf(slot) }
}

/** `parseOutcome` returns undefined if the text is not a valid outcome. */
export function parseOutcome(text: string): Outcome | undefined {
  const { outcome, version, reason, at, willRetry } = fieldsIn(text)
  if (outcome !== 'good' && outcome !== 'fell-back') return undefined
  return {
    isGood: outcome === 'good',
    version: textOf(version),
    reason: textOf(reason),
    at: textOf(at),
    ...(willRetry === true && { willRetry }),
  }
}

/** `encodeHolding` serializes the record for its file. */
export function encodeHolding(holding: Holding): string {
  return `${JSON.stringify(holding)}\n`
}

/** `parseHolding` reads the record. A damaged one still means that there may be a lock to release. */
export function parseHolding(text: string): Holding {
  const { boot, at, isByHand, need, outcomeBefore, store, served: before } = fieldsIn(text)
  const served = parseServed(before)
  return {
    boot: textOf(boot),
    at: textOf(at),
    isByHand: isByHand === true,
    need: typeof need === 'object' && need !== null ? parseNeed(JSON.stringify(need)) : undefined,
    outcomeBefore: textOf(outcomeBefore),
    store: isStore(store) ? store : undefined,
    ...(served && { served }),
  }
}

function isStore(value: unknown): value is StoreSettings {
  if (typeof value !== 'object' || value === null) return false
  const { endpoints, api = 2, ...texts } = value as Record<string, unknown>
  const names = ['caFile', 'certFile', 'keyFile', 'username', 'password', 'group']
  return (
    Array.isArray(endpoints) &&
    (api === 2 || api === 3) &&
    names.every(name => typeof texts[name] === 'string')
  )
}
