import { realpath } from 'node:fs/promises'
import { isWithin, placeOf } from '#lib/apps/archive/manifest.ts'
import type { Stored } from '#lib/apps/backup/points.ts'
import type { RestoreTest } from '#lib/apps/backup/shapes.ts'
import { mountsOf } from '#lib/apps/mounted.ts'
import type { Service } from '#lib/apps/revision.ts'
import { DEFAULT_ARCH, OWN_ARCH } from '#lib/architecture.ts'
import { UserError } from '#lib/errors.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Turns } from '#lib/turns.ts'
import type { ContainerRequest } from '../../docker/shapes.ts'
import { Copies } from '../../units/host/copies.ts'
import { Inside } from '../../units/host/kernel.ts'
import { checkOutput, verdictOf } from '../../units/passed.ts'
import type { LogStore } from '../follow/host/store.ts'
import type { Scope } from '../restic/host/check.ts'
import type { Repository } from '../restic/host/repository.ts'
import { isTriable, TRIAL_LABEL, trialOf } from '../trial.ts'
import { checkAll } from './checks.ts'
import type { Context, Progress } from './context.ts'
import { getImage } from './images.ts'
import { DAY_MINUTES, type Keeper } from './keeper.ts'
import { replayHere } from './replay.ts'
import type { Scratch, Unpacked } from './scratch.ts'
import { reasonOf } from './work.ts'

const TEST_DAYS = 7
/** Beyond its start period, a service gets this long to recover its data and pass. */
const PASS_MINUTES_MAX = 10
/** A container without a check must run for so many polls. */
const STEADY_POLLS = 10
const POLLS_PER_MINUTE = 60
/** A user's test waits this long for other readers, who keep it from healing. */
const READERS_MINUTES_MAX = 2

function withoutLogAdvice(app: string, { number }: Stored): string {
  return `fleetctl restore ${app} ${number} restores the backup without the log`
}

/** `Tester` runs the weekly restore tests of a backup machine, and checks its repositories daily. */
export class Tester {
  readonly #context: Context
  readonly #keeper: Keeper
  readonly #scratch: Scratch
  readonly #logs: LogStore | undefined
  readonly #turns = new Turns()
  /** The apps of which a backup has failed to be read. */
  readonly #suspects = new Set<string>()
  #areLeftoversRemoved = false

  constructor(context: Context, keeper: Keeper, scratch: Scratch, logs?: LogStore) {
    this.#context = context
    this.#keeper = keeper
    this.#scratch = scratch
    this.#logs = logs
  }

  /** Runs the restore tests and the checks that are due. */
  async look(): Promise<void> {
    const dayMs = DAY_MINUTES * this.#context.minuteMs
    const isPast = (at: number, days: number): boolean => Math.abs(Date.now() - at) >= days * dayMs
    if (!this.#areLeftoversRemoved) await this.#turns.take(() => this.#removeLeftovers())
    for (const app of this.#keeper.apps()) {
      // A restore needs the disk more, and nothing could be healed under it.
      const isBusy = this.#keeper.remover.holds.isRead(app)
      if (isBusy && this.#keeper.recordOf(app).test !== undefined) continue
      const isDue = (): boolean => {
        const { test } = this.#keeper.recordOf(app)
        return test === undefined || isPast(test.at, test.hasFailed ? 1 : TEST_DAYS)
      }
      if (isDue()) await this.#using(app, async () => void (isDue() && (await this.#test(app))))
      const { checkedAt, damage } = this.#keeper.recordOf(app)
      // The backup that has read all files may have healed the older ones.
      const isMended = damage !== undefined && damage.after >= 0 && this.#newest(app) > damage.after
      if (!isBusy && this.#context.records.isFresh && this.#suspects.delete(app))
        await this.#using(app, () => this.#check(app, 'all'))
      else if (isPast(checkedAt, 1) || isMended)
        await this.#using(app, () => this.#check(app, Math.floor(Date.now() / dayMs)))
    }
  }

  /** Has all of an app's repositories read at the next `look`. */
  suspect(app: string): void {
    if (this.#keeper.apps().includes(app)) this.#suspects.add(app)
  }

  /** Tries the newest backup now, and reads all of both repositories. */
  test(app: string, progress: Progress): Promise<void> {
    const { minuteMs, signal } = this.#context
    return this.#using(app, async () => {
      for (let polls = READERS_MINUTES_MAX * POLLS_PER_MINUTE; polls > 0 && this.#mustWait(app); polls--)
        await clock.sleep(minuteMs / POLLS_PER_MINUTE, signal)
      if (await this.#test(app, progress)) return
      progress('checking the repositories')
      await this.#check(app, 'all')
    })
  }

  #using(app: string, work: () => Promise<void>): Promise<void> {
    return this.#turns.take(async () => {
      // Pruning that has begun must end first.
      await this.#keeper.turns.take(async () => this.#keeper.inUse.add(app))
      await work().finally(() => this.#keeper.inUse.delete(app))
    })
  }

  #mustWait(app: string): boolean {
    return this.#keeper.remover.holds.isRead(app) && !this.#context.signal.aborted
  }

  #newest(app: string): number {
    return this.#context.records.get(`home.${app}`)?.last?.number ?? 0
  }

  async #check(app: string, scope: Scope): Promise<void> {
    const keeper = this.#keeper
    const { damage: old } = keeper.recordOf(app)
    const request = {
      name: app,
      repositories: await keeper.repositoriesOf(app),
      others: () => keeper.othersOf(app),
      scope,
    }
    const damage = await checkAll(this.#context, keeper.remover, {
      ...request,
      old,
      postpone: () => this.suspect(app),
      newest: () => this.#newest(app),
    })
    await keeper.note(app, { checkedAt: Date.now(), damage })
  }

  /** `#test` tells whether it has checked the repositories, which it does if the backup cannot be unpacked. */
  async #test(app: string, progress?: Progress): Promise<boolean> {
    const { records, machine, signal } = this.#context
    const test: RestoreTest = {
      at: Date.now(),
      point: records.get(`home.${app}`)?.last?.number ?? 0,
      services: {},
      hasFailed: false,
    }
    let isUnpacked = false
    try {
      const [repository] = await this.#keeper.repositoriesOf(app)
      const point = (await repository?.wholePoints())?.find(({ isDamaged }) => !isDamaged)
      if (point === undefined) throw new UserError('the repository has no sound backup')
      test.point = point.number
      progress?.(`unpacking backup ${point.number} on ${machine.name}`)
      if (await this.#scratch.hasRoomFor(point)) {
        await using unpacked = await this.#scratch.unpack(repository!, point, progress)
        isUnpacked = true
        const logAt = await this.#replay(unpacked, point)
        await this.#tryServices(unpacked, { repository: repository!, point }, test, progress)
        if (logAt !== undefined) test.logAt = logAt
        if (logAt !== undefined && test.hasFailed)
          test.why += `. PostgreSQL's log was replayed; ${withoutLogAdvice(app, point)}`
      } else test.why = `${machine.name} has no room to unpack it, so it is only checked`
    } catch (error) {
      Object.assign(test, { hasFailed: true, why: reasonOf(error, this.#context) })
    }
    signal.throwIfAborted()
    const needsCheck = test.hasFailed && !isUnpacked
    // Damage is the cause, and its trouble comes first, so that there is only one.
    if (needsCheck) await this.#check(app, 'all')
    const passed = Object.keys(test.services).filter(name => test.services[name] === 'passed')
    const proven = [...new Set([...this.#keeper.recordOf(app).proven, ...passed])]
    await this.#keeper.note(app, { test, proven })
    return needsCheck
  }

  /** `#replay` lays PostgreSQL's log over the copy, as a restore would, and returns how far that reaches. */
  async #replay({ folder, manifest }: Unpacked, point: Stored): Promise<number | undefined> {
    const { app, data, revision } = manifest
    const paths = new Map(data.map(key => [key, `${this.#context.root}${folder}/${placeOf(key)}`]))
    try {
      return this.#logs && (await replayHere(this.#logs, app, point, { paths, mounts: mountsOf(revision) }))
    } catch (error) {
      const why = `PostgreSQL's log cannot be laid over the backup: ${reasonOf(error, this.#context)}`
      throw new UserError(why, withoutLogAdvice(app, point))
    }
  }

  async #tryServices(
    unpacked: Unpacked,
    { repository, point }: { repository: Repository; point: Stored },
    test: RestoreTest,
    progress: Progress | undefined,
  ): Promise<void> {
    const { app, revision, data } = unpacked.manifest
    for (const service of revision.services.filter(one => one.data.length > 0 && one.kind !== 'job')) {
      test.services[service.name] = 'files only'
      if (!isTriable(service, data) || (revision.arch ?? DEFAULT_ARCH) !== OWN_ARCH) continue
      progress?.(`starting ${service.name} on it, without a network`)
      try {
        await getImage(this.#context, service.image, repository, point.id)
        await this.#start(app, service, unpacked)
        test.services[service.name] = 'passed'
      } catch (error) {
        const why = `${service.name}: ${reasonOf(error, this.#context)}`
        // Many programs cannot start without their network, whatever their data.
        if (!this.#keeper.recordOf(app).proven.includes(service.name)) test.why ??= why
        else
          Object.assign(test, {
            hasFailed: true,
            why,
            services: { ...test.services, [service.name]: 'failed' },
          })
      }
    }
  }

  async #start(app: string, service: Service, { folder, manifest: { data } }: Unpacked): Promise<void> {
    const { root, docker, users } = this.#context
    const image = await docker.inspectImage(service.image.reference)
    const request = trialOf(app, service, { folder, data }, image?.Config?.Healthcheck)
    const version = { app, service: service.name, since: service.since }
    await new Copies(root + folder).write(version, { service, made: [] }, await users.of(service))
    // A link in the data must not give the container a folder of this machine.
    for (const { Source } of request.HostConfig.Mounts)
      if (Source && !isWithin(await realpath(root + Source), await realpath(root + folder)))
        throw new UserError('one of its mounts is a link')
    const name = `restore-test.${app}.${service.name}`
    await docker.removeContainer(name, { anonymous: true })
    try {
      await docker.startContainer((await docker.createContainer(name, request as ContainerRequest)).Id)
      await this.#untilPassed(name, service)
    } finally {
      await docker.removeContainer(name, { anonymous: true })
    }
  }

  async #untilPassed(name: string, { readyPorts, arePortsOptional, startPeriodMs }: Service): Promise<void> {
    const { root, docker, minuteMs, signal } = this.#context
    const endAt = performance.now() + startPeriodMs + PASS_MINUTES_MAX * minuteMs
    for (let steady = 0; ; await clock.sleep(minuteMs / POLLS_PER_MINUTE, signal)) {
      signal.throwIfAborted()
      const details = await docker.inspectContainer(name)
      const verdict = verdictOf(details?.State)
      if (typeof verdict === 'object') throw new UserError(verdict.failure)
      if (verdict === 'ended') throw new UserError('the container has exited')
      // Without a network nobody can connect, so the kernel is asked for its ports.
      const open = verdict === 'runs' ? await new Inside(root, details!).ports() : []
      const serves =
        readyPorts.length === 0 || arePortsOptional || readyPorts.some(port => open.includes(`${port}`))
      if (verdict === 'healthy' || (verdict === 'runs' && serves && ++steady >= STEADY_POLLS)) return
      // The output of the check may have the app's secrets.
      if (performance.now() > endAt)
        throw new UserError(
          `it has not become healthy in time${checkOutput(details!.State) ? ', and is unhealthy' : ''}`,
        )
    }
  }

  async #removeLeftovers(): Promise<void> {
    const { docker } = this.#context
    if (await docker.isRunning())
      for (const { Id } of await docker.listContainers(TRIAL_LABEL))
        await docker.removeContainer(Id, { anonymous: true })
    await this.#scratch.sweep()
    this.#areLeftoversRemoved = true
  }
}
