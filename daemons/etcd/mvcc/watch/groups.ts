import { endOf } from '../keys.ts'
import type { Key, KeyRange } from '../types.ts'
import { type Interval, Intervals } from './intervals.ts'

/** A `Group` has the watchers of one key or range, so that a change is matched once for all of them. */
export interface Group<Member> extends Interval {
  readonly isOneKey: boolean
  readonly members: Set<Member>
}

/** `Groups` finds the groups that a key concerns. */
export class Groups<Member> {
  readonly #keys = new Map<Key, Group<Member>>()
  readonly #ranges = new Intervals<Group<Member>>()

  /** `groupOf` returns the group of a range. A new one is empty, and the caller must join it. */
  groupOf(range: KeyRange): Group<Member> {
    const interval = { start: range.key, end: endOf(range) }
    const isOneKey = range.rangeEnd === ''
    const known = isOneKey ? this.#keys.get(range.key) : this.#ranges.find(interval)
    if (known !== undefined) return known
    const group = { ...interval, isOneKey, members: new Set<Member>() }
    if (isOneKey) this.#keys.set(range.key, group)
    else this.#ranges.add(group)
    return group
  }

  leave(group: Group<Member>, member: Member): void {
    group.members.delete(member)
    if (group.members.size > 0) return
    if (group.isOneKey) this.#keys.delete(group.start)
    else this.#ranges.remove(group)
  }

  matching(key: Key): Group<Member>[] {
    const exact = this.#keys.get(key)
    const found = exact === undefined ? [] : [exact]
    this.#ranges.collect(key, found)
    return found
  }
}
