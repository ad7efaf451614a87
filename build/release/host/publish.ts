import { type Arch, forArch } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { CHANNEL_TYPE, type Channel, decodeChannel } from '../../../update-engine/release/channel.ts'
import { decodeEnvelope, encodeEnvelope } from '../../../update-engine/release/envelope.ts'
import { baselineOf, CHANGE_TYPE, type Change, changeOf, decodeChange, listOf } from '../changes.ts'
import { checkNotAhead, checkSkew } from '../clock.ts'
import { CHANNEL_DAYS_MAX, type ChannelEdit, nextChannel, revokedError } from '../next-channel.ts'
import { documentBytes, type Signer, signEnvelope } from '../signing.ts'
import { DAY_MS, timeText } from '../time.ts'
import { checkChannelName, isSigned, type StoredRelease } from './folder.ts'
import type { Keyring } from './keyring.ts'
import type { Passphrases } from './passphrase.ts'
import { remarksOn } from './remarks.ts'
import type { Destination } from './rsync.ts'
import { Survey } from './survey.ts'
import { type Batch, store, upload } from './upload.ts'

/** The number of times that channels are signed again because another host published at the same moment. */
const REPAIRS_MAX = 5

export interface Publisher {
  out: string
  /** Of the releases and channels that it reads and signs. */
  arch?: Arch | undefined
  keyring: Keyring
  passphrases: Passphrases
  /** The folder that machines get. Signing starts from its channels, and copies the result there. */
  destination?: Destination | undefined
  /** Receives a line for each thing that the operator did not ask for and should know. */
  note?: ((line: string) => void) | undefined
}

interface Plan {
  before: Channel
  channel: Channel
  changes: Change[]
}

/** Publishes the next document of a channel, as `publishChannels` does, and returns it. */
export async function publishChannel(
  publisher: Publisher,
  name: string,
  edit: ChannelEdit,
): Promise<Channel> {
  return (await publishChannels(publisher, name, edit))[0]!
}

/**
 * Publishes the next document of a channel, and of each other one that is outdated: one that offers a revoked version,
 * lacks a change, or is signed by a retired key.
 *
 * @param name undefined for all channels
 * @returns the channels that were signed, the named one first
 */
export async function publishChannels(
  publisher: Publisher,
  name: string | undefined,
  edit: ChannelEdit,
): Promise<Channel[]> {
  const survey = await Survey.take(publisher)
  const names = namesOf(survey, name)
  checkAsked(publisher, survey, name, edit)
  await checkClock(publisher, survey, edit.trustsClock)
  const signed = new Map<string, Channel>()
  // Another host may have copied its channels between this one's reading and writing, so the result is read again.
  for (let round = 0; ; round++) {
    const latest = round === 0 ? survey : await Survey.take(publisher)
    const edits = editsOf(latest, round === 0 ? names : [], edit)
    if (edits.size === 0) break
    if (round > REPAIRS_MAX)
      throw new UserError(
        `channel ${[...edits.keys()].join(', ')} was overwritten ${REPAIRS_MAX} times in a row`,
        'stop whatever else copies channels there, and run the command again',
      )
    for (const channel of await signRound(publisher, latest, edits)) signed.set(channel.channel, channel)
  }
  for (const line of [...survey.local.ignored, ...(survey.published?.ignored ?? [])])
    publisher.note?.(`ignored: ${line}`)
  for (const [other, { message }] of survey.truth.invalid) {
    if (name === undefined) throw invalidError(other, `${message}, so only the other channels were signed`)
    publisher.note?.(`channel ${other} was not checked for revoked versions: ${message}`)
  }
  return [...signed.values()]
}

/** `previewChannels` returns what `publishChannels` would make of each channel. It signs and writes nothing. */
export async function previewChannels(
  publisher: Publisher,
  name: string | undefined,
  edit: ChannelEdit,
): Promise<{ before: Channel; channel: Channel }[]> {
  const survey = await Survey.take(publisher)
  checkAsked(publisher, survey, name, edit)
  checkExpiry(survey.keyring, Date.now())
  return planAll(survey, editsOf(survey, namesOf(survey, name), edit), Date.now())
}

function namesOf(survey: Survey, name: string | undefined): string[] {
  return name === undefined ? survey.names.filter(one => !survey.truth.invalid.has(one)) : [name]
}

/** `editsOf` gives the edit to the named channels, and adds those that are outdated. */
function editsOf(survey: Survey, names: readonly string[], edit: ChannelEdit): Map<string, ChannelEdit> {
  const edits = new Map(names.map(one => [one, edit]))
  for (const other of survey.names)
    if (!edits.has(other) && survey.isOutdated(other, edit.revoke ?? []))
      edits.set(other, { days: lifeOf(survey, other), trustsClock: edit.trustsClock })
  return edits
}

/** Copies a release to the destination, if there is one, without offering it. */
export async function publishRelease(publisher: Publisher, version: string): Promise<void> {
  if (publisher.destination === undefined) return
  const survey = await Survey.take(publisher)
  const { envelope } = survey.releases.find(({ release }) => release.version === version)!
  const batch = { releases: new Map([[version, envelope]]), changes: [], channels: new Map() }
  await upload(publisher.out, publisher.destination, survey, batch)
}

/** @throws UserError when the destination contradicts this host's clock, or the root has expired by that clock */
export async function checkClock(
  { destination }: Publisher,
  survey: Survey,
  isTrusted = false,
): Promise<void> {
  if (destination !== undefined && !isTrusted) {
    const there = await destination.readClock()
    checkSkew(Date.now(), there, destination.name)
    checkNotAhead(
      [...survey.truth.channels.values()].map(({ channel }) => channel),
      Date.now(),
    )
  }
  checkExpiry(survey.keyring, Date.now())
}

/** @throws UserError when the root has expired, so that machines would reject it */
export function checkExpiry({ root, folder }: Keyring, nowMs: number): void {
  if (Date.parse(root.expires) > nowMs) return
  throw new UserError(
    `root ${root.version} in ${folder} expired on ${root.expires.slice(0, 10)}: machines would reject every update`,
    `if today is ${timeText(nowMs).slice(0, 10)}, renew it with \`npm run orlop -- keys renew\`; else set the clock`,
  )
}

/** @throws UserError when a channel is invalid or would be made by accident, or a revoked version would be offered */
export function checkAsked(
  { out, destination }: Publisher,
  survey: Survey,
  name: string | undefined,
  { add = [], isNew }: Partial<ChannelEdit>,
): void {
  const place = `${destination?.name ?? out}${forArch(survey.arch)}`
  const where = destination === undefined ? 'name the published folder with --publish' : 'check --publish'
  if (name === undefined) {
    if (survey.names.length === 0) throw new UserError(`there is no channel in ${place}`, where)
    return
  }
  checkChannelName(name)
  const invalid = survey.truth.invalid.get(name)
  if (invalid !== undefined) throw invalidError(name, invalid.message)
  for (const version of add)
    if (survey.revoked.has(version)) throw revokedError(version, survey.revoked.get(version)!)
  if (isNew || add.length > 0 || survey.documentOf(name) || survey.changesOf(name).length > 0) return
  throw new UserError(
    `there is no channel ${name} in ${place}${survey.names.length > 0 ? `, only ${survey.names.join(', ')}` : ''}`,
    `${where}, or make the channel with --add VERSION or --new`,
  )
}

function invalidError(name: string, message: string): UserError {
  return new UserError(
    message,
    `delete that file and sign channel ${name} again, which restores it from its changes`,
  )
}

function lifeOf(survey: Survey, name: string): number {
  const { created, expires } = survey.documentOf(name)!.channel
  return Math.max(
    1,
    Math.min(CHANNEL_DAYS_MAX, Math.round((Date.parse(expires) - Date.parse(created)) / DAY_MS)),
  )
}

/** Checks and signs everything before it writes anything. */
async function signRound(
  publisher: Publisher,
  survey: Survey,
  edits: ReadonlyMap<string, ChannelEdit>,
): Promise<Channel[]> {
  const { out, passphrases, destination } = publisher
  const { keyring } = survey
  const { roles } = keyring.root
  const plans = planAll(survey, edits, Date.now())
  const releases = survey.releases.filter(({ sha256 }) =>
    plans.some(({ channel }) => offers(channel, sha256)),
  )
  const stale = releases.filter(({ envelope }) => !isSigned(envelope, roles.release))
  refuseNews(stale, plans)
  const signers = await keyring.signers(roles.channel, `channel ${[...edits.keys()].join(', ')}`, passphrases)
  const batch: Batch = {
    releases: new Map(releases.map(({ release, envelope }) => [release.version, envelope])),
    changes: [],
    channels: new Map(),
  }
  if (stale.length > 0) {
    const what = `release ${stale.map(({ release }) => release.version).join(', ')}`
    const own = await keyring.signers(roles.release, what, passphrases)
    // The old signatures stay, for machines that have not seen the new root.
    for (const { release, envelope } of stale)
      batch.releases.set(release.version, signEnvelope(envelope, own))
  }
  for (const plan of plans) addToBatch(batch, plan, survey, signers)
  await store(out, survey, batch)
  if (destination !== undefined) await upload(out, destination, survey, batch)
  for (const plan of plans)
    for (const line of remarksOn(plan, edits.get(plan.channel.channel)!, survey)) publisher.note?.(line)
  return plans.map(({ channel }) => channel)
}

function planAll(survey: Survey, edits: ReadonlyMap<string, ChannelEdit>, nowMs: number): Plan[] {
  const available = survey.releases.map(({ release, sha256 }) => ({
    version: release.version,
    sha256,
    rollbackIndex: release.rollbackIndex,
  }))
  const number = Math.max(Math.floor(nowMs / 1000), (survey.changes.at(-1)?.change.number ?? 0) + 1)
  const recorded = new Set(survey.truth.changes.flatMap(({ change }) => change.revoke))
  const revoking = [...edits.values()].flatMap(({ revoke = [] }) => revoke)
  return [...edits].map(([name, edit], index) => {
    const before = survey.stateOf(name, nowMs)
    // The named channel comes first, and checks the versions that it revokes. The others follow it.
    if (index > 0) before.revoked.push(...revoking)
    const channel = nextChannel(name, before, edit, available, nowMs)
    const own = survey.changesOf(name)
    for (const version of own.flatMap(({ change }) => change.revoke)) recorded.add(version)
    const unrecorded = [...survey.revoked.keys()].filter(version => !recorded.has(version))
    // A local channel may be out of date, so its releases are not recorded as if they were published.
    const releases = survey.published?.channels.has(name) ? before.releases : []
    const changes = [
      baselineOf({ ...before, releases }, own, unrecorded),
      changeOf(edit, before, channel, number),
    ]
    return { before, channel, changes: changes.filter(one => one !== undefined) }
  })
}

function addToBatch(
  batch: Batch,
  { channel, changes }: Plan,
  survey: Survey,
  signers: readonly Signer[],
): void {
  const name = channel.channel
  // Each document is decoded as its readers will decode it, so that nothing is written that they would reject.
  const sign = (payloadType: string, document: object) => {
    const bytes = Buffer.from(
      encodeEnvelope(signEnvelope({ payloadType, payload: documentBytes(document) }, signers)),
    )
    return { bytes, payload: decodeEnvelope(bytes, `channel ${name}`).payload }
  }
  const fresh = changes.map(change => {
    const { bytes, payload } = sign(CHANGE_TYPE, change)
    return { bytes, ...decodeChange(payload, `the change of channel ${name}`) }
  })
  const ids = [...survey.changesOf(name), ...fresh].map(({ id }) => id)
  const listed = listOf([...(survey.documentOf(name)?.listed ?? []), ...ids])
  const { bytes, payload } = sign(CHANNEL_TYPE, { ...channel, changes: listed })
  decodeChannel(payload, `channel ${name}`)
  batch.changes.push(...fresh)
  batch.channels.set(name, bytes)
}

function offers({ releases }: Channel, sha256: string): boolean {
  return releases.some(one => one.sha256 === sha256)
}

/**
 * A release signed by a revoked key is re-signed only if the channel offered it before. Any other release may come from
 * someone who stole the key.
 */
function refuseNews(stale: readonly StoredRelease[], plans: readonly Plan[]): void {
  for (const { release, file, sha256 } of stale) {
    if (plans.some(({ before }) => offers(before, sha256))) continue
    throw new UserError(
      `${file} is signed by a revoked key, and was never in this channel`,
      `release ${release.version} again if it is yours`,
    )
  }
}
