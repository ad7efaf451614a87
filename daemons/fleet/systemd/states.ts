import type { Message, Variant } from '#lib/dbus/types.ts'

const UNIT = 'org.freedesktop.systemd1.Unit'
const STATE = new Set(['ActiveState', 'SubState', 'StateChangeTimestampMonotonic'])
/** The most units to remember, including those of other programs. The next signal of a forgotten one is a change. */
const UNITS_MAX = 4_000

/**
 * `SignalledStates` tells the PropertiesChanged signals that bring a new state from those that repeat one. To answer a
 * question about a stopped unit systemd loads it, and signals each unit that it depends on. If those signals were
 * changes, each question would cause the next.
 */
export class SignalledStates {
  readonly #states = new Map<string, string>()

  /** Records a signal, and returns whether its unit's state differs from that in its last signal. */
  note({ path = '', body: [name, changed] }: Message): boolean {
    if (name !== UNIT) return false
    const state = (changed as unknown as readonly [string, Variant][])
      .flatMap(([key, { value }]) => (STATE.has(key) ? [value] : []))
      .join()
    const isNew = this.#states.get(path) !== state
    this.#states.delete(path)
    this.#states.set(path, state)
    if (this.#states.size > UNITS_MAX) this.#states.delete(this.#states.keys().next().value!)
    return isNew
  }
}
