import { reasonOf } from '#lib/apps/images/image.ts'
import { DOCKER_HUB, parseReference, registryOf } from '#lib/apps/images/reference.ts'
import type { Hook } from '#lib/apps/revision.ts'
import type { LoginBody } from '#lib/apps/shapes.ts'
import { UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { thisMachine } from '#lib/host/machine-id.ts'
import { ClientError, openLines, request } from '#lib/http/host/client.ts'
import { checkReference, lookupFailure } from '../image.ts'
import { withoutPassword } from '../login.ts'
import type {
  ContainerDetails,
  ContainerRequest,
  DockerEvent,
  DockerInfo,
  ImageDetails,
  ListedContainer,
  ListedImage,
  ListedNetwork,
  PullEvent,
  VolumeDetails,
} from '../shapes.ts'

/** A volume's `subpath` needs this version, which is Docker 26's. */
const API = 'http://docker/v1.45'
/** The first request may start Docker, and a new container first gets a copy of its image's files in each new volume. */
const ANSWER_MS_MAX = 10 * 60_000
/** Docker waits for ever on a registry that has gone silent. */
const LOOKUP_MS_MAX = 2 * 60_000
/** The name that `docker login` gives Docker Hub. */
const HUB_ADDRESS = 'https://index.docker.io/v1/'

/** `DockerError` is a refusal by Docker, or, with the status 0, the lack of an answer. */
export class DockerError extends UserError {
  readonly status: number

  constructor(status: number, message: string, hint?: string) {
    super(message, hint)
    this.status = status
  }
}

/** `Docker` is a client of Docker's API. Each call starts Docker by its socket, and may reject with a `DockerError`. */
export class Docker {
  readonly #socketPath: string

  constructor(socketPath: string) {
    this.#socketPath = socketPath
  }

  /** Work in the background asks this first, so that it does not start a Docker that is off. */
  isRunning(): Promise<boolean> {
    return isThere(this.#socketPath.replace(/\.sock$/, '.pid'))
  }

  /** Returns undefined if something between appd and Docker hides the call. */
  info(): Promise<DockerInfo | undefined> {
    return unless(404, unless(403, this.#ask('GET', '/info')))
  }

  inspectContainer(name: string): Promise<ContainerDetails | undefined> {
    return unless(404, this.#ask('GET', `/containers/${encodeURIComponent(name)}/json`))
  }

  /** Lists the containers, in any state, that have the label `KEY` or `KEY=VALUE`. */
  listContainers(label: string): Promise<ListedContainer[]> {
    const filters = encodeURIComponent(JSON.stringify({ label: [label] }))
    return this.#ask('GET', `/containers/json?all=1&filters=${filters}`)
  }

  createContainer(name: string, body: ContainerRequest): Promise<{ Id: string; Warnings: string[] | null }> {
    return this.#ask('POST', `/containers/create?name=${encodeURIComponent(name)}`, body)
  }

  async startContainer(id: string): Promise<void> {
    await unless(304, this.#ask('POST', `/containers/${encodeURIComponent(id)}/start`))
  }

  /** Gives it its own grace period. One that has ended or gone is not an error. */
  async stopContainer(id: string): Promise<void> {
    await unless(404, unless(304, this.#await('POST', `/containers/${encodeURIComponent(id)}/stop`)))
  }

  /** Kills it if it runs. Its volumes stay; with `anonymous`, only those that have a name. */
  async removeContainer(name: string, { anonymous = false } = {}): Promise<void> {
    // 409 means that its unit is removing it just now.
    await unless(
      404,
      unless(
        409,
        this.#ask('DELETE', `/containers/${encodeURIComponent(name)}?force=1${anonymous ? '&v=1' : ''}`),
      ),
    )
  }

  /** Returns the ID of a command in a container that runs, which has yet to be started. */
  async createExec(container: string, hook: Hook): Promise<string> {
    const body = { ...hook, AttachStdout: true, AttachStderr: true }
    return (
      await this.#ask<{ Id: string }>('POST', `/containers/${encodeURIComponent(container)}/exec`, body)
    ).Id
  }

  /** `ExitCode` is null until the command has ended. */
  inspectExec(id: string): Promise<{ Running: boolean; ExitCode: number | null }> {
    return this.#ask('GET', `/exec/${encodeURIComponent(id)}/json`)
  }

  /** Returns a tar of a container's path, or undefined if it has none. The container need not run. */
  async archive(id: string, path: string, bodyBytesMax: number): Promise<Buffer | undefined> {
    const url = `${API}/containers/${encodeURIComponent(id)}/archive?path=${encodeURIComponent(path)}`
    const where = { url, socketPath: this.#socketPath, timeoutMs: ANSWER_MS_MAX, bodyBytesMax }
    const { status, body } = await request(where).catch(error => Promise.reject(unanswered(error)))
    if (status === 200 || status === 404) return status === 200 ? body : undefined
    throw refusal(status, body.toString())
  }

  /** Returns the events of the containers with a label, from now on. They end when Docker stops. */
  async events(
    label: string,
    actions: readonly string[],
    signal: AbortSignal,
  ): Promise<AsyncIterable<DockerEvent>> {
    const filters = JSON.stringify({ type: ['container'], label: [label], event: actions })
    const url = `${API}/events?filters=${encodeURIComponent(filters)}`
    const where = { url, socketPath: this.#socketPath, timeoutMs: ANSWER_MS_MAX, signal }
    const { status, lines, close } = await openLines(where).catch(error => Promise.reject(unanswered(error)))
    if (status !== 200) {
      close()
      throw refusal(status, '')
    }
    return (async function* () {
      for await (const line of lines) yield JSON.parse(line) as DockerEvent
    })()
  }

  /** A container that has ended or gone is not an error. */
  async signalContainer(id: string, signal: 'SIGHUP'): Promise<void> {
    const path = `/containers/${encodeURIComponent(id)}/kill?signal=${signal}`
    await unless(404, unless(409, this.#ask('POST', path)))
  }

  /** There is no call for one network: Docker would take a name such as `db` for the start of another's ID. */
  listNetworks(): Promise<ListedNetwork[]> {
    return this.#ask('GET', '/networks')
  }

  /** A network of this name that exists already is not an error. */
  async createNetwork(Name: string, Labels: Record<string, string>): Promise<void> {
    await unless(409, this.#ask('POST', '/networks/create', { Name, Driver: 'bridge', Labels })).catch(
      error => {
        if (!(error instanceof DockerError) || !/address pool/.test(error.message)) throw error
        const hint = `undeploy an app, or remove a network that fleetctl ssh ${thisMachine()} docker network ls shows`
        throw new DockerError(
          error.status,
          `this machine has no addresses left for the network ${Name}`,
          hint,
        )
      },
    )
  }

  /** A network that a running container uses stays, which is not an error. */
  async removeNetwork(id: string): Promise<void> {
    await unless(404, unless(403, this.#ask('DELETE', `/networks/${encodeURIComponent(id)}`)))
  }

  inspectVolume(name: string): Promise<VolumeDetails | undefined> {
    return unless(404, this.#ask('GET', `/volumes/${encodeURIComponent(name)}`))
  }

  /** Returns a volume of this name that exists already as it is, whatever its options. */
  createVolume(body: {
    Name: string
    DriverOpts?: Record<string, string> | undefined
    Labels?: Record<string, string> | undefined
  }): Promise<VolumeDetails> {
    return this.#ask('POST', '/volumes/create', body)
  }

  /** Rejects while a container has the volume, even one that has ended. */
  async removeVolume(name: string): Promise<void> {
    await unless(404, this.#await('DELETE', `/volumes/${encodeURIComponent(name)}`))
  }

  async inspectImage(reference: string): Promise<ImageDetails | undefined> {
    checkReference(reference)
    return await unless(404, this.#ask<ImageDetails>('GET', `/images/${reference}/json`))
  }

  listImages(): Promise<ListedImage[]> {
    return this.#ask('GET', '/images/json')
  }

  /** Gives an image another name. A tag that another image has is moved. */
  async tagImage(reference: string, name: string): Promise<void> {
    checkReference(reference)
    const { repository: repo, tag } = parseReference(name)
    await this.#ask('POST', `/images/${reference}/tag?${new URLSearchParams({ repo, tag })}`)
  }

  /**
   * Removes the name, and the image with its last name. With its last tag in a repository, an image also loses its
   * digests there. One that a container uses stays, which is not an error.
   */
  async removeImage(reference: string): Promise<void> {
    checkReference(reference)
    await unless(404, unless(409, this.#ask('DELETE', `/images/${reference}`)))
  }

  /** Has Docker try a login at its registry. Docker stores nothing. */
  async checkLogin(registry: string, login: LoginBody): Promise<void> {
    await this.#ask('POST', '/auth', authOf(registry, login), text => withoutPassword(text, login))
  }

  /**
   * Asks the registry for the digest of a tag, and pulls no layer. For several architectures it is the digest of their
   * list, as after a pull. @throws UserError
   */
  async digestOf(name: string, login: LoginBody | undefined): Promise<string> {
    checkReference(name)
    const { status, body } = await request({
      url: `${API}/distribution/${name}/json`,
      socketPath: this.#socketPath,
      headers: authHeader(name, login),
      timeoutMs: LOOKUP_MS_MAX,
    }).catch(error => Promise.reject(unanswered(error)))
    const text = body.toString()
    const digest = status === 200 ? JSON.parse(text).Descriptor?.digest : undefined
    if (/^sha256:[0-9a-f]{64}$/.test(digest)) return digest
    const words = status === 200 ? 'the registry gave no digest' : messageIn(text)
    const reason = reasonOf(login ? withoutPassword(words, login) : words) || `status: ${status}`
    throw lookupFailure(name, status === 429 ? `toomanyrequests: ${reason}` : reason)
  }

  /** Pulls. A login travels in a header. A failure that comes after the first event is an event too. */
  async *pull(
    reference: string,
    login: LoginBody | undefined,
    signal: AbortSignal,
  ): AsyncGenerator<PullEvent> {
    checkReference(reference)
    const { repository: fromImage, tag, digest } = parseReference(reference)
    try {
      const { status, lines } = await openLines({
        method: 'POST',
        url: `${API}/images/create?${new URLSearchParams({ fromImage, tag: digest || tag })}`,
        socketPath: this.#socketPath,
        headers: authHeader(reference, login),
        timeoutMs: ANSWER_MS_MAX,
        signal,
      })
      for await (const line of lines)
        if (line.trim() !== '') yield status < 300 ? JSON.parse(line) : { error: messageIn(line) }
    } catch (error) {
      throw unanswered(error)
    }
  }

  /** A stop takes as long as its grace period, and a deletion as long as its files need, so these have no deadline. */
  #await(method: string, path: string): Promise<void> {
    return this.#ask(method, path, undefined, undefined, {})
  }

  async #ask<T>(
    method: string,
    path: string,
    json?: object,
    mask = (text: string) => text,
    limit: { timeoutMs?: number } = { timeoutMs: ANSWER_MS_MAX },
  ): Promise<T> {
    const { status, body } = await request({
      method,
      url: API + path,
      socketPath: this.#socketPath,
      ...limit,
      ...(json && { headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(json) }),
    }).catch(error => Promise.reject(unanswered(error)))
    const text = body.toString()
    if (status < 300) return text === '' ? (undefined as T) : JSON.parse(text)
    throw refusal(status, text, mask)
  }
}

function authOf(registry: string, { username, password }: LoginBody): object {
  return { username, password, serveraddress: registry === DOCKER_HUB ? HUB_ADDRESS : registry }
}

/** Go's decoder wants the padding that Node's base64url leaves out, and takes a header without it for no login. */
function authHeader(reference: string, login: LoginBody | undefined): Record<string, string> {
  const text = Buffer.from(JSON.stringify(login ? authOf(registryOf(reference), login) : {})).toString(
    'base64',
  )
  return { 'X-Registry-Auth': text.replaceAll('+', '-').replaceAll('/', '_') }
}

function unanswered(error: unknown): unknown {
  if (!(error instanceof ClientError)) return error
  return new DockerError(
    0,
    `Docker does not answer (${error.message})`,
    `see fleetctl ssh ${thisMachine()} journalctl -u docker`,
  )
}

function refusal(status: number, text: string, mask = (text: string) => text): DockerError {
  return new DockerError(status, `Docker: ${reasonOf(mask(messageIn(text))) || `status ${status}`}`)
}

async function unless<T>(status: number, call: Promise<T>): Promise<T | undefined> {
  try {
    return await call
  } catch (error) {
    if (error instanceof DockerError && error.status === status) return undefined
    throw error
  }
}

function messageIn(text: string): string {
  try {
    return String(JSON.parse(text).message ?? text)
  } catch {
    return text
  }
}
