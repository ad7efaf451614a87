import { OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { Machine } from '../../agent/host/machine.ts'
import { Store } from '../../agent/host/store.ts'
import { firstRoot } from '../../release/root.ts'
import { checkFits, EXTENSION_NAME, type Extension } from '../document.ts'
import { probeOf, unmetNeed } from '../needs.ts'
import { missingIn, type Sets, usedBy, withChoice, withFault } from '../sets.ts'
import { waitingNote } from '../waiting.ts'
import { activate, isEarlyBoot, joinBoot, listWanted, unlinkEtc } from './activate.ts'
import { clashOf } from './content.ts'
import { fetchByName } from './fetch.ts'
import { attach, folderOf, isAttached, isCorrupted, layOver, tidyUp } from './layers.ts'
import { OEM_EXTENSIONS, OemExtensions } from './oem.ts'
import { faultOf, readExtension } from './open.ts'
import { tryRun } from './run.ts'
import { EXTENSIONS, ExtensionStore } from './store.ts'
import { settle, startUnits, stopUnits } from './units.ts'

/** The agent names the version in this file while an update waits for the restart. */
const NEED_REBOOT = 'run/update_engine/need-reboot'

export interface ExtensionState {
  extension: Extension
  state: 'used' | 'left-out' | 'damaged' | 'missing'
  /** `reason` says why the extension is not used; empty when it is. */
  reason: string
}

/** Changes which extensions a machine has. The caller holds `EXTENSIONS_LOCK`. */
export class Manager {
  readonly #store: ExtensionStore
  readonly #oem: OemExtensions
  readonly #machine: Machine
  readonly #warn: (line: string) => void

  constructor(warn: (line: string) => void) {
    this.#store = new ExtensionStore(`/${EXTENSIONS}`)
    this.#oem = new OemExtensions(`/${OEM_EXTENSIONS}`, warn)
    this.#machine = new Machine()
    this.#warn = warn
  }

  /** Reads an extension's document, and verifies it against this machine's release keys. */
  async open(path: string): Promise<Extension> {
    const root = firstRoot(await new Store(this.#machine, this.#warn).readRoot(), 'the root document')
    return await readExtension(path, root.roles.release)
  }

  /**
   * Installs extensions, replacing any of the same name. Either all are installed or none. They stay installed
   * if a service does not start.
   *
   * @param words files, or names of extensions that come with the version that runs; those in use are skipped
   */
  async install(words: readonly string[]): Promise<Extension[]> {
    const version = await this.#version()
    const sets = await this.#store.read()
    const used = new Set(usedBy(sets, version).map(({ name }) => name))
    const names = words.filter(word => EXTENSION_NAME.test(word))
    const files = new Map<string, Extension>()
    for (const path of words.filter(word => !names.includes(word))) {
      const extension = await this.open(path)
      checkFits(extension, { version, arch: OWN_ARCH })
      files.set(path, extension)
    }
    const all = [...names, ...[...files.values()].map(({ name }) => name)]
    const twice = all.find((name, index) => all.indexOf(name) < index)
    if (twice !== undefined) throw new UserError(`extension ${twice} is named twice`)
    const missing = names.filter(name => !used.has(name))
    if (missing.length + files.size === 0) return []
    const added = [...files.values()]
    try {
      for (const [path, extension] of files) await this.#store.add(path, extension)
      if (missing.length > 0)
        added.push(
          ...(await fetchByName(missing, { machine: this.#machine, store: this.#store, warn: this.#warn })),
        )
      const isNew = ({ name }: Extension) => added.some(one => one.name === name)
      const others = (sets.systems.get(version) ?? []).filter(one => !isNew(one))
      for (const one of added) await this.#checkNeeds(one)
      for (const one of added) await attach(one, this.#store.pathOf(one))
      await this.#checkClashes(added, [...usedBy(sets, version).filter(one => !isNew(one)), ...added])
      await this.#change(sets, withChoice(sets, version, [...others, ...added]), version)
    } catch (error) {
      await this.#dropUnlisted(version).catch(() => {})
      throw error
    }
    await this.#oem.refresh(this.#store, added)
    return added
  }

  /** Goes by the list on disk, since a step may fail after the new extensions have been listed. */
  async #dropUnlisted(version: string): Promise<void> {
    const sets = await this.#store.read()
    await tidyUp(usedBy(sets, version))
    await this.#store.sweep(sets)
  }

  /** Has the agent bring new extensions for an update that waits for the restart, and says so. Call it without the lock. */
  async tellAgent(added: readonly Extension[]): Promise<void> {
    const line = waitingNote(await this.#machine.read(NEED_REBOOT), await this.#store.read(), added)
    if (line === undefined) return
    this.#warn(line)
    // If this fails, the agent's next check does the same.
    await tryRun('systemctl', 'start', '--no-block', 'update-engine-check.service')
  }

  /** @throws UserError when one is not there, or somebody runs a program of it */
  async remove(names: readonly string[]): Promise<void> {
    const version = await this.#version()
    const sets = await this.#store.read()
    const set = sets.systems.get(version) ?? []
    const known = [...set, ...missingIn(sets, version, await this.#oem.all())]
    const unknown = names.find(name => !known.some(one => one.name === name))
    if (unknown !== undefined)
      throw new UserError(
        `there is no extension ${unknown}`,
        `this machine has ${known.map(({ name }) => name).join(', ') || 'none'}`,
      )
    await this.#change(sets, withChoice(sets, version, set, names), version)
    await this.#oem.forget(names)
  }

  /** Lays the machine's extensions over its system when it starts. Those that are damaged are left out. */
  async start(): Promise<void> {
    const version = await this.#version()
    const stored = await this.#store.read()
    let sets = stored
    const suspicion = await this.#store.suspicionOf(version)
    for (const extension of usedBy(sets, version)) {
      const path = this.#store.pathOf(extension)
      const fault =
        suspicion === undefined
          ? ((await faultOf(path, extension)) ?? (await this.#attachFault(extension, path)))
          : `the last start with it was not healthy: ${suspicion}`
      if (fault === undefined) continue
      sets = withFault(sets, extension, fault)
      this.#warn(`extension ${extension.name} is left out: ${fault}`)
    }
    await this.#record(sets === stored ? undefined : sets)
    for (const { name } of missingIn(sets, version))
      this.#warn(`extension ${name} is not installed for version ${version}`)
    const set = usedBy(sets, version)
    if (set.length === 0) return
    const wanted = (await isEarlyBoot()) ? undefined : await listWanted()
    await layOver(set)
    await settle(set, this.#warn)
    if (wanted === undefined) await joinBoot(set, this.#warn)
    else await activate({ added: set, gone: [], wanted, isBooting: true }, this.#warn)
    // The call does not block, because the units' dependencies may start later in this boot.
    await startUnits(
      set.flatMap(extension => extension.units),
      '--no-block',
    )
  }

  /** Installs the extensions of the disk image that the machine lacks, and keeps their copies in OEM current. */
  async restore(): Promise<void> {
    const version = await this.#version()
    if (await this.#oem.restore(this.#store, version)) await this.start()
    await this.#oem.refresh(this.#store, usedBy(await this.#store.read(), version))
  }

  /** Stores which extensions were left out. A STATE that takes no writes must not cost the machine the others. */
  async #record(changed: Sets | undefined): Promise<void> {
    try {
      if (changed !== undefined) await this.#store.write(changed)
      await this.#store.forgetSuspicion()
    } catch (error) {
      this.#warn(error instanceof Error ? error.message : String(error))
    }
  }

  async list(): Promise<ExtensionState[]> {
    const version = await this.#version()
    const sets = await this.#store.read()
    const states: ExtensionState[] = []
    for (const extension of sets.systems.get(version) ?? []) {
      const reason = sets.leftOut.get(extension.verity.rootHash)
      if (reason !== undefined) states.push({ extension, state: 'left-out', reason })
      else if (!(await isAttached(extension)))
        states.push({ extension, state: 'left-out', reason: 'see `journalctl -b -u orlop-extensions`' })
      else if (await isCorrupted(extension))
        states.push({ extension, state: 'damaged', reason: 'its file was changed; install it again' })
      else states.push({ extension, state: 'used', reason: '' })
    }
    for (const extension of missingIn(sets, version, await this.#oem.all()))
      states.push({
        extension,
        state: 'missing',
        reason: `it fits version ${extension.version}, and this is ${version}; install it again, or remove it`,
      })
    return states
  }

  /** Switches to the new set. If it cannot be overlaid on the system, the old set is restored. */
  async #change(before: Sets, after: Sets, version: string): Promise<void> {
    const [old, next] = [usedBy(before, version), usedBy(after, version)]
    const hashes = (set: readonly Extension[]) => new Set(set.map(({ verity }) => verity.rootHash))
    const gone = old.filter(({ verity }) => !hashes(next).has(verity.rootHash))
    const added = next.filter(({ verity }) => !hashes(old).has(verity.rootHash))
    const wanted = await listWanted()
    const stopped = await stopUnits(gone)
    try {
      await this.#store.write(after)
    } catch (error) {
      await startUnits(stopped)
      throw error
    }
    try {
      await unlinkEtc(gone)
      await layOver(next)
      await settle(gone.length > 0 ? next : added)
    } catch (error) {
      await this.#store.write(before)
      await layOver(old)
      await settle(old, this.#warn)
      await startUnits(stopped)
      throw error
    }
    await activate({ added, gone, wanted }, this.#warn)
    await tidyUp(next)
    await this.#store.sweep(after)
    const units = added.flatMap(extension => extension.units)
    await startUnits(units).catch(cause => {
      const names = added.map(({ name }) => name).join(', ')
      throw new UserError(
        `${added.length > 1 ? `extensions ${names} are` : `extension ${names} is`} installed, but a service does not start`,
        `see journalctl -u ${units.join(' -u ')}`,
        { cause },
      )
    })
  }

  async #checkNeeds({ name, needs = [] }: Extension): Promise<void> {
    for (const need of needs)
      if (!(await tryRun('sh', '-c', probeOf(need))))
        throw unmetNeed(name, need, (await this.#machine.osRelease()).get('NAME') ?? 'this system')
  }

  async #checkClashes(added: readonly Extension[], set: readonly Extension[]): Promise<void> {
    for (const one of added)
      for (const other of set) {
        const clash = one === other ? undefined : await clashOf(folderOf(one), folderOf(other))
        if (clash !== undefined)
          throw new UserError(`extensions ${one.name} and ${other.name} conflict in /${clash}`)
      }
  }

  async #attachFault(extension: Extension, path: string): Promise<string | undefined> {
    return await attach(extension, path).then(
      () => undefined,
      error => `it cannot be mounted: ${error instanceof Error ? error.message : error}`,
    )
  }

  async #version(): Promise<string> {
    return (await this.#machine.osRelease()).get('VERSION_ID') ?? '0.0.0'
  }
}
