import type { Client } from './client.ts'
import type { Io } from './io.ts'
import type { Look } from './looks.ts'
import { View } from './view.ts'

/**
 * `fleetctl` polls the cluster every `POLL_MS`. One attempt covers the polls that fit into `ATTEMPT_MS`.
 */
const POLL_MS = 250
const ATTEMPT_MS = 2_000
/** The pause after a poll, as a multiple of the time that the poll took. */
const REST = 2
/** The longest wait for a stuck unit, unless the caller has set a number of attempts. */
const HOPELESS_MS = 60_000

export interface Patience {
  io: Io
  client: Client
  /** 0 means to wait until the unit fails or is stuck. */
  attempts: number
}

/** `Late` names a unit that did not reach the wanted state. */
export interface Late {
  name: string
  /** `''` when there is nothing more to say than that it took too long. */
  why: string
}

/**
 * `waitAll` polls until all units are as wanted, or it is clear that they will not be.
 *
 * @returns those that are not
 */
export async function waitAll(
  patience: Patience,
  names: readonly string[],
  check: (view: View, name: string, waitedMs: number) => Look | Promise<Look>,
): Promise<Late[]> {
  const { io, client, attempts } = patience
  const late: Late[] = []
  const told = new Map<string, string>()
  const start = io.now()
  for (let pending = [...names]; pending.length > 0;) {
    const waitedMs = io.now() - start
    const view = await View.of(client, pending)
    const left: string[] = []
    for (const name of pending) {
      const found = await check(view, name, waitedMs)
      if (found.kind === 'done') {
        if (found.line !== '') io.out(`${found.line}\n`)
        continue
      }
      if (found.kind === 'wait' && found.news !== '' && told.get(name) !== found.news) {
        told.set(name, found.news)
        io.err(`${found.news}\n`)
      }
      const why = found.kind === 'failed' ? found.reason : givenUp(found, waitedMs, attempts)
      if (why === undefined) left.push(name)
      else late.push({ name, why })
    }
    pending = left
    // Poll a slow cluster less often.
    const pollMs = io.now() - start - waitedMs
    if (pending.length > 0) await io.sleep(Math.max(POLL_MS, pollMs * REST))
  }
  return late
}

function givenUp(
  { news, stuck }: { news: string; stuck: string },
  waitedMs: number,
  attempts: number,
): string | undefined {
  if (attempts > 0) return waitedMs >= attempts * ATTEMPT_MS ? '' : undefined
  const problem = news === '' ? stuck : news
  return problem !== '' && waitedMs >= HOPELESS_MS ? problem : undefined
}

/** `OldFailures` remembers the failures reported before a restart, so that an identical one is not taken as new. */
export class OldFailures {
  readonly #told: ReadonlyMap<string, string>

  constructor(view: View, names: readonly string[]) {
    this.#told = new Map(names.map(name => [name, failuresIn(view, name)]))
  }

  /** Keeps waiting on a failure that may be the old one, for as long as a machine may take to act. */
  judge(view: View, name: string, check: Look, waitedMs: number): Look {
    if (check.kind !== 'failed' || waitedMs >= STALE_MS) return check
    const told = this.#told.get(name) ?? ''
    if (told === '' || failuresIn(view, name) !== told) return check
    return { kind: 'wait', news: '', stuck: check.reason }
  }
}

function failuresIn(view: View, name: string): string {
  const failed = view.states(name).filter(state => state.systemdActiveState === 'failed')
  return failed.length === 0 ? '' : JSON.stringify(failed)
}

/** The longest time that a machine takes to act on a change. */
const STALE_MS = 10_000

/**
 * `Forgiving` tolerates old failures. A unit that had failed before it was started again is reported as failed until
 * its machine has acted.
 *
 * @param names units that had failed then
 */
export class Forgiving {
  readonly #names: Set<string>
  readonly #until: number
  readonly #io: Io

  constructor(io: Io, names: Iterable<string>) {
    this.#io = io
    this.#names = new Set(names)
    this.#until = io.now() + STALE_MS
  }

  /** Keeps waiting on a failure that may be the old one. */
  judge(view: View, name: string, check: Look): Look {
    const isOver = this.#io.now() >= this.#until || view.unit(name)?.currentState === 'launched'
    if (check.kind !== 'failed') this.#names.delete(name)
    if (check.kind !== 'failed' || isOver || !this.#names.has(name)) return check
    return { kind: 'wait', news: '', stuck: check.reason }
  }
}
