import { type Arch, archWords, DEFAULT_ARCH, forArch } from '#lib/architecture.ts'
import { boardOf } from '../omaha/request.ts'
import type { Channel } from '../release/channel.ts'
import { channelPath } from '../release/places.ts'
import { compareVersions } from '../release/version.ts'
import type { ChannelList, Channel as ChannelView, Expiry, ReleaseList } from './api.ts'
import { type Product, productOfGroup } from './rollout/product.ts'

/** The content of the folders of releases, as far as decisions and the page need it. */
export interface Stock {
  folders: readonly string[]
  /** By system and rising version. */
  releases: Readonly<Record<Product, ReadonlyMap<string, { notes?: string; created?: string }>>>
  /** By name, which is also the name of the group that follows the channel. */
  channels: ReadonlyMap<string, Channel>
  /** The newest root document. */
  root: { version: number; expires: string } | undefined
  /** Folders and documents that are missing or invalid. */
  problems: readonly string[]
  /** The part of each architecture, of which the fields above are the union. Absent when there is only the default. */
  parts?: ReadonlyMap<Arch, Stock>
  /** Set in a part. */
  arch?: Arch
}

const DAY_MS = 86_400_000
/** A channel is signed daily for seven days, so this warning comes after four missed days. */
const CHANNEL_WARN_MS = 3 * DAY_MS
/** Renewing the root takes time: its keys are offline and held by several people. */
const ROOT_WARN_MS = 30 * DAY_MS

/** Says whether a channel expires soon. One that is signed for a short time gets its warning after half of that. */
export function channelExpiry({ channel, arch, created, expires }: Channel, now: number): Expiry {
  const warnMs = Math.min(CHANNEL_WARN_MS, (Date.parse(expires) - Date.parse(created)) / 2)
  return expiryOf(
    `channel ${channel}${forArch(arch)}`,
    expires,
    warnMs,
    now,
    `sign it again: orlop channel ${channel}${archWords(arch)}`,
  )
}

/** Says whether the root document expires soon. */
export function rootExpiry({ version, expires }: NonNullable<Stock['root']>, now: number): Expiry {
  return expiryOf(`root ${version}`, expires, ROOT_WARN_MS, now, 'sign a new one: orlop keys renew')
}

function expiryOf(what: string, expires: string, warnMs: number, now: number, cure: string): Expiry {
  const left = Date.parse(expires) - now
  if (left >= warnMs) return { expires, state: 'valid' }
  const time = utcMinute(expires)
  return left > 0
    ? { expires, state: 'expiring', warning: `${what} expires on ${time}; ${cure}` }
    : {
        expires,
        state: 'expired',
        warning: `${what} expired on ${time}, and its machines cannot update; ${cure}`,
      }
}

/** A time as `2026-12-18 17:00 UTC`. */
export function utcMinute(time: string): string {
  return `${new Date(time).toISOString().slice(0, 16).replace('T', ' ')} UTC`
}

/**
 * Says why a version must not be offered to a group, even in a roll-out that has begun. A channel that merely lacks the
 * version is not such a reason: machines with a mirror may have a newer channel than this server.
 */
export function barOf(stock: Stock, group: string, version: string): string | undefined {
  return partsOf(stock, group)
    .map(part => barIn(part, group, version))
    .find(bar => bar !== undefined)
}

/** A group has one version, so each architecture that has its channel must be able to take that. */
function partsOf(stock: Stock, group: string): Stock[] {
  const parts = [...(stock.parts?.values() ?? [])].filter(({ channels }) => channels.has(group))
  return parts.length > 0 ? parts : [stock]
}

function barIn(stock: Stock, group: string, version: string): string | undefined {
  const product = productOfGroup(group)
  if (stock.folders.length === 0)
    return product === 'flatcar'
      ? "this server needs --release with Flatcar's files to offer them"
      : undefined
  if (product === 'orlop' && stock.channels.get(group)?.revoked.includes(version))
    return `version ${version} is revoked in channel ${group}${forArch(stock.arch)}; set another version`
  if (stock.releases[product].has(version)) return undefined
  return `there is no release ${version}${forArch(stock.arch)} on this server; copy it to a --release folder`
}

/** Says why a version cannot be set for a group, and what to do. Undefined when nothing known prevents it. */
export function obstacleOf(stock: Stock, group: string, version: string): string | undefined {
  const obstacles = partsOf(stock, group).map(
    part => barIn(part, group, version) ?? channelObstacle(part, group, version),
  )
  return obstacles.find(obstacle => obstacle !== undefined)
}

function channelObstacle(stock: Stock, group: string, version: string): string | undefined {
  const name = `${group}${forArch(stock.arch)}`
  // Without any channel here, machines get theirs from a mirror, and nothing can be checked.
  if (productOfGroup(group) === 'flatcar' || stock.channels.size === 0) return undefined
  const channel = stock.channels.get(group)
  const add = `run orlop channel ${group}${archWords(stock.arch)} --add ${version}, and copy ${channelPath(group, stock.arch)} to this server`
  if (channel === undefined) return `there is no channel ${group}; ${add}`
  const offered = channel.releases.find(release => release.version === version)
  if (offered === undefined) return `channel ${name} does not offer version ${version}; ${add}`
  if (offered.rollbackIndex < channel.minRollbackIndex)
    return `version ${version} is below the minimum rollback index of channel ${name}; set a later version`
  return undefined
}

/** The versions that can be set for a group, newest first. */
export function versionsFor(stock: Stock, group: string): string[] {
  return [...stock.releases[productOfGroup(group)].keys()]
    .filter(version => obstacleOf(stock, group, version) === undefined)
    .reverse()
}

/** The releases that can be set for a group, or all of Orlop without a group. */
export function listReleases(stock: Stock, group: string | undefined, now: number): ReleaseList {
  const known = stock.releases[productOfGroup(group ?? '')]
  const versions = group === undefined ? [...known.keys()].reverse() : versionsFor(stock, group)
  const releases = versions.map(version => {
    const { notes, created } = known.get(version)!
    return notes ? { version, notes, ...(created === undefined ? {} : { created }) } : { version }
  })
  if (group === undefined) return { releases }
  if (stock.folders.length === 0 && productOfGroup(group) === 'orlop')
    return {
      releases,
      isUnchecked: true,
      hint: `this server has no --release, so it cannot check that channel ${group} offers the version`,
    }
  const hint = hintFor(stock, group, versions.length, now)
  return hint === undefined ? { releases } : { releases, hint }
}

function hintFor(stock: Stock, group: string, count: number, now: number): string | undefined {
  if (productOfGroup(group) === 'flatcar')
    return count > 0
      ? undefined
      : `copy Flatcar's files to ${boardOf(DEFAULT_ARCH)}/VERSION/ in a --release folder`
  if (stock.releases.orlop.size === 0) return `there is no release in ${stock.folders.join(' or ')}`
  if (stock.channels.size === 0)
    return `this server has no channels, so it cannot check that channel ${group} offers the version`
  const channel = stock.channels.get(group)
  const add = `run orlop channel ${group} --add VERSION, and copy the result to this server`
  if (channel === undefined) return `there is no channel ${group}; ${add}`
  if (count === 0) return `channel ${group} offers no release that this server has; ${add}`
  return channelExpiry(channel, now).warning
}

/** Lists the channels for the API. */
export function listChannels(stock: Stock, now: number): ChannelList {
  const channels = [...stock.channels.values()].map(channel => viewChannel(stock, channel, now))
  const list: ChannelList = { channels, problems: [...stock.problems] }
  if (stock.root !== undefined) list.root = { version: stock.root.version, ...rootExpiry(stock.root, now) }
  return list
}

function viewChannel(stock: Stock, channel: Channel, now: number): ChannelView {
  const name = channel.channel
  const releases = channel.releases
    .filter(({ version }) => !channel.revoked.includes(version))
    .toSorted((a, b) => compareVersions(b.version, a.version))
    .map(({ version, from }) => {
      const release: ChannelView['releases'][number] = from === undefined ? { version } : { version, from }
      const obstacle = obstacleOf(stock, name, version)
      return obstacle === undefined ? release : { ...release, obstacle }
    })
  const revoked = channel.revoked.toSorted((a, b) => compareVersions(b, a))
  return { name, created: channel.created, ...channelExpiry(channel, now), releases, revoked }
}

export interface ExpiryEvent {
  kind: 'expiring' | 'expired' | 'renewed'
  text: string
  channel?: string
}

/** `ExpiryWatch` reports each change of an expiry once. A new one reports what is wrong at that time. */
export class ExpiryWatch {
  /** By the name of the channel; the root has none. */
  readonly #states = new Map<string | undefined, Expiry['state']>()

  look({ channels, root }: ChannelList): ExpiryEvent[] {
    const documents = channels.map((expiry): [string | undefined, Expiry] => [expiry.name, expiry])
    if (root !== undefined) documents.push([undefined, root])
    const events: ExpiryEvent[] = []
    for (const [channel, { state, warning, expires }] of documents) {
      if (state === (this.#states.get(channel) ?? 'valid')) continue
      this.#states.set(channel, state)
      const what = channel === undefined ? 'the root' : `channel ${channel}`
      const event: ExpiryEvent = {
        kind: state === 'valid' ? 'renewed' : state,
        text: warning ?? `${what} was signed again, and is valid until ${utcMinute(expires)}`,
      }
      events.push(channel === undefined ? event : { ...event, channel })
    }
    return events
  }
}
