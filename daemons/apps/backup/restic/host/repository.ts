import { spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { text } from 'node:stream/consumers'
import { finished } from 'node:stream/promises'
import {
  type AppManifest,
  type ClusterManifest,
  decodeManifest,
  POINT_FILE,
} from '#lib/apps/backup/manifest.ts'
import { nameOf, parsePoints, type Stored, WHOLE } from '#lib/apps/backup/points.ts'
import { errorCode, UserError } from '#lib/errors.ts'
import { lossesIn } from '../damage.ts'
import { Complaints, hasStatus, jsonOf, ResticError, STATUS } from '../output.ts'
import { STALL_MS_MAX, watchWork } from './stall.ts'

/** restic removes its lock at SIGTERM, if the place answers. */
const ENDING_MS_MAX = 10_000
/** The daily pruning locks a repository. */
const LOCK_WAIT = '10m'
/** Copies and pruning are tried again later. Meanwhile they hold up those of the machine's other apps. */
const UPKEEP = { lockWait: '30s' }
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
  /** How long `locking` waits, as restic writes it. */
  lockWait?: string
  /** Gets a number from 0 to 1. */
  progress?: ((done: number) => void) | undefined
  /** Gets each line of errors: its JSON, or else `{ line }`. */
  complained?(message: Message): void
  /** Takes the output, in place of the messages that `run` returns. */
  read?(output: Readable): Promise<void>
}

type Message = Record<string, unknown>

interface Snapshot {
  id: string
  time: string
  tree: string
  original?: string
  tags?: string[]
}

/**
 * `Repository` runs restic. Readers take no lock, so that they never keep a new backup from being tagged.
 * `copy`, `forget` and `tag` end with 0 also when they have failed, so the list of snapshots decides.
 */
export class Repository {
  readonly access: Access
  readonly #words: readonly string[]

  /** @param words the command that starts restic */
  constructor(access: Access, words: readonly string[] = ['restic']) {
    this.access = access
    this.#words = words
  }

  /**
   * Returns all backups, newest first.
   *
   * @param onIgnored is called for each snapshot that cannot be read, which restic passes over with status 0
   */
  async points(onIgnored?: () => void): Promise<Stored[]> {
    const complained = ({ line }: Message): void => void (`${line}`.startsWith('Ignoring ') && onIgnored?.())
    return parsePoints(await this.text(['snapshots', '--no-lock'], { complained }))
  }

  /** Returns the whole backups, or undefined if there is no repository. */
  async wholePoints(onIgnored?: () => void): Promise<Stored[] | undefined> {
    const points = await this.points(onIgnored).catch(error =>
      hasStatus(error, STATUS.absent) ? undefined : Promise.reject(error),
    )
    return points?.filter(({ isWhole }) => isWhole)
  }

  async manifest<T extends AppManifest | ClusterManifest>(id: string): Promise<T> {
    return decodeManifest<T>(await this.text(['dump', '--no-lock', id, `/${POINT_FILE}`]))
  }

  /** Gives a file of a backup to a reader. */
  async dump(id: string, path: string, read: (output: Readable) => Promise<void>): Promise<void> {
    await this.run(['dump', '--no-lock', id, path], { read })
  }

  /** With the chunker of `like`, copies between the two share their data with later backups. */
  async init(like?: Repository): Promise<void> {
    await this.run(['init', ...(like ? ['--copy-chunker-params'] : [])], { from: like })
  }

  /** Returns the IDs of all files of snapshots, whether they can be read or not. */
  async snapshotIds(): Promise<string[]> {
    return (await this.text(['list', '--no-lock', 'snapshots'])).match(/^[0-9a-f]{64}$/gm) ?? []
  }

  /** Returns the IDs of the snapshots that `points` passes over in silence, because their files are damaged. */
  async unreadable(): Promise<string[]> {
    const [before, listed] = [
      await this.snapshotIds(),
      new Set((await this.#snapshots()).map(({ id }) => id)),
    ]
    // One that was tagged in between has another ID by now.
    return (await this.snapshotIds()).filter(id => before.includes(id) && !listed.has(id))
  }

  /** Returns the paths that the index lacks, by the start of a snapshot's ID. It reads no data. */
  async losses(...ids: string[]): Promise<Map<string, string[]>> {
    return lossesIn(await this.text(['repair', 'snapshots', '--dry-run', '--no-lock', ...ids]))
  }

  /** Reads all files of a backup, or one, against their hashes. @throws ResticError */
  async readBack(id: string, path = '/'): Promise<void> {
    await this.dump(id, path, output => finished(output.resume()))
  }

  /** @throws UserError if a backup has not arrived */
  async copyFrom(from: Repository, points: readonly Stored[]): Promise<void> {
    if (points.length === 0) return
    // For `copy` this flag concerns the source only.
    for (const ids of batches(points)) await this.locking(['copy', '--no-lock', ...ids], { from, ...UPKEEP })
    const arrived = new Set((await this.wholePoints())?.map(nameOf))
    const lost = points.find(point => point.isWhole && !arrived.has(nameOf(point)))
    if (lost !== undefined)
      throw new UserError(`backup ${lost.number} has not arrived at ${this.access.place}`)
  }

  /** Copies what can be copied, and returns the first failure. restic itself stops at a damaged backup. */
  async copyEach(from: Repository, points: readonly Stored[]): Promise<UserError | undefined> {
    const failureOf = (some: readonly Stored[]) =>
      this.copyFrom(from, some).then(
        () => undefined,
        error => (error instanceof UserError ? error : Promise.reject(error)),
      )
    const isOfPlace = (error: unknown): boolean => error instanceof ResticError && error.status !== 1
    const failure = await failureOf(points)
    if (failure === undefined || points.length === 1 || isOfPlace(failure)) return failure
    let first: UserError | undefined
    for (const point of points) {
      const own = await failureOf([point])
      first ??= own
      if (isOfPlace(own)) break
    }
    return first
  }

  /** Forgets backups, and frees the room that no other uses. Only `Remover` calls it. @throws UserError */
  async forget(points: readonly Pick<Stored, 'id'>[]): Promise<void> {
    for (const ids of batches(points)) await this.locking(['forget', ...ids], UPKEEP)
    const left = new Set(points.length > 0 ? await this.snapshotIds() : [])
    if (points.some(({ id }) => left.has(id))) throw new UserError(`${this.access.place} refuses to delete`)
    await this.locking(['prune'], UPKEEP)
  }

  /** Adds tags, and returns the snapshot's new ID. @throws UserError */
  async tag(id: string, tag = WHOLE, more: readonly string[] = []): Promise<string> {
    const args = ['tag', '--add', [tag, ...more].join(), id]
    const messages = await this.run(args).catch(async error => {
      if (!hasStatus(error, STATUS.locked)) throw error
      // A home that died leaves a shared lock for half an hour. While there is one, nothing is being pruned.
      if (!error.message.includes('exclusively')) await this.run(['unlock', '--remove-all'])
      return await this.locking(args)
    })
    const [said, all] = [
      messages.find(message => message.new_snapshot_id)?.new_snapshot_id,
      await this.#snapshots(),
    ]
    // A place that deletes nothing has the old snapshot beside the new one, which restic then does not name.
    const old = all.find(one => one.id === id)
    const isIt = (one: Snapshot): boolean =>
      one.id === said || one.original === id || (one.tree === old?.tree && one.time === old?.time)
    const tagged = all.find(one => one.tags?.includes(tag) && isIt(one))
    if (tagged === undefined) throw new UserError(`${this.access.place} has not stored the tag ${tag}`)
    return tagged.id
  }

  /** Changes the tags of snapshots, which so get other IDs. Only `Remover` calls it. @throws UserError */
  async retag(points: readonly Stored[], flag: '--add' | '--remove', tags: readonly string[]): Promise<void> {
    for (const ids of batches(points)) await this.locking(['tag', flag, tags.join(), ...ids])
    const left = new Set(await this.snapshotIds())
    if (points.some(({ id }) => left.has(id)))
      throw new UserError(`${this.access.place} refuses to change a snapshot`)
  }

  /** Runs a command that needs a lock. It removes those of dead processes, and waits for others. */
  async locking(args: readonly string[], options: RunOptions = {}): Promise<Message[]> {
    try {
      return await this.run(args, options)
    } catch (error) {
      if (!hasStatus(error, STATUS.locked)) throw error
      await this.run(['unlock'], { signal: options.signal })
      return await this.run([...args, '--retry-lock', options.lockWait ?? LOCK_WAIT], options)
    }
  }

  /** Returns the messages of `--json`. @throws ResticError */
  async run(args: readonly string[], options: RunOptions = {}): Promise<Message[]> {
    const { from, cwd, signal, accepted = [], progress, complained, read } = options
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
    using standstill = watchWork(child.pid)
    standstill.signal.addEventListener('abort', end)
    signal?.addEventListener('abort', end)
    const [complaints, messages] = [new Complaints(), [] as Message[]]
    createInterface({ input: child.stderr }).on('line', line => {
      complaints.hear(line)
      complained?.(jsonOf(line) ?? { line })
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
    }).finally(() => signal?.removeEventListener('abort', end))
    await reading
    if (status === 0 || (accepted.includes(status) && !child.killed))
      return readFailure === undefined ? messages : Promise.reject(readFailure)
    signal?.throwIfAborted()
    if (standstill.signal.aborted)
      throw new UserError(
        `restic on ${this.access.place} has done no work for ${STALL_MS_MAX / 60_000} minutes`,
      )
    const secrets = Object.entries(env).flatMap(([name, value]) =>
      /PASSWORD|SECRET|TOKEN/.test(name) ? value : [],
    )
    throw complaints.failure(status, this.access.place, secrets)
  }

  /** Returns what a command prints. */
  async text(args: readonly string[], options: RunOptions = {}): Promise<string> {
    const output: string[] = []
    await this.run(args, { ...options, read: async stream => void output.push(await text(stream)) })
    return output.join('')
  }

  async #snapshots(): Promise<Snapshot[]> {
    return JSON.parse(await this.text(['snapshots', '--no-lock']))
  }
}

function batches(points: readonly Pick<Stored, 'id'>[]): string[][] {
  return Array.from({ length: Math.ceil(points.length / IDS_PER_RUN) }, (_, at) =>
    points.slice(at * IDS_PER_RUN, (at + 1) * IDS_PER_RUN).map(({ id }) => id),
  )
}
