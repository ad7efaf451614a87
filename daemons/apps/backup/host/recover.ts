// A new cluster takes over from the backups of a lost one: docs/backups.md, "The whole cluster".

import { type AppManifest, type ClusterManifest, sentImages } from '#lib/apps/backup/manifest.ts'
import { checkKit, type Kit, type Offsite } from '#lib/apps/backup/offsite.ts'
import { type Planned, planRestore } from '#lib/apps/backup/plan.ts'
import { type Stored, timeText } from '#lib/apps/backup/points.ts'
import type { Policy, Settings } from '#lib/apps/backup/settings.ts'
import type { RecoverBody, RecoveryBody } from '#lib/apps/backup/shapes.ts'
import type { Revision } from '#lib/apps/revision.ts'
import { headForDeploy } from '#lib/apps/rollout/begin.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import type { UnitBody } from '#lib/fleet/shapes.ts'
import { allApps } from '../../api/host/apps.ts'
import { dataOf } from '../../data/host/replace.ts'
import { FleetApi } from '../../fleet/host/api.ts'
import type { Repository } from '../restic/host/repository.ts'
import type { Context, Progress } from './context.ts'
import { getImage } from './images.ts'
import { writeKeys } from './keys.ts'
import { CLUSTER, type Places, type Site } from './places.ts'
import { machineNamed, olderMachines, roomiest, targetRefusals } from './planner.ts'
import { reasonOf } from './work.ts'

const TRIAL =
  'This is a trial: nothing is written off-site, and alerts stay off. The apps do run, and may send mail.'

interface Source {
  kit: Kit & { offsite: Offsite }
  repository: Repository
  point: Stored
  /** The highest generation at the place. */
  generation: number
  manifest: ClusterManifest
}

interface Entry extends Pick<Planned, 'head'> {
  name: string
  line: string
  /** Absent if etcd has it from an earlier try. */
  revision?: Revision | undefined
  /** The whole revision, in either case. */
  wanted: Revision
}

/** `Recovery` is one call of `recover`. The same call goes on where an earlier one has ended. */
export class Recovery {
  readonly #context: Context
  readonly #places: Places
  readonly #request: RecoverBody
  readonly #progress: Progress

  constructor(context: Context, places: Places, request: RecoverBody, progress: Progress) {
    this.#context = context
    this.#places = places
    this.#request = request
    this.#progress = progress
  }

  async run(): Promise<RecoveryBody> {
    const { store, records, fleet } = this.#context
    const { homes, isTrial, isPlan } = this.#request
    await this.#places.requireExtension()
    const [kit, apps, sites] = [checkKit(this.#request.kit), await allApps(store), await this.#places.sites()]
    const old = records.get('settings')
    const resumed = old?.password === kit.password ? old.recovery : undefined
    const strangers = [...apps.map(({ name }) => name), ...store.unreadable().keys()]
    if (resumed === undefined && strangers.length > 0)
      throw new UserError(
        `recover needs a cluster without apps, and this one has ${strangers.join(', ')}`,
        'fleetctl restore restores one app',
      )
    const [older] = olderMachines(sites)
    if (older !== undefined) throw new UserError(older)
    const source = await this.#open(kit, resumed?.point)
    const { manifest, point } = source
    const view = await fleet.look()
    for (const [app, word] of Object.entries(homes)) {
      if (!manifest.apps.some(({ name, hasData }) => name === app && hasData))
        throw new UserError(`--home: the backups have no app ${JSON.stringify(app)} with data`)
      machineNamed(view, word)
    }
    const isDue = (name: string): boolean => {
      const head = apps.find(app => app.name === name)?.head
      return head === undefined
        ? (resumed?.left.includes(name) ?? true)
        : head.phase === 'failed' && head.good === 0 && !head.home
    }
    const body: RecoveryBody = { lines: [], notes: isTrial ? [TRIAL] : [], apps: [], failures: [], todo: [] }
    const entries = await this.#plan(
      source,
      manifest.apps.filter(({ name }) => isDue(name)),
      apps,
      sites,
      body,
    )
    const keys = resumed?.hasKeys ? 'are there already' : `are those of ${timeText(point.at, Date.now())}`
    body.lines = [`The cluster's keys, certificates and units ${keys}.`, ...entries.map(({ line }) => line)]
    body.todo = todoOf(entries, manifest)
    if (isPlan) return body
    const left = manifest.apps.filter(app => !app.isUndeployed && isDue(app.name)).map(({ name }) => name)
    await this.#takeOver(
      source,
      resumed === undefined ? { point: point.number, left, hasKeys: false } : resumed,
    )
    for (const entry of entries)
      await this.#begin(entry, source).then(
        () => body.apps.push(entry.name),
        error => body.failures.push(`${entry.name}: ${reasonOf(error, this.#context)}`),
      )
    // The roll-outs of an earlier call may still go on.
    const rolling = apps.filter(
      ({ name, head }) =>
        head.good === 0 &&
        head.phase !== 'failed' &&
        !head.phase.startsWith('remov') &&
        !body.apps.includes(name),
    )
    return { ...body, apps: [...body.apps, ...rolling.map(({ name }) => name)] }
  }

  async #open(kit: Kit, number: number | undefined): Promise<Source> {
    if (kit.offsite === undefined)
      throw new UserError(
        'the kit names no off-site place',
        'use the one that fleetctl backups --to has written',
      )
    const repository = await this.#places.offsite(kit.offsite, CLUSTER, kit.password)
    this.#progress(`reading ${repository.access.place}`)
    const points = (await repository.points()).filter(({ isWhole }) => isWhole)
    const point = points.find(one => one.number === number) ?? points[0]
    if (point === undefined) throw new UserError(`${repository.access.place} has no whole point of a cluster`)
    const manifest = await repository.manifest<ClusterManifest>(point.id)
    return { kit: kit as Source['kit'], repository, point, generation: points[0]!.generation, manifest }
  }

  async #plan(
    source: Source,
    wanted: ClusterManifest['apps'],
    apps: readonly AppState[],
    sites: Site[],
    body: RecoveryBody,
  ) {
    const view = await this.#context.fleet.look()
    const entries: Entry[] = []
    for (const { name, home, revision, isUndeployed } of wanted) {
      const app = apps.find(one => one.name === name)
      try {
        if (isUndeployed) body.notes.push(`${name} was undeployed; fleetctl restore ${name} brings it back`)
        else if (revision === undefined)
          entries.push(await this.#planData(source, name, home, { app, apps, sites }, body))
        else {
          const line = `${name} has no data, and starts at revision ${revision.number}.`
          const isKept = app?.revisions.has(revision.number)
          entries.push({
            name,
            line,
            wanted: revision,
            head: headForDeploy(app, revision, view),
            revision: isKept ? undefined : revision,
          })
        }
      } catch (error) {
        body.failures.push(`${name}: ${reasonOf(error, this.#context)}`)
      }
    }
    return entries
  }

  async #planData(
    { kit }: Source,
    name: string,
    former: string | undefined,
    { app, apps, sites }: { app: AppState | undefined; apps: readonly AppState[]; sites: Site[] },
    body: RecoveryBody,
  ): Promise<Entry> {
    const { homes } = this.#request
    const [view, repository] = [
      await this.#context.fleet.look(),
      await this.#places.offsite(kit.offsite, name, kit.password),
    ]
    const [point] = (await repository.wholePoints()) ?? []
    if (point === undefined) throw new UserError('it has no point off-site', 'deploy its Compose file')
    const manifest = await repository.manifest<AppManifest>(point.id)
    const { revision } = manifest
    const namesake = sites.filter(site => site.name === (former ?? manifest.head.home?.name))
    const site = Object.hasOwn(homes, name)
      ? machineNamed(view, homes[name]!)
      : (roomiest(namesake, view, revision) ?? roomiest(sites, view, revision) ?? this.#places.self())
    const home = { id: site.id, name: site.name }
    const planned = planRestore(
      { app, apps, view, home, generation: point.generation, now: Date.now() },
      point,
      manifest,
      false,
    )
    const incoming = {
      app: name,
      data: dataOf(manifest.data, revision),
      disks: manifest.disks,
      bytes: point.bytes,
    }
    const refusals = [...planned.refusals, ...(await targetRefusals(this.#places, sites, home, incoming))]
    if (refusals.length > 0) throw new UserError(refusals.join('; '))
    // The next app finds less room there.
    for (const { id, usage } of sites) if (id === home.id) usage.usedBytes += point.bytes
    body.notes.push(...planned.notes.map(note => `${name}: ${note}`))
    return {
      name,
      line: planned.lines[0]!,
      head: planned.head!,
      revision: planned.revision,
      wanted: revision,
    }
  }

  /** `#takeOver` makes the place this cluster's, and writes the keys and units. */
  async #takeOver(source: Source, recovery: NonNullable<Settings['recovery']>): Promise<void> {
    const { records } = this.#context
    const { kit, repository, manifest } = source
    const { isTrial } = this.#request
    const old = records.get('settings')
    const isOwn =
      old?.password === kit.password &&
      old.recovery !== undefined &&
      !old.isTrial &&
      old.generation >= source.generation
    if (isOwn && isTrial)
      throw new UserError('this cluster has taken the backups over already', 'leave out --trial')
    const generation =
      isOwn || isTrial ? Math.max(source.generation, isOwn ? old.generation : 0) : source.generation + 1
    const portable = ({ on: _, ...policy }: Policy): Policy => policy
    const apps = Object.fromEntries(
      Object.entries(manifest.policies.apps).map(([name, policy]) => [name, portable(policy)]),
    )
    const now = Date.now()
    if (old?.password !== kit.password)
      for (const name of [
        'cluster' as const,
        ...records.apps().flatMap(app => [`home.${app}`, `keeper.${app}`] as const),
      ])
        await records.remove(name)
    await records.change(({ isTrial: _, ...present }) => ({
      ...(present.recovery && present.password === kit.password
        ? present
        : { since: now, all: portable(manifest.policies.all), apps }),
      password: kit.password,
      offsite: { ...kit.offsite, since: isOwn ? (present.offsite?.since ?? now) : now },
      ...(isTrial && { isTrial }),
      generation,
      recovery,
    }))
    // The tag tells the old cluster, if it ever runs again. A place that deletes nothing fails it, and the next point tells.
    if (!isTrial && source.generation < generation) {
      const { id } = source.point
      source.point = {
        ...source.point,
        id: await repository.tag(id, `generation=${generation}`).catch(() => id),
      }
    }
    this.#progress('writing the keys')
    await writeKeys(this.#context, source.repository, source.point.id, manifest, {
      isTrial,
      hasKeys: recovery.hasKeys,
    })
    if (!recovery.hasKeys) await this.#submit(manifest.units)
    await records.change(settings => ({ ...settings, recovery: { ...settings.recovery!, hasKeys: true } }))
  }

  async #submit(units: readonly UnitBody[]): Promise<void> {
    const fleet = new FleetApi(`${this.#context.root}/run/fleet.sock`)
    try {
      const present = (await fleet.pages('/units')).flatMap(page => page.units ?? []).map(({ name }) => name)
      for (const unit of units.filter(({ name }) => !present.includes(name))) {
        const body = { options: unit.options, desiredState: isPinned(unit) ? 'inactive' : unit.desiredState }
        await fleet.ask('PUT', `/units/${encodeURIComponent(unit.name)}`, body)
      }
    } finally {
      fleet.close()
    }
  }

  async #begin({ name, head, revision, wanted }: Entry, { repository, point }: Source): Promise<void> {
    const { store, records, images } = this.#context
    // The home of an app with data loads its images from the app's own point.
    for (const reference of head!.transfer ? [] : sentImages(wanted)) {
      this.#progress(`loading ${reference}`)
      await getImage(this.#context, { reference, isSent: true }, repository, point.id)
      await images.secure(reference)
    }
    const app = await store.read(name)
    if (app !== undefined && app.head.phase !== 'failed')
      throw new UserError('it has been deployed meanwhile')
    await store.write(name, app, head!, revision)
    await records.change(({ recovery, ...settings }) => ({
      ...settings,
      recovery: { ...recovery!, left: recovery!.left.filter(other => other !== name) },
    }))
  }
}

function isPinned({ options = [] }: UnitBody): boolean {
  return options.some(
    ({ section, name }) => section === 'X-Fleet' && /^(X-Condition)?Machine(Boot)?ID$/.test(name),
  )
}

function todoOf(entries: readonly Entry[], { units, keys }: ClusterManifest): string[] {
  const hosts = [...new Set(entries.flatMap(({ wanted }) => wanted.routes.map(({ host }) => host)))]
  const pinned = units.filter(isPinned).map(({ name }) => name)
  const hasPulls = entries.some(({ wanted }) => wanted.services.some(({ image }) => !image.isSent))
  const hasLogins = Object.keys(keys).some(key => key.startsWith('/_orlop/logins/'))
  return [
    hosts.length > 0 && `point the DNS records of ${hosts.join(', ')} at the new machines`,
    pinned.length > 0 &&
      `${pinned.join(', ')}: submitted but not started, because of a MachineID that no machine has now`,
    hasPulls &&
      `if an image cannot be pulled${hasLogins ? '' : ', run fleetctl login for its registry; if that has lost it'}, deploy its app again`,
    "etcd's users and roles are not restored",
  ].filter(line => line !== false)
}
