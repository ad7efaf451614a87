// One pull, with the cluster's login or with root's.

import { spawn } from 'node:child_process'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { reasonOf } from '#lib/apps/images/image.ts'
import type { LoginBody } from '#lib/apps/shapes.ts'
import { errorCode } from '#lib/errors.ts'
import type { Clock } from '#lib/time/clock.ts'
import { systemClock } from '#lib/time/host/clock.ts'
import { Standstill } from '#lib/time/standstill.ts'
import { digestIn, ImageUnavailable, pullFailure } from '../image.ts'
import { withoutPassword } from '../login.ts'
import type { Docker } from './docker.ts'

/** A pull is ended after this long without progress. The time is long, since unpacking a layer may show none. */
const STILL_MINUTES_MAX = 60
/** Without a terminal `docker pull` is silent during a layer. Its file in this folder grows meanwhile. */
const DOWNLOADS = '/var/lib/docker/tmp'
const ERROR_LENGTH_MAX = 4096

export interface PullOptions {
  docker: Docker
  command: readonly string[]
  /** The cluster's login for the image's registry. */
  login: LoginBody | undefined
  progress(line: string): void
  /** Aborts when appd stops. */
  signal: AbortSignal
  /** These two are for tests. */
  clock?: Clock
  downloads?: string
}

/** `Way` gives each line of a pull to `onLine`, and returns Docker's words if the pull fails. */
type Way = (onLine: (line: string) => void, signal: AbortSignal) => Promise<string | undefined>

/**
 * `pullImage` returns the digest of the image. The cluster's login goes through Docker's API, since the command would
 * need it in a file. Only the command knows root's logins and their helpers, so it gets the second try.
 *
 * @throws PullFailed, DockerError
 */
export async function pullImage(reference: string, options: PullOptions): Promise<string> {
  const { docker, command, login } = options
  const asRoot = () => follow(reference, byCommand(command, reference), options)
  if (login === undefined) return await asRoot()
  try {
    return await follow(reference, byApi(docker, reference, login), options, login.username)
  } catch (error) {
    if (!(error instanceof ImageUnavailable)) throw error
    return await asRoot().catch(second => Promise.reject(second instanceof ImageUnavailable ? error : second))
  }
}

async function follow(
  reference: string,
  way: Way,
  { progress, signal, clock = systemClock, downloads = DOWNLOADS }: PullOptions,
  username?: string,
): Promise<string> {
  using standstill = new Standstill(clock, STILL_MINUTES_MAX * 60_000, () => bytesIn(downloads))
  const ended = AbortSignal.any([signal, standstill.signal])
  let digest: string | undefined
  const onLine = (line: string): void => {
    standstill.noteProgress()
    digest = digestIn(line) ?? digest
    if (/: (Pulling from .*|Pull complete)$/.test(line))
      progress(`${reference.split('@')[0]}: ${reasonOf(line)}`)
  }
  const words = await way(onLine, ended).catch(error => (ended.aborted ? '' : Promise.reject(error)))
  const failure = (reason: string) => pullFailure(reference, reason, username)
  if (words === undefined && digest !== undefined) return digest
  if (words === undefined) throw failure('the registry gave no digest')
  if (signal.aborted) throw failure('appd stops')
  if (standstill.signal.aborted) throw failure(`it has made no progress for ${STILL_MINUTES_MAX} minutes`)
  throw failure(reasonOf(words) || 'docker exited without a reason')
}

/** A file may go at any moment, and the folder is elsewhere if Docker has another `data-root`. Both count as empty. */
async function bytesIn(folder: string): Promise<number> {
  const names = await readdir(folder).catch(() => [])
  const sizes = names.map(name =>
    stat(join(folder, name)).then(
      ({ size }) => size,
      () => 0,
    ),
  )
  return (await Promise.all(sizes)).reduce((sum, size) => sum + size, 0)
}

function byApi(docker: Docker, reference: string, login: LoginBody): Way {
  return async (onLine, signal) => {
    for await (const { id, status = '', error } of docker.pull(reference, login, signal)) {
      if (error !== undefined) return withoutPassword(error, login)
      onLine(id === undefined ? status : `${id}: ${status}`)
    }
    return undefined
  }
}

function byCommand([program, ...words]: readonly string[], reference: string): Way {
  return (onLine, signal) => {
    const child = spawn(program!, [...words, 'pull', '--', reference], {
      stdio: ['ignore', 'pipe', 'pipe'],
      killSignal: 'SIGKILL',
      signal,
    })
    let errors = ''
    createInterface({ input: child.stdout }).on('line', onLine)
    child.stderr.setEncoding('utf8').on('data', text => (errors = (errors + text).slice(-ERROR_LENGTH_MAX)))
    return new Promise(resolve => {
      child.on('error', error => resolve(`cannot start docker (${errorCode(error)})`))
      child.on('close', status => resolve(status === 0 ? undefined : errors))
    })
  }
}
