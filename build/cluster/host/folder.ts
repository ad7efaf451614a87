import { createHash, randomBytes } from 'node:crypto'
import { mkdir, rename, rm, rmdir, stat } from 'node:fs/promises'
import { dirname, join, relative, resolve } from 'node:path'
import type { DeployKey } from '#lib/apps/deploy-keys.ts'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { namesIn, readIfThere, unlessAbsent } from '#lib/host/files.ts'
import { readText } from '#lib/host/text.ts'
import { printable } from '#lib/printable.ts'
import { readRoots } from '../../release/host/keyring.ts'
import { DEPLOY_KEYS_FOLDER, deployKeysIn } from '../deploy-keys.ts'
import { NETWORK_FILE } from '../identity.ts'
import { type Files, HISTORY_FILE } from '../lineage.ts'
import { type Login, parseLogins } from '../logins.ts'
import { linesOf } from '../script.ts'
import {
  decodeSettings,
  encodeSettings,
  MACHINE_NAME,
  newSettings,
  SETTINGS_FILE,
  type Settings,
} from '../settings.ts'
import { placeOf } from '../trust.ts'
import type { Addition } from '../user-data.ts'

export const LOGINS_FILE = 'authorized_keys'
const HOSTS_FILE = 'known_hosts'
const USER_DATA_FILE = 'user-data.yml'
const EXPOSED_FILE = 'keys/exposed'
const UNFINISHED_FILE = 'keys/unfinished'
/** Every machine keeps a copy, which each command reads. */
const FOLDER_BYTES_MAX = 2 << 20
/** Notes, hidden files and editors' backups. */
const UNRELATED = /^[.#]|~$|\.(md|bak|orig|new)$/

type Rotation = 'rekey' | 'apply --rotate'

/** `Folder` is a cluster's folder. It holds no secret. Changes are on the disk when their promise resolves. */
export class Folder {
  readonly path: string
  settings: Settings
  history: string[]
  /** It has no cluster.yml yet. */
  readonly isNew: boolean
  /** The newest chain of root documents that it had when it was read. */
  chain = 1
  /** A builder that was removed without the root key, and whose signing keys are therefore still valid. */
  exposedBy: string | undefined
  /** The command that has begun to replace the cluster's secrets, and has not ended. */
  unfinished: Rotation | undefined
  readonly #files: Map<string, string>
  /** Servers are worked on side by side, and their changes are written in order. */
  #writing: Promise<void> = Promise.resolve()

  private constructor(path: string, files: Map<string, string>, history: string[]) {
    this.path = path
    this.#files = files
    this.history = history
    const text = files.get(SETTINGS_FILE)
    this.isNew = text === undefined
    this.settings =
      text === undefined
        ? newSettings(randomBytes(8).toString('hex'))
        : decodeSettings(text, this.shown(SETTINGS_FILE))
  }

  /** Reads a folder, which need not exist. @throws UserError that names a file */
  static async read(given: string): Promise<Folder> {
    const path = resolve(given)
    const read = (name: string) => unlessAbsent(readText(join(path, name), { bytesMax: FOLDER_BYTES_MAX }))
    const files = new Map<string, string>()
    let size = 0
    for (const name of [
      SETTINGS_FILE,
      LOGINS_FILE,
      HOSTS_FILE,
      USER_DATA_FILE,
      ...(await machineFiles(path)),
      ...(await deployKeyFiles(path)),
    ]) {
      const text = await read(name)
      if (text === undefined) continue
      size += text.length
      if (size > FOLDER_BYTES_MAX)
        throw new UserError(
          `the files in ${given} exceed ${FOLDER_BYTES_MAX >> 20} MiB`,
          'let units fetch large files',
        )
      if (text.includes('\0')) throw new UserError(`${join(given, name)} is not a text file`)
      files.set(name, text)
    }
    const folder = new Folder(path, files, linesOf(await read(HISTORY_FILE)))
    folder.chain = await newestChain(join(folder.keys, 'root'))
    const exposed = await read(EXPOSED_FILE)
    folder.exposedBy = exposed === undefined ? undefined : printable(exposed.trim())
    const begun = (await read(UNFINISHED_FILE))?.trim()
    if (begun !== undefined) folder.unfinished = begun === 'rekey' ? begun : 'apply --rotate'
    return folder
  }

  get files(): Files {
    return Object.fromEntries(this.#files)
  }

  get knownHosts(): string {
    return join(this.path, HOSTS_FILE)
  }

  /** The folder with the cluster's root documents, as a build takes it. */
  get keys(): string {
    return join(this.path, 'keys')
  }

  /**
   * Machines may have been given a line with two keys. Only `mistakesIn` refuses that, so that `status` and `remove` work.
   *
   * @throws UserError that names a line which is not a key
   */
  get logins(): Login[] {
    return parseLogins(this.#files.get(LOGINS_FILE) ?? '', this.shown(LOGINS_FILE), true)
  }

  /** @throws UserError that names a file */
  get deployKeys(): DeployKey[] {
    return deployKeysIn(this.files, this.logins, name => this.shown(name))
  }

  /** Returns a file's name for messages. */
  shown(name: string): string {
    return join(relative('', this.path), name)
  }

  /** Returns the hashes of the root documents, by which an image is known as this cluster's. */
  async trusted(): Promise<string[]> {
    return (await readRoots(join(this.keys, 'root'))).map(({ bytes }) =>
      createHash('sha256').update(bytes).digest('hex'),
    )
  }

  /** Returns the version of the newest root document; 0 without one. */
  async rootVersion(): Promise<number> {
    return (await readRoots(join(this.keys, 'root'))).at(-1)?.root.version ?? 0
  }

  additionsFor(machine: string): Addition[] {
    return [USER_DATA_FILE, `machines/${machine}.yml`].flatMap(name => {
      const text = this.#files.get(name)
      return text === undefined ? [] : { file: this.shown(name), text }
    })
  }

  networkOf(machine: string): Record<string, string> {
    const folder = `machines/${machine}/`
    const own = [...this.#files].filter(([name]) => name.startsWith(folder))
    return Object.fromEntries(own.map(([name, text]) => [name.slice(folder.length), text]))
  }

  hasHostKey(machine: string): boolean {
    return linesOf(this.#files.get(HOSTS_FILE)).some(line => line.startsWith(`${machine} `))
  }

  setSettings(settings: Settings): Promise<void> {
    this.settings = settings
    return this.#put(SETTINGS_FILE, encodeSettings(settings, this.#files.get(SETTINGS_FILE)))
  }

  setLogins(logins: readonly Login[]): Promise<void> {
    return this.#put(LOGINS_FILE, logins.map(({ line }) => `${line}\n`).join(''))
  }

  /** Records a machine's host key, or forgets it. */
  setHostKey(machine: string, key: string | undefined): Promise<void> {
    const others = linesOf(this.#files.get(HOSTS_FILE)).filter(line => !line.startsWith(`${machine} `))
    const lines = key === undefined ? others : [...others, `${machine} ${key}`]
    return this.#put(
      HOSTS_FILE,
      lines
        .sort()
        .map(line => `${line}\n`)
        .join(''),
    )
  }

  /**
   * Replaces a machine's files for networkd, and keeps the notes beside them. The folder appears whole, since a part of
   * it would count as the user's own.
   */
  async setNetwork(machine: string, files: Readonly<Record<string, string>>): Promise<void> {
    const folder = join(this.path, 'machines', machine)
    const aside = `${folder}.new`
    for (const name of Object.keys(this.networkOf(machine))) this.#files.delete(`machines/${machine}/${name}`)
    await mkdir(aside, { recursive: true })
    for (const name of await namesIn(folder)) await rename(join(folder, name), join(aside, name))
    for (const name of await namesIn(aside)) if (!UNRELATED.test(name)) await rm(join(aside, name))
    for (const [name, text] of Object.entries(files)) {
      await replaceFile(join(aside, name), text)
      this.#files.set(`machines/${machine}/${name}`, text)
    }
    await rename(aside, folder)
    if ((await namesIn(folder)).length === 0) await rmdir(folder)
  }

  /** Takes a machine out. @param settings are those without it */
  async forget(machine: string, settings: Settings): Promise<void> {
    await this.setNetwork(machine, {})
    await this.setSettings(settings)
    await this.setHostKey(machine, undefined)
  }

  setExposedBy(machine: string | undefined): Promise<void> {
    this.exposedBy = machine
    return this.#mark(EXPOSED_FILE, machine)
  }

  setUnfinished(command: Rotation | undefined): Promise<void> {
    this.unfinished = command
    return this.#mark(UNFINISHED_FILE, command)
  }

  async setHistory(history: string[]): Promise<void> {
    if (history.join() === this.history.join()) return
    this.history = history
    await replaceFile(join(this.path, HISTORY_FILE), history.map(line => `${line}\n`).join(''))
  }

  async #mark(name: string, line: string | undefined): Promise<void> {
    if (line === undefined) return await rm(join(this.path, name), { force: true })
    await mkdir(this.keys, { recursive: true })
    await replaceFile(join(this.path, name), `${line}\n`)
  }

  #put(name: string, text: string): Promise<void> {
    if (this.#files.get(name) === text) return this.#writing
    this.#files.set(name, text)
    this.#writing = this.#writing.then(async () => {
      await mkdir(dirname(join(this.path, name)), { recursive: true })
      await replaceFile(join(this.path, name), text)
    })
    return this.#writing
  }
}

/** `newestChain` skips damaged documents, which must not keep a command such as `ssh` from working. */
async function newestChain(folder: string): Promise<number> {
  const names = (await namesIn(folder)).filter(name => /^\d+\.json$/.test(name))
  const texts = await Promise.all(names.map(name => readIfThere(join(folder, name))))
  return Math.max(1, ...texts.map(text => placeOf(`${text}`).chain))
}

async function deployKeyFiles(path: string): Promise<string[]> {
  const folder = join(path, DEPLOY_KEYS_FOLDER)
  if ((await unlessAbsent(stat(folder)))?.isFile())
    throw new UserError(
      `${relative('', folder)} would be ignored`,
      'make it a folder, with a file for each app',
    )
  return (await namesIn(folder)).flatMap(name =>
    UNRELATED.test(name) ? [] : `${DEPLOY_KEYS_FOLDER}/${name}`,
  )
}

/** `machineFiles` lists machines/. A file that would have no effect is refused, since its author expects one. */
async function machineFiles(path: string): Promise<string[]> {
  const names = async (folder: string) =>
    (await namesIn(join(path, folder))).filter(name => !UNRELATED.test(name)).sort()
  const refuse = (name: string, hint: string) =>
    new UserError(`${printable(relative('', join(path, name)))} would be ignored`, hint)
  const files: string[] = []
  for (const name of await names('machines')) {
    if (!MACHINE_NAME.test(name.replace(/\.yml$/, '')))
      throw refuse(`machines/${name}`, 'name it NAME.yml, or remove it')
    if (name.endsWith('.yml')) files.push(`machines/${name}`)
    else
      for (const file of await names(`machines/${name}`)) {
        if (!NETWORK_FILE.test(file))
          throw refuse(`machines/${name}/${file}`, 'only *.network, *.netdev and *.link belong there')
        files.push(`machines/${name}/${file}`)
      }
  }
  return files
}
