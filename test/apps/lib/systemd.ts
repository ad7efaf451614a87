import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { containerName, instanceOf } from '#lib/apps/names.ts'
import { call } from '../../../daemons/apps/api/host/call.ts'
import { runHooks } from '../../../daemons/apps/units/host/hooks.ts'
import { FakeSystemd } from '../../fleet/lib/systemd.ts'
import { journalFile } from './appd.ts'
import type { FakeDocker } from './docker.ts'

/** Long enough for fleet to report each state of a unit that restarts. */
const RESTART_MS = 400

/**
 * `AppSystemd` runs the units of apps as their text says: it asks appd to create the container, starts it, and waits
 * until it is ready. A container whose variable `CRASH` is set prints its environment and ends with 1; one with `HANG`
 * never gets healthy; a job ends with 0, and so does one with `ONCE`. A container that ends later is started again.
 * The variables of its image count too.
 */
export class AppSystemd extends FakeSystemd {
  readonly #root: string
  readonly #docker: FakeDocker
  readonly #runs = new Map<string, AbortController>()

  constructor(root: string, docker: FakeDocker) {
    super()
    this.#root = root
    this.#docker = docker.setMaxListeners(0)
  }

  override async start(name: string): Promise<void> {
    if (instanceOf(name) === undefined) return await super.start(name)
    if (this.#runs.has(name)) return
    const run = new AbortController()
    this.#runs.set(name, run)
    this.starts.set(name, (this.starts.get(name) ?? 0) + 1)
    this.end(name, 'activating', 'start-pre')
    void this.#keep(name, run.signal)
  }

  override async stop(name: string): Promise<void> {
    this.#runs.get(name)?.abort()
    this.#runs.delete(name)
    const instance = instanceOf(name)
    const container = instance === undefined ? '' : containerName(instance)
    if (/^ExecStop=\S+ pre-stop/m.test(this.files.get(name) ?? ''))
      await runHooks('pre_stop', name, this.#root, () => {}).catch(() => {})
    if (this.#docker.containers.get(container)?.State.Status === 'running') this.#docker.stop(container)
    this.#docker.containers.delete(container)
    await super.stop(name)
  }

  override async restart(name: string): Promise<void> {
    await this.stop(name)
    await this.start(name)
  }

  override close(): void {
    for (const run of this.#runs.values()) run.abort()
  }

  async #keep(name: string, signal: AbortSignal): Promise<void> {
    const container = containerName(instanceOf(name)!)
    const print = (line: string): void => appendFileSync(journalFile(this.#root, name), `${line}\n`)
    const restarts = /^Restart=(always|on-failure)$/m.test(this.files.get(name) ?? '')
    for (;;) {
      let failure = await this.#attempt(name, container, print, signal).catch((error: Error) => error)
      if (signal.aborted) return
      if (failure === undefined) {
        const state = this.#docker.containers.get(container)?.State
        this.end(name, 'active', state?.Status === 'running' ? 'running' : 'exited')
        if (state?.Status !== 'running') return
        while (state.Status === 'running' && !signal.aborted)
          await once(this.#docker, 'die', { signal }).catch(() => {})
        if (signal.aborted) return
        failure = new Error(`the container exited with status ${state.ExitCode}`)
      }
      print(failure.message)
      print(this.#docker.containers.delete(container) ? container : `Error: No such container: ${container}`)
      if (!restarts) {
        this.#runs.delete(name)
        return this.end(name, 'failed', 'failed')
      }
      for (const sub of ['auto-restart', 'start-pre']) {
        this.end(name, 'activating', sub)
        await pause(RESTART_MS)
        if (signal.aborted) return
      }
    }
  }

  async #attempt(
    name: string,
    container: string,
    print: (line: string) => void,
    signal: AbortSignal,
  ): Promise<void> {
    const appd = { name: 'this machine', socketPath: `${this.#root}/run/appd.sock`, signal }
    const appctl = (verb: string) =>
      call(appd, `/v1/units/${encodeURIComponent(name)}/${verb}`, { token: randomUUID() }, print)
    await appctl(/^ExecStartPre=\S+ (\S+)/m.exec(this.files.get(name) ?? '')?.[1] ?? 'create')
    signal.throwIfAborted()
    this.#docker.start(container)
    const { request, State } = this.#docker.containers.get(container)!
    const image = this.#docker.store.find(String(request.Image))?.Config as { Env?: string[] } | undefined
    const variables = [...(image?.Env ?? []), ...((request.Env ?? []) as string[])]
    const has = (variable: string): boolean => variables.some(pair => pair.startsWith(`${variable}=`))
    const isJob = /^Type=oneshot$/m.test(this.files.get(name) ?? '')
    if (has('CRASH')) {
      print(`cannot start with ${variables.join(' ')}`)
      this.#docker.end(container, 1)
      if (isJob) throw new Error('the job has failed')
    } else if (isJob && has('HANG')) await once(signal, 'abort')
    else if (isJob) return void this.#docker.containers.delete(container)
    else if (has('ONCE')) this.#docker.end(container, 0)
    else if (State.Health !== undefined && !has('HANG')) this.#docker.setHealth(container, 'healthy')
    await runHooks('post_start', name, this.#root, bytes => print(`${Buffer.from(bytes)}`.trimEnd()))
    await appctl('ready')
  }
}
