import { createHash } from 'node:crypto'
import { ARCH, CHANNEL_TYPE, type Channel, decodeChannel, type Offered } from '../release/channel.ts'
import { openEnvelope } from '../release/envelope.ts'
import { UpdateError, withCode } from '../release/failure.ts'
import { DOCUMENT_BYTES_MAX } from '../release/json.ts'
import { channelPath, RELEASE_FILE, releaseFolder, rootPath } from '../release/places.ts'
import { BOOT_INTERFACE, decodeRelease, PRODUCT, RELEASE_TYPE, type Release } from '../release/release.ts'
import { firstRoot, nextRoot, ROOTS_MAX, type Root } from '../release/root.ts'
import type { Source } from './source.ts'

/** The signed documents that a machine has seen: older ones are refused. */
export interface Trust {
  /** The newest root document; the image's own when none was stored, or when that one is newer. */
  readRoot(): Promise<Uint8Array>
  saveRoot(envelope: Uint8Array): Promise<void>
  readChannel(name: string): Promise<Uint8Array | undefined>
  saveChannel(name: string, envelope: Uint8Array): Promise<void>
  /** `forgetChannels` runs after the channel keys change, since documents signed by the old keys no longer count. */
  forgetChannels(): Promise<void>
}

/** `Look` holds the inputs of an update check. */
export interface Look {
  source: Source
  trust: Trust
  group: string
  /** Milliseconds since 1970: the clock, or the date of the running image when that is later. */
  now: number
  /** A folder supplied by hand may have an expired channel, which is accepted with a warning. */
  takesExpired: boolean
  warn: (line: string) => void
  /**
   * `heard` gets each channel whose signature and number are good, even one that is then refused for its dates, so that
   * its revocations count. It may be called once for each mirror.
   */
  heard?: (channel: Channel) => void | Promise<void>
}

/** `followRoots` follows the chain from the trusted root to the newest, saving each before it fetches the next. */
export async function followRoots({ source, trust, now, takesExpired, warn }: Look): Promise<Root> {
  const bytes = await trust.readRoot()
  let root = withCode('rootChain', () => firstRoot(bytes, 'the root document of this machine'))
  for (let count = 0; count < ROOTS_MAX; count++) {
    const path = rootPath(root.version + 1)
    const envelope = await source.read(path, DOCUMENT_BYTES_MAX)
    if (envelope === undefined) break
    const next = withCode('rootChain', () => nextRoot(root, envelope, `${source.name}/${path}`))
    const [old, fresh] = [root, next].map(({ roles }) => [...roles.channel.keys.keys()].toSorted().join())
    if (old !== fresh) await trust.forgetChannels()
    await trust.saveRoot(envelope)
    root = next
  }
  if (Date.parse(root.expires) <= now) expired(`root ${root.version}`, root.expires, takesExpired, warn)
  return root
}

/** `readChannel` fetches and verifies the current channel document. */
export async function readChannel(look: Look, root: Root): Promise<Channel> {
  const { source, trust, group } = look
  const path = channelPath(group)
  const what = `${source.name}/${path}`
  const envelope = await source.read(path, DOCUMENT_BYTES_MAX)
  if (envelope === undefined)
    throw new UpdateError(
      'channelSignature',
      `${what} is missing`,
      'are GROUP and MIRROR in update.conf right?',
    )
  const open = (bytes: Uint8Array): Channel =>
    withCode('channelSignature', () =>
      decodeChannel(openEnvelope(bytes, CHANNEL_TYPE, root.roles.channel, what), what),
    )
  const channel = open(envelope)
  if (channel.channel !== group)
    throw new UpdateError('channelSignature', `${what} is of the channel ${channel.channel}`)
  if (channel.arch !== ARCH) throw new UpdateError('channelSignature', `${what} is for ${channel.arch}`)
  const stored = await trust.readChannel(group)
  const last = stored === undefined ? undefined : openStored(open, stored)
  if (last !== undefined && channel.version < last.version)
    throw new UpdateError(
      'channelWentBack',
      `${what} has version ${channel.version}, and this machine has seen ${last.version}`,
      'the mirror is behind, or somebody replays an old document',
    )
  await look.heard?.(channel)
  const now = Math.max(look.now, last === undefined ? 0 : Date.parse(last.created))
  if (Date.parse(channel.expires) <= now) expired(what, channel.expires, look.takesExpired, look.warn)
  else if (stored === undefined || !Buffer.from(envelope).equals(stored))
    await trust.saveChannel(group, envelope)
  return channel
}

/** `openStored` ignores a stored channel whose keys are no longer trusted. */
function openStored(open: (bytes: Uint8Array) => Channel, stored: Uint8Array): Channel | undefined {
  try {
    return open(stored)
  } catch (error) {
    if (!(error instanceof UpdateError)) throw error
    return undefined
  }
}

function expired(what: string, since: string, isTaken: boolean, warn: (line: string) => void): void {
  if (!isTaken)
    throw new UpdateError(
      'expired',
      `${what} is stale since ${since}`,
      'whoever makes the releases must sign it anew',
    )
  warn(`${what} is stale since ${since}; it is taken because it was brought by hand`)
}

/** `readRelease` fetches and verifies an offered release's document, which determines every byte of the release. */
export async function readRelease(
  source: Source,
  root: Root,
  offered: Offered,
  arch: string,
): Promise<Release> {
  const path = `${releaseFolder(offered.version, arch)}/${RELEASE_FILE}`
  const what = `${source.name}/${path}`
  const envelope = await source.read(path, DOCUMENT_BYTES_MAX)
  if (envelope === undefined)
    throw new UpdateError('releaseSignature', `${what} is missing`, 'the channel names it')
  return withCode('releaseSignature', () => {
    const payload = openEnvelope(envelope, RELEASE_TYPE, root.roles.release, what)
    if (createHash('sha256').update(payload).digest('hex') !== offered.sha256)
      throw new UpdateError('releaseSignature', `${what} is not the document that the channel names`)
    const release = decodeRelease(payload, what)
    if (release.version !== offered.version || release.arch !== arch || release.product !== PRODUCT)
      throw new UpdateError('releaseSignature', `${what} is of ${release.version} for ${release.arch}`)
    if (release.rollbackIndex !== offered.rollbackIndex)
      throw new UpdateError('rollbackIndex', `${what} has another rollback index than the channel says`)
    if (release.bootInterface !== BOOT_INTERFACE)
      throw new UpdateError(
        'bootInterface',
        `version ${release.version} needs another boot loader than this disk has`,
        'install this machine anew; its STATE can stay',
      )
    return release
  })
}

/** `checkVariant` refuses a release of another variant than the wanted one, since it may lack this machine's drivers. */
export function checkVariant(release: Release, wanted: string | undefined): void {
  const { version, variant = 'default' } = release
  if (wanted === undefined || wanted === variant) return
  throw new UpdateError(
    'variant',
    `version ${version} is of the variant ${variant}, and this machine takes only ${wanted}`,
    `point MIRROR and GROUP at releases of ${wanted}, or set VARIANT=${variant} in /etc/coreos/update.conf to change over`,
  )
}
