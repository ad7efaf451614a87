// Debian's real upload days of 2026, with some uploads made bad. The nightly run, its resolver and releases, the update
// server and the machines' decisions are the real ones. The build and the rehearsal are made up, and take their time.

import { join } from 'node:path'
import { decodeReport } from '#lib/fixes/codec.ts'
import { fixesLines, fixesTrouble } from '#lib/fixes/judge.ts'
import { silent } from '#lib/progress.ts'
import { seeded } from '#lib/seeded.ts'
import { Releases } from '../../build/cluster/host/releases.ts'
import { type NightlyIo, runNight } from '../../build/cluster/nightly/host/night.ts'
import { firstReport, type Order, patienceOf, startOf } from '../../build/cluster/order.ts'
import { openKeys } from '../../build/release/host/keeper.ts'
import { Passphrases } from '../../build/release/host/passphrase.ts'
import { DAY_MS } from '../../build/release/time.ts'
import { MadeUpDebian, type Upload } from './debian.ts'
import { SimulatedFleet } from './fleet.ts'
import { UPLOADS } from './uploads.ts'

const BEGIN = Date.UTC(2026, 0, 1)
const END = Date.UTC(2027, 0, 20)
const BUILD_MS = 10 * 60_000
const REHEARSAL_MS = 20 * 60_000
type Flaw = 'rehearsal' | 'build' | 'dependencies' | 'withdrawn' | 'halt' | 'back'
/** `halt` passes the rehearsal and fails on a machine. `back` starts, and a person takes it back on the next day. */
const FLAWS: Record<string, Flaw> = {
  '2026-05-08 linux': 'rehearsal',
  '2026-07-04 linux': 'back',
  '2026-08-04 jq': 'withdrawn',
  '2026-09-28 pcre2': 'rehearsal',
  '2026-10-15 linux': 'halt',
  '2026-11-01 linux': 'halt',
  '2026-11-04 vim': 'build',
  '2026-12-09 containerd': 'dependencies',
}
/** The second one fails the rehearsal, and comes on the day of another fix. */
const NODES = [
  ['2026-03-24', '24.25.0'],
  ['2026-06-06', '24.26.0'],
  ['2026-10-20', '24.27.0'],
] as const
const BAD_NODE = NODES[1][1]

/** `Wait` is the time from a good upload until all machines have it. `hasShared` says that its first roll-out was stopped. */
export interface Wait {
  name: string
  days: number
  hasShared: boolean
}

/** `BadYear` records each broken promise in `broken`. */
export class BadYear {
  readonly broken = new Set<string>()
  /** Each source that was held, with its cause. */
  readonly held = new Set<string>()
  readonly debian = new MadeUpDebian(BEGIN, [...new Set(UPLOADS.flatMap(({ sources }) => sources))])
  readonly #window: string
  readonly #seed: number
  readonly #flaws = new Map<Upload, Flaw>()
  readonly #made = new Map<string, { uploads: Upload[]; node: string }>()
  /** The uploads of the roll-outs that were stopped, and the number of boots at the time at which each flaw showed. */
  readonly #shared = new Set<Upload>()
  readonly #shownAfter = new Map<Upload, number>()
  #fleet!: SimulatedFleet
  #report = ''

  constructor(window: string, seed: number) {
    this.#window = window
    this.#seed = seed
    const random = seeded(seed)
    for (const { at, sources } of UPLOADS)
      for (const source of sources) {
        const flaw = FLAWS[`${new Date(at).toISOString().slice(0, 10)} ${source}`]
        const upload = this.debian.upload(source, at + Math.floor(random() * DAY_MS), flaw === 'rehearsal')
        if (flaw !== undefined) this.#flaws.set(upload, flaw)
        if (flaw === 'build') upload.breaksBuild = true
        if (flaw === 'dependencies') upload.depends = 'libnext'
        if (flaw === 'withdrawn') upload.withdrawnAt = at + 10 * DAY_MS
      }
  }

  async live(folder: string): Promise<Wait[]> {
    const real = Date.now
    try {
      Date.now = () => this.debian.now
      const { order, works } = await this.#create(folder)
      const startMs = Date.parse(`1970-01-01T${startOf(this.#window)}Z`)
      for (let day = BEGIN + DAY_MS; day < END; day += DAY_MS) {
        this.#pass(day + startMs - this.debian.now)
        const seenAt = this.debian.now
        this.debian.node = NODES.findLast(([date]) => Date.parse(date) <= seenAt)?.[1] ?? this.debian.node
        this.#watch()
        if ((await runNight(order, works)) !== 'good')
          this.broken.add(`a run has failed: ${decodeReport(this.#report)?.failure?.why}`)
        this.#inspect(seenAt)
      }
      return this.#waits()
    } finally {
      Date.now = real
    }
  }

  async #create(folder: string): Promise<{ order: Order; works: NightlyIo }> {
    const { debian } = this
    const keys = (await openKeys(join(folder, 'keys'))).folder
    const plan = {
      keys,
      history: [],
      shown: String,
      settings: { id: '', variant: 'default', extensions: [] },
    }
    const places = { keys, path: join(folder, 'releases') }
    const releases = new Releases(plan, new Passphrases(undefined, undefined), silent, places)
    const version = await releases.make(debian.builder, { isQuick: true })
    await releases.offer()
    const record = async (one: string) => {
      const contents = (await releases.contentsOf(one))!
      return this.#made.set(one, { uploads: debian.uploadsIn(contents), node: contents.node }).get(one)!
    }
    await record(version)
    const isBad = (one: string) => this.#flawed(one, 'halt') !== undefined
    this.#fleet = new SimulatedFleet({
      window: this.#window,
      machines: 3,
      seed: this.#seed,
      now: BEGIN,
      version,
      isBad,
    })
    const orlop = { version: '0.5.0', date: 0 }
    const order = { name: 'core-0', stamp: 'first', orlop, patienceMs: patienceOf(this.#window) } as Order
    this.#report = JSON.stringify(firstReport(order, BEGIN, true))
    const works: NightlyIo = {
      ...{ releases, signal: new AbortController().signal, note: () => {} },
      builder: async job => {
        if (!job.isLookOnly) this.#pass(BUILD_MS)
        await debian.builder(job)
      },
      rehearse: async ({ next }) => {
        this.#pass(REHEARSAL_MS)
        const { uploads, node } = await record(next)
        const isBroken = node === BAD_NODE || uploads.some(one => one.isBroken)
        return isBroken ? { kind: 'failed', why: 'it does not start' } : { kind: 'passed' }
      },
      fleet: async () => this.#fleet.known,
      rollOut: async one => {
        const { uploads, node } = this.#made.get(one)!
        for (const upload of uploads)
          if (this.#shownAfter.has(upload) || upload.isBroken)
            this.broken.add(`${nameOf(upload)} is rolled out in ${one}`)
        if (node === BAD_NODE) this.broken.add(`the bad Node is rolled out in ${one}`)
        this.#fleet.offer(await releases.offered())
        this.#fleet.target(one)
      },
      readReport: async () => decodeReport(this.#report),
      writeReport: async report => {
        this.#report = JSON.stringify(report)
      },
      freeBytes: async () => 9e9,
      emptyCache: async () => {},
    }
    return { order, works }
  }

  #pass(ms: number): void {
    this.debian.now += ms
    this.#fleet.runUntil(this.debian.now)
  }

  #flawed(version: string, flaw: Flaw): Upload | undefined {
    return this.#made.get(version)!.uploads.find(one => this.#flaws.get(one) === flaw)
  }

  /** Notes the flaws that have shown on the machines, and plays the person who types `update --back`. */
  #watch(): void {
    const { rollout } = this.#fleet.known
    if (rollout === undefined || rollout.isBack) return
    const flaw = rollout.state === 'halted' ? 'halt' : 'back'
    const upload = rollout.state === 'running' ? undefined : this.#flawed(rollout.version, flaw)
    if (upload === undefined || this.#shownAfter.has(upload)) return
    this.#shownAfter.set(upload, this.#fleet.boots.length)
    const had = this.#made.get(rollout.before!)!.uploads
    for (const one of this.debian.uploads)
      if (this.#has(rollout.version, one) && !had.some(old => covers(old, one))) this.#shared.add(one)
    if (flaw === 'back') this.#fleet.back()
  }

  #inspect(seenAt: number): void {
    const report = decodeReport(this.#report)!
    const { running } = this.#fleet.known
    const lines = fixesLines(report, running, this.debian.now, Infinity)
    for (const upload of this.debian.uploads) {
      const isListed = upload.at <= seenAt && (upload.withdrawnAt ?? Infinity) > seenAt
      if (!isListed || running.every(version => this.#has(version, upload))) continue
      if (!lines.some(line => line.startsWith(`  ${upload.source} `)))
        this.broken.add(`status hides ${nameOf(upload)}`)
    }
    for (const { source, cause } of report.held ?? []) {
      this.held.add(`${source}: ${cause}`)
      if (!report.warnings.some(({ key }) => key.includes(source)))
        this.broken.add(`no alert names ${source}`)
    }
    const trouble = fixesTrouble(report, running, this.debian.now)
    if (
      trouble !== undefined &&
      !report.fixes.some(({ source }) => [...this.#shared].some(one => one.source === source))
    )
      this.broken.add(`a needless alert: ${trouble.what}`)
  }

  #has(version: string, upload: Upload): boolean {
    return this.#made.get(version)!.uploads.some(one => covers(one, upload))
  }

  #waits(): Wait[] {
    const { boots, machines } = this.#fleet
    for (const [upload, count] of this.#shownAfter)
      if (boots.slice(count).some(({ version }) => this.#made.get(version)!.uploads.includes(upload)))
        this.broken.add(`a machine has started ${nameOf(upload)} again`)
    if (this.#shownAfter.size < 2) this.broken.add('the flaws have not shown on machines')
    const daysUntil = (at: number, isIn: (version: string) => boolean) => {
      // A machine that goes back loses the fix, and its wait goes on.
      const times = machines.map(({ name }) => {
        const own = boots.filter(boot => boot.isGood && boot.machine === name)
        return own[own.findLastIndex(({ version }) => !isIn(version)) + 1]?.at ?? Infinity
      })
      return (Math.max(...times) - at) / DAY_MS
    }
    const good = this.debian.uploads.filter(one => one.at > 0 && !this.#flaws.has(one))
    const ofNode = NODES.filter(([, node]) => node !== BAD_NODE).map(([date, node]) => ({
      name: `node ${node}`,
      days: daysUntil(Date.parse(date), version => this.#made.get(version)!.node >= node),
      hasShared: false,
    }))
    const ofDebian = good.map(upload => ({
      name: nameOf(upload),
      days: daysUntil(upload.at, version => this.#has(version, upload)),
      hasShared: this.#shared.has(upload),
    }))
    return [...ofDebian, ...ofNode]
  }
}

function covers(one: Upload, wanted: Upload): boolean {
  return one.source === wanted.source && one.version >= wanted.version
}

function nameOf({ source, at }: Upload): string {
  return `${source} of ${new Date(at).toISOString().slice(0, 10)}`
}
