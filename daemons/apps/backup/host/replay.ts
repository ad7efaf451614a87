// PostgreSQL's log in a restore: docs/protocols/apps-follow.md, "Restore".

import { placeText, secondText } from '#lib/apps/backup/follow.ts'
import type { AppManifest } from '#lib/apps/backup/manifest.ts'
import { timeText } from '#lib/apps/backup/points.ts'
import type { Machine } from '#lib/apps/backup/records.ts'
import { isFollowed, policyOf } from '#lib/apps/backup/settings.ts'
import type { Point } from '#lib/apps/backup/shapes.ts'
import type { Transfer } from '#lib/apps/head.ts'
import { UserError } from '#lib/errors.ts'
import { printable } from '#lib/printable.ts'
import type { PointName } from '../follow/files.ts'
import type { Frame } from '../follow/frames.ts'
import type { AppFiles } from '../follow/host/database.ts'
import { layLog } from '../follow/host/overlay.ts'
import { fetchFrames } from '../follow/host/routes.ts'
import type { LogStore, StoredLog } from '../follow/host/store.ts'
import { splitPlace } from '../follow/layout.ts'
import type { Context } from './context.ts'
import type { Places, Site } from './places.ts'
import { reasonOf } from './work.ts'

/** `Replay` is the part of a plan that is about the log. Without `log` the backup is restored alone. */
export interface Replay {
  log?: Transfer['log']
  bytes: number
  lines: string[]
  notes: string[]
}

interface Wanted {
  point: Point
  /** The name of the backup, as a user types it. */
  word: string
  manifest: AppManifest
  sites: readonly Site[]
  homeId: string
}

/** `planReplay` finds the machine whose log reaches furthest beyond a backup. */
export async function planReplay(context: Context, places: Places, wanted: Wanted): Promise<Replay> {
  const { point, word, manifest, sites, homeId } = wanted
  const [{ app }, notes, now] = [manifest, [] as string[], Date.now()]
  const offers: { site: Site; logs: StoredLog[]; at: number }[] = []
  for (const site of sites.filter(({ logs }) => logs?.includes(app))) {
    const logs = await logsOn(places, site, app, point, manifest.data).catch(
      error => void notes.push(`PostgreSQL's log on ${site.name} is left out: ${reasonOf(error, context)}`),
    )
    if (logs?.length)
      offers.push({ site, logs, at: Math.max(point.at, Math.min(...logs.map(({ time }) => time))) })
  }
  const [best] = offers.sort((a, b) => b.logs.length - a.logs.length || b.at - a.at)
  const alone = (why: string[]): Replay => ({ bytes: 0, lines: [], notes: [...notes, ...why] })
  const databases = context.records.get(`home.${app}`)?.log ?? []
  const isExpected = isFollowed(policyOf(context.records.get('settings'), app))
  for (const { place, state } of isExpected ? databases : [])
    if (state !== 'stopped' && !best?.logs.some(({ stream }) => stream.place === place))
      notes.push(
        `no log of PostgreSQL in ${nameOf(place)} follows this backup, so that database is as old as the backup`,
      )
  if (best === undefined) return alone([])
  const target = sites.find(({ id }) => id === homeId)
  if (target?.state === 'ready' && target.logs === undefined)
    return alone([
      `${target.name} has a release that restores the backup without PostgreSQL's log. Update it first, or choose another machine`,
    ])
  const { site, logs, at } = best
  for (const { stream } of logs.filter(({ isDamaged }) => isDamaged))
    notes.push(
      `the log of ${nameOf(stream.place)} is damaged on ${site.name}, and is replayed up to the damage`,
    )
  const reaches = logs.map(
    ({ stream, time }) => `${nameOf(stream.place)} to ${secondText(Math.max(point.at, time), now)}`,
  )
  return {
    log: { machine: { id: site.id, name: site.name, ip: site.ip }, at },
    bytes: logs.reduce((sum, { bytes }) => sum + bytes, 0),
    lines: [
      `PostgreSQL's log then brings ${reaches.join(', and ')}, or later if more of it arrives.`,
      `All other data is of ${timeText(point.at, now)}, so rows may name files that are missing. fleetctl restore ${app} ${word} restores the backup without the log.`,
    ],
    notes,
  }
}

/** `replayFrom` lays the log that a plan has promised over an unpacked backup. @throws UserError, SiteAway */
export async function replayFrom(
  { records, addressOf }: Context,
  places: Places,
  { machine, at }: NonNullable<Transfer['log']>,
  { app, point, files }: { app: string; point: PointName & { at: number }; files: AppFiles },
): Promise<void> {
  const logs = await logsOn(places, machine, app, point, [...files.paths.keys()])
  if (logs.length === 0) throw new UserError(`it is gone from ${machine.name}`)
  // The plan has told of damage that was there already.
  if (logs.some(({ isDamaged, time }) => isDamaged && Math.max(point.at, time) < at))
    throw new UserError(`it is damaged on ${machine.name}`)
  const [peer, password] = [
    { name: machine.name, ...addressOf(machine.ip) },
    records.get('settings')!.password,
  ]
  for (const { stream } of logs)
    await layLog(files, stream.place, fetchFrames(peer, { app, password, stream, point }))
}

/** `replayHere` lays this machine's own log over a backup for a test, and returns how far it reaches. @throws UserError */
export async function replayHere(
  store: LogStore,
  app: string,
  point: Point,
  files: AppFiles,
): Promise<number | undefined> {
  const logs = within([...files.paths.keys()], await store.logsFor(app, point))
  for (const { stream, isDamaged } of logs) {
    if (isDamaged) throw new UserError(`it is damaged for ${nameOf(stream.place)}`)
    async function* frames(): AsyncGenerator<Frame> {
      for await (const { frame } of store.read(app, stream, point)) yield frame
    }
    await layLog(files, stream.place, frames())
  }
  return logs.length === 0 ? undefined : Math.max(point.at, Math.min(...logs.map(({ time }) => time)))
}

async function logsOn(
  places: Places,
  machine: Machine,
  app: string,
  { generation, number }: PointName,
  keys: readonly string[],
): Promise<StoredLog[]> {
  return within(keys, await places.ask<StoredLog[]>(machine, app, 'logs', { generation, number }))
}

/** A backup may have skipped a datum whose stream had not ended yet. */
function within(keys: readonly string[], logs: readonly StoredLog[]): StoredLog[] {
  return logs.filter(({ stream }) => splitPlace(keys, stream.place) !== undefined)
}

function nameOf(place: string): string {
  return printable(placeText(place))
}
