import type { MemberId } from '../raft/types.ts'

/**
 * `Runs` detects a second process with a member's id: a machine was cloned, or a data directory was copied and started
 * elsewhere. Each process generates a run id at its start.
 *
 * The process that answers at the member's own URL is the real member. If none answers, later connections distinguish a
 * restart from a clone: after a restart, the replaced process is dead and never reconnects.
 */
export class Runs {
  readonly #heard = new Map<MemberId, { now: string; before: string }>()

  /**
   * Whether a process is a second one.
   *
   * @param run its run id; undefined for a program that makes none
   * @param reached the run id of the process that answers at the member's URL; undefined when nobody does
   */
  isSecond(id: MemberId, run: string | undefined, reached: string | undefined): boolean {
    if (run === undefined) return false
    if (reached !== undefined) return run !== reached
    const heard = this.#heard.get(id)
    return heard !== undefined && run === heard.before && run !== heard.now
  }

  /** `hear` records which process is now connected as that member. */
  hear(id: MemberId, run: string | undefined): void {
    const heard = this.#heard.get(id)
    if (run === undefined || heard?.now === run) return
    this.#heard.set(id, { now: run, before: heard?.now ?? '' })
  }

  forget(id: MemberId): void {
    this.#heard.delete(id)
  }
}
