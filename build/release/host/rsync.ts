import { execFile } from 'node:child_process'
import { mkdir, mkdtempDisposable, stat, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { errorCode, UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { RELEASE_FILE } from '../../../update-engine/release/places.ts'

/** A transfer that is silent for this long counts as dead. */
const SILENCE_SECONDS_MAX = 300
/** An empty file, whose time the other host sets by its own clock. */
const CLOCK_FILE = '.clock'
const DOCUMENTS = [
  '/root/',
  '/root/*.json',
  '/channel/',
  '/change/',
  '/change/**/',
  '/change/**.json',
  '/channel/*/',
  '/channel/*/*.json',
  '/release/',
  '/release/*/',
  '/release/*/[0-9]*/',
  `/release/*/*/${RELEASE_FILE}`,
]

/** Runs `use` with a new temporary folder, and removes that afterwards. */
export async function withScratch<T>(use: (folder: string) => Promise<T>): Promise<T> {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'orlop-publish-'))
  return await use(folder.path)
}

/** `Destination` reads and writes the folder that machines get, by rsync. It never deletes anything there. */
export class Destination {
  /** A folder, or `HOST:FOLDER`; without a slash at its end. */
  readonly name: string
  readonly #target: string
  readonly #signal: AbortSignal | undefined

  constructor(place: string, signal?: AbortSignal) {
    const target = /^[^/]+:/.test(place) ? place : resolve(place)
    // `HOST:` is the home folder, and `HOST:/` is not.
    this.#target = /[:/]$/.test(target) ? target : `${target}/`
    this.name = this.#target.replace(/\/$/, '')
    this.#signal = signal
  }

  /**
   * Copies the signed documents, without images, into a folder.
   *
   * @param more the paths of further files, which may be missing
   * @throws UserError also when the folder is missing
   */
  async fetchDocuments(folder: string, more: readonly string[] = []): Promise<void> {
    const patterns = [...DOCUMENTS, ...more.map(path => `/${path}`)]
    // Another host's unfinished copies begin with a dot, and may vanish at any moment.
    const filter = ['--exclude=.*', ...patterns.map(pattern => `--include=${pattern}`), '--exclude=*']
    await this.#run('read', ['--recursive', '--copy-links', ...filter, '--', this.#target, `${folder}/`])
  }

  /** Returns the time by the destination's clock, in milliseconds since 1970. @throws UserError when it is read-only */
  async readClock(): Promise<number> {
    await this.put(new Map([[CLOCK_FILE, new Uint8Array()]]))
    return await withScratch(async folder => {
      await this.#run('read', ['--times', '--', `${this.#target}${CLOCK_FILE}`, `${folder}/`])
      return (await stat(join(folder, CLOCK_FILE))).mtimeMs
    })
  }

  /** Replaces documents, each as a whole. @param files their contents by their paths */
  async put(files: ReadonlyMap<string, Uint8Array>): Promise<void> {
    await withScratch(async folder => {
      for (const [path, bytes] of files) {
        await mkdir(dirname(join(folder, path)), { recursive: true })
        await writeFile(join(folder, path), bytes)
      }
      await this.copy(folder, [...files.keys()])
    })
  }

  /** Copies files of a folder to the same paths. */
  async copy(folder: string, paths: readonly string[]): Promise<void> {
    if (paths.length === 0) return
    // The modes follow the destination's umask, since the web server must read what a private folder had.
    const how = ['--ignore-times', '--copy-links', '--keep-dirlinks', '--chmod=ugo=rwX', '--files-from=-']
    await this.#run('write to', [...how, '--', `${resolve(folder)}/`, this.#target], paths.join('\n'))
  }

  #run(verb: string, words: readonly string[], input = ''): Promise<void> {
    return new Promise((done, fail) => {
      const all = [`--timeout=${SILENCE_SECONDS_MAX}`, ...words]
      const child = execFile('rsync', all, { signal: this.#signal }, (cause, _output, stderr) => {
        if (cause === null) return done()
        if (this.#signal?.aborted) return fail(this.#signal.reason)
        // A folder of PATH that this user cannot read turns a missing program into EACCES.
        if (errorCode(cause) === 'ENOENT' || errorCode(cause) === 'EACCES')
          return fail(new UserError('--publish needs the program rsync', 'install it', { cause }))
        const lines = stderr
          .split(/\r?\n/)
          .filter(line => line !== '' && !/^(Warning|rsync error):/.test(line))
        const reason = printable(lines[0] ?? `rsync exited with status ${cause.code}`)
        const hint =
          'check that the folder exists and that this user may write to it, then run the command again'
        fail(new UserError(`cannot ${verb} ${this.name}: ${reason}`, hint, { cause }))
      })
      // An rsync that ends early closes its input, and its status says why.
      child.stdin!.on('error', () => {}).end(input)
    })
  }
}
