import { copyFile, mkdir, readFile, rename, rm } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Arch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { namesIn, readIfThere } from '#lib/host/files.ts'
import type { Progress } from '#lib/progress.ts'
import type { Channel } from '../../../update-engine/release/channel.ts'
import { releaseFolder } from '../../../update-engine/release/places.ts'
import type { RoleName } from '../../../update-engine/release/root.ts'
import { compareVersions, VERSION } from '../../../update-engine/release/version.ts'
import { sweep } from '../../fs/host/output.ts'
import type { Contents } from '../../refresh/compare.ts'
import { contentsFiles, readContents } from '../../refresh/host/contents.ts'
import { type FixCheck, type FixCheckOptions, lookLines } from '../../refresh/host/look.ts'
import type { Warning } from '../../refresh/warnings.ts'
import { changesFolder, compareIds } from '../../release/changes.ts'
import { publishRoots, readChannel, readReleases } from '../../release/host/folder.ts'
import { beginKeys, changeKeys } from '../../release/host/keeper.ts'
import { KEY_ENDING, Keyring } from '../../release/host/keyring.ts'
import type { Passphrases } from '../../release/host/passphrase.ts'
import { type Publisher, publishChannels } from '../../release/host/publish.ts'
import { makeRelease, planRelease } from '../../release/host/release.ts'
import { encodeKeyFile } from '../../release/keyfile.ts'
import { CHANNEL_DAYS_MAX } from '../../release/next-channel.ts'
import { DISC_FILE, type Job, PARTS_FILE, type Parts } from '../builder/job.ts'
import { LOADERS_FILE, loadersOf } from '../loaders.ts'
import type { Settings } from '../settings.ts'
import { nextVersion } from '../versions.ts'
import type { BuildRunner } from './builders.ts'
import type { Folder } from './folder.ts'
import { saveInstallerFiles, systemIn, withKeptWarnings } from './installer.ts'
import {
  adoptFormerRoots,
  homeFolders,
  makeRootKey,
  openRoles,
  ROOT_DAYS,
  revokedReleases,
  whyNoKeys,
} from './keyring.ts'

export const CHANNEL = 'stable'
const PARTS_PREFIX = '.parts-'
/** It has the version of a release that is not offered yet. */
const DRAFT_FILE = '.draft'
const CHANGES_KEPT = 16

/** `kitFolder` returns the place of a release's installer files, beside the folders that machines read. */
export function kitFolder(version: string): string {
  return `install/${version}`
}

/** `Plan` is the part of a cluster's folder that releases need. */
type Plan = Pick<Folder, 'keys' | 'history' | 'shown'> & {
  settings: Pick<Settings, 'id' | 'architecture' | 'variant' | 'extensions'>
}

export interface MakeWish {
  isQuick: boolean
  /** By default the newest fixes, compared with the last release. */
  packages?: Job['packages']
  /** Versions that are taken, besides those of the releases here. */
  taken?: readonly string[]
  /** Gets the build's warnings, once: also if there are none, or the system is the same. */
  onWarnings?: (warnings: Warning[]) => void
}

/** `Releases` are a cluster's signing keys and releases on this computer. The update server has the releases that count. */
export class Releases {
  /** The folder of the private keys, and the release folder. */
  readonly keys: string
  readonly path: string
  readonly #folder: Plan
  readonly #passphrases: Passphrases
  readonly #progress: Progress

  constructor(
    folder: Plan,
    passphrases: Passphrases,
    progress: Progress,
    places?: { keys: string; path: string },
  ) {
    const home = homeFolders(folder.settings.id)
    this.keys = places?.keys ?? home.keys
    this.path = places?.path ?? home.path
    this.#folder = folder
    this.#passphrases = passphrases
    this.#progress = progress
  }

  /** Of the cluster's machines. Undefined: the default. */
  get arch(): Arch | undefined {
    return this.#folder.settings.architecture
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
    const keyring = await this.#open('release', 'channel')
    return { out: this.path, arch: this.arch, keyring, passphrases: this.#passphrases }
  }

  /** Lists the releases that are here, by rising version. @throws UserError for one that the cluster has not signed */
  async versions(): Promise<string[]> {
    const keyring = await Keyring.read(this.#folder.keys)
    return keyring === undefined
      ? []
      : (await readReleases(this.path, keyring, undefined, this.arch)).map(({ release }) => release.version)
  }

  /** Returns what a release is made of, if it is here and says so. */
  async contentsOf(version: string | undefined): Promise<Contents | undefined> {
    const keyring = await Keyring.read(this.#folder.keys)
    return version && keyring ? await readContents(this.path, version, keyring, this.arch) : undefined
  }

  /** Checks for fixes, and builds nothing. */
  look(runner: BuildRunner, packages: FixCheckOptions): Promise<FixCheck> {
    const job = { version: '0.0.0', isQuick: false, packages, isLookOnly: true }
    return this.#build(runner, job, async ({ look: check }) => {
      await replaceFile(join(this.path, LOADERS_FILE), loadersOf(check.contents.lock))
      return check
    })
  }

  /**
   * Makes a release, unless the last one has the same system. It is a draft until `offer`, and `dropDraft` deletes it.
   *
   * @returns its version, or that of the last one
   */
  async make(
    runner: BuildRunner,
    { isQuick, packages = {}, taken = [], onWarnings }: MakeWish,
  ): Promise<string> {
    const publisher = await this.unlock()
    await this.dropDraft()
    const before = (await this.versions()).at(-1)
    const highest = [...taken, ...(before ? [before] : [])].sort(compareVersions).at(-1)
    const version = nextVersion(highest, Date.now())
    const planned = await planRelease(publisher, { version, channel: CHANNEL })
    const contents = await this.contentsOf(before)
    // A release that is lost may be above the last one here, which machines would then never take.
    const last = before &&
      before === highest && { version: before, system: await systemIn(this.#installer(before)), contents }
    const wanted =
      'contents' in packages ? packages : { baseline: contents, isFirst: highest === undefined, ...packages }
    const job = { version, isQuick, packages: wanted, last: last || undefined }
    return await this.#build(runner, job, async ({ slot, look: check, warnings: found = [] }, at) => {
      if (wanted !== packages) for (const line of lookLines(check)) this.#progress.note(line)
      const warnings = slot ? found : await withKeptWarnings(this.#installer(before!), found)
      for (const { what, why } of warnings) this.#progress.note(`${what}: ${why}`)
      onWarnings?.(warnings)
      if (slot === undefined) return before!
      await replaceFile(join(this.path, DRAFT_FILE), version)
      // The release's own folder comes last, and says that all is there.
      await saveInstallerFiles(this.#installer(version), at, slot.system, warnings)
      const bytesOf = async (name: string) => ({ kind: 'bytes' as const, bytes: await readFile(at(name)) })
      const parts = {
        ...slot,
        arch: this.arch,
        version,
        root: { path: at('root.img'), dataSize: slot.dataSize, verity: slot.verity },
        vmlinuz: await bytesOf('vmlinuz'),
        initrd: await bytesOf('initrd'),
        extensions: slot.extensions.map(extension => ({ extension, path: at(`${extension.name}.ext`) })),
        beside: contentsFiles(version, check.contents, planned.signers),
      }
      await makeRelease({ ...planned, notes: check.notes }, parts, { progress: this.#progress })
      return version
    })
  }

  /** Deletes a release that was begun and never offered. */
  async dropDraft(): Promise<void> {
    const draft = (await readIfThere(join(this.path, DRAFT_FILE)))?.toString()
    if (draft !== undefined && VERSION.test(draft) && !(await this.offered()).includes(draft)) {
      await this.forget(draft)
      const above = dirname(join(this.path, releaseFolder(draft, this.arch)))
      // After a power cut, another process may have the id in such a name.
      for (const name of await namesIn(above))
        if (name.startsWith(`.${draft}.partial-`)) await rm(join(above, name), { recursive: true })
    }
    await rm(join(this.path, DRAFT_FILE), { force: true })
  }

  /** Writes the disc of a release. @throws UserError if this computer's Orlop builds another system */
  async makeDisc(
    runner: BuildRunner,
    job: Pick<Job, 'version' | 'isQuick' | 'discKeys'>,
    path: string,
  ): Promise<void> {
    const contents = await this.contentsOf(job.version)
    const packages = contents ? { contents, changes: [], notes: '', warnings: [] } : { isLocked: true }
    await this.#build(runner, { ...job, packages }, async ({ slot }, at) => {
      if (slot?.system !== (await systemIn(this.#installer(job.version))))
        throw new UserError(
          `this computer builds another system than release ${job.version}`,
          'run `orlop cluster update` first',
        )
      await copyFile(at(DISC_FILE), `${path}.new`)
      await rename(`${path}.new`, path)
    })
  }

  /** Returns the channel as it was last signed here. */
  async channel(): Promise<Channel | undefined> {
    const keyring = await Keyring.read(this.#folder.keys)
    return keyring && (await readChannel(this.path, CHANNEL, keyring, this.arch))
  }

  /** Lists the versions that the channel offers, rising. */
  async offered(): Promise<string[]> {
    return ((await this.channel())?.releases ?? []).map(({ version }) => version)
  }

  /** Signs the channel for a week. It then offers all releases that are here, and those that are spent are deleted. */
  async offer(spent: readonly string[] = [], trustsClock = false): Promise<void> {
    await this.#sign(
      (await this.versions()).filter(version => !spent.includes(version)),
      trustsClock,
    )
    for (const version of spent) await this.forget(version)
  }

  /** Signs the channel for a week, and takes nothing out. A folder that has lost everything gets no empty channel. */
  async prolong(trustsClock = false): Promise<void> {
    const all = new Set([...(await this.offered()), ...(await this.versions())])
    if (all.size > 0) await this.#sign([...all], trustsClock)
  }

  /** Deletes the old records of the channel's edits. They serve several publishers, and a builder is the only one. */
  async forgetChanges(): Promise<void> {
    const folder = join(this.path, changesFolder(this.arch), CHANNEL)
    for (const name of (await namesIn(folder)).sort(compareIds).slice(0, -CHANGES_KEPT))
      await rm(join(folder, name))
  }

  /** Replaces the keys that sign releases and the channel. What it offers is signed with the new ones. */
  async rotate(): Promise<void> {
    await this.needRootKey()
    // A colleague may have rotated them since this computer got its copy.
    await publishRoots(this.keys, (await Keyring.read(this.#folder.keys))!)
    const own = (await Keyring.read(this.keys))!
    const add = ['release', 'channel'] as const
    const remove = add.flatMap(role => [...own.root.roles[role].keys.keys()])
    await changeKeys(own, { add, remove, days: ROOT_DAYS }, this.#passphrases)
    await this.renew()
  }

  /** Signs the channel as it is. A release here that it lacks is a draft, or a copy that the cluster has since deleted. */
  async renew(): Promise<void> {
    const offered = await this.offered()
    // Without a channel nothing vouches for a release of revoked keys, and it would stop every later signing.
    const spent =
      offered.length === 0 ? await revokedReleases(this.#folders, this.arch) : await this.versions()
    await this.offer(spent.filter(one => !offered.includes(one)))
  }

  /** Opens the root key, so that a command which will need it refuses before it changes anything. */
  async needRootKey(): Promise<void> {
    await this.#open('root')
  }

  /** Returns the error for keys that this computer lacks, if any. It asks and changes nothing. */
  whyNoKeys(...roles: RoleName[]): Promise<UserError | undefined> {
    return whyNoKeys(this.#folders, roles)
  }

  /** Replaces all keys, without the old root key. @param versions of the root documents that machines have */
  async rekey(versions: readonly number[]): Promise<void> {
    await makeRootKey(this.#folders, versions, this.#passphrases)
  }

  /** Is `renew` for releases and a channel that keys of a former chain have signed. */
  async resign(): Promise<void> {
    await adoptFormerRoots(this.#folders)
    await this.renew()
  }

  /** Returns the keys that sign releases and the channel, as files without a passphrase. */
  async plainKeys(): Promise<Record<string, string>> {
    const { keyring } = await this.unlock()
    const files: Record<string, string> = {}
    for (const role of ['release', 'channel'] as const)
      for (const { key, keyid } of await keyring.signers(keyring.root.roles[role], role, this.#passphrases))
        files[`${keyring.nameOf(keyid)}${KEY_ENDING}`] = encodeKeyFile(keyring.nameOf(keyid), key, undefined)
    return files
  }

  /** Deletes a release here. Its document goes first, so that no part of it counts. */
  async forget(version: string): Promise<void> {
    const folder = releaseFolder(version, this.arch)
    for (const path of [`${folder}/release.json`, folder, kitFolder(version)])
      await rm(join(this.path, path), { recursive: true, force: true })
  }

  async #sign(kept: readonly string[], trustsClock: boolean): Promise<void> {
    const publisher = await this.unlock()
    const offered = await this.offered()
    // Each edit leaves a record, and a plain signing must leave none.
    const add = kept.filter(version => !offered.includes(version))
    const remove = offered.filter(version => !kept.includes(version))
    const edit = { days: CHANNEL_DAYS_MAX, add, remove, trustsClock, isNew: true }
    await publishChannels(publisher, CHANNEL, edit)
    await rm(join(this.path, DRAFT_FILE), { force: true })
  }

  get #folders() {
    return { shared: this.#folder.keys, own: this.keys, releases: this.path }
  }

  async #open(...roles: RoleName[]): Promise<Keyring> {
    await this.ensureKeys()
    return await openRoles(this.#folders, roles, this.#passphrases)
  }

  #installer(version: string): string {
    return join(this.path, kitFolder(version))
  }

  async #build<T>(
    runner: BuildRunner,
    job: Omit<Job, 'out' | 'variant' | 'extensions'>,
    use: (parts: Parts, at: (name: string) => string) => Promise<T>,
  ): Promise<T> {
    const { variant, extensions } = this.#folder.settings
    // The build of a command that was killed may still be writing to its own folder.
    await mkdir(this.path, { recursive: true })
    await sweep(this.path, PARTS_PREFIX)
    const out = join(this.path, `${PARTS_PREFIX}${process.pid}`)
    const task = this.#progress.begin(
      job.isLookOnly ? 'Looking for fixes' : `Building the variant ${variant}`,
    )
    try {
      await runner({ ...job, out, arch: this.arch, variant, extensions }).finally(() => task.end())
      return await use(JSON.parse(await readFile(join(out, PARTS_FILE), 'utf8')), name => join(out, name))
    } finally {
      await rm(out, { recursive: true, force: true })
    }
  }
}
