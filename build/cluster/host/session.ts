import { setTimeout as pause } from 'node:timers/promises'
import { describeFailure, UserError } from '#lib/errors.ts'
import type { Progress } from '#lib/progress.ts'
import type { needRehearsal } from '../../refresh/host/rehearse.ts'
import type { Folder } from './folder.ts'
import type { Archives } from './pack.ts'
import type { Releases } from './releases.ts'
import type { Asker, Reach } from './ssh.ts'

/** `Session` is what one command works with. */
export interface Session {
  /** The checkout or the package. */
  root: string
  folder: Folder
  reach: Reach
  /** The cluster's releases on this computer. */
  releases: Releases
  /** Packs this computer's Orlop into a folder, for the builder. */
  pack(work: string): Promise<Archives>
  /** Tries a release in a virtual machine. By default `needRehearsal`. */
  rehearse?: typeof needRehearsal
  /** `USER@HOST`, for colleagues. */
  by: string
  /** Absent without a terminal. */
  asker: Asker | undefined
  progress: Progress
  signal: AbortSignal
  print(line: string): void
  /** The least pause between two polls. */
  pauseMs: number
}

const PAUSES_MAX = 5

/** `refuse` throws all reasons as one error, if there are any. */
export function refuse(reasons: readonly string[], outcome = 'nothing was changed'): void {
  if (reasons.length === 1) throw new UserError(`${reasons[0]} (${outcome})`)
  if (reasons.length > 1)
    throw new UserError(`${outcome}, because:\n${reasons.map(line => `  ${line}`).join('\n')}`)
}

/** `sideBySide` works on all items at once. It lets all of them end, and then reports every failure. */
export async function sideBySide<T, R>(
  items: readonly T[],
  work: (item: T) => Promise<R>,
  outcome: string,
): Promise<R[]> {
  const results = await Promise.allSettled(items.map(work))
  const errors = results.flatMap(result => (result.status === 'rejected' ? [result.reason] : []))
  for (const error of errors) if (describeFailure(error) === undefined) throw error
  refuse([...new Set(errors.map(error => describeFailure(error)!))], outcome)
  return results.flatMap(result => (result.status === 'fulfilled' ? [result.value] : []))
}

/** `shown` does some work under a line of progress. */
export async function shown<T>(
  { progress }: Pick<Session, 'progress'>,
  title: string,
  work: () => Promise<T>,
): Promise<T> {
  const task = progress.begin(title, { isRow: true })
  try {
    const result = await work()
    task.end()
    return result
  } catch (error) {
    task.end('failed')
    throw error
  }
}

/** `PollResult` has the awaited value, or why it has not come. `isWorking` says that there was progress. */
export type PollResult<T> = { value: T } | { why: string; isWorking?: boolean }
/** @deprecated Use `PollResult`. */
export type Look<T> = PollResult<T>

/** `watchProgress` returns a function that tells whether a state is new. Work that goes round in circles makes none. */
export function watchProgress(): (state: string) => boolean {
  const seen = new Set<string>()
  return state => seen.size < seen.add(state).size
}

/**
 * `until` polls until there is a value.
 *
 * @param limitMs counts from the last poll that has seen progress
 * @throws the error of `late`, which gets the last reason
 */
export async function until<T>(
  { signal, pauseMs }: Pick<Session, 'signal' | 'pauseMs'>,
  limitMs: number,
  poll: () => Promise<PollResult<T>>,
  late: (why: string) => Error,
): Promise<T> {
  for (let endAt = performance.now() + limitMs; ;) {
    const beganAt = performance.now()
    const result = await poll()
    if ('value' in result) return result.value
    if (result.isWorking) endAt = performance.now() + limitMs
    if (performance.now() > endAt) throw late(result.why)
    // A slow poll shows a busy machine, which the polls must not keep from its work.
    await pause(Math.min(pauseMs + performance.now() - beganAt, PAUSES_MAX * pauseMs), undefined, { signal })
  }
}

/** `confirm` has the user type a phrase. @param instead is the advice for a command without a terminal */
export async function confirm(
  { asker }: Pick<Session, 'asker'>,
  phrase: string,
  instead: string,
): Promise<void> {
  if (asker === undefined) throw new UserError('nothing was changed: there is no terminal to ask at', instead)
  if ((await asker.line(`Type "${phrase}" to go on: `)).trim() !== phrase)
    throw new UserError('nothing was changed')
}

/** `confirmAtTerminal` is for a change that scripts make without a flag: only a person is asked. */
export async function confirmAtTerminal(session: Session, isSure = false): Promise<void> {
  if (!isSure && session.asker !== undefined) await confirm(session, 'yes', 'add --yes')
}
