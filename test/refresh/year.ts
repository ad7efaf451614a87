// A cluster that is left alone, hour by hour. The nightly run, its releases, keys and channel, the report and the alerts
// are the real ones. Debian, the build, the update server and the machines are made up.

import { existsSync } from 'node:fs'
import { cp, readdir, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { UserError } from '#lib/errors.ts'
import { decodeReport } from '#lib/fixes/codec.ts'
import { silent } from '#lib/progress.ts'
import { seeded } from '#lib/seeded.ts'
import { troublesOf, unseenOf } from '#lib/troubles/troubles.ts'
import { Releases } from '../../build/cluster/host/releases.ts'
import type { GroupStatus } from '../../build/cluster/nightly/decide.ts'
import { type NightlyIo, runNight } from '../../build/cluster/nightly/host/night.ts'
import { firstReport, type Order, patienceOf } from '../../build/cluster/order.ts'
import { openKeys } from '../../build/release/host/keeper.ts'
import { Passphrases } from '../../build/release/host/passphrase.ts'
import { DAY_MS } from '../../build/release/time.ts'
import { afterLook, afterTry, isDue } from '../../daemons/apps/alerts/decide.ts'
import { postOf } from '../../daemons/apps/alerts/message.ts'
import { arrivalOf } from '../../daemons/apps/alerts/news.ts'
import { NO_STATE } from '../../daemons/apps/alerts/state.ts'
import type { Channel } from '../../update-engine/release/channel.ts'
import { idOf, seenOf } from '../dashboard/seen.ts'
import { MadeUpDebian, SOURCES, type Upload } from './debian.ts'

/** A run syncs each file, which takes most of the time on a disk. */
export const FAST = existsSync('/dev/shm') ? '/dev/shm' : tmpdir()
const HOUR_MS = 3_600_000
const BEGIN = Date.parse('2027-01-01T12:00:00Z')
const SKEWS: Record<string, number> = {
  'clock a year ahead': 365,
  'clock 3 days ahead': 3,
  'clock a year behind': -365,
}
export const FAULTS = [
  ...['mirror down', 'mirror stale', 'mirror half synchronised', 'wrong signature', 'version goes down'],
  ...['build fails', 'disk full', 'power cuts', 'etcd down', 'server down', 'builder hangs', 'builder lost'],
  ...[
    'broken package',
    'broken package unrehearsed',
    'machine stuck',
    'release lost',
    'folder lost',
    ...Object.keys(SKEWS),
  ],
]
/** The newest three, one that is being made, and one that a machine still runs. */
const RELEASES_MAX = 5

/** `Year` records each broken promise in `broken`. */
export class Year {
  readonly broken = new Set<string>()
  readonly messages: { at: number; fault: string; text: string }[] = []
  readonly counts = { runs: 0, cuts: 0, releases: 0, filesMax: 0, waitHoursMax: 0 }
  readonly debian = new MadeUpDebian(BEGIN)
  readonly #folder: string
  readonly #random: () => number
  #releases!: Releases
  #order = {
    name: 'core-0',
    stamp: 'first',
    orlop: { version: '0.1.0', date: 0 },
    patienceMs: patienceOf('03:00-06:00'),
  } as Order
  #report = ''
  #channel!: Channel
  #rollout: GroupStatus['rollout']
  #running: string[] = []
  readonly #made = new Map<string, Upload[]>()
  #alerts = NO_STATE
  #againAt = 0
  /** The last time at which each alert of a hold was open. */
  readonly #heldAt = new Map<string, number>()
  /** The last time at which something was wrong. */
  #troubledAt = 0

  constructor(folder: string, seed: number) {
    this.#folder = folder
    this.#random = seeded(seed)
  }

  /** Each fault comes in its turn, and is followed by four to six good days. It lasts five days, and later one to five. */
  async live(nights: number, faults: readonly string[] = FAULTS): Promise<void> {
    const real = Date.now
    try {
      Date.now = () => this.debian.now
      await this.#create()
      let [turn, changeAt] = [0, BEGIN + 2 * DAY_MS]
      const { debian } = this
      for (const end = BEGIN + nights * DAY_MS; debian.now < end + 6 * DAY_MS; debian.now += HOUR_MS) {
        if (debian.now >= changeAt) {
          const kind =
            debian.fault.kind === '' && debian.now < end - 5 * DAY_MS ? faults[turn++ % faults.length]! : ''
          await this.#change(kind)
          // A short fault may rightly end before its alert.
          const days = turn <= faults.length ? 5 : 1 + 4 * this.#random()
          changeAt = debian.now + (kind === '' ? 4 + 2 * this.#random() : days) * DAY_MS
        }
        if (debian.now < end && this.#random() < 1 / 100) this.#upload()
        await this.#hour()
      }
      if (this.#lacking().length > 0) this.broken.add('a fix has never arrived')
    } finally {
      Date.now = real
    }
  }

  async #create(): Promise<void> {
    const keys = (await openKeys(join(this.#folder, 'keys'))).folder
    const plan = {
      keys,
      history: [],
      shown: String,
      settings: { id: '', variant: 'default', extensions: [] },
    }
    const places = { keys, path: join(this.#folder, 'releases') }
    this.#releases = new Releases(plan, new Passphrases(undefined, undefined), silent, places)
    this.#running = Array(3).fill(await this.#releases.make(this.debian.builder, { isQuick: true }))
    await this.#releases.offer()
    await cp(places.path, join(this.#folder, 'laptop'), { recursive: true })
    this.#report = JSON.stringify(firstReport(this.#order, BEGIN, true))
    await this.#inspect()
  }

  #upload(source = SOURCES[1 + Math.floor(this.#random() * 4)]!, isBroken = false): void {
    this.debian.upload(source, this.debian.now, isBroken)
  }

  async #change(kind: string): Promise<void> {
    const { debian } = this
    if (debian.fault.kind.startsWith('broken')) this.#upload('glibc')
    if (debian.fault.kind === 'builder lost') {
      // A person has replaced it, from a computer that has only the first release.
      await rm(this.#releases.path, { recursive: true })
      await cp(join(this.#folder, 'laptop'), this.#releases.path, { recursive: true })
      await this.#releases.renew()
      this.#order = { ...this.#order, stamp: `${debian.now}` }
      this.#rollout = undefined
      this.#againAt = debian.now
    }
    if (kind === 'release lost') await this.#releases.forget(this.#channel.releases.at(-1)!.version)
    if (kind === 'folder lost') await rm(this.#releases.path, { recursive: true })
    debian.fault = { kind, since: debian.now - 1 }
    // Each fault gets a fix to hold up.
    if (kind !== '') this.#upload(kind.startsWith('broken') ? 'glibc' : undefined, kind.startsWith('broken'))
  }

  async #hour(): Promise<void> {
    const { now, fault } = this.debian
    const hour = new Date(now).getUTCHours()
    if ((hour === 1 || now === this.#againAt) && !fault.kind.startsWith('builder')) await this.#night()
    if (hour === 3 || hour === 4) this.#restart(hour === 3 ? [0] : [1, 2])
    if (Date.parse(this.#channel.expires) < now) this.broken.add(`the channel has expired: ${fault.kind}`)
    const open = this.#alert()
    // The alert of a hold ends with it, when the fix is on its way.
    for (const key of open) if (key.includes('held-')) this.#heldAt.set(key, now)
    const freedAt = (source: string) =>
      Math.max(0, ...[...this.#heldAt].flatMap(([key, at]) => (key.includes(source) ? at : [])))
    const waitMs =
      now - Math.min(now, ...this.#lacking().map(({ at, source }) => Math.max(at, freedAt(source))))
    this.counts.waitHoursMax = Math.max(this.counts.waitHoursMax, open.length > 0 ? 0 : waitMs / HOUR_MS)
    if (waitMs > 3 * DAY_MS && open.length === 0)
      this.broken.add(`a fix waits without an alert: ${fault.kind}`)
    if (fault.kind !== '') this.#troubledAt = now
    if (open.length > 0 && now - this.#troubledAt > 2 * DAY_MS)
      this.broken.add(`an alert without a cause: ${open}`)
    if (open.length > 1) this.broken.add(`two alerts for ${fault.kind || 'a past fault'}: ${open}`)
  }

  /** A power cut leaves the run where it is, so that none of its own clearing up happens. */
  async #night(): Promise<void> {
    const { debian } = this
    const { kind } = debian.fault
    const cut = Promise.withResolvers<'cut'>()
    let fuse = kind === 'power cuts' ? Math.floor(this.#random() * 60) : -1
    const pass = () => (fuse-- === 0 ? new Promise(() => cut.resolve('cut')) : undefined)
    const fused = <T extends object>(target: T): T =>
      new Proxy(target, {
        get(_, name: string) {
          const value = target[name as keyof T]
          if (typeof value !== 'function' || name === 'note') return value
          return async (...words: unknown[]) => {
            await pass()
            const result = await value.apply(target, words)
            await pass()
            return result
          }
        },
      })
    Date.now = () => debian.now + (SKEWS[kind] ?? 0) * DAY_MS
    const works = fused({ ...this.#works(), releases: fused(this.#releases) })
    const run = runNight(this.#order, works).catch(error =>
      kind === 'etcd down' ? 'again' : Promise.reject(error),
    )
    const outcome = await Promise.race([run, cut.promise])
    Date.now = () => debian.now
    this.counts.runs++
    this.counts.cuts += Number(outcome === 'cut')
    if (outcome === 'again' || outcome === 'cut') this.#againAt = debian.now + HOUR_MS
    await this.#inspect()
  }

  #works(): Omit<NightlyIo, 'releases'> {
    const { kind } = this.debian.fault
    const unless = <T>(fault: string, value: T): T => {
      if (kind === fault) throw new UserError(`${fault.split(' ')[0]} does not answer`)
      return value
    }
    return {
      builder: this.debian.builder,
      signal: new AbortController().signal,
      rehearse: async ({ next }) => {
        if (kind === 'broken package unrehearsed') return { kind: 'skipped', why: 'no memory' }
        const uploads = this.debian.uploadsIn((await this.#releases.contentsOf(next))!)
        return uploads.some(one => one.isBroken)
          ? { kind: 'failed', why: 'it does not start' }
          : { kind: 'passed' }
      },
      fleet: async () => unless('server down', { running: [...this.#running], rollout: this.#rollout }),
      rollOut: async version => {
        if (this.#rollout?.version === version) this.broken.add('a roll-out was started twice')
        this.#rollout = { version, state: 'running', before: this.#running[1]! }
      },
      readReport: async () => decodeReport(unless('etcd down', this.#report)),
      writeReport: async report => {
        this.#report = unless('etcd down', JSON.stringify(report))
        if (decodeReport(this.#report) === undefined) this.broken.add(`machines cannot read ${this.#report}`)
      },
      freeBytes: async () => (kind === 'disk full' ? 1e9 : 9e9),
      emptyCache: async () => {},
      note: line => /^\w*Error/.test(line) && this.broken.add(line),
    }
  }

  /** Looks at the release folder as a machine would. */
  async #inspect(): Promise<void> {
    const { kind } = this.debian.fault
    this.#channel = (await this.#releases.channel())!
    const here = await this.#releases.versions()
    if (this.#channel.releases.length === 0) this.broken.add(`the channel is empty: ${kind}`)
    for (const { version } of this.#channel.releases) {
      if (!here.includes(version)) this.broken.add(`a release is offered and missing: ${kind}`)
      if (this.#made.has(version)) continue
      this.#made.set(version, this.debian.uploadsIn((await this.#releases.contentsOf(version))!))
      this.counts.releases++
      if (this.#made.get(version)!.some(one => one.isBroken) && kind !== 'broken package unrehearsed')
        this.broken.add(`a release that fails its rehearsal is offered: ${kind}`)
    }
    if (Date.parse(this.#channel.created) > this.debian.now + 3 * DAY_MS)
      this.broken.add(`the channel is from the far future: ${kind}`)
    const paths = await readdir(this.#releases.path, { recursive: true })
    this.counts.filesMax = Math.max(this.counts.filesMax, paths.length)
    const kits = paths.filter(path => /^install\/[^/]+$/.test(path))
    if (Math.max(here.length, kits.length) > RELEASES_MAX)
      this.broken.add(`${here.length} releases are kept: ${kind}`)
  }

  #restart(machines: readonly number[]): void {
    const [rollout, { now, fault }] = [this.#rollout, this.debian]
    const isValid = Date.parse(this.#channel.created) <= now + DAY_MS
    if (
      rollout?.state !== 'running' ||
      !isValid ||
      ['server down', 'builder lost', 'etcd down'].includes(fault.kind)
    )
      return
    if (this.#made.get(rollout.version)!.some(one => one.isBroken)) rollout.state = 'halted'
    else
      for (const at of machines)
        if (at !== 2 || fault.kind !== 'machine stuck') this.#running[at] = rollout.version
  }

  /** Returns the uploads that some machine lacks. */
  #lacking(): Upload[] {
    const has = (version: string, { source, version: wanted }: Upload) =>
      this.#made.get(version)!.some(one => one.source === source && one.version >= wanted)
    return this.debian.uploads.filter(upload => this.#running.some(version => !has(version, upload)))
  }

  /** Returns the keys of the open alerts. Those about the end of support would excuse any wait, and are left out. */
  #alert(): string[] {
    const { now, fault } = this.debian
    const seen = seenOf(3)
    seen.listing!.report = decodeReport(this.#report)!
    for (const [at, version] of this.#running.entries()) seen.facts.set(idOf(at), { facts: { version } })
    const found = { troubles: troublesOf(seen, now), unseen: unseenOf(seen, now), arrival: arrivalOf(seen) }
    for (const minutes of [0, 15, 15]) {
      const look = { ...found, now, minutes, minuteMs: 60_000, hooks: ['h'], isMuted: false }
      this.#alerts = afterLook(this.#alerts, look)
      const outbox = this.#alerts.outboxes.h!
      if (!isDue(outbox, false)) continue
      this.messages.push({ at: now, fault: fault.kind, text: postOf('text', 'shop', outbox, now).body })
      this.#alerts.outboxes.h = afterTry(outbox, undefined, now)
    }
    return this.#alerts.troubles.flatMap(({ opened, notice: { key } }) =>
      opened && !key.includes('end-of') ? key : [],
    )
  }
}
