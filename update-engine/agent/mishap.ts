import { describeFailure } from '#lib/errors.ts'
import { UpdateError } from '../release/failure.ts'

/** `Mishap` marks a transient failure of a mirror, which is retried. */
export class Mishap extends UpdateError {
  constructor(message: string, hint?: string) {
    super('transfer', message, hint)
  }
}

/** `joinFailures` makes one line of what each mirror answered. Its code is the first that says more than `transfer`. */
export function joinFailures(failures: readonly UpdateError[], rounds: number): UpdateError {
  const { codeName } = failures.find(one => one.codeName !== 'transfer') ?? failures[0]!
  const hints = new Set(failures.flatMap(({ hint }) => hint ?? []))
  if (failures.some(one => one instanceof Mishap))
    hints.add(`gave up after ${rounds} attempts; the next check resumes from here`)
  const messages = failures.map(({ message }) => message).join('; ')
  const message = failures.length === 1 ? messages : `all ${failures.length} mirrors fail: ${messages}`
  return new UpdateError(codeName, message, [...hints].join('; ') || undefined)
}

/** `describeBypass` gives the journal's line for a failure that another mirror made up for. */
export function describeBypass(failure: UpdateError): string {
  return `another mirror is used: ${describeFailure(failure)}`
}
