import { spawn } from 'node:child_process'
import { addAbortListener } from 'node:events'
import { createInterface } from 'node:readline'
import { factsOf, reasonOf } from '#lib/apps/images/image.ts'
import type { ImageFacts } from '#lib/apps/revision.ts'
import { errorCode, UserError } from '#lib/errors.ts'
import { checkReference, digestIn, PullFailed, pinned } from '../image.ts'
import type { Docker } from './docker.ts'

/** Without a terminal `docker pull` is silent during a layer, so only the whole pull has a bound. */
const PULL_MINUTES_MAX = 60
const ERROR_LENGTH_MAX = 4096

type Progress = (line: string) => void

/** `Images` pulls by the command `docker`, which knows root's logins and their helpers. The API knows neither. */
export class Images {
  readonly #docker: Docker
  readonly #command: readonly string[]
  readonly #pulls = new Map<string, { digest: Promise<string>; listeners: Set<Progress> }>()
  readonly #closed = new AbortController()

  constructor(docker: Docker, command: readonly string[] = ['docker']) {
    this.#docker = docker
    this.#command = command
  }

  /** Looks a name up in its registry, and pulls the image. @throws UserError if the cluster cannot use it */
  async facts(name: string, progress: Progress, signal?: AbortSignal): Promise<ImageFacts> {
    const digest = await this.#pull(name, progress, signal)
    const reference = pinned(name, digest)
    const details = await this.#docker.inspectImage(reference)
    if (details === undefined) throw new UserError(`${name} was removed just after its pull`, 'try again')
    return factsOf(reference, details)
  }

  /** Pulls the image unless Docker has it, so that a restart needs no registry. */
  async fetch(reference: string, progress: Progress, signal?: AbortSignal): Promise<void> {
    if (!(await this.#docker.inspectImage(reference))) await this.#pull(reference, progress, signal)
  }

  /** Ends all pulls. */
  close(): void {
    this.#closed.abort()
  }

  /** The signal ends only the waiting: the pull goes on for other callers, and for the next try. */
  async #pull(reference: string, progress: Progress, signal?: AbortSignal): Promise<string> {
    checkReference(reference)
    signal?.throwIfAborted()
    let pull = this.#pulls.get(reference)
    if (pull === undefined) {
      const listeners = new Set<Progress>()
      const digest = this.#run(reference, listeners).finally(() => this.#pulls.delete(reference))
      pull = { digest, listeners }
      this.#pulls.set(reference, pull)
    }
    const aborted = Promise.withResolvers<never>()
    using _ = signal && addAbortListener(signal, () => aborted.reject(signal.reason))
    pull.listeners.add(progress)
    try {
      return await Promise.race([pull.digest, aborted.promise])
    } finally {
      pull.listeners.delete(progress)
    }
  }

  #run(reference: string, listeners: ReadonlySet<Progress>): Promise<string> {
    const name = reference.split('@')[0]
    const child = spawn(this.#command[0]!, [...this.#command.slice(1), 'pull', '--', reference], {
      stdio: ['ignore', 'pipe', 'pipe'],
      killSignal: 'SIGKILL',
      signal: this.#closed.signal,
    })
    const timer = setTimeout(() => child.kill('SIGKILL'), PULL_MINUTES_MAX * 60_000).unref()
    let digest: string | undefined
    let errors = ''
    createInterface({ input: child.stdout }).on('line', line => {
      digest = digestIn(line) ?? digest
      if (!/: (Pulling from .*|Pull complete)$/.test(line)) return
      for (const listener of listeners) listener(`${name}: ${reasonOf(line)}`)
    })
    child.stderr.setEncoding('utf8').on('data', text => (errors = (errors + text).slice(-ERROR_LENGTH_MAX)))
    return new Promise((resolve, reject) => {
      const fail = (reason: string, hint?: string) =>
        reject(new PullFailed(`cannot pull ${name}: ${reason}`, hint))
      child.on('error', error => {
        fail(this.#closed.signal.aborted ? 'appd stops' : `cannot start docker (${errorCode(error)})`)
      })
      child.on('close', status => {
        clearTimeout(timer)
        if (status === 0 && digest !== undefined) resolve(digest)
        else if (child.killed) fail(`it took more than ${PULL_MINUTES_MAX} minutes`)
        else if (status === 0) fail('the registry gave no digest')
        else
          fail(
            reasonOf(errors) || 'docker ended without a reason',
            'check the name; a private image needs sudo docker login on each machine',
          )
      })
    })
  }
}
