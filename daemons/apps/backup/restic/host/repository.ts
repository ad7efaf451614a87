import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import {
  type AppManifest,
  type ClusterManifest,
  decodeManifest,
  POINT_FILE,
} from '#lib/apps/backup/manifest.ts'
import { parsePoints, type Stored, WHOLE } from '#lib/apps/backup/points.ts'
import { errorCode, UserError } from '#lib/errors.ts'
import { Complaints, hasStatus, jsonOf, STATUS } from '../output.ts'

/** The first point of a terabyte may take this long. */
const RUN_MS_MAX = 24 * 3_600_000
/** restic removes its lock at SIGTERM, if the place answers. */
const ENDING_MS_MAX = 10_000
/** The daily pruning locks a repository. */
const LOCK_WAIT = '10m'
const IDS_PER_RUN = 500
/** More threads cost memory, which the apps need. */
const ENVIRONMENT = { GOMAXPROCS: '2', RESTIC_PROGRESS_FPS: '0.2', TZ: 'UTC' }

/** `Access` says how restic reaches a repository. Secrets are in `env`, since anybody can read arguments. */
export interface Access {
  /** For messages: a machine's name, or a URL without its login. */
  place: string
  env: Record<string, string>
  options: string[]
}

export interface RunOptions {
  /** The source of `copy` and `init`. */
  from?: Repository | undefined
  cwd?: string
  signal?: AbortSignal | undefined
  /** Statuses besides 0 that are not failures. */
  accepted?: readonly number[]
  /** Gets a number from 0 to 1. */
  progress?: ((done: number) => void) | undefined
  /** Takes the output, in place of the messages that `run` returns. */
  read?(output: Readable): Promise<void>
}

type Message = Record<string, unknown>

/** `Repository` runs restic. Readers take no lock, so that they never keep a new point from being tagged. */
export class Repository {
  readonly access: Access
  readonly #words: readonly string[]

  /** @param words the command that starts restic */
  constructor(access: Access, words: readonly string[] = ['restic']) {
    this.access = access
    this.#words = words
  }

  /** Returns all points, newest first. */
  async points(): Promise<Stored[]> {
    return parsePoints(await this.#text(['snapshots', '--no-lock']))
  }

  /** Returns the whole points, or undefined if there is no repository. */
  async wholePoints(): Promise<Stored[] | undefined> {
    const points = await this.points().catch(error =>
      hasStatus(error, STATUS.absent) ? undefined : Promise.reject(error),
    )
    return points?.filter(({ isWhole }) => isWhole)
  }

  async manifest<T extends AppManifest | ClusterManifest>(id: string): Promise<T> {
    return decodeManifest<T>(await this.#text(['dump', '--no-lock', id, `/${POINT_FILE}`]))
  }

  /** Gives a file of a point to a reader. */
  async dump(id: string, path: string, read: (output: Readable) => Promise<void>): Promise<void> {
    await this.run(['dump', '--no-lock', id, path], { read })
  }

  /** With the chunker of `like`, copies between the two share their data with later points. */
  async init(like?: Repository): Promise<void> {
    await this.run(['init', ...(like ? ['--copy-chunker-params'] : [])], { from: like })
  }

  async copyFrom(from: Repository, points: readonly Stored[]): Promise<void> {
    // For `copy` this flag concerns the source only.
    for (const ids of batches(points)) await this.locking(['copy', '--no-lock', ...ids], { from })
  }

  /** Forgets points, and frees the room that no other uses. */
  async forget(points: readonly Stored[]): Promise<void> {
    for (const ids of batches(points)) await this.locking(['forget', ...ids])
    await this.locking(['prune'])
  }

  /** Adds a tag, and returns the snapshot's new ID. */
  async tag(id: string, tag = WHOLE): Promise<string> {
    const args = ['tag', '--add', tag, id]
    const messages = await this.run(args).catch(async error => {
      if (!hasStatus(error, STATUS.locked)) throw error
      // A home that died leaves a shared lock for half an hour. While there is one, nothing is being pruned.
      if (!error.message.includes('exclusively')) await this.run(['unlock', '--remove-all'])
      return await this.locking(args)
    })
    return String(messages.find(message => message.new_snapshot_id)?.new_snapshot_id ?? id)
  }

  /** Runs a command that needs a lock. It removes those of dead processes, and waits for others. */
  async locking(args: readonly string[], options: RunOptions = {}): Promise<Message[]> {
    try {
      return await this.run(args, options)
    } catch (error) {
      if (!hasStatus(error, STATUS.locked)) throw error
      await this.run(['unlock'], { signal: options.signal })
      return await this.run([...args, '--retry-lock', LOCK_WAIT], options)
    }
  }

  /** Returns the messages of `--json`. @throws ResticError */
  async run(args: readonly string[], options: RunOptions = {}): Promise<Message[]> {
    const { from, cwd, signal, accepted = [], progress, read } = options
    signal?.throwIfAborted()
    const env = { PATH: process.env.PATH ?? '', ...ENVIRONMENT, ...from?.access.env, ...this.access.env }
    const source = from && {
      RESTIC_FROM_REPOSITORY: from.access.env.RESTIC_REPOSITORY,
      RESTIC_FROM_PASSWORD: from.access.env.RESTIC_PASSWORD,
    }
    const flags = [...new Set([...(from?.access.options ?? []), ...this.access.options]), '--json']
    const [program, ...first] = this.#words
    const child = spawn(program!, [...first, ...flags, ...args], {
      cwd,
      env: { ...env, ...source },
      stdio: ['ignore', 'pipe', 'pipe'],
    })
    const end = (): void => {
      child.kill('SIGTERM')
      setTimeout(() => child.kill('SIGKILL'), ENDING_MS_MAX).unref()
    }
    const timer = setTimeout(end, RUN_MS_MAX)
    signal?.addEventListener('abort', end)
    const [complaints, messages] = [new Complaints(), [] as Message[]]
    createInterface({ input: child.stderr }).on('line', line => {
      complaints.hear(line)
      if (complaints.isHopeless && !child.killed) end()
    })
    const hear = (line: string): void => {
      const message = jsonOf(line)
      if (message?.message_type === 'status') progress?.(Number(message.percent_done))
      else if (message !== undefined) messages.push(message)
    }
    if (read === undefined) createInterface({ input: child.stdout }).on('line', hear)
    let readFailure: unknown
    const reading = read?.(child.stdout).catch(error => {
      readFailure = error
      child.stdout.resume()
    })
    const status = await new Promise<number>((resolve, reject) => {
      child.on('close', code => resolve(code ?? 1))
      child.on('error', error => reject(new UserError(`cannot start restic (${errorCode(error)})`)))
    }).finally(() => {
      clearTimeout(timer)
      signal?.removeEventListener('abort', end)
    })
    await reading
    if (status === 0 || (accepted.includes(status) && !child.killed))
      return readFailure === undefined ? messages : Promise.reject(readFailure)
    signal?.throwIfAborted()
    const secrets = Object.entries(env).flatMap(([name, value]) =>
      /PASSWORD|SECRET|TOKEN/.test(name) ? value : [],
    )
    throw complaints.failure(status, this.access.place, secrets)
  }

  async #text(args: readonly string[]): Promise<string> {
    const output: string[] = []
    await this.run(args, { read: async stream => void output.push(await text(stream)) })
    return output.join('')
  }
}

function batches(points: readonly Stored[]): string[][] {
  return Array.from({ length: Math.ceil(points.length / IDS_PER_RUN) }, (_, at) =>
    points.slice(at * IDS_PER_RUN, (at + 1) * IDS_PER_RUN).map(({ id }) => id),
  )
}
