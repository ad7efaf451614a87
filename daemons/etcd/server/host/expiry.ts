import { readFileSync } from 'node:fs'
import { validityProblem } from '#lib/tls/validity.ts'

const LOOK_MS = 3_600_000
const DAY_MS = 24 * LOOK_MS

/**
 * `ExpiryWatch` warns once a day before a certificate of this process expires. Afterwards the errors appear on the
 * machines that reject it, whose logs the operator is unlikely to check.
 */
export class ExpiryWatch {
  readonly #paths: readonly string[]
  readonly #log: (line: string) => void
  readonly #timer: NodeJS.Timeout
  /** The last warning for each file, and its monotonic time. */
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
    const nowMs = performance.now()
    for (const path of this.#paths) {
      const problem = problemOf(path, Date.now())
      const said = this.#said.get(path)
      if (problem === undefined || (said?.problem === problem && nowMs - said.atMs < DAY_MS)) continue
      this.#said.set(path, { atMs: nowMs, problem })
      this.#log(`the certificate ${path} ${problem}`)
    }
  }
}

/** `problemOf` ignores an unreadable file, because the code that reloads certificates reports it. */
function problemOf(path: string, nowMs: number): string | undefined {
  try {
    return validityProblem(readFileSync(path, 'latin1'), nowMs)
  } catch {
    return undefined
  }
}
