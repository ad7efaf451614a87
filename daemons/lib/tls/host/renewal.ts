import { describeFailure, UserError } from '../../errors.ts'
import { KINDS, PIPE, readTlsFiles, type TlsContents, type TlsPaths, versionOf } from './files.ts'

const POLL_MS = 1_000
/** The most problems that are logged between two good states of the files. */
const PROBLEMS_MAX = 16

export interface RenewalOptions {
  paths: TlsPaths
  /** The contents that the program uses now. */
  current: { readonly [Kind in keyof TlsContents]?: string | Buffer | undefined }
  /** Receives new contents, which are complete and belong together. */
  changed(contents: TlsContents): void
  log(line: string): void
}

/**
 * `Renewal` follows the TLS files of a running program, until `close`. While they are renewed, files may be missing,
 * unreadable, half written or from different pairs. The program then keeps what it has, each problem is logged once,
 * and the files are tried again at every poll.
 */
export class Renewal {
  readonly #options: RenewalOptions
  readonly #files: readonly string[]
  readonly #timer: NodeJS.Timeout | undefined
  readonly #problems = new Set<string>()
  #current: RenewalOptions['current']
  /** Unknown at first, because the files may have changed since the program read them. */
  #goodVersion: string | undefined

  constructor(options: RenewalOptions) {
    this.#options = options
    this.#current = options.current
    this.#files = KINDS.flatMap(kind => options.paths[kind] || [])
    if (this.#files.length > 0) this.#timer = setInterval(() => this.look(), POLL_MS).unref()
  }

  /** Looks at the files now. It never throws. */
  look(): void {
    const versions = this.#files.map(versionOf)
    // A pipe gives its contents once, and a second read may block for ever.
    if (versions.includes(PIPE) || versions.join() === this.#goodVersion) return
    try {
      this.#take(readTlsFiles(this.#options.paths))
      this.#goodVersion = versions.join()
      this.#problems.clear()
    } catch (error) {
      this.#goodVersion = undefined
      const problem = describeFailure(error) ?? (error as Error).message
      if (this.#problems.has(problem) || this.#problems.size >= PROBLEMS_MAX) return
      this.#problems.add(problem)
      this.#say(`has changed and cannot be used: ${problem} (the old files stay in use)`)
    }
  }

  close(): void {
    clearInterval(this.#timer)
  }

  #take(found: TlsContents): void {
    const { paths, changed } = this.#options
    const kinds = KINDS.filter(kind => found[kind]?.toString() !== this.#current[kind]?.toString())
    if (kinds.length === 0) {
      if (this.#problems.size > 0) this.#say('can be used again')
      return
    }
    for (const kind of kinds)
      if (isCut(found[kind])) throw new UserError(`${paths[kind]} ends inside a PEM block`)
    changed(found)
    this.#current = found
    this.#say(`has changed and is used from now on (new: ${kinds.map(kind => paths[kind]).join(', ')})`)
  }

  #say(text: string): void {
    this.#options.log(`the TLS setup of ${this.#files[0]} ${text}`)
  }
}

/** OpenSSL accepts a bundle whose last block is cut off, and ignores that block. */
function isCut(pem: Buffer | undefined): boolean {
  const text = pem?.toString('latin1') ?? ''
  const last = text.lastIndexOf('-----BEGIN ')
  return last >= 0 && !/-----END [A-Z0-9 ]+-----/.test(text.slice(last))
}
