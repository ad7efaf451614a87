import { describeFailure } from '#lib/errors.ts'
import { storeSentence } from '#lib/etcd/errors.ts'

/** `Troubles` holds what is wrong now, by subject. It logs a line when it appears, and not again while it stays. */
export class Troubles {
  readonly #log: (line: string) => void
  readonly #lines = new Map<string, ReadonlySet<string>>()

  constructor(log: (line: string) => void) {
    this.#log = log
  }

  get lines(): string[] {
    return [...this.#lines.values()].flatMap(lines => [...lines])
  }

  of(subject: string): string[] {
    return [...(this.#lines.get(subject) ?? [])]
  }

  /** Replaces the lines of a subject. */
  set(subject: string, lines: readonly string[]): void {
    const now = new Set(lines)
    for (const line of now) if (!this.#lines.get(subject)?.has(line)) this.#log(line)
    this.#lines.set(subject, now)
  }

  /** Runs a task, and returns whether it succeeded. A failure stays as `cannot ACTION: …` until the next success. */
  async attempt(action: string, task: () => Promise<unknown>): Promise<boolean> {
    try {
      await task()
      this.set(action, [])
      return true
    } catch (error) {
      this.set(action, [`cannot ${action}: ${reasonOf(error)}`])
      return false
    }
  }
}

/** `reasonOf` describes any error in one line. */
export function reasonOf(error: unknown): string {
  return (
    describeFailure(error) ?? storeSentence(error) ?? (error instanceof Error ? error.message : String(error))
  )
}
