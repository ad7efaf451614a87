import { endsOfDrill } from '#lib/apps/backup/drill.ts'
import { checkKit } from '#lib/apps/backup/offsite.ts'
import { timeText } from '#lib/apps/backup/points.ts'
import type { RecoverBody, RecoveryBody } from '#lib/apps/backup/shapes.ts'
import { UserError } from '#lib/errors.ts'
import { allApps } from '../../api/host/apps.ts'
import type { Context, Progress } from './context.ts'
import { writeKeys } from './keys.ts'
import type { Places } from './places.ts'
import { olderMachines } from './planner.ts'
import { goneNotes, planApps, todoOf } from './recover-plan.ts'
import { openSource, type RecoveryState, type Source, staleApps } from './recover-source.ts'
import { beginApp, checkHomes, hasFailed, isRolling, portablePolicies, submitUnits } from './recover-steps.ts'
import { reasonOf } from './work.ts'

const DAY_MS = 86_400_000
const STALE_DAYS = 2
const TRIAL =
  'This is a trial: nothing is written off-site, and alerts stay off. The apps do run, and may send mail.'
const OLD_MACHINES = 'keep the old machines off, or they run the apps and their timed jobs too'
const STILL_TRIAL =
  'run this command again when the apps have the newer data: until then this cluster is a trial'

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
    const { store, records } = this.#context
    const { isTrial, isPlan, isSequel } = this.#request
    const call = {
      context: this.#context,
      places: this.#places,
      request: this.#request,
      progress: this.#progress,
    }
    await this.#places.requireExtension()
    const [kit, apps, sites] = [checkKit(this.#request.kit), await allApps(store), await this.#places.sites()]
    const old = records.get('settings')
    const resumed = old?.password === kit.password ? old.recovery : undefined
    if (resumed === undefined) requireEmpty([...apps.map(({ name }) => name), ...store.unreadable().keys()])
    const [older] = olderMachines(sites)
    if (older !== undefined) throw new UserError(older)
    // The real cluster has gone on since a trial began, so the trial reads the place anew.
    const trial = old?.isTrial || resumed?.isDetached ? resumed : undefined
    const source = await openSource(call, kit, trial && !isSequel ? undefined : resumed?.point)
    const { manifest, point } = source
    const hasKeys = resumed?.hasKeys === true && (trial === undefined || trial.point === point.number)
    const stale = trial && (await staleApps(call, source, trial, apps))
    await checkHomes(call, manifest)
    const isDue = (name: string): boolean => {
      const head = apps.find(app => app.name === name)?.head
      if (head === undefined) return trial !== undefined || (resumed?.left.includes(name) ?? true)
      return (stale?.has(name) === true && head.transfer === undefined) || hasFailed(head)
    }
    const notes = [...(isTrial ? [TRIAL] : []), ...source.notes, ...(trial ? goneNotes(manifest, apps) : [])]
    if (!hasKeys) notes.push(...ageNotes(point.at))
    const body: RecoveryBody = { lines: [], notes, apps: [], failures: [], todo: [] }
    // The data of a drill must not go off-site, so the cluster stays a trial until that is replaced.
    if (!isTrial && manifest.apps.some(({ name, hasData }) => hasData && stale?.has(name)))
      body.isStillTrial = true
    const entries = await planApps(
      call,
      source,
      manifest.apps.filter(({ name }) => isDue(name)),
      apps,
      sites,
      body,
    )
    const fresh = `are those of ${timeText(point.at, Date.now())}${trial ? ", which replace the trial's" : ''}`
    const keys = hasKeys ? 'are there already' : fresh
    body.lines = [`The cluster's keys, certificates and units ${keys}.`, ...entries.map(({ line }) => line)]
    if (!hasKeys)
      body.lines.push(...manifest.units.map(({ name, desiredState }) => `unit ${name}, ${desiredState}`))
    body.todo = [...(body.isStillTrial ? [STILL_TRIAL] : []), ...todoOf(entries, manifest, trial ? apps : [])]
    if (!isTrial) body.todo.push(OLD_MACHINES)
    if (isPlan) return body
    const left = manifest.apps.filter(app => !app.isUndeployed && isDue(app.name)).map(({ name }) => name)
    // Any restore that succeeds from now on ends an app's staleness, also one of an older backup by hand.
    const awaited = [...(stale ?? [])].flatMap(([name, one]) => (one ? [[name, one] as const] : []))
    const read = { ...trial?.read, ...Object.fromEntries(awaited) }
    const recovery = resumed && !trial ? resumed : { read, point: point.number, left, hasKeys }
    await this.#takeOver(source, recovery, {
      isTrial: isTrial || body.isStillTrial === true,
      followsTrial: trial !== undefined,
    })
    for (const entry of entries)
      await beginApp(call, entry, source).then(
        () => body.apps.push(entry.name),
        error => body.failures.push(`${entry.name}: ${reasonOf(error, this.#context)}`),
      )
    // The roll-outs of an earlier call may still go on.
    const rolling = apps.filter(isRolling).map(({ name }) => name)
    return { ...body, apps: [...new Set([...body.apps, ...rolling])] }
  }

  /** `#takeOver` makes the place this cluster's, and writes the keys and units. */
  async #takeOver(
    source: Source,
    recovery: RecoveryState,
    { isTrial, followsTrial }: { isTrial: boolean; followsTrial: boolean },
  ): Promise<void> {
    const { records } = this.#context
    const { kit, repository, manifest } = source
    const old = records.get('settings')
    const isOwn =
      old?.password === kit.password &&
      old.recovery !== undefined &&
      !followsTrial &&
      old.generation >= source.generation
    if (isOwn && isTrial)
      throw new UserError('this cluster has taken the backups over already', 'leave out --trial')
    const generation =
      isOwn || isTrial ? Math.max(source.generation, isOwn ? old.generation : 0) : source.generation + 1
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
        : { since: now, ...portablePolicies(manifest) }),
      password: kit.password,
      offsite: { ...kit.offsite, since: isOwn ? (present.offsite?.since ?? now) : now },
      ...(isTrial && { isTrial }),
      ...(followsTrial && !isTrial && { drill: endsOfDrill(records) }),
      generation,
      recovery,
    }))
    // The tag tells the old cluster, if it ever runs again. A place that deletes nothing fails it, and the next backup tells.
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
      replaces: followsTrial,
    })
    if (!recovery.hasKeys) await submitUnits(this.#context, manifest.units)
    await records.change(settings => ({ ...settings, recovery: { ...settings.recovery!, hasKeys: true } }))
  }
}

/** `ageNotes` doubts the kit, since a cluster backs up its keys every hour, and an old kit still opens a former place. */
function ageNotes(at: number): string[] {
  const days = Math.floor((Date.now() - at) / DAY_MS)
  if (days < STALE_DAYS) return []
  return [
    `this backup is ${days} days old. If the cluster has lived longer, look for a newer kit with another place`,
  ]
}

function requireEmpty(apps: readonly string[]): void {
  if (apps.length > 0)
    throw new UserError(
      `recover needs a cluster without apps, and this one has ${apps.join(', ')}`,
      'fleetctl restore APP restores one app',
    )
}
