// A channel's document is one file, and the last copy overwrites it. So each edit is also a signed file with a name of
// its own, which no copy overwrites, and the document lists the edits that it includes.

import { createHash } from 'node:crypto'
import {
  ARCH,
  CHANNEL_NAME,
  type Channel,
  type Offered,
  readOffered,
} from '../../update-engine/release/channel.ts'
import { Fields } from '../../update-engine/release/fields.ts'
import { parseStrict } from '../../update-engine/release/json.ts'
import { compareVersions, VERSION } from '../../update-engine/release/version.ts'
import { type ChannelEdit, withTerms } from './next-channel.ts'

export const CHANGE_TYPE = 'application/vnd.orlop.change+json'
/** The changes of the default architecture. */
export const CHANGES_FOLDER: string = changesFolder()

/** A channel lists this many of its latest changes. It includes all earlier ones. */
const LISTED_MAX = 256
const VERSIONS_MAX = 4096
const ID = /^\d{1,16}-[0-9a-f]{32}$/

export interface Change {
  type: 'change'
  channel: string
  /** Absent: the default. */
  arch?: string
  /** Orders the changes: seconds since 1970, or the highest number plus 1. It is 0 for what the channel had before. */
  number: number
  /** A release that the channel offers already stays as it is. */
  add: Offered[]
  remove: string[]
  revoke: string[]
  /** A release with the waves, `critical` and `from` that were given. */
  terms?: Offered
  minRollbackIndex: number
}

/** A change, and the name by which channels list it. */
export interface NamedChange {
  id: string
  change: Change
}

/** The folder of a release folder that has an architecture's changes, by channel. Machines never read it. */
export function changesFolder(arch: string = ARCH): string {
  return `change/${arch}`
}

/** Parses a document whose signatures the caller has verified. @throws UserError */
export function decodeChange(payload: Uint8Array, what: string): NamedChange {
  const fields = new Fields(parseStrict(payload, what), what)
  const change: Change = {
    type: fields.word('type', ['change']),
    channel: fields.text('channel', CHANNEL_NAME, 'the name of a channel'),
    number: fields.integer('number', 0),
    add: fields.list('add', VERSIONS_MAX, readOffered),
    remove: fields.texts('remove', VERSIONS_MAX, VERSION, 'a version'),
    revoke: fields.texts('revoke', VERSIONS_MAX, VERSION, 'a version'),
    minRollbackIndex: fields.integer('minRollbackIndex', 0),
  }
  if (fields.has('arch')) change.arch = fields.text('arch', /^[a-z0-9_]{1,32}$/, 'an architecture')
  if (fields.has('terms'))
    change.terms = readOffered((parseStrict(payload, what) as Change).terms, `${what}: terms`)
  return { id: `${change.number}-${createHash('sha256').update(payload).digest('hex').slice(0, 32)}`, change }
}

/** Returns the changes that a channel's document lists. @throws UserError */
export function listedIn(payload: Uint8Array, what: string): string[] {
  const fields = new Fields(parseStrict(payload, what), what)
  return fields.has('changes') ? fields.texts('changes', LISTED_MAX, ID, 'the name of a change') : []
}

/** Returns the list for a document that includes these changes. */
export function listOf(ids: Iterable<string>): string[] {
  return [...new Set(ids)].sort(compareIds).slice(-LISTED_MAX)
}

/** Orders changes from the earliest to the latest. */
export function compareIds(a: string, b: string): number {
  return Number.parseInt(a, 10) - Number.parseInt(b, 10) || Number(a > b) - Number(a < b)
}

/** Returns the changes that a document with this list lacks. */
export function lackedBy<T extends NamedChange>(listed: readonly string[], changes: readonly T[]): T[] {
  const earliest = listed.length < LISTED_MAX ? undefined : listed[0]
  return changes.filter(
    ({ id }) => !listed.includes(id) && (earliest === undefined || compareIds(id, earliest) > 0),
  )
}

/**
 * Returns a channel's releases with the changes that it lacks. The changes after those are applied again, so that the
 * latest change of a release wins, in whatever order they were published.
 *
 * @param changes from the earliest to the latest
 */
export function catchUp(
  releases: readonly Offered[],
  listed: readonly string[],
  changes: readonly NamedChange[],
): Offered[] {
  const [first] = lackedBy(listed, changes)
  const offered = new Map(releases.map(one => [one.version, one]))
  for (const { change } of first === undefined ? [] : changes.slice(changes.indexOf(first))) {
    for (const version of change.remove) offered.delete(version)
    for (const one of change.add) if (!offered.has(one.version)) offered.set(one.version, one)
    const chosen = change.terms && offered.get(change.terms.version)
    if (chosen !== undefined) offered.set(chosen.version, withTerms(chosen, change.terms!))
  }
  return [...offered.values()].sort((a, b) => compareVersions(a.version, b.version))
}

/** Returns the change for an edit that led from `before` to `after`; undefined when the channel was only signed again. */
export function changeOf(
  edit: ChannelEdit,
  before: Channel,
  after: Channel,
  number: number,
): Change | undefined {
  const { add = [], remove = [], revoke = [], waves, critical, from } = edit
  const isOffered = (version: string) => after.releases.some(one => one.version === version)
  const dropped = before.releases.map(({ version }) => version).filter(one => !isOffered(one))
  const change: Change = {
    type: 'change',
    channel: after.channel,
    ...archField(after.arch),
    number,
    add: after.releases.filter(({ version }) => add.includes(version)),
    remove: [...new Set([...remove, ...dropped])].filter(version => !revoke.includes(version)),
    revoke: revoke.filter(version => !before.revoked.includes(version)),
    minRollbackIndex: edit.minRollbackIndex ?? 0,
  }
  const chosen = after.releases.findLast(one => one.version === (edit.version ?? one.version))
  if (chosen !== undefined && (waves ?? critical ?? from) !== undefined) {
    const { version, sha256, rollbackIndex } = chosen
    change.terms = withTerms({ version, sha256, rollbackIndex }, edit)
    if (waves !== undefined) change.terms.waves = [...waves]
  }
  return isEmpty(change) ? undefined : change
}

/**
 * Returns a change with all that a channel has and no change records, as with a channel that an older Orlop signed.
 *
 * @param changes those of this channel
 * @param revoked the versions whose revocation no change of any channel records
 */
export function baselineOf(
  { channel, arch, releases, minRollbackIndex }: Channel,
  changes: readonly NamedChange[],
  revoked: readonly string[],
): Change | undefined {
  const added = new Set(changes.flatMap(({ change }) => change.add.map(({ version }) => version)))
  const isRecorded = changes.some(({ change }) => change.minRollbackIndex >= minRollbackIndex)
  const change: Change = {
    type: 'change',
    channel,
    ...archField(arch),
    number: 0,
    add: releases.filter(({ version }) => !added.has(version)),
    remove: [],
    revoke: [...revoked],
    minRollbackIndex: isRecorded ? 0 : minRollbackIndex,
  }
  return isEmpty(change) ? undefined : change
}

function archField(arch: string): Pick<Change, 'arch'> {
  return arch === ARCH ? {} : { arch }
}

function isEmpty({ add, remove, revoke, terms, minRollbackIndex }: Change): boolean {
  return add.length + remove.length + revoke.length + minRollbackIndex === 0 && terms === undefined
}
