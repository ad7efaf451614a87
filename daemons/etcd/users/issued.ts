/** The most simple tokens that a member knows. Beyond that it forgets the one that was unused for longest. */
export const TOKENS_MAX = 65_536
/** A use moves a token to the end of the order at most this often, because a move costs more than the look-up. */
const MOVE_EVERY_MS = 1000

export interface IssuedToken {
  readonly user: string
  readonly secret: string
  /** The revision of the table when the token was made. */
  readonly authRevision: number
  /** The wall clock of its making, or of its last use at this member. */
  usedAtMs: number
}

/**
 * `IssuedTokens` holds simple tokens by the index of the entry that made them. Each member expires them by its own use,
 * so they are not part of a snapshot, and applying an entry never depends on them.
 */
export class IssuedTokens {
  /** In the order of their last use. */
  readonly #tokens = new Map<number, IssuedToken>()

  get size(): number {
    return this.#tokens.size
  }

  add(index: number, token: IssuedToken): void {
    if (this.#tokens.size >= TOKENS_MAX) this.#tokens.delete(this.#tokens.keys().next().value!)
    this.#tokens.set(index, token)
  }

  get(index: number): IssuedToken | undefined {
    return this.#tokens.get(index)
  }

  /** `touch` notes a use. */
  touch(index: number, token: IssuedToken, nowMs: number): void {
    const mustMove = Math.floor(nowMs / MOVE_EVERY_MS) !== Math.floor(token.usedAtMs / MOVE_EVERY_MS)
    token.usedAtMs = nowMs
    if (mustMove && this.#tokens.delete(index)) this.#tokens.set(index, token)
  }

  /** `expire` frees the tokens that were last used before a time. */
  expire(beforeMs: number): void {
    for (const [index, token] of this.#tokens) {
      if (token.usedAtMs >= beforeMs) return
      this.#tokens.delete(index)
    }
  }

  clear(): void {
    this.#tokens.clear()
  }
}
