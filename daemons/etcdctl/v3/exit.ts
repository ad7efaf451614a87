import { describeFailure, UserError } from '#lib/errors.ts'
import { ERRORS } from '#lib/etcd/v3/errors.ts'
import { CallError } from '#lib/etcd/v3/failure.ts'
import { CODE } from '#lib/grpc/status.ts'
import { Failure, messageOf } from '../exit.ts'

/** `EXIT` lists the exit statuses of the v3 commands, which differ from those of v2. */
export const EXIT = {
  success: 0,
  error: 1,
  badConnection: 2,
  invalidInput: 3,
  badFeature: 4,
  interrupted: 5,
  badArguments: 128,
  /** A shell shows this for the original, which Ctrl-C kills. */
  killed: 130,
} as const

/** `fail` makes the failure that ends a command. */
export function fail(code: number, error: unknown, text = describe(error)): Failure {
  return new Failure(code, `${warningOf(error)}Error: ${text}\n`)
}

/** `badArguments` makes the failure for wrong operands. */
export function badArguments(text: string): Failure {
  return fail(EXIT.badArguments, text)
}

const KNOWN = new Set<string>(Object.values(ERRORS).map(({ message }) => message))

/** `describe` words an error as Go's client does: etcd's own errors by their text, and others with their code. */
export function describe(error: unknown): string {
  if (error instanceof UserError) return describeFailure(error)!
  if (!(error instanceof CallError)) return messageOf(error)
  return KNOWN.has(error.message) || error.code === CODE.cancelled ? error.message : error.status.longForm
}

/** `warningOf` returns a line with the failure behind a deadline, or nothing. The original logs it as JSON. */
export function warningOf(error: unknown): string {
  if (!(error instanceof CallError && error.cause instanceof CallError)) return ''
  const advice = error.cause.reach === 'foreign' ? '; for a server of the v2 API use set, get, ls and rm' : ''
  return `warning: ${error.cause.message}${advice}\n`
}
