import { createHash } from 'node:crypto'
import { DEFAULT_ARCH, OWN_ARCH } from '#lib/architecture.ts'
import { CHANNEL_TYPE, type Channel, decodeChannel, type Offered } from '../release/channel.ts'
import { openEnvelope } from '../release/envelope.ts'
import { UpdateError, withCode } from '../release/failure.ts'
import { DOCUMENT_BYTES_MAX } from '../release/json.ts'
import { channelPath, RELEASE_FILE, releaseFolder, rootPath } from '../release/places.ts'
import { BOOT_INTERFACE, decodeRelease, PRODUCT, RELEASE_TYPE, type Release } from '../release/release.ts'
import { firstRoot, nextRoot, ROOTS_MAX, type Root } from '../release/root.ts'
import { checkCreated, expiredError, isFromFuture } from './dates.ts'
import { fromAny, fromEach, type Source } from './source.ts'

const STORED_FOLDER = '/var/lib/update_engine'

/** The signed documents that a machine has seen: older ones are refused. */
export interface Trust {
  /** The newest root document; the image's own when none was stored, or when that one is newer. */
  readRoot(): Promise<Uint8Array>
  saveRoot(envelope: Uint8Array): Promise<void>
  readChannel(name: string): Promise<Uint8Array | undefined>
  /** `storedAt` returns when a stored channel was saved, by the machine's clock of that moment. */
  storedAt?(name: string): Promise<number>
  saveChannel(name: string, envelope: Uint8Array): Promise<void>
  /** `forgetChannels` runs after the channel keys change, since documents signed by the old keys no longer count. */
  forgetChannels(): Promise<void>
}

export interface Look {
  source: Source
  trust: Trust
  group: string
  /** Milliseconds since 1970: the clock, or the date of the running image when that is later. */
  now: number
  /** The clock is before the date of the running image, so it cannot tell whether a document is from the future. */
  isClockUnset?: boolean
  /** A folder supplied by hand may have an expired channel, which is accepted with a warning. */
  takesExpired: boolean
  warn: (line: string) => void
  /**
   * `heard` gets each channel whose signature and number are good, even one that is then refused for its dates, so that
   * its revocations count. It may be called once for each mirror.
   */
  heard?: (channel: Channel) => void | Promise<void>
}

/** `Signed` holds a verified channel, with its bytes and the mirror that gave them. */
interface Signed {
  channel: Channel
  envelope: Uint8Array
  what: string
}

/**
 * `followRoots` follows the chain from the trusted root to the newest, saving each before it fetches the next. Every
 * mirror is asked, since one that lacks a root would keep a replaced key alive.
 */
export async function followRoots(context: Look): Promise<Root> {
  const { source, trust } = context
  const bytes = await trust.readRoot()
  let root = withCode('rootChain', () => firstRoot(bytes, 'the root document of this machine'))
  for (let count = 0; count < ROOTS_MAX; count++) {
    const path = rootPath(root.version + 1)
    const answers = await fromEach(source, async mirror => {
      const envelope = await mirror.read(path, DOCUMENT_BYTES_MAX, { isOptional: true })
      if (envelope === undefined) return undefined
      return {
        envelope,
        next: withCode('rootChain', () => nextRoot(root, envelope, `${mirror.name}/${path}`)),
      }
    })
    const found = answers.find(answer => answer !== undefined)
    if (found === undefined) break
    const { envelope, next } = found
    const [old, fresh] = [root, next].map(({ roles }) => [...roles.channel.keys.keys()].toSorted().join())
    if (old !== fresh) await trust.forgetChannels()
    await trust.saveRoot(envelope)
    root = next
  }
  checkExpiry(context, source, `root ${root.version}`, root.expires)
  return root
}

/**
 * `readChannel` fetches and verifies the current channel document. It takes the newest of all mirrors, since an older
 * one that is still valid would hide a revocation.
 */
export async function readChannel(context: Look, root: Root): Promise<Channel> {
  const { source, trust, group } = context
  const stored = await trust.readChannel(group)
  const last = stored && openStored(root, stored)
  const storedAt = last && (await trust.storedAt?.(group))
  const heard: Channel[] = []
  const all = await fromEach(source, async mirror => {
    const signed = await fetchChannel(mirror, root, group)
    const { channel, what } = signed
    if (last !== undefined) checkNumber(context, signed, last, storedAt)
    heard.push(channel)
    if (!context.isClockUnset) checkCreated(what, channel, context.now)
    checkExpiry(context, mirror, what, channel.expires)
    return signed
  }).finally(async () => {
    for (const channel of heard) await context.heard?.(channel)
  })
  const newest = all.reduce((best, one) => (one.channel.version > best.channel.version ? one : best))
  const { channel, envelope } = newest
  for (const { what } of all.filter(one => one.channel.version < channel.version))
    context.warn(`${what} is ignored: ${newest.what} is newer`)
  if (last !== undefined && channel.version < last.version)
    context.warn(
      `the stored channel ${group} is dated ${last.created}, in the future; ${newest.what} replaces it`,
    )
  const isNew = stored === undefined || !Buffer.from(envelope).equals(stored)
  if (isNew && Date.parse(channel.expires) > context.now) await trust.saveChannel(group, envelope)
  return channel
}

async function fetchChannel(mirror: Source, root: Root, group: string): Promise<Signed> {
  const path = channelPath(group, OWN_ARCH)
  const what = `${mirror.name}/${path}`
  const envelope = await mirror.read(path, DOCUMENT_BYTES_MAX)
  if (envelope === undefined)
    throw new UpdateError(
      'channelSignature',
      `${what} is missing`,
      `are GROUP and MIRROR in update.conf right${OWN_ARCH === DEFAULT_ARCH ? '' : `, and was it released with --arch ${OWN_ARCH}`}?`,
    )
  const channel = openChannel(root, envelope, what)
  if (channel.channel !== group)
    throw new UpdateError('channelSignature', `${what} belongs to the channel ${channel.channel}`)
  if (channel.arch !== OWN_ARCH)
    throw new UpdateError(
      'channelSignature',
      `${what} is for ${channel.arch}, and this machine is ${OWN_ARCH}`,
    )
  return { channel, envelope, what }
}

function openChannel(root: Root, envelope: Uint8Array, what: string): Channel {
  return withCode('channelSignature', () =>
    decodeChannel(openEnvelope(envelope, CHANNEL_TYPE, root.roles.channel, what), what),
  )
}

/**
 * `checkNumber` refuses a channel that is older than the stored one. Numbers follow the signer's clock, so a stored
 * channel from the future would refuse every right one. It gives way only if it was already in the future when it was
 * stored: otherwise, setting this machine's clock back would be enough to replay old channels.
 */
function checkNumber(context: Look, { channel, what }: Signed, last: Channel, storedAt = context.now): void {
  if (channel.version >= last.version) return
  const seen = `${what} has version ${channel.version}, and this machine has seen ${last.version}`
  const forget = `run \`sudo rm ${STORED_FOLDER}/channel-${context.group}.json\``
  if (!isFromFuture(last, context.now))
    throw new UpdateError(
      'channelWentBack',
      seen,
      `the mirror is behind, or an old document is being replayed; if the channel was recreated, ${forget}`,
    )
  if (!context.isClockUnset && isFromFuture(last, storedAt) && Date.parse(channel.expires) > storedAt) return
  throw new UpdateError(
    'clock',
    `${seen}, which is dated ${last.created}, in the future`,
    `set this machine's clock; if it is right, ${forget}`,
  )
}

/** `openStored` ignores a stored channel whose keys are no longer trusted. */
function openStored(root: Root, stored: Uint8Array): Channel | undefined {
  try {
    return openChannel(root, stored, 'the stored channel')
  } catch (error) {
    if (!(error instanceof UpdateError)) throw error
    return undefined
  }
}

function checkExpiry({ now, takesExpired, warn }: Look, mirror: Source, what: string, expires: string): void {
  if (Date.parse(expires) > now) return
  if (!takesExpired) throw expiredError(what, expires, now, mirror.date)
  warn(`${what} expired on ${expires}; it is accepted because it comes from a local folder`)
}

/** `readRelease` fetches and verifies an offered release's document, which determines every byte of the release. */
export async function readRelease(
  source: Source,
  root: Root,
  offered: Offered,
  arch: string,
): Promise<Release> {
  const path = `${releaseFolder(offered.version, arch)}/${RELEASE_FILE}`
  const { payload, what } = await fromAny(source, async mirror => {
    const what = `${mirror.name}/${path}`
    const envelope = await mirror.read(path, DOCUMENT_BYTES_MAX)
    if (envelope === undefined)
      throw new UpdateError('releaseSignature', `${what} is missing`, 'the channel names it')
    const payload = withCode('releaseSignature', () =>
      openEnvelope(envelope, RELEASE_TYPE, root.roles.release, what),
    )
    if (createHash('sha256').update(payload).digest('hex') === offered.sha256) return { payload, what }
    throw new UpdateError('releaseSignature', `${what} is not the document that the channel names`)
  })
  // From here on every mirror would give the same.
  return withCode('releaseSignature', () => {
    const release = decodeRelease(payload, what)
    if (release.version !== offered.version || release.arch !== arch || release.product !== PRODUCT)
      throw new UpdateError(
        'releaseSignature',
        `${what} describes version ${release.version} for ${release.arch}`,
      )
    if (release.rollbackIndex !== offered.rollbackIndex)
      throw new UpdateError('rollbackIndex', `${what} and the channel disagree on the rollback index`)
    if (release.bootInterface !== BOOT_INTERFACE)
      throw new UpdateError(
        'bootInterface',
        `version ${release.version} needs a different boot loader than this disk has`,
        'move its data away, and reinstall it, which erases its disk',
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
    `point MIRROR and GROUP at releases of ${wanted}, or set VARIANT=${variant} in /etc/coreos/update.conf to switch`,
  )
}
