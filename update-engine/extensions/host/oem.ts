import { existsSync } from 'node:fs'
import { describeFailure, UserError } from '#lib/errors.ts'
import type { Extension } from '../document.ts'
import { NO_SETS, type Sets, withChoice, withSet } from '../sets.ts'
import { ExtensionStore } from './store.ts'

/** The folder of the extensions that came with the disk image. */
export const OEM_EXTENSIONS = 'oem/extensions'

/** The sets that hold these extensions, each under the version that it fits. */
export function setsOf(extensions: readonly Extension[]): Sets {
  return { ...NO_SETS, systems: Map.groupBy(extensions, ({ version }) => version) }
}

/**
 * The extensions that came with the disk image, such as a hypervisor's agent. OEM holds one copy of each, because it
 * outlives a reset. The copies need no signature: as in /var, only root can write the list with their hashes.
 */
export class OemExtensions {
  readonly #store: ExtensionStore
  readonly #warn: (line: string) => void

  constructor(folder: string, warn: (line: string) => void) {
    this.#store = new ExtensionStore(folder)
    this.#warn = warn
  }

  /** Lists them, whatever version they fit. A damaged list is reported and counts as empty. */
  async all(): Promise<Extension[]> {
    const sets = await this.#attempt('the extensions of OEM are ignored', () => this.#store.read())
    return [...(sets ?? NO_SETS).systems.values()].flat()
  }

  /**
   * Installs those that fit the running version and are not installed: at the first start, and after a reset.
   *
   * @returns whether there were any
   */
  async restore(store: ExtensionStore, version: string): Promise<boolean> {
    let hasAdded = false
    for (const one of await this.all())
      await this.#attempt(`extension ${one.name} of OEM is not installed`, async () => {
        const sets = await store.read()
        const set = sets.systems.get(version) ?? []
        if (set.some(({ name }) => name === one.name)) return
        await store.prepare()
        if (one.version !== version) {
          // An update brings extensions only to a machine that has a list.
          if (sets.systems.size === 0) await store.write(withSet(sets, version, []))
          throw new UserError(
            `it fits version ${one.version}, and this is ${version}`,
            `the next update brings it, or \`extensionctl install ${one.name}\``,
          )
        }
        await store.add(this.#store.pathOf(one), one)
        await store.write(withChoice(sets, version, [...set, one]))
        hasAdded = true
      })
    return hasAdded
  }

  /** Replaces the copies by the extensions in use, so that they still fit after an update and a reset. */
  async refresh(store: ExtensionStore, used: readonly Extension[]): Promise<void> {
    const before = await this.all()
    const after = before.map(one => used.find(({ name }) => name === one.name) ?? one)
    for (const [index, one] of after.entries()) {
      const isSame = one.verity.rootHash === before[index]!.verity.rootHash
      if (one === before[index] || (isSame && existsSync(this.#store.pathOf(one)))) continue
      await this.#attempt(
        `extension ${one.name} is not copied to OEM, so a reset would lose it`,
        async () => {
          // OEM may have room for one copy only. After a power cut in between, the next start finishes the copy.
          await this.#replace(after)
          await this.#store.add(store.pathOf(one), one)
        },
      )
    }
  }

  /** Removes the copies of these names, so that they do not come back. */
  async forget(names: readonly string[]): Promise<void> {
    const before = await this.all()
    const after = before.filter(({ name }) => !names.includes(name))
    if (after.length < before.length) await this.#replace(after)
  }

  async #replace(extensions: readonly Extension[]): Promise<void> {
    const sets = setsOf(extensions)
    await this.#store.write(sets)
    await this.#store.sweep(sets)
  }

  /** A fault of OEM must not cost a machine its other extensions or its update. */
  async #attempt<T>(consequence: string, act: () => Promise<T>): Promise<T | undefined> {
    try {
      return await act()
    } catch (error) {
      const reason = describeFailure(error)
      if (reason === undefined) throw error
      this.#warn(`${consequence}: ${reason}`)
      return undefined
    }
  }
}
