import { printable } from '#lib/printable.ts'

const KINDS_MAX = 100

/** Collects warnings, so that one which holds for a thousand machines is printed once. */
export class Warnings {
  readonly #kinds = new Map<string, { first: string; count: number }>()
  readonly #urgent: string[] = []
  #omitted = 0

  /** @param kind equal for warnings that are the same but for the machine */
  add(kind: string, line: string): void {
    const known = this.#kinds.get(kind)
    if (known !== undefined) known.count++
    else if (this.#kinds.size < KINDS_MAX) this.#kinds.set(kind, { first: line, count: 1 })
    else this.#omitted++
  }

  /** Adds a warning that is never omitted, and is printed last, where it is seen. */
  stress(line: string): void {
    this.#urgent.push(line)
  }

  /** The first warning of each kind, with the number of its kind. */
  lines(): string[] {
    const lines = Array.from(this.#kinds.values(), ({ first, count }) =>
      printable(count === 1 ? first : `${first} (${count} times)`),
    )
    if (this.#omitted > 0) lines.push(`warning: ${this.#omitted} more warnings are not shown`)
    return [...lines, ...this.#urgent]
  }
}
