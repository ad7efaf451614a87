/** Goals that are remembered. A later one is noted once there is room, so its wait counts from then. */
const GOALS_MAX = 1024

/** `Lag` measures how long a counter is behind its goal. It looks once a tick, so that a write pays nothing for it. */
export class Lag {
  /** The goals that are not reached, in rising order, each with the tick at which it was first seen. */
  readonly #goals: { goal: number; tick: number }[] = []
  #tick = 0

  /** Whole ticks for which the oldest goal has waited. */
  get ticks(): number {
    return this.#tick - (this.#goals[0]?.tick ?? this.#tick)
  }

  /** `tick` notes both values. The goal may fall, as when a leader replaces the end of a log. */
  tick(reached: number, goal: number): void {
    const goals = this.#goals
    this.#tick += 1
    while (goals.length > 0 && goals.at(-1)!.goal > goal) goals.pop()
    while (goals.length > 0 && goals[0]!.goal <= reached) goals.shift()
    const isNew = goal > (goals.at(-1)?.goal ?? reached)
    if (isNew && goals.length < GOALS_MAX) goals.push({ goal, tick: this.#tick })
  }
}
