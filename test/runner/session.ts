import { availableParallelism, totalmem } from 'node:os'
import { join } from 'node:path'
import { currentPace } from '../lib/pace.ts'
import { type Check, runCheck } from './checks.ts'
import { imageFor, imageOf, limitMsOf, widthFor } from './choose.ts'
import type { TestFile } from './discover.ts'
import { runFile } from './file.ts'
import { LOGS } from './log.ts'
import type { Outcome } from './outcome.ts'
import { precompile } from './precompile.ts'
import type { Recorder } from './recorder.ts'
import { type Job, runJobs } from './schedule.ts'

/** With an empty cache, on a slow host. */
const BUILD_TIMEOUT_MS = 20 * 60_000
/** Tests of machines that may be run again: more failures are not an accident. */
const AGAIN_MAX = 3
/** The memory that a test needs for its machine and its builds. */
const LANE_BYTES = 4 * 1024 ** 3

const COMPILED = 'compiled'

const CORES = availableParallelism()
/** So many tests of one machine run side by side. */
export const LANES = Math.max(1, Math.min(CORES, Math.floor(totalmem() / LANE_BYTES)))

interface Settings {
  root: string
  /** A folder that is removed after the run. */
  home: string
  /** No file starts after so many minutes. One that has started gets its whole time limit. */
  minutes: number | undefined
  recorder: Recorder
  show: (outcome: Outcome) => void
}

/** `Session` is one run of checks and test files. */
export class Session {
  readonly outcomes: Outcome[] = []
  /** The files that were not started, because the time was over or their image did not build. */
  readonly notRun: TestFile[] = []
  readonly running = new Set<string>()
  readonly #settings: Settings
  readonly #endMs: number
  readonly #image = Promise.withResolvers<boolean>()
  #isBuilding = true

  constructor(settings: Settings) {
    this.#settings = settings
    this.#endMs = performance.now() + (settings.minutes ?? Number.POSITIVE_INFINITY) * 60_000
  }

  async run(files: readonly TestFile[], checks: readonly Check[]): Promise<void> {
    const { root, home } = this.#settings
    const first = [
      () => this.#build(files),
      () => precompile(files, root, join(home, COMPILED)),
      ...checks.map(check => () => runCheck(check, root)),
    ]
    const alone = files.filter(({ listed }) => listed?.needs === 'machines')
    // The longest start first, so that none is left to run by itself at the end.
    const shared = files.filter(file => !alone.includes(file)).sort((a, b) => b.seconds - a.seconds)
    const width = widthFor(files, CORES, LANES)
    if (this.#settings.minutes === undefined) {
      await this.#runFiles(first, shared, width)
      await this.#runFiles([], alone, 1)
    } else {
      // When the time runs short it is the last files that are left out, and they should be the cheap ones.
      await this.#runFiles(first, alone, 1)
      await this.#runFiles([], shared, width)
    }
    await this.#runAgain(files)
  }

  async #runFiles(first: readonly Job[], files: readonly TestFile[], width: number): Promise<void> {
    // A boot with one emulated processor costs a quarter less than one with two.
    const cores = width > 1 && files.length > 1 ? 1 : CORES
    const jobs: Job[] = files.map(file => () => this.#tryFile(file, cores))
    const needImage = new Set(jobs.filter((_, at) => imageOf(files[at]!) !== undefined))
    const isReady = (job: Job): boolean => !(this.#isBuilding && needImage.has(job))
    this.outcomes.push(...(await runJobs([...first, ...jobs], width, this.#settings.show, isReady)))
  }

  /** Tests then find the image in the cache, and their time limits need not allow for a build. */
  async #build(files: readonly TestFile[]): Promise<Outcome | undefined> {
    const kind = imageFor(files)
    if (kind === undefined) return undefined
    const { root } = this.#settings
    const command: Check['command'] = [process.execPath, join(root, 'build/cli/main.ts'), 'build']
    if (kind === 'quick') command.push('--quick')
    const outcome = await runCheck({ name: 'the image builds', command, timeoutMs: BUILD_TIMEOUT_MS }, root)
    this.#isBuilding = false
    this.#image.resolve(outcome.failed === 0)
    return outcome
  }

  async #tryFile(file: TestFile, cores: number): Promise<Outcome | undefined> {
    const hasImage = imageOf(file) === undefined || (await this.#image.promise)
    if (!hasImage || performance.now() > this.#endMs) {
      this.notRun.push(file)
      return undefined
    }
    const outcome = await this.#runFile(file, cores)
    await this.#settings.recorder.add(outcome)
    return outcome
  }

  /** A failed test of machines runs once more, alone. A pass counts then, but is listed as unsteady and not recorded. */
  async #runAgain(files: readonly TestFile[]): Promise<void> {
    const failed = files
      .filter(({ listed }) => listed?.needs === 'machine' || listed?.needs === 'machines')
      .flatMap(file =>
        this.outcomes
          .filter(one => one.name === file.path && one.failed > 0)
          .map(before => ({ file, before })),
      )
    if (failed.length > AGAIN_MAX) return
    for (const { file, before } of failed) {
      if (before.hangs || performance.now() + file.seconds * 1000 > this.#endMs) continue
      const again = await this.#runFile(file, CORES, '.again.log')
      this.#settings.show(again)
      if (again.failed === 0)
        this.outcomes[this.outcomes.indexOf(before)] = { ...again, unsteady: before.details }
    }
  }

  async #runFile(file: TestFile, cores: number, ending = '.log'): Promise<Outcome> {
    const { root, home } = this.#settings
    const pace = currentPace()
    this.running.add(file.path)
    const outcome = await runFile({
      name: file.path,
      command: [process.execPath, '--disable-warning=ExperimentalWarning', join(root, file.path)],
      cwd: root,
      env: {
        ...process.env,
        ORLOP_TEST_PACE: String(pace),
        ORLOP_TEST_CORES: String(cores),
        ORLOP_HOME: join(home, 'machines'),
        NODE_OPTIONS: undefined,
        // Some thousand processes load the same modules.
        NODE_COMPILE_CACHE: join(home, COMPILED),
      },
      timeoutMs: limitMsOf(file) * pace,
      log: file.listed && join(root, LOGS, file.path + ending),
    })
    this.running.delete(file.path)
    return outcome
  }
}
