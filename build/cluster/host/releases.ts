import { copyFile, mkdir, readFile, rename, rm } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { isThere } from '#lib/host/files.ts'
import type { Progress } from '#lib/progress.ts'
import { releaseFolder } from '../../../update-engine/release/places.ts'
import { sweep } from '../../fs/host/output.ts'
import { publishRoots, readChannel, readReleases } from '../../release/host/folder.ts'
import { beginKeys } from '../../release/host/keeper.ts'
import { Keyring } from '../../release/host/keyring.ts'
import type { Passphrases } from '../../release/host/passphrase.ts'
import { type Publisher, publishChannels } from '../../release/host/publish.ts'
import { makeRelease, planRelease } from '../../release/host/release.ts'
import { CHANNEL_DAYS_MAX } from '../../release/next-channel.ts'
import { DISC_FILE, type Job, KIT_FILES, PARTS_FILE, type Parts } from '../builder/job.ts'
import { nextVersion } from '../versions.ts'
import type { Builder } from './builders.ts'
import type { Folder } from './folder.ts'

export const CHANNEL = 'stable'
const PARTS_PREFIX = '.parts-'
const ROOT_DAYS = 3650
/** It has the hash of the release's system. */
const SYSTEM_FILE = 'system'

/** `kitFolder` returns the place of a release's `KIT_FILES`, beside the folders that machines read. */
export function kitFolder(version: string): string {
  return `install/${version}`
}

/** `Releases` are a cluster's signing keys and releases on this computer. The update server has the releases that count. */
export class Releases {
  readonly #folder: Folder
  readonly #passphrases: Passphrases
  readonly #progress: Progress

  constructor(folder: Folder, passphrases: Passphrases, progress: Progress) {
    this.#folder = folder
    this.#passphrases = passphrases
    this.#progress = progress
  }

  /** The folder of the private keys. */
  get keys(): string {
    return join(
      process.env.XDG_CONFIG_HOME || join(homedir(), '.config'),
      'orlop/clusters',
      this.#folder.settings.id,
    )
  }

  /** The release folder. */
  get path(): string {
    return join(
      process.env.XDG_DATA_HOME || join(homedir(), '.local/share'),
      'orlop/clusters',
      this.#folder.settings.id,
    )
  }

  /** Makes the keys of a new cluster, and copies root documents that the folder lacks. */
  async ensureKeys(): Promise<void> {
    let own = await Keyring.read(this.keys)
    if (own === undefined && (await Keyring.read(this.#folder.keys)) === undefined) {
      if (this.#folder.history.length > 0)
        throw new UserError(`${this.#folder.shown('keys/root')} is missing`, 'restore it from git')
      // Private keys that are there without a root document stay, and the new ones get other names.
      own = await beginKeys(this.keys, { rootKeys: 1, threshold: 1, days: ROOT_DAYS }, this.#passphrases)
      this.#progress.note(`The keys that sign updates are in ${this.keys}. Back that folder up.`)
    }
    if (own !== undefined) await publishRoots(this.#folder.keys, own)
  }

  /** Opens the private keys, so that nobody is asked for a passphrase after minutes of work. @throws UserError */
  async unlock(): Promise<Publisher> {
    await this.ensureKeys()
    if (!(await isThere(join(this.keys, 'private'))))
      throw new UserError(
        `this computer lacks the cluster's signing keys`,
        `copy ${this.keys} from the one that made it`,
      )
    const keyring = (await Keyring.read(this.#folder.keys, [this.keys]))!
    for (const role of ['release', 'channel'] as const)
      await keyring.signers(keyring.root.roles[role], `a ${role}`, this.#passphrases)
    return { out: this.path, keyring, passphrases: this.#passphrases }
  }

  /** Lists the releases that are here, by rising version. @throws UserError for one that the cluster has not signed */
  async versions(): Promise<string[]> {
    const keyring = await Keyring.read(this.#folder.keys)
    return keyring === undefined
      ? []
      : (await readReleases(this.path, keyring)).map(({ release }) => release.version)
  }

  /** Makes a release of this computer's Orlop, unless the last one has the same system. Returns its version. */
  async make(builder: Builder, isQuick: boolean): Promise<string> {
    const publisher = await this.unlock()
    const before = (await this.versions()).at(-1)
    const version = nextVersion(before, Date.now())
    const planned = await planRelease(publisher, { version, channel: CHANNEL })
    const last = before === undefined ? undefined : { version: before, system: await this.#systemOf(before) }
    return await this.#build(builder, { version, isQuick, last }, async ({ slot, system }, at) => {
      if (slot === undefined) return before!
      // The release's own folder comes last, and says that all is there.
      const kit = join(this.path, kitFolder(version))
      await mkdir(kit, { recursive: true })
      for (const name of KIT_FILES) await replaceFile(join(kit, name), await readFile(at(name)))
      await replaceFile(join(kit, SYSTEM_FILE), system)
      const bytesOf = async (name: string) => ({ kind: 'bytes' as const, bytes: await readFile(at(name)) })
      const parts = {
        ...slot,
        version,
        root: { path: at('root.img'), dataSize: slot.dataSize, verity: slot.verity },
        vmlinuz: await bytesOf('vmlinuz'),
        initrd: await bytesOf('initrd'),
        extensions: slot.extensions.map(extension => ({ extension, path: at(`${extension.name}.ext`) })),
      }
      await makeRelease(planned, parts, { progress: this.#progress })
      return version
    })
  }

  /** Writes the disc of a release. @throws UserError if this computer's Orlop builds another system */
  async makeDisc(
    builder: Builder,
    job: Pick<Job, 'version' | 'isQuick' | 'discKeys'>,
    path: string,
  ): Promise<void> {
    await this.#build(builder, job, async ({ system }, at) => {
      if (system !== (await this.#systemOf(job.version)))
        throw new UserError(
          `this computer builds another system than release ${job.version}`,
          'run `orlop cluster update` first',
        )
      await copyFile(at(DISC_FILE), `${path}.new`)
      await rename(`${path}.new`, path)
    })
  }

  /** Signs the channel for a week. It then offers all releases that are here, and those that are spent are deleted. */
  async offer(spent: readonly string[] = []): Promise<void> {
    const publisher = await this.unlock()
    const add = (await this.versions()).filter(version => !spent.includes(version))
    const offered = (await readChannel(this.path, CHANNEL, publisher.keyring))?.releases ?? []
    const remove = offered.map(({ version }) => version).filter(version => !add.includes(version))
    await publishChannels(publisher, CHANNEL, { days: CHANNEL_DAYS_MAX, add, remove })
    for (const version of spent) await this.forget(version)
  }

  /** Deletes a release here. Its document goes first, so that no part of it counts. */
  async forget(version: string): Promise<void> {
    for (const path of [`${releaseFolder(version)}/release.json`, releaseFolder(version), kitFolder(version)])
      await rm(join(this.path, path), { recursive: true, force: true })
  }

  #systemOf(version: string): Promise<string> {
    return readFile(join(this.path, kitFolder(version), SYSTEM_FILE), 'utf8')
  }

  async #build<T>(
    builder: Builder,
    job: Omit<Job, 'out' | 'variant' | 'extensions'>,
    use: (parts: Parts, at: (name: string) => string) => Promise<T>,
  ): Promise<T> {
    const { variant, extensions } = this.#folder.settings
    // The builder of a command that was killed may still be writing to its own folder.
    await mkdir(this.path, { recursive: true })
    await sweep(this.path, PARTS_PREFIX)
    const out = join(this.path, `${PARTS_PREFIX}${process.pid}`)
    const task = this.#progress.begin(`Building the variant ${variant}`)
    try {
      await builder({ ...job, out, variant, extensions }).finally(() => task.end())
      return await use(JSON.parse(await readFile(join(out, PARTS_FILE), 'utf8')), name => join(out, name))
    } finally {
      await rm(out, { recursive: true, force: true })
    }
  }
}
