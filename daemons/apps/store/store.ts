import type { Head } from '#lib/apps/head.ts'
import { withoutOpenRevisions } from '#lib/apps/ingress/rules.ts'
import { isAppName } from '#lib/apps/names.ts'
import type { Revision } from '#lib/apps/revision.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { describeFailure, UserError } from '#lib/errors.ts'
import { CancelledError, ErrorCode, hasCode, storeSentence } from '#lib/etcd/errors.ts'
import type { KeyStore } from '#lib/etcd/store.ts'
import type { EtcdNode, KeysResponse } from '#lib/etcd/types.ts'
import type { Clock } from '#lib/time/clock.ts'
import { within } from '#lib/time/within.ts'
import { changesBelow, isOvertaken } from './changes.ts'
import { decodeHead, decodeRevision, encodeHead, encodeRevision, numberOf, partsOf } from './codec.ts'

export const APPS_KEY = '/_orlop/apps'
const REQUEST_MS_MAX = 30_000
const RETRY_MS = 2_000

/** `HeadChanged` means that somebody else wrote the head first. Nothing was changed. */
export class HeadChanged extends UserError {}

/** `StoreAway` means that etcd did not answer. A write may have been carried out. */
export class StoreAway extends UserError {}

export interface StoreOptions {
  keys: KeyStore
  clock: Clock
  log(line: string): void
}

/** `AppStore` reads and writes the apps in etcd, and keeps a watched copy of them. */
export class AppStore {
  readonly #options: StoreOptions
  readonly #apps = new Map<string, AppState>()
  readonly #unreadable = new Map<string, string>()
  /** By app, the index of the last thing heard, so that a slow answer does not replace a newer one. */
  readonly #heard = new Map<string, number>()
  readonly #ids = new WeakMap<Revision, string>()
  readonly #listeners = new Set<() => void>()
  readonly #undeployed = new Set<string>()
  #isFresh = false

  constructor(options: StoreOptions) {
    this.#options = options
  }

  /** Returns undefined while etcd is away. */
  apps(): ReadonlyMap<string, AppState> | undefined {
    return this.#isFresh ? this.#apps : undefined
  }

  /** By app, why its keys cannot be read. Nobody touches the units of such an app. */
  unreadable(): ReadonlyMap<string, string> {
    return this.#unreadable
  }

  /** Tells whether an app was being undeployed when it was last seen. Its absence alone may be a loss of etcd's. */
  wasUndeployed(app: string): boolean {
    return this.#undeployed.has(app)
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener)
    return () => void this.#listeners.delete(listener)
  }

  /** Keeps the copy fresh until the signal aborts. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options
    let trouble = ''
    while (!signal.aborted) {
      try {
        const index = await this.#list()
        trouble = ''
        await this.#follow(index, signal)
      } catch (error) {
        const line = describeFailure(error) ?? storeSentence(error) ?? String(error)
        if (trouble === '' && !signal.aborted) log(line)
        trouble = line
        this.#isFresh = false
        this.#tell()
        await clock.sleep(RETRY_MS, signal)
      }
    }
  }

  /** Reads an app through etcd's leader. @throws UserError */
  async read(app: string): Promise<AppState | undefined> {
    const { node, index } = await this.#get(headKey(app))
    await this.#take(app, node, node?.modifiedIndex ?? index)
    const reason = this.#unreadable.get(app)
    if (reason !== undefined) throw new UserError(`${app}: ${reason}`)
    return this.#apps.get(app)
  }

  /** Writes a new revision first, and then the head if it is still `before`'s. @throws HeadChanged, UserError */
  async write(app: string, before: AppState | undefined, head: Head, revision?: Revision): Promise<AppState> {
    const { keys } = this.#options
    const known = [...(before?.revisions.values() ?? [])]
    if (revision !== undefined) {
      const { id, parts } = encodeRevision(revision)
      for (const [at, name] of partsOf(id).entries())
        await this.#ask(signal => keys.set(`${revisionsKey(app)}/${name}`, parts[at]!, {}, signal))
      this.#ids.set(revision, id)
      known.push(revision)
    }
    const { text, kept } = encodeHead(
      head,
      withoutOpenRevisions(head, known).map(one => this.#ids.get(one)!),
    )
    const condition = before === undefined ? { prevExist: false } : { prevIndex: before.index }
    const { node } = await this.#change(app, signal => keys.set(headKey(app), text, condition, signal))
    const revisions = new Map(
      known.filter(one => kept.includes(this.#ids.get(one)!)).map(one => [one.number, one]),
    )
    const state = { name: app, index: node.modifiedIndex, head, revisions }
    this.#put(app, state.index, state)
    return state
  }

  /** Deletes an app. Its head lets go of the revisions first, so that it never names a deleted one. */
  async remove(app: AppState): Promise<void> {
    const { name } = app
    const { keys } = this.#options
    const bare = await this.write(name, { ...app, revisions: new Map() }, app.head)
    await this.prune(bare)
    const { node } = await this.#change(name, signal =>
      keys.delete(headKey(name), { prevIndex: bare.index }, signal),
    )
    this.#put(name, node.modifiedIndex, undefined)
    // With API 2 the empty directories remain. One that a new deploy has filled refuses to go.
    for (const key of [revisionsKey(name), `${APPS_KEY}/${name}`])
      await this.#ask(signal => keys.delete(key, { dir: true }, signal)).catch(() => {})
  }

  /** Deletes the revisions that the head does not keep. A higher number may belong to a deploy that is under way. */
  async prune(app: AppState): Promise<void> {
    const { keys } = this.#options
    const kept = new Set([...app.revisions.values()].flatMap(one => partsOf(this.#ids.get(one)!)))
    const { node } = await this.#get(revisionsKey(app.name))
    // The listing may belong to a later app of the same name, unless the head is still this one.
    if ((await this.#get(headKey(app.name))).node?.modifiedIndex !== app.index) return
    for (const { key, modifiedIndex: prevIndex } of node?.nodes ?? []) {
      const name = key.slice(key.lastIndexOf('/') + 1)
      if (!kept.has(name) && numberOf(name) <= app.head.last)
        await this.#change(app.name, signal => keys.delete(key, { prevIndex }, signal))
    }
  }

  async #list(): Promise<number> {
    const { node, index } = await this.#get(APPS_KEY)
    // An etcd that was restored from a backup counts from an earlier index.
    if (!this.#isFresh) this.#heard.clear()
    const names = (node?.nodes ?? []).map(({ key }) => key.slice(APPS_KEY.length + 1)).filter(isAppName)
    for (const app of new Set([...names, ...this.#apps.keys(), ...this.#unreadable.keys()])) {
      const head = await this.#get(headKey(app))
      await this.#take(app, head.node, head.index)
    }
    this.#isFresh = true
    this.#tell()
    return index
  }

  /** `#follow` returns when the heads must be listed again. */
  async #follow(afterIndex: number, signal: AbortSignal): Promise<void> {
    for await (const changes of changesBelow(APPS_KEY, afterIndex, this.#options, signal)) {
      for (const { node, isGone } of changes) {
        const [app = '', leaf] = node.key.slice(APPS_KEY.length + 1).split('/')
        if (leaf === undefined && isGone) return
        if (leaf === 'head' && isAppName(app))
          await this.#take(app, isGone ? undefined : node, node.modifiedIndex)
      }
    }
  }

  async #take(app: string, node: EtcdNode | undefined, index: number): Promise<void> {
    if (index < (this.#heard.get(app) ?? 0)) return
    if (node === undefined) return this.#put(app, index, undefined)
    if (this.#apps.get(app)?.index === node.modifiedIndex) return
    try {
      const { head, kept } = decodeHead(node.value)
      const revisions = new Map<number, Revision>()
      for (const id of kept) revisions.set(numberOf(id), await this.#revision(app, id))
      this.#put(app, index, { name: app, index: node.modifiedIndex, head, revisions })
    } catch (error) {
      if (!(error instanceof UserError) || error instanceof StoreAway) throw error
      // A revision is also missing if a later head has let go of it.
      const now = await this.#get(headKey(app))
      if (now.node?.modifiedIndex !== node.modifiedIndex) return await this.#take(app, now.node, now.index)
      this.#put(app, index, describeFailure(error))
    }
  }

  async #revision(app: string, id: string): Promise<Revision> {
    const known = this.#apps.get(app)?.revisions.get(numberOf(id))
    if (known !== undefined && this.#ids.get(known) === id) return known
    const parts: string[] = []
    for (const name of partsOf(id))
      parts.push((await this.#get(`${revisionsKey(app)}/${name}`)).node?.value ?? '')
    const revision = decodeRevision(id, parts)
    this.#ids.set(revision, id)
    return revision
  }

  /** @param state a text says why the app is unreadable */
  #put(app: string, index: number, state: AppState | string | undefined): void {
    if (index < (this.#heard.get(app) ?? 0)) return
    const wasKnown = this.#apps.delete(app) || this.#unreadable.has(app)
    if (typeof state === 'string' && this.#unreadable.get(app) !== state)
      this.#options.log(`${app}: ${state}`)
    this.#unreadable.delete(app)
    if (typeof state === 'string') this.#unreadable.set(app, state)
    else if (state !== undefined) this.#apps.set(app, state)
    if (typeof state === 'object' && state.head.phase === 'removing') this.#undeployed.add(app)
    else if (state !== undefined) this.#undeployed.delete(app)
    if (state === undefined && !wasKnown) return
    this.#heard.set(app, index)
    this.#tell()
  }

  #tell(): void {
    for (const listener of [...this.#listeners]) listener()
  }

  #get(key: string): Promise<{ node: EtcdNode | undefined; index: number }> {
    return this.#ask(signal =>
      this.#options.keys.get(key, { quorum: true }, signal).catch(error => {
        if (hasCode(error, ErrorCode.keyNotFound) || hasCode(error, ErrorCode.notDirectory))
          return { node: undefined, index: error.index }
        throw error
      }),
    )
  }

  async #change(app: string, write: (signal: AbortSignal) => Promise<KeysResponse>): Promise<KeysResponse> {
    return await this.#ask(signal =>
      write(signal).catch(error => {
        if (isOvertaken(error)) throw new HeadChanged(`${app} has changed meanwhile`, 'run the command again')
        throw error
      }),
    )
  }

  #ask<T>(request: (signal: AbortSignal) => Promise<T>): Promise<T> {
    return askEtcd(this.#options.clock, request)
  }
}

/** `askEtcd` bounds a request. @throws StoreAway */
export async function askEtcd<T>(clock: Clock, request: (signal: AbortSignal) => Promise<T>): Promise<T> {
  try {
    return await within(clock, REQUEST_MS_MAX, request)
  } catch (error) {
    const line = error instanceof CancelledError ? 'etcd does not answer in time' : storeSentence(error)
    throw line === undefined ? error : new StoreAway(line)
  }
}

function headKey(app: string): string {
  return `${APPS_KEY}/${app}/head`
}

function revisionsKey(app: string): string {
  return `${APPS_KEY}/${app}/revisions`
}
