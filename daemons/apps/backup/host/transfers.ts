// One machine's part in a restore or a move: docs/protocols/apps-backup.md, "Restore and move".

import { isWithin } from '#lib/apps/archive/manifest.ts'
import type { AppManifest } from '#lib/apps/backup/manifest.ts'
import { nameOf, roomFor } from '#lib/apps/backup/points.ts'
import type { Transfer } from '#lib/apps/head.ts'
import { mountsOf, neededPaths } from '#lib/apps/mounted.ts'
import { isAppName } from '#lib/apps/names.ts'
import type { Revision } from '#lib/apps/revision.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { UserError } from '#lib/errors.ts'
import { isThere } from '#lib/host/files.ts'
import { printable } from '#lib/printable.ts'
import { systemClock as clock } from '#lib/time/host/clock.ts'
import { Refusal } from '../../api/refusal.ts'
import { dataOf, type Replacement } from '../../data/host/replace.ts'
import { writersOf } from '../../docker/host/writers.ts'
import type { Context } from './context.ts'
import { getImage } from './images.ts'
import { jobOf } from './jobs.ts'
import type { Maker } from './maker.ts'
import type { Places } from './places.ts'
import { type Copy, DamagedFiles, PointReader } from './reader.ts'
import { replayFrom } from './replay.ts'
import { reasonOf, runWorker } from './work.ts'

/** fleet may call a unit gone a moment before Docker has ended its container. */
const ENDING_MINUTES_MAX = 2
const POLLS_PER_MINUTE = 120

interface Result {
  made: string[]
  point?: string | undefined
}

/** `Transfers` takes the steps of restores and moves that the leader asks for. Each can be repeated, also while it runs. */
export class Transfers {
  /** By app, the files that its last restore on this machine has left out. */
  readonly lost = new Map<string, string[]>()
  readonly #context: Context
  readonly #places: Places
  readonly #maker: Maker
  readonly #replacement: Replacement
  /** By app, the last step that was asked for. A new leader gets the answer of the call that the old one made. */
  readonly #steps = new Map<string, { key: string; result: Promise<Result> }>()

  constructor(context: Context, places: Places, maker: Maker, replacement: Replacement) {
    this.#context = context
    this.#places = places
    this.#maker = maker
    this.#replacement = replacement
  }

  /** Makes the backup before a deploy, which the route and this method call `guard`. */
  async guard(name: string, revision: number): Promise<Result> {
    const { machine, tools } = this.#context
    const app = await this.#wanted(name, ({ head }) => head.needsPoint === true && head.target === revision)
    const job = jobOf(app, machine.id)
    if (job === undefined || !(await isThere(tools.marker))) return { made: [] }
    return await this.#once(name, `guard ${revision} ${app.head.last}`, async () => {
      const { point } = await this.#maker.point(job, { cause: 'deploy' }).catch(error => {
        const why = `no backup of the data could be made: ${reasonOf(error, this.#context)}`
        throw new UserError(why, 'mend that, or deploy with --no-backup')
      })
      return { made: [], point: String(point.number) }
    })
  }

  async step(name: string, generation: number, step: Transfer['step']): Promise<Result> {
    const { machine } = this.#context
    const isAsked = ({ head }: AppState): boolean =>
      head.transfer?.step === step &&
      head.generation === generation &&
      (step === 'copy' || step === 'save' ? head.home : head.newHome)?.id === machine.id
    const app = await this.#wanted(name, isAsked)
    await this.#places.requireExtension()
    return await this.#once(name, `${generation} ${step}`, async () => {
      if (step === 'copy' || step === 'save') return await this.#save(app, step === 'save')
      if (step === 'swap') return await this.#swap(app, isAsked)
      await this.#unpack(app, isAsked)
      return { made: [] }
    })
  }

  /** An order may come late, from a leader that was cut off. */
  async #wanted(name: string, isAsked: (app: AppState) => boolean): Promise<AppState> {
    const app = isAppName(name) ? await this.#context.store.read(name) : undefined
    if (app === undefined || !isAsked(app)) throw new Refusal(409, 'the app does not ask for this work now')
    return app
  }

  #once(name: string, key: string, work: () => Promise<Result>): Promise<Result> {
    const last = this.#steps.get(name)
    if (last?.key === key) return last.result
    const step = { key, result: (last?.result ?? Promise.resolve()).then(work, work) }
    this.#steps.set(name, step)
    // A success is remembered only until the leader has surely heard of it: the same key may come back after a rollback.
    const forget = (): unknown => Object.assign(step, { key: '' })
    step.result.then(() => setTimeout(forget, this.#context.minuteMs).unref(), forget)
    return step.result
  }

  async #save(app: AppState, isAtRest: boolean): Promise<Result> {
    const { transfer, generation = 0 } = app.head
    const job = jobOf(app, this.#context.machine.id)
    if (job === undefined) throw new UserError(`${app.name} has no data here`)
    if (isAtRest) await this.#untilEnded(app.name)
    const { point, isComplete } = await this.#maker.point(job, { cause: transfer!.kind, isAtRest })
    if (isAtRest) {
      // A container that has started meanwhile may have written what the backup lacks.
      if ((await this.#writers(app.name)).length > 0)
        throw new UserError(`a container of ${app.name} has started again`)
      if (isComplete) await this.#replacement.noteSaved(app.name, generation)
    }
    return { made: [], point: nameOf(point) }
  }

  /** `#unpack` brings the transfer's backup beside the data, over an earlier one if that is there. */
  async #unpack(app: AppState, isAsked: (app: AppState) => boolean): Promise<void> {
    const { store, images, log } = this.#context
    const { name, head, revisions } = app
    const [word, target] = [head.transfer!.point!, revisions.get(head.target)!]
    await using reader = await PointReader.open(this.#context, this.#places, name, word)
    const [manifest, bytes, at] = await reader.read(
      async copy => [await copy.repository.manifest<AppManifest>(copy.id), roomFor(copy), copy.at] as const,
    )
    const incoming = {
      app: name,
      data: dataOf(manifest.data, target, manifest.revision),
      disks: manifest.disks,
      bytes,
      needs: neededPaths(target, manifest.data),
      shared: manifest.shared,
      isAtHome: head.home?.id === head.newHome?.id,
    }
    if (head.transfer!.step === 'unpack') {
      const refusals = await this.#replacement.refusals(incoming, head.generation)
      if (refusals.length > 0) throw new UserError(refusals.join('; '))
      for (const { image, isAtHome } of target.services)
        if (image.isSent)
          await reader.read(({ repository, id }) => getImage(this.#context, image, repository, id))
        else if (isAtHome) await images.fetch(image.reference)
    }
    const { parts, source } = await this.#replacement.prepare(incoming, head.generation!)
    const turnedBack = new AbortController()
    const { signal } = turnedBack
    const unsubscribe = store.onChange(() => {
      const now = store.apps()?.get(name)
      if (now !== undefined && !isAsked(now)) turnedBack.abort(new UserError('the roll-out was rolled back'))
    })
    let over = source?.split(' ')[1]
    const unpack = async ({ repository: { access }, id }: Copy, onDamage: 'report' | 'rename') => {
      const order = { kind: 'unpack' as const, access, id, parts, over, onDamage }
      // A try that fails leaves damaged files with the right size and time, so the next one must read them.
      over = undefined
      const { lost = [] } = await runWorker(this.#context, `unpack-${name}`, order, { signal })
      if (lost.length > 0 && onDamage === 'report') throw new DamagedFiles(lost)
      return { id, lost }
    }
    const settle = head.transfer!.allowsDamage ? (copy: Copy) => unpack(copy, 'rename') : undefined
    const { id, lost } = await reader
      .read(copy => unpack(copy, 'report'), { signal, settle })
      .finally(unsubscribe)
    this.lost.set(name, lost)
    for (const path of lost) log(`${name}: ${printable(path)} is damaged in backup ${word}, and is left out`)
    await this.#replay(app, manifest.revision, at).catch(error => {
      const why = `PostgreSQL's log cannot be laid over the backup: ${reasonOf(error, this.#context)}`
      if (!head.transfer!.allowsDamage)
        throw new UserError(why, `fleetctl restore ${name} ${word} restores the backup without the log`)
      log(`${name}: ${why}`)
    })
    await this.#replacement.noteUnpacked(
      name,
      `${word} ${id}`,
      manifest.head.made.filter(key => manifest.data.some(top => isWithin(key, top))),
    )
  }

  /** `#replay` adds what the unpacked backup lacks of the transfer's log, if it has one. `at` is the backup's time. */
  async #replay({ name: app, head }: AppState, revision: Revision, at = 0): Promise<void> {
    const { log, point: word = '' } = head.transfer!
    if (log === undefined) return
    const [number = 0, generation = 0] = word.split('g').map(Number)
    const files = {
      paths: await this.#replacement.unpackedPaths(app, head.generation!),
      mounts: mountsOf(revision),
    }
    if (files.paths.size > 0)
      await replayFrom(this.#context, this.#places, log, { app, point: { number, generation, at }, files })
  }

  async #swap(app: AppState, isAsked: (app: AppState) => boolean): Promise<Result> {
    const { data, machine } = this.#context
    const { name, head, revisions } = app
    const { generation = 0, transfer } = head
    if (!(await this.#replacement.holds(name, generation, transfer!.point!))) await this.#unpack(app, isAsked)
    await this.#untilEnded(name)
    // A home that is alive has written until now. The unpacked backup has what the plan has promised without that.
    await this.#replay(app, revisions.get(head.target)!).catch(error =>
      this.#context.log(
        `${name}: the last of PostgreSQL's log is left out: ${reasonOf(error, this.#context)}`,
      ),
    )
    await this.#wanted(name, isAsked)
    const made = new Set(await this.#replacement.swap(name, generation))
    // Data that the backup lacks stays on its home, unless it is missing there too.
    for (const key of head.home?.id === machine.id ? head.made : [])
      await data.checkData(name, head, [key]).then(
        () => made.add(key),
        () => {},
      )
    return { made: await data.makeData(revisions.get(head.target)!, [...made], undefined) }
  }

  async #untilEnded(app: string): Promise<void> {
    const { machine, minuteMs, signal } = this.#context
    for (let polls = 0; (await this.#writers(app)).length > 0; polls++) {
      if (polls >= ENDING_MINUTES_MAX * POLLS_PER_MINUTE || signal.aborted)
        throw new UserError(
          `a container of ${app} still runs on ${machine.name}`,
          'end it, and run the command again',
        )
      await clock.sleep(minuteMs / POLLS_PER_MINUTE, signal)
    }
  }

  /** Only a service that is known to live elsewhere cannot write. */
  #writers(app: string): Promise<string[]> {
    const { store, docker } = this.#context
    const services = [...(store.apps()?.get(app)?.revisions.values() ?? [])].flatMap(one => one.services)
    const names = services.flatMap(({ name, isAtHome }) => (isAtHome ? name : []))
    return writersOf(docker, app, services.length === 0 ? undefined : names)
  }
}
