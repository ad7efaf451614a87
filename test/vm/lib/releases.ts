// Test machines get these releases, which are signed with the keys that test images trust.

import { mkdir } from 'node:fs/promises'
import type { Arch } from '#lib/architecture.ts'
import { silent } from '#lib/progress.ts'
import { Cache } from '../../../build/cache/host/cache.ts'
import { makeExtensions } from '../../../build/extensions/host/build.ts'
import { buildSlot } from '../../../build/host/image.ts'
import { openKeys } from '../../../build/release/host/keeper.ts'
import { keysFolder } from '../../../build/release/host/keyring.ts'
import { Passphrases } from '../../../build/release/host/passphrase.ts'
import { type Publisher, publishChannel } from '../../../build/release/host/publish.ts'
import { makeRelease, planRelease } from '../../../build/release/host/release.ts'
import { serveFolder } from '../../../build/release/host/serve.ts'
import type { SlotParts } from '../../../build/release/host/write.ts'
import type { Owner } from '../../../build/secure-boot/owner.ts'
import type { Machine } from '../../../build/vm/machine/host/machine.ts'
import type { Release } from '../../../update-engine/release/release.ts'
import { patience } from '../../lib/pace.ts'
import { ROOT } from './image.ts'

const CHANNEL_DAYS = 7
const UPDATE_MS = patience(600_000)

/** A folder of releases that machines reach over their network. */
export class Releases {
  readonly folder: string
  readonly #publisher: Publisher
  readonly #close: () => Promise<void>
  /** Machines use this URL as MIRROR. */
  readonly mirror: string

  private constructor(folder: string, publisher: Publisher, served: { url: string; close(): Promise<void> }) {
    this.folder = folder
    this.#publisher = publisher
    this.#close = served.close
    // The host, as QEMU's user network shows it.
    this.mirror = served.url.replace('127.0.0.1', '10.0.2.2').replace(/\/$/, '')
  }

  /** @param keys folder of the keys; by default those that images of this checkout trust */
  static async open(folder: string, keys: string = keysFolder()): Promise<Releases> {
    await mkdir(folder, { recursive: true })
    const passphrases = await Passphrases.find(undefined, process.env, undefined)
    const publisher = { out: folder, keyring: await openKeys(keys, []), passphrases }
    return new Releases(folder, publisher, await serveFolder(folder))
  }

  /** `of` returns the releases of another architecture, in the same folder and on the same server. */
  of(arch: Arch): Releases {
    return new Releases(this.folder, { ...this.#publisher, arch }, { url: this.mirror, close: this.#close })
  }

  /**
   * `offer` builds a release and adds it to the channel.
   *
   * @param change modifies the parts built from this checkout
   * @param owner signs the release's boot files
   */
  async offer(
    version: string,
    change: (parts: SlotParts) => SlotParts = parts => parts,
    owner?: Owner,
  ): Promise<Release> {
    const planned = await planRelease(this.#publisher, { version })
    const { folder } = this.#publisher.keyring
    const cache = await Cache.open()
    const parts = await buildSlot({
      root: ROOT,
      version,
      arch: this.#publisher.arch,
      progress: silent,
      quick: true,
      cache,
      keys: folder,
      owner,
    })
    const release = await makeRelease(planned, change(parts), { progress: silent })
    await publishChannel(this.#publisher, 'stable', { version, add: [version], days: CHANNEL_DAYS })
    return release
  }

  /** `offerWith` offers this checkout with some extensions. `words` join its kernel command line. */
  async offerWith(version: string, names: string[], words: readonly string[] = []): Promise<void> {
    const [cache, keys] = [await Cache.open(), this.#publisher.keyring.folder]
    const sources = {
      root: ROOT,
      cache,
      keys,
      progress: silent,
      version,
      quick: true,
      arch: this.#publisher.arch,
    }
    const extensions = await makeExtensions(names, sources)
    await this.offer(version, parts => ({ ...parts, extensions, words: [...parts.words, ...words] }))
  }

  /** `installScript` has a machine install a version, as its timer would in time. Its locksmithd then does the rest. */
  installScript(version: string): string {
    return `sed -i '/^MIRROR=/d; /^TARGET=/d; /^SERVER=/d' /etc/coreos/update.conf
      printf 'MIRROR=${this.mirror}\\nTARGET=${version}\\nSERVER=disabled\\n' >> /etc/coreos/update.conf
      update_engine_client -update`
  }

  /** `update` has a machine install the newest release, which it boots at its next restart. */
  async update(machine: Machine): Promise<void> {
    const settings = `MIRROR=${this.mirror}\\nREBOOT_STRATEGY=off\\n`
    await machine.ssh.output(
      `sudo mkdir -p /etc/coreos; printf '${settings}' | sudo tee /etc/coreos/update.conf; sudo update_engine_client -update`,
      { timeoutMs: UPDATE_MS },
    )
  }

  async revoke(version: string): Promise<void> {
    await publishChannel(this.#publisher, 'stable', { revoke: [version], days: CHANNEL_DAYS })
  }

  async close(): Promise<void> {
    await this.#close()
  }
}
