// The daemon's files. `root` is the prefix of their paths, and empty on a machine.

import { rename, unlink } from 'node:fs/promises'
import { basename, dirname, join } from 'node:path'
import { describeFailure, UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere, namesIn, readIfThere, unlessAbsent } from '#lib/host/files.ts'
import { readText } from '#lib/host/text.ts'
import { decodeSaved } from '../core/saved.ts'
import { parseSettings, SETTINGS_FILE } from '../core/settings.ts'
import type { Saved, Settings } from '../core/types.ts'

export const KEY_FILE = '/var/lib/mesh/key'
export const STATE_FILE = '/var/lib/mesh/state.json'
/** This empty file overrules `guard: later`, so that a closed machine does not open when it loses state.json. */
const CLOSED_FILE = '/var/lib/mesh/closed'
export const SOCKET_FILE = '/run/mesh.sock'

/** `readSettings` reads mesh.json. @throws UserError if it is missing or invalid */
export async function readSettings(root: string): Promise<Settings> {
  const path = root + SETTINGS_FILE
  const text = await unlessAbsent(readText(path))
  if (text === undefined)
    throw new UserError(
      `${path} is missing`,
      'set coreos.mesh.secret in the user-data, or remove /var/lib/mesh and restart to leave the mesh',
    )
  return parseSettings(text, path)
}

/** `StateFile` is state.json. */
export class StateFile {
  readonly #path: string
  readonly #closedPath: string
  /** What the file holds. */
  #text: string | undefined

  constructor(root: string) {
    this.#path = root + STATE_FILE
    this.#closedPath = root + CLOSED_FILE
  }

  /** Returns the settings with the guard that is in effect. */
  async guarded<T extends Pick<Settings, 'guard'>>(settings: T): Promise<T> {
    return (await isThere(this.#closedPath)) ? { ...settings, guard: 'now' } : settings
  }

  /** Returns undefined if there is no file. @throws UserError if it is broken */
  async read(): Promise<Saved | undefined> {
    const text = (await readIfThere(this.#path))?.toString()
    const saved = text === undefined ? undefined : decodeSaved(text, this.#path)
    this.#text = text
    return saved
  }

  /** As `read`, for the daemon: it moves a broken file aside, and deletes what a crash has left of a write. */
  async open(log: (line: string) => void): Promise<Saved | undefined> {
    const folder = dirname(this.#path)
    for (const name of await namesIn(folder))
      if (name.startsWith(`${basename(this.#path)}.`) && name.endsWith('.new'))
        await unlink(join(folder, name))
    try {
      return await this.read()
    } catch (error) {
      if (!(error instanceof UserError)) throw error
      // The broken file may have said that the cluster is closed.
      await this.#markClosed()
      await rename(this.#path, `${this.#path}.broken`)
      log(
        `${describeFailure(error)}; moved it to ${this.#path}.broken, and this machine joins again with its ports closed`,
      )
      return undefined
    }
  }

  /** Writes nothing if the file has this text, so that a machine with a full disk still starts. */
  async save(text: string): Promise<void> {
    if (text === this.#text) return
    this.#text = undefined // A write may fail after its rename.
    await replaceFile(this.#path, text, { mode: 0o600 })
    if (JSON.parse(text).roster.closed) await this.#markClosed()
    this.#text = text
  }

  async #markClosed(): Promise<void> {
    if (!(await isThere(this.#closedPath))) await replaceFile(this.#closedPath, '')
  }
}
