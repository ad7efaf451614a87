import { mkdir, readFile, rm } from 'node:fs/promises'
import type { Head } from '#lib/apps/head.ts'
import { withAppPaths } from '#lib/apps/mounted.ts'
import { runningOf } from '#lib/apps/plan/plan.ts'
import type { Revision } from '#lib/apps/revision.ts'
import type { AppState } from '#lib/apps/rollout/view.ts'
import { replaceFile } from '#lib/host/durable.ts'
import { namesIn } from '#lib/host/files.ts'
import type { Context } from './context.ts'
import { imagesFolder } from './images.ts'
import { CLUSTER } from './places.ts'

/** `Job` is an app to back up, with all that a backup needs to know of it. It is not a service that runs as a job. */
export interface Job {
  name: string
  head: Head
  revision: Revision
}

/** `jobOf` returns undefined unless this machine has data of an app that is deployed. */
export function jobOf(app: AppState | undefined, machineId: string): Job | undefined {
  const revision = runningOf(app)
  if (app === undefined || revision === undefined) return undefined
  const [name, head] = [app.name, withAppPaths(app.head, revision)]
  return head.home?.id === machineId && head.made.length > 0 && head.phase !== 'removing'
    ? { name, head, revision }
    : undefined
}

/** `Jobs` lists the apps that this machine backs up. It keeps a copy on disk, so that backups go on while etcd is away. */
export class Jobs {
  readonly #context: Context
  readonly #folder: string
  /** By app, the index of the head that is on disk. */
  readonly #saved = new Map<string, number>()

  constructor(context: Context) {
    this.#context = context
    this.#folder = `${context.root}/var/lib/appd/backup/apps`
  }

  async list(): Promise<Job[]> {
    const { store, machine } = this.#context
    const [apps, files] = [store.apps(), await namesIn(this.#folder)]
    if (apps === undefined) {
      // A daemon that has just started must first hear whether the app has another home by now.
      if (performance.now() < 2 * this.#context.minuteMs) return []
      const read = async (file: string): Promise<Job> =>
        JSON.parse(await readFile(`${this.#folder}/${file}`, 'utf8'))
      return await Promise.all(files.filter(file => file.endsWith('.json')).map(read))
    }
    const jobs = [...apps.values()].flatMap(app => jobOf(app, machine.id) ?? [])
    const names = jobs.map(({ name }) => name)
    for (const file of files)
      if (!names.includes(file.replace(/\.json$/, ''))) await rm(`${this.#folder}/${file}`)
    for (const name of await namesIn(imagesFolder(this.#context)))
      if (!names.includes(name) && name !== CLUSTER)
        await rm(imagesFolder(this.#context, name), { recursive: true })
    for (const job of jobs) {
      const { index } = apps.get(job.name) ?? {}
      if (
        index === undefined ||
        index === this.#saved.get(job.name) ||
        !['running', 'failed'].includes(job.head.phase)
      )
        continue
      this.#saved.set(job.name, index)
      await mkdir(this.#folder, { recursive: true, mode: 0o700 })
      // A full disk does not stop the backup.
      await replaceFile(`${this.#folder}/${job.name}.json`, JSON.stringify(job), { mode: 0o600 }).catch(
        () => {},
      )
    }
    return jobs
  }
}
