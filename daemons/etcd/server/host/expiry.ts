import { readFileSync } from 'node:fs'
import { type RevocationList, readRevocationLists } from '#lib/tls/revoked.ts'
import { overdueProblem, validityProblem } from '#lib/tls/validity.ts'

const CHECK_MS = 3_600_000
const DAY_MS = 86_400_000

/**
 * `ExpiryWatch` warns once a day before a certificate of this process expires. Afterwards the errors appear on the
 * machines that reject it, whose logs the operator is unlikely to check. It also warns of revocation lists that are overdue.
 */
export class ExpiryWatch {
  readonly #paths: readonly string[]
  /** The lists in use, by their files. */
  readonly #lists = new Map<string, RevocationList[]>()
  readonly #log: (line: string) => void
  readonly #timer: NodeJS.Timeout
  /** The last warning for each file, and its monotonic time. */
  readonly #said = new Map<string, { atMs: number; problem: string }>()

  constructor(paths: readonly string[], log: (line: string) => void) {
    this.#paths = [...new Set(paths)]
    this.#log = log
    this.#check()
    this.#timer = setInterval(() => this.#check(), CHECK_MS)
    this.#timer.unref()
  }

  /** `useLists` follows the revocation lists that have been read from a file, in place of its earlier ones. */
  useLists(path: string, pem: Buffer): void {
    this.#lists.set(path, readRevocationLists(pem))
    this.#checkLists()
  }

  close(): void {
    clearInterval(this.#timer)
  }

  #check(): void {
    for (const path of this.#paths) this.#warn(`the certificate ${path}`, problemOf(path, Date.now()))
    this.#checkLists()
  }

  #checkLists(): void {
    for (const [path, lists] of this.#lists)
      this.#warn(`the revocation list ${path}`, overdueProblem(lists, Date.now()))
  }

  #warn(file: string, problem: string | undefined): void {
    const nowMs = performance.now()
    const said = this.#said.get(file)
    if (problem === undefined || (said?.problem === problem && nowMs - said.atMs < DAY_MS)) return
    this.#said.set(file, { atMs: nowMs, problem })
    this.#log(`${file} ${problem}`)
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
