import { readFileSync } from 'node:fs'
import { validityProblem } from '#lib/tls/validity.ts'

const LOOK_MS = 3_600_000
const DAY_MS = 24 * LOOK_MS

/**
 * Says in good time that a certificate which this process shows ends, once a day: those who refuse it then are other
 * machines, and the logs of these are not where one looks.
 */
export class ExpiryWatch {
  readonly #paths: readonly string[]
  readonly #log: (line: string) => void
  readonly #timer: NodeJS.Timeout
  /** When it was spoken of a file last, and what was said. */
  readonly #said = new Map<string, { atMs: number; problem: string }>()

  constructor(paths: readonly string[], log: (line: string) => void) {
    this.#paths = [...new Set(paths)]
    this.#log = log
    this.#checkCertificates()
    this.#timer = setInterval(() => this.#checkCertificates(), LOOK_MS)
    this.#timer.unref()
  }

  close(): void {
    clearInterval(this.#timer)
  }

  #checkCertificates(): void {
    const nowMs = Date.now()
    for (const path of this.#paths) {
      const problem = problemOf(path, nowMs)
      const said = this.#said.get(path)
      if (problem === undefined || (said?.problem === problem && nowMs - said.atMs < DAY_MS)) continue
      this.#said.set(path, { atMs: nowMs, problem })
      this.#log(`the certificate ${path} ${problem}`)
    }
  }
}

/** A file that cannot be read is told of by who takes up new ones. */
function problemOf(path: string, nowMs: number): string | undefined {
  try {
    return validityProblem(readFileSync(path, 'latin1'), nowMs)
  } catch {
    return undefined
  }
}
