import { type Arch, DEFAULT_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import type { Channel } from '../../../update-engine/release/channel.ts'
import { compareVersions } from '../../../update-engine/release/version.ts'
import { catchUp, compareIds, lackedBy } from '../changes.ts'
import { isFuture } from '../clock.ts'
import { timeText } from '../time.ts'
import { type Documents, readDocuments, type StoredChange, type StoredChannel } from './documents.ts'
import { isSigned, type StoredRelease } from './folder.ts'
import type { Keyring } from './keyring.ts'
import type { Publisher } from './publish.ts'
import { type Destination, withScratch } from './rsync.ts'

/** `Survey` joins what the local folder and the published one hold. The published channels count. */
export class Survey {
  /** The keys, with the roots that other hosts have published. */
  readonly keyring: Keyring
  /** Each architecture has releases, channels and revocations of its own. */
  readonly arch: Arch
  readonly local: Documents
  readonly published: Documents | undefined
  /** The releases of both folders, by rising version. */
  readonly releases: StoredRelease[]
  /** The changes of all channels, from the earliest to the latest. */
  readonly changes: StoredChange[]
  /** Each revoked version, with the channel that revoked it, from the earliest to the latest. */
  readonly revoked = new Map<string, string>()

  private constructor(keyring: Keyring, arch: Arch, local: Documents, published: Documents | undefined) {
    this.keyring = keyring
    this.arch = arch
    this.local = local
    this.published = published
    const changes = new Map([...(published?.changes ?? []), ...local.changes].map(one => [one.id, one]))
    this.changes = [...changes.values()].sort((a, b) => compareIds(a.id, b.id))
    const channels = [...(published?.channels.values() ?? []), ...local.channels.values()]
    for (const [name, versions] of [
      ...this.changes.map(({ change }) => [change.channel, change.revoke] as const),
      ...channels.map(({ channel }) => [channel.channel, channel.revoked] as const),
    ])
      for (const version of versions) if (!this.revoked.has(version)) this.revoked.set(version, name)
    const releases = new Map(local.releases.map(one => [one.release.version, one]))
    for (const one of published?.releases ?? []) {
      const own = releases.get(one.release.version)
      // The local document wins only if it is the same one, which may have a newer signature.
      if (own?.sha256 !== one.sha256 || !isSigned(own.envelope, keyring.root.roles.release))
        releases.set(one.release.version, one)
    }
    this.releases = [...releases.values()].sort((a, b) =>
      compareVersions(a.release.version, b.release.version),
    )
  }

  /** Reads both folders, and writes nothing. @throws UserError */
  static async take({ out, keyring, destination, arch = DEFAULT_ARCH }: Publisher): Promise<Survey> {
    if (destination === undefined)
      return new Survey(keyring, arch, await readDocuments(out, keyring, false, arch), undefined)
    const fetched = await fetchPublished(destination, keyring, arch)
    const local = await readDocuments(out, fetched.keyring, false, arch)
    ignoreRetired(fetched.documents, local, fetched.keyring)
    return new Survey(fetched.keyring, arch, local, fetched.documents)
  }

  /** The folder whose channels count. */
  get truth(): Documents {
    return this.published ?? this.local
  }

  /** The channels of that folder, also the invalid ones. */
  get names(): string[] {
    return [...this.truth.channels.keys(), ...this.truth.invalid.keys()].sort()
  }

  /** The document that a channel's next one starts from. The local one serves only if none is published. */
  documentOf(name: string): StoredChannel | undefined {
    return this.truth.channels.get(name) ?? this.local.channels.get(name)
  }

  /** The changes of one channel. */
  changesOf(name: string): StoredChange[] {
    return this.changes.filter(({ change }) => change.channel === name)
  }

  /** The changes that a channel's document does not include. */
  lacking(name: string): StoredChange[] {
    return lackedBy(this.documentOf(name)?.listed ?? [], this.changesOf(name))
  }

  /** Returns a channel with every change and revocation that is known. Its `revoked` may be too long to sign. */
  stateOf(name: string, nowMs: number): Channel {
    const start = this.documentOf(name)
    const documents = [start, this.local.channels.get(name)].filter(one => one !== undefined)
    const changes = this.changesOf(name)
    // A number from the future counts only while machines may hold it: they forget it when its key is retired.
    const counted = documents.filter(
      one => (one === start && one.isCurrent) || !isFuture(one.channel.version * 1000, nowMs),
    )
    const indexes = [...documents.map(one => one.channel), ...changes.map(one => one.change)]
    return {
      type: 'channel',
      version: Math.max(0, ...counted.map(({ channel }) => channel.version)),
      channel: name,
      arch: this.arch,
      created: start?.channel.created ?? timeText(nowMs),
      expires: start?.channel.expires ?? timeText(nowMs),
      minRollbackIndex: indexes.reduce((highest, one) => Math.max(highest, one.minRollbackIndex), 0),
      releases: catchUp(start?.channel.releases ?? [], start?.listed ?? [], changes).filter(
        ({ version }) => !this.revoked.has(version),
      ),
      revoked: [...this.revoked.keys()],
    }
  }

  /** Tells whether machines would refuse a channel, or get from it what the operator has since decided against. */
  isOutdated(name: string, revoking: readonly string[]): boolean {
    const stored = this.truth.channels.get(name)
    if (stored === undefined) return false
    const offered = new Set(stored.channel.releases.map(({ version }) => version))
    const role = this.keyring.root.roles.release
    return (
      !stored.isCurrent ||
      this.lacking(name).length > 0 ||
      [...offered].some(version => this.revoked.has(version) || revoking.includes(version)) ||
      this.truth.releases.some(one => offered.has(one.release.version) && !isSigned(one.envelope, role))
    )
  }
}

async function fetchPublished(
  destination: Destination,
  own: Keyring,
  arch: Arch,
): Promise<{ keyring: Keyring; documents: Documents }> {
  return await withScratch(async folder => {
    // Messages name the published file, not its temporary copy.
    const named = (text: string) => text.replaceAll(folder, () => destination.name)
    try {
      await destination.fetchDocuments(folder)
      const keyring = await own.followed(folder)
      const documents = await readDocuments(folder, keyring, true, arch)
      for (const one of [...documents.releases, ...documents.channels.values(), ...documents.changes])
        one.file = named(one.file)
      for (const [name, { message }] of documents.invalid)
        documents.invalid.set(name, new UserError(named(message)))
      return { keyring, documents: { ...documents, ignored: documents.ignored.map(named) } }
    } catch (cause) {
      if (!(cause instanceof UserError)) throw cause
      throw new UserError(named(cause.message), cause.hint?.replace('--out', '--publish'), { cause })
    }
  })
}

/**
 * Drops what a retired channel key has signed, once its successor has signed a channel. Otherwise the timer would sign
 * whatever the thief of the old key puts on the web server.
 */
function ignoreRetired(published: Documents, local: Documents, { root }: Keyring): void {
  const current = [...published.channels.values(), ...local.channels.values()].filter(one => one.isCurrent)
  if (current.length === 0) return
  const reason = (file: string) => `${file} is signed by a retired key`
  const known = new Set([...current.flatMap(({ listed }) => listed), ...local.changes.map(({ id }) => id)])
  // The new key has signed only here, so the published edits may be the operator's, which must not get lost.
  const hasNews = ({ listed }: StoredChannel) => listed.length === 0 || !listed.every(id => known.has(id))
  const doubtful = [...published.channels.values()].find(one => !one.isCurrent && hasNews(one))
  if (doubtful !== undefined && !published.roots.has(root.version))
    throw new UserError(
      `${reason(doubtful.file)}, and has edits that the local folder lacks`,
      'look at it with --show and an empty folder as --out; if the edits are yours, sign it once with that --out',
    )
  for (const [name, stored] of published.channels) {
    const own = local.channels.get(name)
    if (stored.isCurrent || (own !== undefined && Buffer.compare(own.bytes, stored.bytes) === 0)) continue
    if (own?.isCurrent) published.channels.set(name, { ...own, isCurrent: false })
    else {
      published.channels.delete(name)
      published.invalid.set(name, new UserError(reason(stored.file)))
    }
  }
  const unknown = published.changes.filter(({ id, isCurrent }) => !isCurrent && !known.has(id))
  published.changes = published.changes.filter(one => !unknown.includes(one))
  // Changes that are too old to be listed are included anyway, and need no warning.
  const isNews = (one: StoredChange) =>
    lackedBy(published.channels.get(one.change.channel)?.listed ?? [], [one]).length > 0
  published.ignored.push(...unknown.filter(isNews).map(({ file }) => reason(file)))
}
