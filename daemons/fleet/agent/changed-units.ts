/** `ChangedUnits` collects the units that changed since a round was planned. Their steps may be outdated. */
export class ChangedUnits {
  /** Undefined means all units. */
  #names: Set<string> | undefined = new Set()

  /** @param names undefined if any unit may have changed */
  add(names: Iterable<string> | undefined): void {
    if (names === undefined) this.#names = undefined
    else if (this.#names !== undefined) for (const name of names) this.#names.add(name)
  }

  /** `hasAll` says whether any unit may have changed. */
  get hasAll(): boolean {
    return this.#names === undefined
  }

  has(name: string): boolean {
    return this.#names === undefined || this.#names.has(name)
  }

  /** Empties the set. The agent calls it when it plans a round. */
  clear(): void {
    this.#names = new Set()
  }
}
