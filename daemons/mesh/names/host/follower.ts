import { setTimeout as pause } from 'node:timers/promises'
import { NETWORKS_LABEL } from '#lib/apps/network-labels.ts'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import { Turns } from '#lib/turns.ts'
import type { Tool } from '../../kernel/host/tool.ts'
import {
  type Container,
  deathIn,
  type Listing,
  leavesTrustToUser,
  NO_LISTING,
  parseContainers,
  parseLabelled,
  parseNetworks,
  parseRun,
  TRUSTED_LABEL,
} from '../docker.ts'
import { reasonOf, type Troubles } from '../troubles.ts'
import { DockerApi } from './docker.ts'
import { putFile, textIn } from './files.ts'

export interface FollowerOptions {
  /** Goes before each path. */
  root: string
  tool: Tool
  troubles: Troubles
  /** Called when `listing` or `drained` may have changed. */
  onChange: () => void
  /** Replaces `POLL_MS`. */
  lookMs?: number | undefined
}

/** The interval for polling whether Docker runs, and the time until a listing is repeated. */
const POLL_MS = 1_000
/** A Docker that hangs must not hold up the mesh, for which etcd waits. */
const START_MS_MAX = 5_000
const NAME_OR_ID = /^[a-zA-Z0-9][\w.-]{0,254}$/
/** It follows the time in the drain of a container that is only starting. */
const STARTING = ' starting'
const LABELLED = `/containers/json?all=1&filters=${encodeURIComponent(JSON.stringify({ label: [NETWORKS_LABEL] }))}`
const LISTING = "list Docker's containers"

/**
 * `DockerFollower` keeps a listing of Docker's containers and networks, and knows which containers are drained. It
 * lists after each event, and once more a moment later: Docker sends `pause` before its listing shows it.
 */
export class DockerFollower {
  /** Empty while Docker does not run. */
  listing: Listing = NO_LISTING
  /** By ID, when each drained container had last ended. The drain is over when that changes, also if nobody watched. */
  drained: ReadonlyMap<string, string> = new Map()
  readonly #options: FollowerOptions
  readonly #drainedFile: string
  readonly #ending = new AbortController()
  readonly #api: DockerApi
  readonly #turns = new Turns()
  /** The containers that have ended since the current listing began. */
  readonly #dead = new Set<string>()
  /** For the images of trusted containers, whether the label is the user's. */
  #images = new Map<string, boolean>()
  #isFollowing = false
  #isListingDue = false
  #again: NodeJS.Timeout | undefined
  #running: Promise<void> | undefined

  constructor(options: FollowerOptions) {
    this.#options = options
    this.#drainedFile = `${options.root}/run/mesh/drained`
    this.#api = new DockerApi(options.root, options.tool, this.#ending.signal)
  }

  /** Resolves with the first listing, or when it is clear that there is none. */
  async start(): Promise<void> {
    const lines = (await textIn(this.#drainedFile)).matchAll(/^(\w+) (.+)$/gm)
    this.drained = new Map(lines.map(([, id, endedAt]) => [id!, endedAt!]))
    const started = Promise.withResolvers<void>()
    const late = setTimeout(started.resolve, START_MS_MAX)
    this.#running = this.#run(started.resolve)
    await started.promise
    clearTimeout(late)
  }

  async close(): Promise<void> {
    this.#ending.abort()
    await this.#running
    await this.#turns.take(async () => {})
  }

  /** Tells whether a container is drained only until it has started. */
  isStarting(id: string): boolean {
    return this.drained.get(id)?.endsWith(STARTING) ?? false
  }

  /** Resolves when the change is saved and `onChange` has been called. @throws UserError */
  async setDrained(name: string, isDrained: boolean, isStarting = false): Promise<void> {
    if (!NAME_OR_ID.test(name)) throw new UserError('invalid container name', 'see docker ps -a')
    await this.#turns.take(async () => {
      const run = await this.#inspect(name).catch(error => {
        throw new UserError(`cannot find the container ${name}: ${reasonOf(error)}`)
      })
      if (run === undefined) throw new UserError(`no such container: ${name}`, 'see docker ps -a')
      const drained = new Map(this.drained)
      if (isDrained) drained.set(run.id, run.endedAt + (isStarting ? STARTING : ''))
      else drained.delete(run.id)
      await this.#saveDrained(drained)
      this.drained = drained
      this.#options.onChange()
    })
  }

  async #run(started: () => void): Promise<void> {
    const { troubles, lookMs = POLL_MS } = this.#options
    const { signal } = this.#ending
    while (!signal.aborted) {
      await troubles.attempt("follow Docker's events", () => this.#follow(started))
      started()
      await pause(lookMs, undefined, { signal }).catch(() => {})
    }
  }

  async #follow(started: () => void): Promise<void> {
    const events = await this.#api.events()
    if (events === undefined) return
    this.#options.troubles.set("follow Docker's events", [])
    this.#isFollowing = true
    void this.#list(true).then(started)
    try {
      for await (const line of events.lines) this.#hear(line)
    } catch {
      // A Docker that stops breaks the stream.
    }
    this.#isFollowing = false
    clearTimeout(this.#again)
    // When meshd stops, the containers go on, and the others keep its last report.
    if (this.#ending.signal.aborted) return
    this.#options.troubles.set(LISTING, [])
    this.#show(NO_LISTING)
  }

  #hear(line: string): void {
    const id = deathIn(line)
    if (id !== undefined) {
      // The next container may get its address, so its trust cannot wait for a slow listing.
      this.#dead.add(id)
      this.#show(this.listing)
    }
    void this.#list(true)
  }

  /** Requests that come during a listing share the next one. */
  async #list(isForEvent: boolean): Promise<void> {
    if (isForEvent) this.#listLater()
    if (this.#isListingDue) return
    this.#isListingDue = true
    await this.#turns.take(async () => {
      this.#isListingDue = false
      if (!this.#isFollowing) return
      const hasSucceeded = await this.#options.troubles.attempt(LISTING, () =>
        this.#read().catch(error => {
          if (this.#isFollowing) throw error
        }),
      )
      if (!hasSucceeded) this.#listLater()
    })
  }

  #listLater(): void {
    clearTimeout(this.#again)
    this.#again = setTimeout(() => void this.#list(false), this.#options.lookMs ?? POLL_MS)
  }

  async #read(): Promise<void> {
    this.#dead.clear()
    // Drains are checked first, and end together with the listing: no run that was drained shows as healthy.
    const drained = new Map<string, string>()
    for (const [id, mark] of this.drained)
      if ((await this.#inspect(id))?.endedAt === mark.replace(STARTING, '')) drained.set(id, mark)
    const containers = await this.#checkTrust(parseContainers(await this.#api.get('/containers/json')))
    const labelled = parseLabelled(await this.#api.get(LABELLED))
    const networks = parseNetworks(await this.#api.get('/networks'))
    if (drained.size < this.drained.size) await this.#saveDrained(drained)
    this.drained = drained
    if (this.#isFollowing) this.#show({ containers, networks, labelled })
  }

  /** A container inherits the labels of its image, and no image may make itself root on all machines. */
  async #checkTrust(containers: readonly Container[]): Promise<Container[]> {
    const images = new Map<string, boolean>()
    for (const { image, isTrusted } of containers) {
      if (!isTrusted || images.has(image)) continue
      const path = `/images/${encodeURIComponent(image)}/json`
      images.set(image, this.#images.get(image) ?? leavesTrustToUser(await this.#api.get(path)))
    }
    this.#images = images
    const refused = new Set(containers.filter(({ image, isTrusted }) => isTrusted && !images.get(image)))
    const advice = `ignored ${TRUSTED_LABEL}, because its image has that label; set it by docker run only`
    this.#options.troubles.set(
      'trust',
      [...refused].map(({ name }) => `container "${printable(name)}": ${advice}`),
    )
    return containers.map(container =>
      refused.has(container) ? { ...container, isTrusted: false } : container,
    )
  }

  #show({ containers, ...rest }: Listing): void {
    this.listing = { containers: containers.filter(({ id }) => !this.#dead.has(id)), ...rest }
    this.#options.onChange()
  }

  async #inspect(name: string): Promise<ReturnType<typeof parseRun>> {
    return parseRun(await this.#api.get(`/containers/${name}/json`))
  }

  async #saveDrained(drained: ReadonlyMap<string, string>): Promise<void> {
    await putFile(this.#drainedFile, [...drained].map(([id, endedAt]) => `${id} ${endedAt}\n`).join(''))
  }
}
