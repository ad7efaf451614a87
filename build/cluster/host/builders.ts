// The two places where a build runs: this computer, and a server for a computer that cannot build.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import { UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import { BUNDLES, programFile } from '../../place.ts'
import { FAILURE, type Job, PARTS_FILE, partFiles } from '../builder/job.ts'
import { linesOf, script, sh } from '../script.ts'
import { UNPACK_PROGRAM } from '../scripts/builder.ts'
import { packFolder, packProgram } from './pack.ts'
import type { Shell } from './shell.ts'
import { fetch, send } from './transfer.ts'
import { Watchdog } from './watchdog.ts'

/** `BuildRunner` does a job, and leaves its parts in `job.out` on this computer. */
export type BuildRunner = (job: Job) => Promise<void>
/** @deprecated Use `BuildRunner`. */
export type Builder = BuildRunner

interface BuildContext {
  /** The checkout or the package. */
  root: string
  /** The cluster's folder. */
  folder: string
  progress: Progress
  signal: AbortSignal
}

/** A build's peak is 1.3 GiB, and its cache and outputs take 3 GB. */
export const BUILDER_NEEDS = { memoryBytes: 1800 * 2 ** 20, freeBytes: 4e9 }
/** Below the home of the user who logs in. It is kept, so that the next build finds its cache. */
const HOME = '.cache/orlop-builder'
/** A build prints a line after each step. On a busy machine it has the lowest priority, and one step may take hours. */
const STEP_MS_MAX = 8 * 3_600_000
const UNPRIVILEGED = { isUnprivileged: true }

/** `BuildError` is the build's own verdict, for which a package may be to blame. A killed or stalled build has none. */
export class BuildError extends UserError {
  readonly detail: string

  constructor(detail: string) {
    super(`the build has failed: ${detail}`)
    this.detail = detail
  }
}

/** `whyNotHere` returns the launcher's reason why this computer cannot build, if it has one. */
export function whyNotHere(): string | undefined {
  return process.env.ORLOP_CANNOT_BUILD || undefined
}

/** `builderHere` builds in a process of its own, whose current folder is the cluster's. */
export function builderHere({ folder, progress, signal }: Omit<BuildContext, 'root'>): BuildRunner {
  return async job => {
    const words = ['--disable-warning=ExperimentalWarning', programFile('builder')]
    const child = spawn(process.execPath, words, { cwd: folder, signal, stdio: ['pipe', 'ignore', 'pipe'] })
    using watchdog = new Watchdog(STEP_MS_MAX)
    watchdog.signal.addEventListener('abort', () => child.kill('SIGKILL'))
    child.stderr.on('data', watchdog.reset)
    // A process that does not read its job is judged by its status.
    child.stdin.on('error', () => undefined).end(JSON.stringify(job))
    let last = ''
    createInterface({ input: child.stderr }).on('line', line => {
      // A crash ends with a stack and Node's version, which say nothing of the cause.
      if (!/^(\s|}|$|Node\.js v)/.test(line)) last = line.replace(FAILURE, '')
      if (!line.startsWith(FAILURE)) progress.note(line)
    })
    const [status, killer] = await once(child, 'close')
    if (status === 0) return
    if (watchdog.signal.aborted) throw new UserError(`the build ${watchdog.describe()}`)
    if (!killer) throw job.isLookOnly ? new UserError(last) : new BuildError(last)
    const hint = killer === 'SIGKILL' ? 'the machine may lack memory' : undefined
    throw new UserError(`the build has failed: it was killed by ${killer}`, hint)
  }
}

/** `builderOn` sends Orlop and Linux's Node to a server, builds there without privileges, and fetches the parts. */
export function builderOn(name: string, shell: Shell, context: BuildContext): BuildRunner {
  return async job => {
    const { progress } = context
    const work = await mkdtemp(join(tmpdir(), 'orlop-builder-'))
    try {
      const archives = {
        ...(await packProgram(work, context, job.arch)),
        ...(await packFolder(work, context.folder)),
      }
      const transfers = Object.entries(archives).map(([file, { path }]) => ({
        there: `${HOME}/${file}`,
        here: [path],
      }))
      await send(shell, transfers, `${name}: sending the builder`, progress, UNPRIVILEGED)
    } finally {
      await rm(work, { recursive: true, force: true })
    }
    const variables = Object.entries(process.env).flatMap(([key, value]) =>
      /^ORLOP_(DEBIAN|NODE)_/.test(key) ? `${key}=${value}` : [],
    )
    const build = sh`cd ${HOME}
exec 9> turn
flock -n 9 || { echo 'an earlier build still runs there; try again later' >&2; exit 1; }
rm -rf node_modules cluster
${UNPACK_PROGRAM}
mkdir cluster
tar -xf cluster.tar -C cluster --strip-components 1
rm ./*.tar
# The machine's own work goes first, for processor and memory.
echo 1000 > /proc/self/oom_score_adj
top=$PWD
cd cluster
env ORLOP_CACHE="$top/cache" ${variables} nice -n 19 "$top"/node_modules/node-linux-*/bin/node \\
  --disable-warning=ExperimentalWarning ${`../node_modules/orlop/${BUNDLES}/builder.js`} >&2
cd parts
wc -c -- *`
    const input = Readable.from([JSON.stringify({ ...job, out: 'parts' })])
    const onLine = (line: string) => line.startsWith(FAILURE) || progress.note(`${name}: ${line}`)
    const listing = await shell.run(script('building', build), {
      ...UNPRIVILEGED,
      input,
      onLine,
      timeoutMs: STEP_MS_MAX,
    })
    const wanted = [PARTS_FILE, ...partFiles(job.extensions)]
    const files = linesOf(listing).flatMap(line => {
      const [size, file = ''] = line.trim().split(' ')
      return wanted.includes(file)
        ? { there: `${HOME}/cluster/parts/${file}`, here: join(job.out, file), size: Number(size) }
        : []
    })
    await fetch(shell, files, `${name}: fetching the parts`, progress, UNPRIVILEGED)
    await shell.run(
      script('cleaning up', sh`rm -rf ${[`${HOME}/cluster`, `${HOME}/node_modules`]}`),
      UNPRIVILEGED,
    )
  }
}
