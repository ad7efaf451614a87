import { stat } from 'node:fs/promises'
import { OWN_ARCH } from '#lib/architecture.ts'
import { unlessAbsent } from '#lib/host/files.ts'
import { withLock } from '#lib/host/flock.ts'
import { OEM_EXTENSIONS, OemExtensions } from '../../extensions/host/oem.ts'
import { EXTENSIONS, EXTENSIONS_LOCK, ExtensionStore } from '../../extensions/host/store.ts'
import type { Channel, Offered } from '../../release/channel.ts'
import type { Release } from '../../release/release.ts'
import type { Root } from '../../release/root.ts'
import { CLOCK_TOLERANCE_MS } from '../dates.ts'
import { checkVariant, followRoots, type Look, readChannel, readRelease } from '../lookup.ts'
import type { Source } from '../source.ts'
import type { Settings } from '../update-conf.ts'
import type { Agent } from './check.ts'
import { bringExtensions, dropBrought } from './extensions.ts'
import { FolderSource } from './folder.ts'
import { mirrorsOf } from './read-update-conf.ts'
import { WebSource } from './web.ts'

/** `Supplier` fetches the signed documents of one check, from the mirrors or from a folder. */
export class Supplier {
  readonly #agent: Agent
  readonly #settings: Settings
  readonly #from: string | undefined
  readonly #builtAt: number
  #web: WebSource | undefined
  /** Set by `channel`. */
  #found: { source: Source; root: Root } | undefined

  private constructor(agent: Agent, settings: Settings, from: string | undefined, builtAt: number) {
    this.#agent = agent
    this.#settings = settings
    this.#from = from
    this.#builtAt = builtAt
  }

  /** @param from a folder with releases, in place of the mirrors */
  static async open(agent: Agent, settings: Settings, from: string | undefined): Promise<Supplier> {
    // os-release has no date, but every file of an image has that of its packages.
    const builtAt = (await unlessAbsent(stat(agent.machine.path('usr/lib/os-release'))))?.mtimeMs ?? 0
    return new Supplier(agent, settings, from, builtAt)
  }

  /** The clock, or the date of the running image when that is later. */
  get now(): number {
    return Math.max(Date.now(), this.#builtAt)
  }

  /** The source of the channel that was read. */
  get source(): Source {
    return this.#found!.source
  }

  /**
   * `channel` fetches and verifies the roots and this machine's channel.
   *
   * @param base the base URL that the server sent with its offer
   * @throws UpdateError
   */
  async channel(base: string | undefined, heard: NonNullable<Look['heard']>): Promise<Channel> {
    const { store, log, signal } = this.#agent
    const settings = this.#settings
    if (this.#from === undefined)
      this.#web = new WebSource({ ...settings, mirrors: mirrorsOf(settings, base) }, signal, undefined, {
        warn: log,
      })
    const source = this.#web ?? new FolderSource(this.#from!)
    const context: Look = {
      source,
      trust: store,
      group: settings.group,
      now: this.now,
      isClockUnset: Date.now() + CLOCK_TOLERANCE_MS < this.#builtAt,
      takesExpired: this.#from !== undefined,
      warn: log,
      heard,
    }
    const root = await followRoots(context)
    this.#found = { source, root }
    return await readChannel(context, root)
  }

  /** `prepare` fetches a release's document and this machine's extensions for it. @throws UpdateError */
  async prepare(offered: Offered, running: string): Promise<Release> {
    const { source, root } = this.#found!
    const release = await readRelease(source, root, offered, OWN_ARCH)
    checkVariant(release, this.#settings.variant)
    await this.#bringExtensions(release, running)
    return release
  }

  /** `dropExtensions` removes the extensions that were brought for a withdrawn update. */
  async dropExtensions(running: string): Promise<void> {
    const { machine } = this.#agent
    const store = new ExtensionStore(machine.path(EXTENSIONS))
    if ((await store.read()).systems.size > 0)
      await withLock(machine.path(EXTENSIONS_LOCK), () => dropBrought(store, running))
  }

  close(): void {
    this.#web?.close()
  }

  async #bringExtensions(release: Release, running: string): Promise<void> {
    const { machine, log } = this.#agent
    const store = new ExtensionStore(machine.path(EXTENSIONS))
    if ((await store.read()).systems.size === 0) return
    // Nobody chose the extensions that came with the disk image, so they must not hold back an update.
    const oem = new OemExtensions(machine.path(OEM_EXTENSIONS), log)
    const optional = (await oem.all()).map(({ name }) => name)
    const changed = (brought: readonly { name: string }[]): void => {
      for (const name of optional.filter(name => !brought.some(one => one.name === name)))
        log(`version ${release.version} has no extension ${name}, and will run without it`)
      for (const { name } of brought) log(`extension ${name} is here for version ${release.version}`)
    }
    const supply = { source: this.source, release, rate: this.#settings.rate }
    await withLock(machine.path(EXTENSIONS_LOCK), () =>
      bringExtensions(store, running, supply, optional, changed),
    )
  }
}
