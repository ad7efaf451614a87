// Weeks of a cluster in a moment. The plans, the updater and both stores are real. etcd and the registries are tables,
// and a roll-out is a wait that ends well unless an image is broken.

import { hash } from 'node:crypto'
import { imageBodies, imageText } from '#lib/apps/auto-update/status.ts'
import type { Head } from '#lib/apps/head.ts'
import { factsOf, type ImageConfig, majorsOf } from '#lib/apps/images/image.ts'
import { normalName } from '#lib/apps/images/reference.ts'
import { type ImageFacts, keyOf } from '#lib/apps/revision.ts'
import { headForRollback, settled } from '#lib/apps/rollout/begin.ts'
import { type AppState, type FleetView, namesOf } from '#lib/apps/rollout/view.ts'
import { statusOf } from '#lib/apps/status/status.ts'
import { UserError } from '#lib/errors.ts'
import { ErrorCode, EtcdError } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import { deploy, type Planning, plan } from '../../../daemons/apps/api/deploy.ts'
import { redeploy } from '../../../daemons/apps/api/redeploy.ts'
import { CheckStore } from '../../../daemons/apps/auto-update/store.ts'
import { Updater } from '../../../daemons/apps/auto-update/updater.ts'
import { AppStore } from '../../../daemons/apps/store/store.ts'
import { VirtualClock } from '../../fleet/lib/clock.ts'
import { projectOf, type Services } from '../../lib/apps/revisions.ts'

export const MINUTE = 60_000
export const HOUR = 60 * MINUTE
export const DAY = 24 * HOUR
const HOME = { id: 'a', name: 'core-01' }

/** `Build` is what a tag stands for. `others` changes only the digest, as the image of another architecture does. */
export type Build = NonNullable<ImageConfig['Config']> & {
  version?: string
  others?: string
  isBroken?: boolean
}

/** `ImageWorld` keeps all requests, pulls and updates that its leaders make. */
export class ImageWorld {
  readonly clock = new VirtualClock()
  readonly began = this.clock.now()
  readonly etcd = new Map<string, { value: string; modifiedIndex: number }>()
  readonly apps = new Map<string, AppState>()
  /** Each has its time since the start. */
  readonly asks: { name: string; at: number }[] = []
  readonly pulls: string[] = []
  readonly updates: { app: string; at: number; endedAt: number; head: Head }[] = []
  readonly log: string[] = []
  readonly unhealthy = new Set<string>()
  readonly cluster = { down: [] as string[], lockHolders: [] as string[], knowsAutoUpdate: true }
  isWindowOpen: ((ms: number) => boolean) | undefined
  /** Returns Docker's words if a request or pull fails. */
  trouble: (name: string, kind: 'ask' | 'pull') => string | undefined = () => undefined
  duringPull: () => unknown = () => {}
  hasBackups = true
  isTrial = false
  /** Pulls give the facts that 9600a615 stores. */
  isOlder = false
  /** How far the wall clock is ahead. */
  skewMs = 0
  rolloutMs = MINUTE
  readonly #tags = new Map<string, string>()
  readonly #builds = new Map<string, Build>()
  readonly #keys: KeyStore = keysIn(this.etcd, this.clock)
  readonly #store = new AppStore({ keys: this.#keys, clock: this.clock, log() {} })
  readonly #ending = new AbortController()

  get elapsed(): number {
    return this.clock.now() - this.began
  }

  get now(): number {
    return this.clock.now() + this.skewMs
  }

  publish(name: string, build: Build = {}): void {
    const digest = `sha256:${hash('sha256', normalName(name) + JSON.stringify(build))}`
    this.#tags.set(normalName(name), digest)
    this.#builds.set(digest, build)
  }

  /** Starts a leader. `step` is awaited before and after each of its writes, requests and pulls. */
  lead({ pollMs = 10 * MINUTE, step = async (_name: string): Promise<void> => {} } = {}): () => void {
    const stop = new AbortController()
    const stepped =
      <A extends unknown[], R>(name: string, work: (...args: A) => Promise<R>) =>
      async (...args: A): Promise<R> => {
        await step(`before ${name}`)
        const result = await work(...args)
        await step(`after ${name}`)
        return result
      }
    const keys = {
      get: this.#keys.get.bind(this.#keys),
      set: stepped('set', this.#keys.set.bind(this.#keys)),
    }
    void new Updater({
      store: {
        apps: () => this.apps,
        read: app => this.#store.read(app),
        write: stepped('head', this.#write),
      },
      checks: new CheckStore(keys as KeyStore, this.clock, () => this.now),
      fleet: { view: () => this.view },
      digestOf: stepped('ask', async name => {
        this.asks.push({ name, at: this.elapsed })
        return this.#digestOf(name, 'ask')
      }),
      pull: stepped('pull', async (_, name) => {
        this.pulls.push(name)
        await this.duringPull()
        return this.#pull(name)
      }),
      machines: async () => ({ ...this.cluster, facts: this.#facts() }),
      hasBackups: () => this.hasBackups,
      isLeading: () => true,
      isTrial: () => this.isTrial,
      ...{ clock: this.clock, pollMs, now: () => this.now },
      log: line => this.log.push(line),
    }).run(AbortSignal.any([stop.signal, this.#ending.signal]))
    return () => stop.abort()
  }

  get view(): FleetView {
    const names = [...this.apps.values()].flatMap(({ name, head, revisions }) =>
      (revisions.get(head.good)?.services ?? []).flatMap(service =>
        service.kind === 'job' || this.unhealthy.has(service.name) ? [] : namesOf(name, service),
      ),
    )
    return {
      machines: new Map([[HOME.id, { ...HOME, ip: '', metadata: {} }]]),
      units: new Map(names.map(name => [name, { name, desiredState: 'launched', machineID: HOME.id }])),
      states: new Map(
        names.map(name => [name, [{ name, machineID: HOME.id, systemdActiveState: 'active' }]]),
      ),
    } as FleetView
  }

  /** Deploys as a person does, and returns the plan once the roll-out has ended. Unknown tags are published first. */
  async deploy(
    services: Services,
    { app = 'shop', pull = false, top = {}, autoUpdate = undefined as string[] | undefined } = {},
  ) {
    const project = projectOf(services, { app, top })
    const choices = { routes: {}, scale: {}, data: [], ...(autoUpdate && { autoUpdate }) }
    const request = { project, choices, pull, by: 'ann' }
    const body = await this.settle(plan(request, this.#planning()))
    if (body.refusals.length === 0 && body.changes.length > 0)
      await this.#rolledOut(deploy({ ...request, index: body.index, images: body.images }, this.#planning()))
    return body
  }

  redeploy(tags: Record<string, string> = {}): Promise<void> {
    return this.#rolledOut(redeploy('shop', { tags, by: 'ann' }, this.#planning()))
  }

  rollback(number?: number): Promise<void> {
    return this.change(app => headForRollback(app, number, this.view))
  }

  change(headOf: (app: AppState) => Head): Promise<void> {
    const app = this.apps.get('shop')!
    return this.#rolledOut(this.#write('shop', app, headOf(app)))
  }

  /** Returns the version of the build that a service runs. */
  runs(service: string, app = 'shop'): string | undefined {
    const { head, revisions } = this.apps.get(app)!
    const { image } = revisions.get(head.good)!.services.find(({ name }) => name === service)!
    return this.#builds.get(image.reference.split('@')[1]!)!.version
  }

  /** Returns what `GET /v1/apps` says about images. */
  async listing() {
    const checks = await this.settle(new CheckStore(this.#keys, this.clock, () => this.now).read())
    const scene = { checks, view: this.view, hasBackups: () => this.hasBackups, now: this.now }
    const apps = [...this.apps.values()].map(app => ({
      ...statusOf(app, scene.view),
      images: imageBodies(app, scene),
    }))
    return { apps, imagesReportedAt: checks.reportedAt }
  }

  async said(): Promise<string> {
    const images = (await this.listing()).apps.flatMap(app => app.images)
    return images.map(image => `${image.name}: ${imageText(image, this.now)}`).join('\n')
  }

  pass(ms: number): Promise<void> {
    return this.clock.advance(ms)
  }

  async settle<T>(work: Promise<T>): Promise<T> {
    let isDone = false
    const end = () => (isDone = true)
    work.then(end, end)
    await this.clock.until(() => isDone, MINUTE, 5)
    return await work
  }

  close(): void {
    this.#ending.abort()
  }

  async #rolledOut(work: Promise<unknown>): Promise<void> {
    await this.settle(work)
    await this.pass(this.rolloutMs + 100)
  }

  readonly #write: AppStore['write'] = async (name, before, head, revision) => {
    const app = await this.#store.write(name, before, head, revision)
    this.apps.set(name, app)
    const endedAt = this.elapsed + this.rolloutMs
    if (revision?.deployed?.isAutomatic) this.updates.push({ app: name, at: this.elapsed, endedAt, head })
    if (head.phase === 'preparing') void this.clock.sleep(this.rolloutMs).then(() => this.#finish(name))
    return app
  }

  async #finish(name: string): Promise<void> {
    const app = this.apps.get(name)!
    const { head } = app
    const target = app.revisions.get(head.target)!
    const broken = target.services.find(
      ({ image }) => this.#builds.get(image.reference.split('@')[1]!)?.isBroken,
    )
    const failure = {
      revision: head.target,
      service: broken?.name ?? '',
      machine: '',
      reason: 'it exited',
      lines: [],
    }
    const end = broken
      ? { target: head.good, failure: { ...failure, mayHaveChangedData: false } }
      : { good: head.target, before: head.good, home: HOME, made: target.data.map(keyOf) }
    await this.#write(name, app, { ...settled(head), phase: 'running', touched: [], ...end })
  }

  #facts() {
    const window = this.isWindowOpen && { windowLeftMs: this.isWindowOpen(this.elapsed) ? MINUTE : 0 }
    return new Map([
      [HOME.name, { knowsJobs: true, knowsAutoUpdate: this.cluster.knowsAutoUpdate, ...window }],
    ])
  }

  #planning(): Planning {
    return {
      store: { read: app => this.#store.read(app), write: this.#write },
      apps: async () => [...this.apps.values()],
      look: async () => this.view,
      secure: async () => {},
      proxies: () => Promise.reject(new Error('there is no proxy')),
      machines: async () => this.#facts(),
      now: () => this.now,
      pull: async name => {
        if (!name.includes('@') && !this.#tags.has(normalName(name))) this.publish(name, { version: 'first' })
        const facts = this.#pull(name)
        await new CheckStore(this.#keys, this.clock, () => this.now).notePull(
          this.apps.get('shop'),
          name,
          facts,
        )
        return facts
      },
    }
  }

  #digestOf(name: string, kind: 'ask' | 'pull'): string {
    const words = this.trouble(name, kind)
    if (words !== undefined) throw new UserError(words)
    return name.split('@')[1] ?? this.#tags.get(normalName(name))!
  }

  #pull(name: string): ImageFacts {
    const digest = this.#digestOf(name, 'pull')
    const { others: _, ...Config } = this.#builds.get(digest) ?? {}
    const details = { Os: 'linux', Architecture: 'amd64', Config }
    const facts = { ...factsOf(name.includes('@') ? name : `${name}@${digest}`, details), pulledAt: this.now }
    if (this.isOlder) return facts
    const orlopLabels = Object.keys(Config.Labels ?? {}).filter(label => label.startsWith('orlop.'))
    return {
      ...facts,
      orlopLabels,
      id: `sha256:${hash('sha256', JSON.stringify(Config))}`,
      majors: majorsOf(details),
    }
  }
}

/** A write takes a moment, in which another leader may read the same index. */
function keysIn(nodes: ImageWorld['etcd'], clock: VirtualClock): KeyStore {
  let index = 0
  return {
    async get(key: string) {
      if (!nodes.has(key)) throw new EtcdError(ErrorCode.keyNotFound, 'Key not found', key, index)
      return { node: nodes.get(key), index }
    },
    async set(
      key: string,
      value: string,
      { prevExist, prevIndex }: { prevExist?: boolean; prevIndex?: number },
    ) {
      await clock.sleep(5)
      const now = nodes.get(key)?.modifiedIndex
      if ((prevExist === false && now !== undefined) || (prevIndex ?? now) !== now)
        throw new EtcdError(ErrorCode.compareFailed, 'Compare failed', key, index)
      return { node: nodes.set(key, { value, modifiedIndex: ++index }).get(key) }
    },
  } as unknown as KeyStore
}
