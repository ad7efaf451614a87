// One pull, with the cluster's login or with root's.

import { spawn } from 'node:child_process'
import { readdir, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { reasonOf } from '#lib/apps/images/image.ts'
import { registryOf } from '#lib/apps/images/reference.ts'
import type { LoginBody } from '#lib/apps/shapes.ts'
import { errorCode } from '#lib/errors.ts'
import type { Clock } from '#lib/time/clock.ts'
import { systemClock } from '#lib/time/host/clock.ts'
import { Standstill } from '#lib/time/standstill.ts'
import { digestIn, ImageUnavailable, PullFailed, PullStalled, pullFailure } from '../image.ts'
import { withoutPassword } from '../login.ts'
import { eventIn, PullProgress } from '../progress.ts'
import type { DockerInfo, PullEvent } from '../shapes.ts'
import type { Docker } from './docker.ts'

/** Two tries with the pause between them take less than two minutes. */
const STILL_SECONDS_MAX = 45
const TRIES_MAX = 2
/** Pulls share the download of a layer, which Docker ends only when all of them have left it. */
const RETRY_MS = 5_000
/** The limit while a sound pull may show no progress, as when it unpacks a layer. */
const UNSEEN_MINUTES_MAX = 60
const PROGRESS_MS = 5_000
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

interface PullMethod {
  /** Gives each event of a pull to `onEvent`, and returns Docker's words if the pull fails. */
  run(onEvent: (event: PullEvent) => void, signal: AbortSignal): Promise<string | undefined>
  countsBytes: boolean
  /** That of the cluster's login, if it is used. */
  username?: string | undefined
}

/**
 * `pullImage` returns the digest of the image. Docker's API comes first: it counts bytes, and the command would need
 * the cluster's login in a file. Only the command knows root's logins and their helpers, so it gets the second try.
 *
 * @throws PullFailed, DockerError
 */
export async function pullImage(reference: string, options: PullOptions): Promise<string> {
  const { docker, command, login, signal } = options
  const downloads = options.downloads ?? downloadsOf(await docker.info())
  const pull = (way: PullMethod) => retrying(reference, way, downloads, options)
  try {
    return await pull(byApi(docker, reference, login))
  } catch (error) {
    if (!(error instanceof PullFailed) || error instanceof PullStalled || signal.aborted) throw error
    // Registries have many ways to refuse a stranger, such as a rate limit.
    if (login === undefined) return await pull(byCommand(command, reference))
    if (!(error instanceof ImageUnavailable)) throw error
    return await pull(byCommand(command, reference)).catch(second =>
      Promise.reject(second instanceof ImageUnavailable ? error : second),
    )
  }
}

/** Docker waits for ever on a connection that has gone silent. A new try opens another. */
async function retrying(
  reference: string,
  way: PullMethod,
  downloads: string | undefined,
  options: PullOptions,
): Promise<string> {
  const { progress, signal, clock = systemClock } = options
  const name = reference.split('@')[0]
  for (let tries = 1; ; tries++) {
    const end = await follow(reference, way, downloads, options)
    if (end.kind === 'pulled') return end.digest
    const why = `the registry has sent nothing for ${STILL_SECONDS_MAX} s${end.at && ` (at ${end.at})`}`
    if (tries === TRIES_MAX)
      throw new PullStalled(
        `cannot pull ${name}: in each of ${tries} tries, ${why}`,
        `check ${registryOf(reference)} and the network to it`,
      )
    progress(`${name}: ${why}; trying again`)
    await clock.sleep(RETRY_MS, signal)
  }
}

async function follow(
  reference: string,
  way: PullMethod,
  downloads: string | undefined,
  { progress, signal, clock = systemClock }: PullOptions,
): Promise<{ kind: 'pulled'; digest: string } | { kind: 'stalled'; at: string }> {
  const [name, layers] = [reference.split('@')[0], new PullProgress()]
  let told = { text: '', at: clock.now() }
  const tell = (): void => {
    const text = `${layers.isUnpacking ? 'unpacking' : 'pulling'}, ${layers.text}`
    if (layers.text === '' || text === told.text || clock.now() - told.at < PROGRESS_MS) return
    told = { text, at: clock.now() }
    progress(`${name}: ${text}`)
  }
  const measure = async (): Promise<number> => (downloads === undefined ? 0 : await bytesIn(downloads))
  const isUnseen = (): boolean => layers.isUnpacking || (!way.countsBytes && downloads === undefined)
  using patient = new Standstill(clock, UNSEEN_MINUTES_MAX * 60_000, measure)
  using silence = new Standstill(clock, STILL_SECONDS_MAX * 1000, async () => {
    tell()
    return isUnseen() ? clock.now() : await measure()
  })
  const ended = AbortSignal.any([signal, silence.signal, patient.signal])
  let digest: string | undefined
  const onEvent = (event: PullEvent): void => {
    if (layers.note(event)) for (const standstill of [patient, silence]) standstill.noteProgress()
    digest = digestIn(event.status ?? '') ?? digest
    if (event.status?.includes('Pulling from ')) progress(`${name}: pulling`)
  }
  const words = await way.run(onEvent, ended).catch(error => (ended.aborted ? '' : Promise.reject(error)))
  const failure = (reason: string) => pullFailure(reference, reason, way.username)
  if (words === undefined && digest !== undefined) {
    progress(`${name}: pulled${layers.text && `, ${layers.text}`}`)
    return { kind: 'pulled', digest }
  }
  if (signal.aborted) throw failure('appd stops')
  if (patient.signal.aborted)
    throw new PullStalled(`cannot pull ${name}: it has made no progress for ${UNSEEN_MINUTES_MAX} minutes`)
  if (silence.signal.aborted) return { kind: 'stalled', at: layers.text }
  if (words === undefined) throw failure('the registry gave no digest')
  throw failure(reasonOf(words) || 'docker exited without a reason')
}

/**
 * A layer's file grows in this folder, also while Docker is silent: the API reports only each 512 KiB, and the command
 * no bytes at all. containerd's store keeps no such file.
 */
function downloadsOf({
  DockerRootDir = '/var/lib/docker',
  DriverStatus,
}: DockerInfo = {}): string | undefined {
  return DriverStatus?.some(([key]) => key === 'driver-type') ? undefined : `${DockerRootDir}/tmp`
}

/** A file may go at any moment, and then counts as empty. */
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

function byApi(docker: Docker, reference: string, login: LoginBody | undefined): PullMethod {
  const run: PullMethod['run'] = async (onEvent, signal) => {
    for await (const event of docker.pull(reference, login, signal)) {
      if (event.error !== undefined) return login ? withoutPassword(event.error, login) : event.error
      onEvent(event)
    }
    return undefined
  }
  return { run, countsBytes: true, username: login?.username }
}

function byCommand([program, ...words]: readonly string[], reference: string): PullMethod {
  const run: PullMethod['run'] = (onEvent, signal) => {
    const child = spawn(program!, [...words, 'pull', '--', reference], {
      stdio: ['ignore', 'pipe', 'pipe'],
      killSignal: 'SIGKILL',
      signal,
    })
    let errors = ''
    createInterface({ input: child.stdout }).on('line', line => onEvent(eventIn(line)))
    child.stderr.setEncoding('utf8').on('data', text => (errors = (errors + text).slice(-ERROR_LENGTH_MAX)))
    return new Promise(resolve => {
      child.on('error', error => resolve(`cannot start docker (${errorCode(error)})`))
      child.on('close', status => resolve(status === 0 ? undefined : errors))
    })
  }
  return { run, countsBytes: false }
}
