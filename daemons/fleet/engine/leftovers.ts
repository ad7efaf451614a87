import { ErrorCode } from '#lib/etcd/errors.ts'
import { letsKeepStates } from '#lib/fleet/registry/codec.ts'
import { isKept, listedStates } from '#lib/fleet/registry/keeping.ts'
import { ignore, type Registry } from '#lib/fleet/registry/registry.ts'
import { inParallel } from '#lib/parallel.ts'
import type { Clock } from '../clock.ts'
import type { Log } from '../log.ts'
import type { Jobs } from '../registry/jobs.ts'
import { type Mirror, reason } from '../registry/mirror.ts'
import { Wakeup } from '../wakeup.ts'

export interface LeftoverOptions {
  registry: Registry
  jobs: Jobs
  clock: Clock
  log: Log
  /** The mirror of `machines/`. */
  machines: Mirror
  /** Until then, machines that are not there may come back. */
  patientUntil: number
}

/** `Leftover` identifies a key that a machine wrote, with its index at the time of reading. */
interface Leftover {
  key: string
  machineId: string
  index: number
}

/** The delay before a lost machine's states are deleted, so that its units are placed again first. */
const STATES_MS = 2_000
/** The delay before a lost machine's heartbeats are deleted. The units' next machines soon overwrite them. */
const HEARTBEATS_MS = 60_000
/** The cleanup repeats at this interval, because a delayed write may still arrive. */
const AGAIN_MS = 10 * 60_000
const RETRY_MS = 5_000

/**
 * `Leftovers` deletes the states and heartbeats of lost machines where they do not expire by themselves.
 *
 * A machine that returns during the cleanup loses nothing. The cleanup reads the keys first and the present machines
 * second, and deletes only unchanged keys. A machine that returned after that has rewritten all its keys, or will.
 */
export class Leftovers {
  readonly #options: LeftoverOptions
  readonly #wakeup = new Wakeup()
  #present: ReadonlySet<string> = new Set()
  #statesAt: number
  #heartbeatsAt: number

  constructor(options: LeftoverOptions) {
    this.#options = options
    this.#statesAt = options.patientUntil
    this.#heartbeatsAt = options.patientUntil
    options.machines.onChange(() => this.#trackMachines())
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, log, machines } = this.#options
    while (!signal.aborted) {
      const now = clock.now()
      try {
        if (!machines.isFresh) throw new Error('the list of machines is unknown')
        if (now >= this.#statesAt) {
          await this.#takeAway(await this.#states())
          this.#statesAt = now + AGAIN_MS
        }
        if (now >= this.#heartbeatsAt) {
          await this.#takeAway(await this.#heartbeats())
          this.#heartbeatsAt = now + AGAIN_MS
        }
      } catch (error) {
        log.debug(`could not remove the states of lost machines: ${reason(error)}`)
        await clock.sleep(RETRY_MS, signal)
      }
      const dueAt = Math.min(this.#statesAt, this.#heartbeatsAt)
      await this.#wakeup.wait(clock, Math.max(0, dueAt - clock.now()), signal)
    }
  }

  #trackMachines(): void {
    const { machines, clock, patientUntil } = this.#options
    const { tree } = machines
    const present = new Set([...tree.groups()].filter(id => mayHaveKept(tree.group(id).get('object'))))
    const isOneLost = [...this.#present].some(id => !present.has(id))
    this.#present = present
    if (!isOneLost) return
    const now = clock.now()
    this.#statesAt = Math.min(this.#statesAt, Math.max(now + STATES_MS, patientUntil))
    this.#heartbeatsAt = Math.min(this.#heartbeatsAt, Math.max(now + HEARTBEATS_MS, patientUntil))
    this.#wakeup.request()
  }

  async #states(): Promise<Leftover[]> {
    const { store, keys } = this.#options.registry
    const reading = store.get(keys.states, { recursive: true, quorum: true })
    const directory = (await ignore(ErrorCode.keyNotFound, reading))?.node
    const listed = directory === undefined ? [] : listedStates(directory)
    return listed
      .filter(({ machineId, node }) => isKept(node) && !this.#present.has(machineId))
      .map(({ machineId, node }) => ({ key: node.key, machineId, index: node.modifiedIndex }))
  }

  async #heartbeats(): Promise<Leftover[]> {
    const { registry, jobs } = this.#options
    const { tree } = jobs.mirror
    const left = [...tree.groups()].filter(name => {
      const machineId = tree.group(name).get('job-state')
      return machineId !== undefined && !this.#present.has(machineId)
    })
    const found: Leftover[] = []
    await inParallel(left, async name => {
      const reading = registry.store.get(registry.keys.jobKey(name, 'job-state'), { quorum: true })
      const node = (await ignore(ErrorCode.keyNotFound, reading))?.node
      if (node !== undefined && isKept(node))
        found.push({ key: node.key, machineId: node.value, index: node.modifiedIndex })
    })
    return found
  }

  async #takeAway(leftovers: readonly Leftover[]): Promise<void> {
    const { registry, log } = this.#options
    const { store, keys } = registry
    if (leftovers.length === 0) return
    const { node } = await store.get(keys.machines, { recursive: true, quorum: true })
    const objects = new Map(
      node.nodes?.flatMap(({ nodes }) => nodes ?? []).map(({ key, value }) => [key, value]),
    )
    const left = leftovers.filter(({ machineId }) => !mayHaveKept(objects.get(keys.machineObject(machineId))))
    await inParallel(left, async ({ key, index }) => {
      const done = store.delete(key, { prevIndex: index })
      await ignore(ErrorCode.compareFailed, ignore(ErrorCode.keyNotFound, done))
    })
    if (left.length > 0) log.info(`removed ${left.length} keys of lost machines`)
  }
}

/**
 * `mayHaveKept` checks by a machine's entry whether its daemon may have written kept states. A different daemon may
 * have replaced the one that wrote them.
 */
function mayHaveKept(object: string | undefined): boolean {
  return object !== undefined && letsKeepStates(object)
}
