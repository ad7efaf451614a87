import { DEFAULT_ARCH } from '#lib/architecture.ts'
import { CHANNEL_NAME } from '#lib/update-conf/keys.ts'
import { Fields, SHA256 } from './fields.ts'
import { parseStrict } from './json.ts'
import { VERSION } from './version.ts'

export const CHANNEL_TYPE = 'application/vnd.orlop.channel+json'
export { CHANNEL_NAME }
/** The architecture in paths and documents where none is named. */
export const ARCH: string = DEFAULT_ARCH

/** Machines refuse a channel that offers more releases. */
export const RELEASES_MAX = 64
/** Machines refuse a release with more waves. */
export const WAVES_MAX = 32
/** Machines refuse a channel that lists more revoked versions. */
export const REVOKED_MAX = 256

/** Machines whose place in the line is below `permyriad` of 10,000 may take the version from then on. */
export interface Wave {
  after: string
  permyriad: number
}

export interface Offered {
  version: string
  /** Hash of the release document's payload. */
  sha256: string
  rollbackIndex: number
  /** The lowest version that may update to this one. Older versions need an intermediate release first. */
  from?: string
  /** Without waves, all machines may update at once. */
  waves?: Wave[]
  /** A critical release skips the waves. It is meant for vulnerabilities that are being exploited. */
  critical?: boolean
}

/** `Channel` lists the releases that a group may install. It is re-signed daily, so a stale copy can be detected. */
export interface Channel {
  type: 'channel'
  version: number
  channel: string
  arch: string
  created: string
  expires: string
  /** Machines no longer install releases with a lower index, and cannot return to them. */
  minRollbackIndex: number
  releases: Offered[]
  revoked: string[]
}

/** `decodeChannel` parses a document whose signatures the caller has verified. @throws UserError */
export function decodeChannel(payload: Uint8Array, what: string): Channel {
  const fields = new Fields(parseStrict(payload, what), what)
  fields.text('type', /^channel$/, '"channel"')
  return {
    type: 'channel',
    version: fields.integer('version', 1),
    channel: fields.text('channel', CHANNEL_NAME, 'the name of a channel'),
    arch: fields.text('arch', /^[a-z0-9_]{1,32}$/, 'an architecture'),
    created: fields.time('created'),
    expires: fields.time('expires'),
    minRollbackIndex: fields.integer('minRollbackIndex', 0),
    releases: fields.list('releases', RELEASES_MAX, readOffered),
    revoked: fields.texts('revoked', REVOKED_MAX, VERSION, 'a version'),
  }
}

/** Parses one entry of `releases`. @throws UserError */
export function readOffered(item: unknown, where: string): Offered {
  const fields = new Fields(item, where)
  const offered: Offered = {
    version: fields.text('version', VERSION, 'a version'),
    sha256: fields.text('sha256', SHA256, 'a hash, 64 hex digits'),
    rollbackIndex: fields.integer('rollbackIndex', 0),
  }
  if (fields.has('from')) offered.from = fields.text('from', VERSION, 'a version')
  if (fields.has('critical')) offered.critical = fields.truth('critical')
  if (fields.has('waves')) {
    offered.waves = fields.list('waves', WAVES_MAX, (wave, at) => {
      const one = new Fields(wave, at)
      return { after: one.time('after'), permyriad: one.integer('permyriad', 0, 10_000) }
    })
  }
  return offered
}
