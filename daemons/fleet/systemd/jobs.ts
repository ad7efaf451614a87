/** Results of a start job that leave the unit inactive in systemd, just like a unit that was never started. */
const PROBLEMS: ReadonlyMap<string, string> = new Map([
  ['dependency', 'a unit that it requires did not start'],
  ['assert', 'one of its Assert options failed on this machine'],
  ['unsupported', 'systemd on this machine does not support units of its type'],
])
/** The most units to track, including those of other programs. */
const UNITS_MAX = 1_000

/** `JobResults` records the failures of systemd jobs that unit states do not show. */
export class JobResults {
  readonly #problems = new Map<string, string>()

  /** Records the result of a unit's job. */
  note(unit: string, result: string): void {
    this.#problems.delete(unit)
    const problem = PROBLEMS.get(result)
    if (problem === undefined) return
    this.#problems.set(unit, problem)
    if (this.#problems.size > UNITS_MAX) this.#problems.delete(this.#problems.keys().next().value!)
  }

  /** Returns why the last job of a unit failed, or undefined if it did not. */
  problemOf(unit: string): string | undefined {
    return this.#problems.get(unit)
  }
}
